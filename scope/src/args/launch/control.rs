//! The flags of `scope launch` that say what people can do on this host, and how they log in.

use std::path::{Path, PathBuf};

use access::Role;
use anyhow::{Context, Result, ensure};
use clap::Args;
use clap::builder::FalseyValueParser;
use hyper::header::HeaderName;
use ipnet::IpNet;
use node::{ControlConfig, PemCertificate, ProxyLogin};

use crate::args::role::role;
use crate::secret_file;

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
    #[arg(long, env = "SCOPE_CONTROL_UNITS", value_parser = FalseyValueParser::new())]
    pub(crate) control_units: bool,

    /// Show the map to everyone who can reach the web page
    ///
    /// With a secret, people need a token to see the map. Without a secret, they need one if their address is public.
    #[arg(long, env = "SCOPE_VIEW_WITHOUT_LOGIN", value_parser = FalseyValueParser::new())]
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

    /// Header in which a reverse proxy names the user who has logged in there, for example X-Forwarded-User
    ///
    /// People who come through the proxy then need no token. Name the proxy with --trusted-proxy: by its single
    /// address, or by its network together with --proxy-secret-file. The proxy must
    /// remove this header from the requests of its clients.
    #[arg(long, value_name = "NAME", env = "SCOPE_PROXY_USER_HEADER", requires = "trusted_proxy", value_parser = header_name)]
    pub(crate) proxy_user_header: Option<HeaderName>,

    /// File with a random text that the proxy sends in the header X-Scope-Proxy-Secret; `openssl rand -hex 32` creates one
    #[arg(long, value_name = "FILE", env = "SCOPE_PROXY_SECRET_FILE", requires = "proxy_user_header")]
    pub(crate) proxy_secret_file: Option<PathBuf>,

    /// Role of the users who have logged in at the reverse proxy
    #[arg(long = "proxy-level", visible_alias = "proxy-role", value_name = "ROLE", env = "SCOPE_PROXY_LEVEL", default_value_t = Role::View, value_parser = role())]
    pub(crate) proxy_role: Role,
    #[command(flatten)]
    pub(crate) sign_on: crate::args::provider::SignOnArgs,
}

impl ControlArgs {
    /// The configuration of a peer without an operator key.
    ///
    /// # Errors
    /// If the certificate or its key cannot be read, or if a login at one of the `proxies` would be unsafe.
    pub(crate) fn config(&self, proxies: &[IpNet], secret_files: Vec<PathBuf>) -> Result<ControlConfig> {
        let certificate = read_certificate(self.tls_cert.as_deref(), self.tls_key.as_deref())?;
        let proxy_login = self.proxy_user_header.clone().map(|header| self.proxy_login(header, proxies)).transpose()?;
        Ok(ControlConfig {
            limit: self.controls,
            covers_units: self.control_units,
            view_without_login: self.view_without_login,
            certificate,
            proxy_login,
            single_sign_on: self.sign_on.config(),
            operator: None,
            secret_files,
        })
    }

    fn proxy_login(&self, header: HeaderName, proxies: &[IpNet]) -> Result<ProxyLogin> {
        let Some(path) = &self.proxy_secret_file else {
            ensure!(
                proxies.iter().any(|proxy| proxy.prefix_len() == proxy.max_prefix_len()),
                "every machine and container in the network of --trusted-proxy could be any user: name the proxy by its single \
                 address, or add --proxy-secret-file"
            );
            return Ok(ProxyLogin::new(header, self.proxy_role, None));
        };
        let flag = format!("--proxy-secret-file {}", secret_file::shown(path));
        let text: String = secret_file::shared_secret(path).context(flag.clone())?;
        let secret = text.trim();
        ensure!(
            secret.len() >= PROXY_SECRET_BYTES_MIN && secret.bytes().all(|byte| byte.is_ascii_graphic()),
            "{flag} needs one word of at least {PROXY_SECRET_BYTES_MIN} characters: create it with `openssl rand -hex 32`"
        );
        Ok(ProxyLogin::new(header, self.proxy_role, Some(secret)))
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

/// Clients can try secrets without a limit, so a short one could be guessed.
const PROXY_SECRET_BYTES_MIN: usize = 16;

fn header_name(text: &str) -> std::result::Result<HeaderName, String> {
    text.parse().map_err(|_| "give the name of a header, as in `X-Forwarded-User`".to_owned())
}
