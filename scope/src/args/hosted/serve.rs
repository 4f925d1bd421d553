//! The flags of `scope serve`.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::Args;
use ipnet::IpNet;
use node::service::ServiceUrl;

use super::database::DatabaseArgs;
use crate::args::launch::web_page::network;
use crate::args::launch::{HTTP_PORT, LogFormat, http_addr};

/// Flags of `scope serve`.
#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    #[command(flatten)]
    pub(crate) database: DatabaseArgs,

    /// Address and port for browsers and hosts
    #[arg(long, value_name = "ADDR:PORT", env = "SCOPE_HTTP_ADDR", default_value_t = SocketAddr::from((Ipv4Addr::UNSPECIFIED, HTTP_PORT)), value_parser = http_addr)]
    pub(crate) http_addr: SocketAddr,

    /// Address under which people and hosts reach the service, such as https://scope.example.com [default: from --http-addr]
    ///
    /// Service tokens and invitations contain this address, so choose one that stays. With https, hosts check the
    /// certificate against its name.
    #[arg(long, value_name = "URL", env = "SCOPE_SERVICE_URL")]
    pub(crate) url: Option<ServiceUrl>,

    /// Certificate with its chain, in PEM format [default: no TLS]
    ///
    /// Other machines must then use HTTPS. The file is read at the start, so restart the service after a renewal.
    #[arg(long, value_name = "FILE", env = "SCOPE_TLS_CERT", requires = "tls_key")]
    pub(crate) tls_cert: Option<PathBuf>,

    /// Private key of the certificate, in PEM format
    #[arg(long, value_name = "FILE", env = "SCOPE_TLS_KEY", requires = "tls_cert")]
    pub(crate) tls_key: Option<PathBuf>,

    /// Network of a load balancer or reverse proxy in front of the service, for example 10.0.0.0/24; can be given several times
    ///
    /// For its requests, the service trusts the headers X-Forwarded-For and X-Forwarded-Proto. Proxies on this machine
    /// are always trusted.
    #[arg(long, value_name = "CIDR", env = "SCOPE_TRUSTED_PROXY", value_delimiter = ',', value_parser = network)]
    pub(crate) trusted_proxy: Vec<IpNet>,

    /// With PostgreSQL: address at which the other processes of the service reach this one [default: this machine, a free port]
    ///
    /// Each process needs its own address. The traffic is encrypted with a secret from the database. If this machine
    /// does not have the IP address, as in a container, the port is opened on all its addresses.
    #[arg(long, value_name = "ADDR:PORT", env = "SCOPE_PROCESS_ADDR", value_parser = http_addr)]
    pub(crate) process_addr: Option<SocketAddr>,

    /// Address and port for /metrics and /readyz, such as 127.0.0.1:9090 [default: none]
    ///
    /// They need no token and name all tenants, so only your monitoring should reach this port.
    #[arg(long, value_name = "ADDR:PORT", env = "SCOPE_METRICS_ADDR", value_parser = http_addr)]
    pub(crate) metrics_addr: Option<SocketAddr>,
    /// Format of the log on standard error; $SCOPE_LOG sets the level
    #[arg(long, value_name = "FORMAT", env = "SCOPE_LOG_FORMAT", default_value = "text")]
    pub(crate) log_format: LogFormat,
    #[command(flatten)]
    pub(crate) provider: crate::args::provider::ProviderArgs,
}
