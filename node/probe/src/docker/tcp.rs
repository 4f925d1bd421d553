//! Connections to a daemon over TCP. Names are not looked up with the C library. It needs plugins for this (nsswitch.conf(5)),
//! and a statically linked program cannot load plugins.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use hickory_resolver::config::{LookupIpStrategy, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::{ResolverBuilder, TokioResolver};
use rustix::net::sockopt;
use tokio::net::TcpStream;

/// Time after which a silent connection is checked, and the interval of further checks.
const CHECK_EVERY: Duration = Duration::from_secs(15);

/// Time after which a connection ends if the other host no longer responds to the kernel's packets.
const HOST_TIMEOUT: Duration = Duration::from_secs(45);

/// Connects to `host:port`. The host is a name, an IPv4 address, or an IPv6 address in brackets.
///
/// # Errors
/// If the name is unknown, or nothing listens there.
pub(super) async fn connect(address: &str) -> io::Result<TcpStream> {
    let malformed = || io::Error::new(io::ErrorKind::InvalidInput, format!("{address:?} is not HOST:PORT"));
    let (host, port) = address.rsplit_once(':').ok_or_else(malformed)?;
    let port = port.parse().map_err(|_| malformed())?;
    let ips = match host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>() {
        Ok(ip) => vec![ip],
        Err(_) => look_up(host).await?,
    };
    let addresses: Vec<SocketAddr> = ips.into_iter().map(|ip| SocketAddr::new(ip, port)).collect();
    let stream = TcpStream::connect(addresses.as_slice()).await?;
    // Without these options, a request could wait for hours after the host of the daemon has crashed.
    sockopt::set_socket_keepalive(&stream, true)?;
    sockopt::set_tcp_keepidle(&stream, CHECK_EVERY)?;
    sockopt::set_tcp_keepintvl(&stream, CHECK_EVERY)?;
    sockopt::set_tcp_user_timeout(&stream, u32::try_from(HOST_TIMEOUT.as_millis()).unwrap_or(u32::MAX))?;
    Ok(stream)
}

/// The addresses of a name, from `/etc/hosts` or the servers in `/etc/resolv.conf`. Without these files, only `localhost` is
/// known.
async fn look_up(name: &str) -> io::Result<Vec<IpAddr>> {
    let mut builder = TokioResolver::builder_tokio().unwrap_or_else(|_| without_servers());
    // Look for an IPv6 address only if there is no IPv4 address. A name in `/etc/hosts` often has only an IPv4 address, and
    // then no server is asked.
    builder.options_mut().ip_strategy = LookupIpStrategy::Ipv4thenIpv6;
    let resolver = builder.build().map_err(io::Error::other)?;
    let found = resolver.lookup_ip(name).await;
    let found = found.map_err(|error| io::Error::other(format!("cannot look up {name}: {error}")))?;
    Ok(found.iter().collect())
}

fn without_servers() -> ResolverBuilder<TokioRuntimeProvider> {
    let config = ResolverConfig::from_parts(None, Vec::new(), Vec::new());
    TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn names_and_addresses_lead_to_the_daemon() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.expect("a free port");
        let port = listener.local_addr().expect("a bound socket").port();
        for host in ["127.0.0.1", "localhost"] {
            let connected = connect(&format!("{host}:{port}")).await;
            assert_eq!(connected.expect(host).peer_addr().expect("a connected socket").port(), port);
        }
        for malformed in ["localhost", "localhost:", "localhost:http"] {
            let error = connect(malformed).await.expect_err(malformed);
            assert_eq!(error.kind(), io::ErrorKind::InvalidInput, "{malformed}");
        }
    }
}
