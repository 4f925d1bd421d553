//! The response to an [untrusted address](limits::UntrustedAddresses): [`PREFACE`], and that address in 16 bytes. Behind NAT, the other
//! host cannot know which address has to be allowed. The response comes before the handshake, so it reveals no key, name or version.

use std::io;
use std::net::{IpAddr, Ipv6Addr};

use futures::{AsyncReadExt as _, AsyncWriteExt as _};

use super::socket::MeshSocket;
use crate::swarm::dial::DialError;
use crate::swarm::setup::{PROBE_PREFACE, REQUEST_PREFACE};

/// It has the length of the usual first response: the header of a path MTU probe, or the preface of a connection for requests.
const PREFACE: &[u8; 16] = b"scope: stranger\n";

/// Maximum number of bytes that are read from an untrusted client. The padding of a path MTU probe is shorter.
const DISCARDED_BYTES_MAX: u64 = 16 * 1024;

/// Refuses an accepted connection. Fails if the other side is no peer, for example a port scanner. Has no timeout.
pub(super) async fn send(mut socket: MeshSocket, untrusted_address: IpAddr) -> io::Result<()> {
    let mut first = [0; PREFACE.len()];
    socket.read_exact(&mut first).await?;
    if !first.starts_with(PROBE_PREFACE) && first != *REQUEST_PREFACE {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let untrusted_address = match untrusted_address {
        IpAddr::V4(address) => address.to_ipv6_mapped(),
        IpAddr::V6(address) => address,
    };
    socket.write_all([*PREFACE, untrusted_address.octets()].as_flattened()).await?;
    socket.close().await?;
    // With unread bytes, the kernel would reset the connection, and the response could be lost.
    let _ = futures::io::copy(socket.take(DISCARDED_BYTES_MAX), &mut futures::io::sink()).await;
    Ok(())
}

/// Reads the first bytes of the other side. If they are a refusal, the error contains [`DialError::NotAllowed`].
pub(in crate::swarm) async fn read_first_bytes(socket: &mut MeshSocket) -> io::Result<[u8; 16]> {
    let mut bytes = [0; 16];
    socket.read_exact(&mut bytes).await?;
    if bytes != *PREFACE {
        return Ok(bytes);
    }
    socket.read_exact(&mut bytes).await?;
    let by = socket.stream().peer_addr()?.ip();
    Err(io::Error::other(DialError::NotAllowed { by, seen: Ipv6Addr::from(bytes).to_canonical() }))
}
