//! Reads sockets from `/proc/PID/net/{tcp,udp}{,6}`. This module is used if the kernel refuses sock_diag. Each socket is a
//! line of text. Reading the text is slower and gives no counters, but it needs no privileges, and the thread does not have
//! to enter the namespace. The crate `procfs` has a parser too, but it has no limit on the number of sockets.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::path::Path;

use rustix::io::Errno;
use topology::model::fact::Protocol;

use crate::netlink::DumpExtent;
use crate::sock_diag::{InetSocket, SocketState, address};

/// Maximum length of a line. The kernel's lines have 150 bytes for IPv4 and about 180 for IPv6.
const LINE_BYTES_MAX: u64 = 512;

/// Reads at most `limit` sockets of `protocol`. `net` is the directory `/proc/PID/net` of a process.
///
/// # Errors
/// If the process ended, or if its files cannot be read. A missing `tcp6` is no error, because the kernel may have no IPv6.
pub(super) fn read(net: &Path, protocol: Protocol, limit: usize) -> Result<(DumpExtent, Vec<InetSocket>), Errno> {
    let mut sockets = Vec::new();
    let failed = |error: io::Error| Errno::from_io_error(&error).unwrap_or(Errno::IO);
    let v4 = net.join(protocol.as_str());
    let v6 = net.join(format!("{}6", protocol.as_str()));
    let mut extent = read_file(&v4, protocol, limit, &mut sockets).map_err(failed)?;
    if extent == DumpExtent::Whole {
        extent = match read_file(&v6, protocol, limit, &mut sockets) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => DumpExtent::Whole,
            read => read.map_err(failed)?,
        };
    }
    Ok((extent, sockets))
}

fn read_file(path: &Path, protocol: Protocol, len_max: usize, sockets: &mut Vec<InetSocket>) -> io::Result<DumpExtent> {
    let mut file = BufReader::with_capacity(64 * 1024, File::open(path)?);
    let mut line = Vec::new();
    loop {
        line.clear();
        if file.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? == 0 {
            return Ok(DumpExtent::Whole);
        }
        let Some(socket) = parse(&line, protocol) else { continue };
        if sockets.len() == len_max {
            return Ok(DumpExtent::Truncated);
        }
        sockets.push(socket);
    }
}

/// Parses a line. `None` for the heading, for states that [`SocketState`] leaves out, and for malformed lines.
fn parse(line: &[u8], protocol: Protocol) -> Option<InetSocket> {
    let mut words = str::from_utf8(line).ok()?.split_ascii_whitespace().skip(1);
    let local = endpoint(words.next()?)?;
    let remote = endpoint(words.next()?)?;
    let state = SocketState::from_kernel(protocol, u8::from_str_radix(words.next()?, 16).ok()?)?;
    let inode = words.nth(5)?.parse().ok()?;
    Some(InetSocket { local, remote, protocol, state, inode, cookie: None, counters: None, direction: None })
}

/// Parses an endpoint such as `0100007F:1F90`. The address consists of 32-bit words, printed as numbers in the machine's
/// byte order. The port is a plain number.
fn endpoint(text: &str) -> Option<SocketAddr> {
    let (ip, port) = text.split_once(':')?;
    let word = |at: usize| u32::from_str_radix(ip.get(at * 8..at * 8 + 8)?, 16).ok().map(u32::to_ne_bytes);
    let ip = match ip.len() {
        8 => IpAddr::from(Ipv4Addr::from(word(0)?)),
        32 => {
            let mut octets = [0; 16];
            for (at, chunk) in octets.as_chunks_mut::<4>().0.iter_mut().enumerate() {
                chunk.copy_from_slice(&word(at)?);
            }
            IpAddr::from(Ipv6Addr::from(octets))
        }
        _ => return None,
    };
    Some(address(ip, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_read_in_both_families() {
        let cases = [
            ("0100007F:1F90", Some("127.0.0.1:8080")),
            ("0700200A:9C43", Some("10.32.0.7:40003")),
            ("00000000:0000", Some("0.0.0.0:0")),
            ("320000FD000000000000000007000000:1538", Some("[fd00:32::7]:5432")),
            ("00000000000000000000000001000000:9C44", Some("[::1]:40004")),
            ("0000000000000000FFFF00000700200A:2382", Some("10.32.0.7:9090")), // v4-mapped
            ("0100007F", None),
            ("0100007:1F90", None),
            ("0100007F:11F90", None),
            ("0100007G:1F90", None),
            ("0100007F0000:1F90", None),
            ("€€:1F90", None),
        ];
        for (text, want) in cases {
            assert_eq!(
                endpoint(text),
                want.map(|address| address.parse().expect("a valid address in the test table")),
                "{text}"
            );
        }
    }

    #[test]
    fn a_truncated_line_is_the_same_socket_or_nothing() {
        let lines = include_str!("../../tests/fixtures/sock_diag/tcp.txt").lines();
        let line = lines.into_iter().find(|line| line.contains("1F90 0700200A:9C41")).expect("a recorded line");
        let whole = parse(line.as_bytes(), Protocol::Tcp).expect("a socket");
        assert_eq!((whole.local.port(), whole.remote.port(), whole.state), (8080, 40001, SocketState::Established));
        for end in 0..line.len() {
            let cut = parse(&line.as_bytes()[..end], Protocol::Tcp);
            assert!(cut.is_none_or(|socket| (socket.local, socket.remote) == (whole.local, whole.remote)), "{end}");
        }
    }
}
