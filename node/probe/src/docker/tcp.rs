//! Connections to a daemon over TCP. Names are not looked up with the C library. It needs plugins for this (nsswitch.conf(5)),
//! and a statically linked program cannot load plugins.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use outbound::dns::{self, NameServer};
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
    let addresses = match host.trim_start_matches('[').trim_end_matches(']').parse::<IpAddr>() {
        Ok(ip) => vec![SocketAddr::new(ip, port)],
        Err(_) => {
            let found = dns::host(host, port, &[NameServer::System], drop).await;
            found.map_err(|error| io::Error::other(format!("cannot look up {host}: {error}")))?.addresses
        }
    };
    let stream = TcpStream::connect(addresses.as_slice()).await?;
    // Without these options, a request could wait for hours after the host of the daemon has crashed.
    sockopt::set_socket_keepalive(&stream, true)?;
    sockopt::set_tcp_keepidle(&stream, CHECK_EVERY)?;
    sockopt::set_tcp_keepintvl(&stream, CHECK_EVERY)?;
    sockopt::set_tcp_user_timeout(&stream, u32::try_from(HOST_TIMEOUT.as_millis()).unwrap_or(u32::MAX))?;
    Ok(stream)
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
