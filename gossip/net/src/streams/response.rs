//! The byte with which one side accepts or refuses a new stream.

use std::io;

use futures::{AsyncReadExt as _, AsyncWriteExt as _, FutureExt as _};

use super::SessionStream;

/// The response to a new stream. The numbers are its wire format. After a refusal, the stream ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Response {
    Accepted = 1,
    /// A limit is reached.
    Busy = 2,
    /// Only from the hosted service: the host is not connected.
    NotConnected = 3,
    /// Only from the hosted service: the host has not responded in time.
    TimedOut = 4,
}

/// Sends the first bytes of a new stream, which may be none, and waits for the response. `None` if the response is unknown.
pub(crate) async fn ask(stream: &mut SessionStream, first_bytes: &[u8]) -> io::Result<Option<Response>> {
    // Yamux announces a stream with its first frame, even if that is empty. `write_all` would send no empty frame.
    let written = stream.write(first_bytes).await?;
    stream.write_all(&first_bytes[written..]).await?;
    let mut byte = [0];
    stream.read_exact(&mut byte).await?;
    let known = [Response::Accepted, Response::Busy, Response::NotConnected, Response::TimedOut];
    Ok(known.into_iter().find(|response| [*response as u8] == byte))
}

/// Responds to a stream that the other side has opened. If this fails, the next read or write fails too.
pub(crate) fn respond(stream: &mut SessionStream, response: Response) {
    // The first write on a stream never waits.
    let _ = stream.write(&[response as u8]).now_or_never();
}
