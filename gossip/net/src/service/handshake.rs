//! The start of a connection, after the HTTP upgrade.
//!
//! ```text
//!  host or viewer                 service
//!        ◀─────── versions ───────▶
//!        ◀──── Noise handshake ───▶     everything after it is encrypted
//!        ── hello ────────────────▶     role and run
//!        ◀────────────── verdict ──     after an admission, Yamux starts
//! ```
//!
//! Each message outside the Noise handshake is its length (two bytes, little-endian) and its content.

use std::net::SocketAddr;
use std::time::Duration;
use std::{fmt, io};

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use gossip::PeerId;
use gossip::identity::key_conflict::RunAge;
use libp2p_identity::Keypair;
use service_token::derive;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;

use super::socket::{MESSAGE_BYTES_MAX, WebSocketBytes, encrypt};
use super::{TokenSecret, UplinkRole};
use crate::streams::{Side, Socket};
use crate::swarm::setup::is_closed;
use crate::swarm::substreams;

/// The version of this module's protocol. The version message also contains the version of the mesh's frames.
const PROTOCOL: &str = "/scope/service/1";

/// Time limit of a handshake. It takes three round trips, and thousands of hosts can connect at the same time.
const HANDSHAKE_MAX: Duration = Duration::from_secs(15);

/// Maximum length of a message.
const HANDSHAKE_MESSAGE_BYTES_MAX: usize = 1024;

/// Maximum number of characters that are shown of a text from the other side.
const TEXT_CHARACTERS_MAX: usize = 300;

/// Why a handshake failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    /// The two sides have different secrets.
    #[error("the other side has a different secret")]
    Secret,
    /// The other side speaks this protocol, which is not ours.
    #[error("the other side uses the protocol {0:?}, and this side {own:?}", own = version())]
    Version(String),
    /// The handshake took too long.
    #[error("the handshake took longer than {} s", HANDSHAKE_MAX.as_secs())]
    Timeout,
    /// The other side closed the connection.
    #[error("the other side closed the connection during the handshake")]
    Closed,
    /// The connection broke, or the other side sent an invalid message.
    #[error("{0}")]
    Broken(String),
}

/// A connection of a peer that has the secret of a token. Its tenant has not admitted it yet.
pub struct Authenticated {
    pub(super) peer: PeerId,
    pub(super) hello: Hello,
    pub(super) socket: Box<dyn Socket>,
}

/// The first encrypted message of a peer. It describes the peer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Hello {
    pub(super) role: UplinkRole,
    /// The peer only asks whether it would be admitted.
    pub(super) is_check: bool,
    pub(super) run: Run,
}

/// One run of a peer. Two runs with the same key have different ids.
#[derive(Clone, Copy, Debug)]
pub(super) struct Run {
    /// The id, and the age at the time `known_at`.
    known: RunAge,
    known_at: Instant,
}

/// Why the service does not admit a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Refusal {
    /// A text for people, for example about a limit.
    Text(String),
    /// An older run with the same key is connected.
    SameKey { other: RunAge, address: SocketAddr },
}

/// The response of the service to a [`Hello`].
pub(super) type Admission = Result<(), Refusal>;

/// Does the service's side of the handshake, up to the verdict. `socket` is the connection after the response
/// `101 Switching Protocols`, and `keypair` is the service's key in the mesh of the tenant.
///
/// # Errors
/// [`HandshakeError`], after at most 15 s.
pub async fn authenticate(
    socket: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    keypair: &Keypair,
    secret: &TokenSecret,
) -> Result<Authenticated, HandshakeError> {
    // The box frees the memory of the handshake while the caller's future lives on.
    Box::pin(in_time(async move {
        let (peer, mut socket) = secure(socket, Side::Server, keypair, secret).await?;
        let hello = Hello::decode(&receive(&mut socket).await?).ok_or_else(invalid_message)?;
        Ok(Authenticated { peer, hello, socket })
    }))
    .await
}

/// Does the other side of the handshake. Returns the id of the service, the socket and the verdict.
pub(super) async fn introduce(
    socket: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    keypair: &Keypair,
    secret: &TokenSecret,
    hello: Hello,
) -> Result<(PeerId, Box<dyn Socket>, Admission), HandshakeError> {
    in_time(async {
        let (service, mut socket) = secure(socket, Side::Client, keypair, secret).await?;
        send(&mut socket, &hello.encode()).await?;
        let verdict = decode_verdict(&receive(&mut socket).await?).ok_or_else(invalid_message)?;
        Ok((service, socket, verdict))
    })
    .await
}

/// Ends the service's side of the handshake.
pub(super) async fn send_verdict(socket: &mut impl Socket, verdict: &Admission) -> Result<(), HandshakeError> {
    in_time(send(socket, &encode_verdict(verdict))).await
}

/// Fails after [`HANDSHAKE_MAX`].
pub(super) async fn in_time<T>(steps: impl Future<Output = Result<T, HandshakeError>>) -> Result<T, HandshakeError> {
    tokio::time::timeout(HANDSHAKE_MAX, steps).await.unwrap_or(Err(HandshakeError::Timeout))
}

