//! The flags of `scope launch` that say what people can do on this host, and how they log in.

use std::path::{Path, PathBuf};

use access::Role;
use anyhow::{Context, Result};
use clap::Args;
use node::{ControlConfig, PemCertificate};

use crate::args::role::role;

/// Flags for controls and tokens.
#[derive(Debug, Args)]
#[command(next_help_heading = "Controls and tokens")]
pub(crate) struct ControlArgs {
    /// The most that anybody can do on this host, whatever their token allows
    ///
    /// Controls need a token: `scope login` creates a link for this host. `--controls view` switches all controls off.
    #[arg(long, value_name = "ROLE", env = "SCOPE_CONTROLS", default_value_t = Role::Exec, value_parser = role())]
    pub(crate) controls: Role,

    /// Let the roles `logs` and `lifecycle` cover the systemd units that the map shows as workloads
    ///
    /// Without this flag, the logs and controls of all units need the role `host`. Those of scope, sshd and the container runtime
    /// always do.
    #[arg(long, env = "SCOPE_CONTROL_UNITS")]
    pub(crate) control_units: bool,

    /// Show the map to everyone who can reach the web page
    ///
    /// With a secret, people need a token to see the map. Without a secret, they need one if their address is public.
    #[arg(long, env = "SCOPE_VIEW_WITHOUT_LOGIN")]
    pub(crate) view_without_login: bool,

    /// Certificate for the web page, with its chain, in PEM format [default: the peer creates one]
    ///
    /// The port of the web page accepts both HTTP and HTTPS. Browsers warn about the certificate that the peer creates,
    /// because no authority has signed it. `scope login` prints its fingerprint, so that you can compare it.
    #[arg(long, value_name = "FILE", env = "SCOPE_TLS_CERT", requires = "tls_key")]
    pub(crate) tls_cert: Option<PathBuf>,

    /// Private key of the certificate, in PEM format
    #[arg(long, value_name = "FILE", env = "SCOPE_TLS_KEY", requires = "tls_cert")]
    pub(crate) tls_key: Option<PathBuf>,

    #[command(flatten)]
    pub(crate) sign_on: crate::args::provider::SignOnArgs,
}

impl ControlArgs {
    /// The configuration of a peer without an operator key.
    ///
    /// # Errors
    /// If the certificate or its key cannot be read.
    pub(crate) fn config(&self, secret_files: Vec<PathBuf>) -> Result<ControlConfig> {
        let certificate = read_certificate(self.tls_cert.as_deref(), self.tls_key.as_deref())?;
        Ok(ControlConfig {
            limit: self.controls,
            covers_units: self.control_units,
            view_without_login: self.view_without_login,
            certificate,
            single_sign_on: self.sign_on.config()?.map(|sign_on| (sign_on, self.sign_on.oidc_role.clone())),
            operator: None,
            secret_files,
        })
    }
}

/// Reads the files of `--tls-cert` and `--tls-key`. `None` without these flags.
pub(crate) fn read_certificate(certificate: Option<&Path>, key: Option<&Path>) -> Result<Option<PemCertificate>> {
    let Some((certificate, key)) = certificate.zip(key) else { return Ok(None) };
    let read = |path: &Path, flag| {
        std::fs::read_to_string(path).with_context(|| format!("cannot read {flag} {}", path.display()))
    };
    Ok(Some(PemCertificate { certificate: read(certificate, "--tls-cert")?, key: read(key, "--tls-key")? }))
}
