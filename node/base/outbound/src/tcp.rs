//! Opens a TCP connection to a host that can have several addresses, as in RFC 8305 ("Happy Eyeballs").
//!
//! Names are resolved without the C library, because a static program cannot load its plug-ins.

use std::collections::HashSet;
use std::future::ready;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::stream::{self, FuturesUnordered};
use futures::{Stream, StreamExt as _};
use rand::seq::SliceRandom as _;
use rand::{SeedableRng as _, rngs::SmallRng};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep_until, timeout};

use crate::dns::{self, LookupError, NameServer};

/// Time after which the next address is tried too.
const HEAD_START: Duration = Duration::from_millis(250);

/// Time limit for one address. TCP repeats its first packet after 1, 3 and 7 s, so a new attempt is faster than the long pause.
const CONNECT_MAX: Duration = Duration::from_secs(5);

/// Maximum number of addresses that one attempt tries.
const ADDRESSES_MAX: usize = 16;

/// Why there is no TCP connection.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TcpError {
    /// The look-up of the name failed.
    #[error("the name was not found: {0}")]
    Name(LookupError),
    /// Nothing listens on the port.
    #[error("the connection was refused")]
    Refused,
    /// The host did not respond.
    #[error("the connection got no response within {} s", CONNECT_MAX.as_secs())]
    Timeout,
    /// The caller does not allow this address.
    #[error("the address {0} is not allowed")]
    Forbidden(IpAddr),
    /// Another error of the system, as text.
    #[error("{0}")]
    Other(String),
}

/// The address in the host of a URL. `None` if the host is a name.
#[must_use]
pub fn ip_address(host: &str) -> Option<IpAddr> {
    host.trim_start_matches('[').trim_end_matches(']').parse().ok()
}

/// Connects to the first address of `host` that responds. The order is random, so a server that accepts connections but does
/// not work gets only some attempts.
///
/// # Errors
/// The error of the look-up, or that of the last address.
pub async fn connect(host: &str, port: u16) -> Result<(TcpStream, SocketAddr), TcpError> {
    connect_if(host, port, |_| true).await
}

/// Like [`connect`], but it sends nothing to an address that is not allowed.
///
/// # Errors
/// As with [`connect`].
pub async fn connect_if(
    host: &str,
    port: u16,
    is_allowed: impl Fn(IpAddr) -> bool,
) -> Result<(TcpStream, SocketAddr), TcpError> {
    if let Some(ip) = ip_address(host) {
        return connect_to_any(stream::iter([SocketAddr::new(ip, port)]), is_allowed).await;
    }
    let (found, batches) = futures::channel::mpsc::unbounded();
    let lookup = async move {
        let report = |mut addresses: Vec<SocketAddr>| {
            addresses.shuffle(&mut SmallRng::seed_from_u64(rand::random()));
            let _ = found.unbounded_send(addresses);
        };
        let resolved = dns::host(host, port, &[NameServer::System], &report).await;
        resolved.map(|resolved| report(resolved.addresses))
    };
    let mut tried = HashSet::new();
    let addresses =
        batches.flat_map(stream::iter).filter(move |address| ready(tried.insert(*address))).take(ADDRESSES_MAX);
    tokio::select! {
        biased;
        Err(error) = lookup => Err(TcpError::Name(error)),
        result = connect_to_any(addresses, is_allowed) => result,
    }
}

/// If all addresses fail, returns the last error. An address without a route fails first, and its error says least.
async fn connect_to_any(
    mut addresses: impl Stream<Item = SocketAddr> + Unpin,
    is_allowed: impl Fn(IpAddr) -> bool,
) -> Result<(TcpStream, SocketAddr), TcpError> {
    let mut attempts = FuturesUnordered::new();
    let mut next_at = Instant::now();
    let mut last_error = TcpError::Other("the name has no address".to_owned());
    loop {
        tokio::select! {
            Some(address) = async { sleep_until(next_at).await; addresses.next().await } => {
                if is_allowed(address.ip()) {
                    attempts.push(connect_to(address));
                    next_at = Instant::now() + HEAD_START;
                } else {
                    last_error = TcpError::Forbidden(address.ip());
                }
            }
            Some(result) = attempts.next() => match result {
                Ok(connected) => return Ok(connected),
                Err(error) => (last_error, next_at) = (error, Instant::now()),
            },
            else => return Err(last_error),
        }
    }
}

/// Connects to one address, within five seconds.
pub async fn connect_to(address: SocketAddr) -> Result<(TcpStream, SocketAddr), TcpError> {
    let failed = |error: io::Error| match error.kind() {
        ErrorKind::ConnectionRefused => TcpError::Refused,
        _ => TcpError::Other(error.to_string()),
    };
    let socket = timeout(CONNECT_MAX, TcpStream::connect(address)).await.map_err(|_| TcpError::Timeout)?;
    let socket = socket.map_err(failed)?;
    socket.set_nodelay(true).map_err(failed)?;
    Ok((socket, address))
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn addresses_that_refuse_or_do_not_respond_are_passed_over() {
        let bound = || {
            let socket = TcpSocket::new_v4().unwrap();
            socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
            socket
        };
        let refusing = bound();
        // Linux ignores new connections while the queue of a listener is full.
        let silent = bound().listen(0).unwrap();
        let _queued = TcpStream::connect(silent.local_addr().unwrap()).await.unwrap();
        let working = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [silent.local_addr(), refusing.local_addr(), working.local_addr()].map(Result::unwrap);
        let connected = timeout(CONNECT_MAX, connect_to_any(stream::iter(addresses), |_| true)).await.unwrap();
        assert_eq!(connected.unwrap().1, addresses[2]);
        assert_eq!(connect_to_any(stream::iter([addresses[1]]), |_| true).await.unwrap_err(), TcpError::Refused);
    }
}