/// Makes a text from the other side safe for logs and terminals: one short line without control characters.
pub(super) fn printable(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text);
    let is_shown = |character: char| character.is_ascii_graphic() || character.is_alphanumeric();
    let line: String = text
        .chars()
        .take(TEXT_CHARACTERS_MAX)
        .map(|character| if is_shown(character) { character } else { ' ' })
        .collect();
    line.trim().to_owned()
}

/// The steps that are the same on both sides: versions and Noise.
async fn secure(
    socket: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    side: Side,
    keypair: &Keypair,
    secret: &TokenSecret,
) -> Result<(PeerId, Box<dyn Socket>), HandshakeError> {
    let mut socket = WebSocketBytes::new(socket, side).await;
    send(&mut socket, version().as_bytes()).await?;
    let other = receive(&mut socket).await?;
    if other != version().as_bytes() {
        return Err(HandshakeError::Version(printable(&other)));
    }
    encrypt(socket, side, keypair, derive(&secret.0, b"scope service prologue 1"), MESSAGE_BYTES_MAX).await
}

fn version() -> String {
    format!("{PROTOCOL} {}", substreams::PROTOCOL)
}

async fn send(socket: &mut impl Socket, message: &[u8]) -> Result<(), HandshakeError> {
    let length = u16::try_from(message.len()).map_err(|_| invalid_message())?;
    socket.write_all(&[&length.to_le_bytes(), message].concat()).await?;
    Ok(socket.flush().await?)
}

async fn receive(socket: &mut impl Socket) -> Result<Vec<u8>, HandshakeError> {
    let mut length = [0; 2];
    socket.read_exact(&mut length).await?;
    let length = usize::from(u16::from_le_bytes(length));
    if length > HANDSHAKE_MESSAGE_BYTES_MAX {
        return Err(invalid_message());
    }
    let mut message = vec![0; length];
    socket.read_exact(&mut message).await?;
    Ok(message)
}

fn invalid_message() -> HandshakeError {
    HandshakeError::Broken("a message of the handshake is invalid".to_owned())
}

impl Run {
    /// The local run, which starts now.
    pub(super) fn start() -> Run {
        Run { known: RunAge::new(rand::random(), Duration::ZERO), known_at: Instant::now() }
    }

    pub(super) fn age(self) -> RunAge {
        RunAge::new(self.known.id, Duration::from_millis(self.known.age_ms).saturating_add(self.known_at.elapsed()))
    }

    /// Whether `earlier` is another run, and has sent its hello after this run had started. This proves that both were alive
    /// at the same time. After a restart that is not the case.
    pub(super) fn overlaps(self, earlier: Run) -> bool {
        self.known.id != earlier.known.id && earlier.known_at.elapsed() < Duration::from_millis(self.age().age_ms)
    }
}

impl Hello {
    fn encode(self) -> Vec<u8> {
        [&[self.role as u8, u8::from(self.is_check)][..], &self.run.age().to_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Hello> {
        let [role, is_check, run @ ..] = bytes else { return None };
        let role = [UplinkRole::Publisher, UplinkRole::Viewer].into_iter().find(|known| *known as u8 == *role)?;
        let run = Run { known: RunAge::from_bytes(*run.first_chunk()?), known_at: Instant::now() };
        Some(Hello { role, is_check: *is_check != 0, run })
    }
}

// The first byte of a verdict.
const ADMITTED: u8 = 1;
const REFUSED: u8 = 2;
const SAME_KEY: u8 = 3;

fn encode_verdict(verdict: &Admission) -> Vec<u8> {
    match verdict {
        Ok(()) => vec![ADMITTED],
        Err(Refusal::Text(text)) => [&[REFUSED], text.as_bytes()].concat(),
        Err(Refusal::SameKey { other, address }) => {
            [&[SAME_KEY][..], &other.to_bytes(), address.to_string().as_bytes()].concat()
        }
    }
}

fn decode_verdict(bytes: &[u8]) -> Option<Admission> {
    match bytes {
        [ADMITTED, ..] => Some(Ok(())),
        [REFUSED, text @ ..] => Some(Err(Refusal::Text(printable(text)))),
        [SAME_KEY, rest @ ..] => {
            let (other, address) = rest.split_first_chunk()?;
            let address = str::from_utf8(address).ok()?.parse().ok()?;
            Some(Err(Refusal::SameKey { other: RunAge::from_bytes(*other), address }))
        }
        _ => None,
    }
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> HandshakeError {
        if is_closed(error.kind()) { HandshakeError::Closed } else { HandshakeError::Broken(error.to_string()) }
    }
}

impl Authenticated {
    /// The role that the peer asks for.
    #[must_use]
    pub fn role(&self) -> UplinkRole {
        self.hello.role
    }

    /// Tells the peer why it is not admitted, and closes the connection.
    pub async fn refuse(mut self, reason: &str) {
        // Fails only if the peer has left.
        _ = send_verdict(&mut self.socket, &Err(Refusal::Text(reason.to_owned()))).await;
    }
}

impl fmt::Debug for Authenticated {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Authenticated").field("peer", &self.peer).field("hello", &self.hello).finish_non_exhaustive()
    }
}
