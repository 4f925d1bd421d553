//! The flags for the connection to a hosted service.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use node::secret::{OperatorPublicKey, OperatorPublicKeyError};
use node::service::{Proxy, ServiceToken, UplinkRole};
use node::{Redaction, ServiceConfig};

use crate::secret_file::{self, shown};

/// Heading of these flags in the help.
pub(crate) const HEADING: &str = "Hosted service";

/// The group of the two flags that give the token. At most one of them can be used.
pub(crate) const TOKEN: &str = "any_service_token";

/// Flags that say how to reach the service.
// clap parses neither the token nor the proxy, because its message for an invalid value contains the value.
#[derive(Debug, Args)]
#[command(next_help_heading = HEADING)]
pub(crate) struct ServiceArgs {
    /// Token from `scope tenant token NAME`: connect to that hosted service instead of other peers
    ///
    /// The token contains the address of the service. Other users of this machine can read the command line, so
    /// --service-token-file or $SCOPE_SERVICE_TOKEN is safer.
    #[arg(long, value_name = "TOKEN", env = "SCOPE_SERVICE_TOKEN", hide_env_values = true, group = TOKEN)]
    service_token: Option<String>,

    /// File that contains the service token
    #[arg(long, value_name = "FILE", env = "SCOPE_SERVICE_TOKEN_FILE", group = TOKEN)]
    pub(crate) service_token_file: Option<PathBuf>,

    /// Certificate of an authority that has signed the certificate of the service, in PEM format
    ///
    /// The authorities that this machine trusts are always accepted too.
    #[arg(long, value_name = "FILE", env = "SCOPE_SERVICE_CA", requires = TOKEN)]
    pub(crate) service_ca: Option<PathBuf>,

    /// HTTP proxy on the way to the service: http://[USER:PASSWORD@]HOST:PORT [default: $HTTPS_PROXY and similar variables]
    ///
    /// Without this flag, scope reads $HTTPS_PROXY, $HTTP_PROXY, $ALL_PROXY and $NO_PROXY. `sudo` usually removes these
    /// variables.
    #[arg(long, value_name = "URL", env = "SCOPE_SERVICE_PROXY", hide_env_values = true, requires = TOKEN)]
    pub(crate) service_proxy: Option<String>,
}

/// Flags of a host that sends its facts to the service.
#[derive(Debug, Args)]
#[command(next_help_heading = HEADING)]
pub(crate) struct ServiceHostArgs {
    #[command(flatten)]
    pub(crate) connection: ServiceArgs,

    /// Accept controls from people with this operator key: the file operator.pub, or the text in it
    ///
    /// The service only shows the map. People control hosts with `scope open` and the private key, which neither the
    /// service nor the hosts have. Without this flag, no other machine can control this host. `scope secret new DIR`
    /// creates both halves of the key.
    #[arg(long, value_name = "KEY|FILE", env = "SCOPE_OPERATOR", hide_env_values = true, requires = TOKEN)]
    operator: Option<String>,

    /// Texts that must not leave this host, for example `env,args,labels`
    ///
    /// Names of containers, images, programs, users and hosts stay on the map, and so do addresses and the paths of
    /// mounts. Operators can still inspect a container, because the service cannot read their connections.
    #[arg(long, value_name = "WHAT", env = "SCOPE_SERVICE_REDACT", value_delimiter = ',', requires = TOKEN)]
    service_redact: Vec<Redacted>,
}

/// A kind of texts that `--service-redact` removes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Redacted {
    /// Environment variables of containers
    Env,
    /// Command lines of processes and containers
    Args,
    /// Labels of containers and images; the map then cannot group containers by pod or Compose project
    Labels,
}

impl ServiceArgs {
    /// Whether a token is given, valid or not.
    pub(crate) fn has_token(&self) -> bool {
        self.service_token.is_some() || self.service_token_file.is_some()
    }

    /// The text of `--service-token` or `$SCOPE_SERVICE_TOKEN`, valid or not.
    pub(crate) fn token_text(&self) -> Option<&str> {
        self.service_token.as_deref()
    }

    /// The configuration of a peer that nobody else can control. `None` without a token.
    ///
    /// # Errors
    /// If a file cannot be read, or if the token or the proxy is invalid.
    pub(crate) fn config(&self, role: UplinkRole) -> Result<Option<ServiceConfig>> {
        let Some(token) = self.token()? else { return Ok(None) };
        let read = |path| std::fs::read_to_string(path).with_context(|| format!("--service-ca {}", shown(path)));
        let ca = self.service_ca.as_deref().map(read).transpose()?;
        let proxy = match &self.service_proxy {
            Some(text) => Some(text.parse::<Proxy>().context("--service-proxy or $SCOPE_SERVICE_PROXY")?),
            None => Proxy::from_environment(&token.url)?,
        };
        Ok(Some(ServiceConfig { token, ca, proxy, role, operator: None }))
    }

    fn token(&self) -> Result<Option<ServiceToken>> {
        let Some(path) = &self.service_token_file else {
            return self.token_text().map(str::parse).transpose().context("--service-token or $SCOPE_SERVICE_TOKEN");
        };
        secret_file::shared_secret(path).with_context(|| format!("--service-token-file {}", shown(path))).map(Some)
    }
}

impl ServiceHostArgs {
    /// The configuration of this host. `None` without a token.
    ///
    /// # Errors
    /// If a file cannot be read, or if the token, the proxy or the key is invalid.
    pub(crate) fn config(&self) -> Result<Option<ServiceConfig>> {
        let operator = self.operator()?.map(|key| key.0);
        Ok(self.connection.config(UplinkRole::Publisher)?.map(|config| ServiceConfig { operator, ..config }))
    }

    /// Whether an operator key is given, valid or not.
    pub(crate) fn has_operator(&self) -> bool {
        self.operator.is_some()
    }

    /// The public key from the text or the file in `--operator`.
    ///
    /// # Errors
    /// If the file cannot be read, or if the text is no public key.
    pub(crate) fn operator(&self) -> Result<Option<OperatorPublicKey>> {
        let Some(text) = &self.operator else { return Ok(None) };
        ensure!(!text.is_empty(), "--operator is empty: give the file operator.pub, or the text in it");
        let path = Path::new(text);
        match text.parse() {
            Err(OperatorPublicKeyError::Prefix) => {
                secret_file::public_key(path).with_context(|| format!("--operator {}", shown(path))).map(Some)
            }
            parsed => parsed.context("--operator").map(Some),
        }
    }

    /// The texts that must not leave this host.
    pub(crate) fn redaction(&self) -> Redaction {
        let has = |kind| self.service_redact.contains(&kind);
        Redaction { env: has(Redacted::Env), args: has(Redacted::Args), labels: has(Redacted::Labels) }
    }

    /// The value of `--service-redact`. `None` if nothing is removed.
    pub(crate) fn redacted(&self) -> Option<String> {
        let names = self.service_redact.iter().filter_map(|kind| Some(kind.to_possible_value()?.get_name().to_owned()));
        Some(names.collect::<Vec<_>>().join(",")).filter(|names| !names.is_empty())
    }
}
