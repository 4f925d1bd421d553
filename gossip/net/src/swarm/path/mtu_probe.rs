//! The first bytes of a connection, which show whether its largest packets arrive in both directions.
//!
//! ```text
//!  dialler ── header ── padding ──▶
//!          ◀── header ── padding ── listener, as soon as it has the header
//!          ◀── one byte ─────────── listener, as soon as it has the padding
//! ```
//!
//! The header is a small packet: [`PROBE_PREFACE`], the length of the padding, and the maximum segment size or 0. Both numbers have two
//! bytes, little-endian. The padding fills one segment. A dead or busy listener sends no header, so the dialler can tell this
//! from lost padding. After the test, the connection carries a link or requests.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{AsyncReadExt as _, FutureExt as _, StreamExt as _};
use socket2::SockRef;
use tokio::time::sleep;

use super::refusal::read_first_bytes;
use super::socket::{MeshSocket, connect};
use crate::swarm::setup::PROBE_PREFACE;

/// Maximum length of the padding. It is enough for jumbo frames.
const PADDING_BYTES_MAX: u16 = 9216;

/// The maximum segment sizes that are tried. With the first, a packet fits the minimum MTU of IPv6, and so almost every tunnel.
/// With the second, it fits the 576 bytes that each IPv4 host must accept.
const SEGMENT_SIZES: [u16; 3] = [1200, 512, 256];

/// Time after which the next size is tried. TCP repeats a lost packet after 200 ms, so one random loss changes nothing.
const HEAD_START: Duration = Duration::from_millis(600);

/// Tests `socket`. If only the header of the listener arrives, also tests new connections with smaller segments. Returns the
/// first connection that passes.
pub(super) async fn first_that_passes(socket: MeshSocket, address: SocketAddr) -> io::Result<MeshSocket> {
    let full_bytes = socket.full_segment_bytes()?;
    let mut smaller = SEGMENT_SIZES.into_iter().filter(|bytes| *bytes < full_bytes).peekable();
    let first = AnsweredProbe::start(socket).await?;
    let mut tests = FuturesUnordered::from_iter([first.finish().boxed()]);
    loop {
        tokio::select! {
            biased;
            Some(result) = tests.next() => if result.is_ok() || tests.is_empty() {
                return result;
            },
            () = sleep(HEAD_START), if smaller.peek().is_some() => tests.push(connect_and_test(address, smaller.next()).boxed()),
        }
    }
}

/// Opens a connection, and returns it when it has passed the test.
pub(super) async fn connect_and_test(address: SocketAddr, segment_bytes_max: Option<u16>) -> io::Result<MeshSocket> {
    AnsweredProbe::start(connect(address, segment_bytes_max).await?).await?.finish().await
}

/// A test in which the header of the listener has arrived. So small packets pass in both directions.
pub(super) struct AnsweredProbe {
    socket: MeshSocket,
    response: Header,
}

impl AnsweredProbe {
    /// Starts the test of a dialled connection. Fails with [`ErrorKind::InvalidData`] if another program responds.
    pub(super) async fn start(mut socket: MeshSocket) -> io::Result<AnsweredProbe> {
        // If the test is given up, reset the connection. Otherwise the kernel would repeat the padding for minutes.
        SockRef::from(socket.stream()).set_linger(Some(Duration::ZERO))?;
        write_header_and_padding(&socket).await?;
        let response = Header::read(&mut socket).await?;
        Ok(AnsweredProbe { socket, response })
    }

    /// Waits until the padding has arrived in both directions.
    pub(super) async fn finish(mut self) -> io::Result<MeshSocket> {
        skip(&mut self.socket, self.response.padding_bytes + 1).await?;
        SockRef::from(self.socket.stream()).set_linger(None)?;
        Ok(self.socket)
    }
}

/// Responds to the test of an accepted connection, and applies the limit of the dialler. Reads nothing if the connection does not
/// begin with a test.
pub(super) async fn respond(socket: &mut MeshSocket) -> io::Result<()> {
    if socket.peek().await != Some(PROBE_PREFACE[0]) {
        return Ok(());
    }
    let header = Header::read(socket).await?;
    if let Some(bytes) = header.segment_bytes_max {
        socket.limit(bytes)?;
    }
    write_header_and_padding(socket).await?;
    skip(socket, header.padding_bytes).await?;
    socket.write_packet(&[0]).await
}

/// The first packet of each side.
pub(super) struct Header {
    /// At most [`PADDING_BYTES_MAX`].
    pub(super) padding_bytes: u16,
    pub(super) segment_bytes_max: Option<u16>,
}

impl Header {
    pub(super) async fn read(socket: &mut MeshSocket) -> io::Result<Header> {
        let [preface @ .., a, b, c, d] = read_first_bytes(socket).await?;
        let padding_bytes = u16::from_le_bytes([a, b]);
        let limit = u16::from_le_bytes([c, d]);
        if preface != *PROBE_PREFACE || padding_bytes > PADDING_BYTES_MAX {
            return Err(ErrorKind::InvalidData.into());
        }
        Ok(Header { padding_bytes, segment_bytes_max: (limit != 0).then_some(limit) })
    }

    pub(super) async fn write(&self, socket: &MeshSocket) -> io::Result<()> {
        let numbers = [self.padding_bytes, self.segment_bytes_max.unwrap_or(0)].map(u16::to_le_bytes);
        socket.write_packet(&[PROBE_PREFACE, numbers.as_flattened()].concat()).await
    }
}

async fn write_header_and_padding(socket: &MeshSocket) -> io::Result<()> {
    let padding_bytes = socket.full_segment_bytes()?.min(PADDING_BYTES_MAX);
    Header { padding_bytes, segment_bytes_max: socket.segment_bytes_max() }.write(socket).await?;
    // Some tunnels compress packets. Random bytes stay as large as encrypted ones.
    let mut padding = vec![0_u8; padding_bytes.into()];
    rand::fill(&mut padding[..]);
    socket.write_packet(&padding).await
}

async fn skip(socket: &mut MeshSocket, bytes: u16) -> io::Result<()> {
    socket.read_exact(&mut vec![0; bytes.into()]).await
}
