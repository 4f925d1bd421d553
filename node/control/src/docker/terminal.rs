//! The connection to the input and output of a program in a container.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use futures_util::{TryStreamExt as _, stream};
use host_controls::{Output, OutputStream};
use rpc::streams::ByteStream;
use tokio::io::{AsyncWrite, ReadHalf, WriteHalf, split};
use tokio_util::io::ReaderStream;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::frames::{OutputDecoder, OutputPiece, PIECE_BYTES_MAX};
use crate::pty::END_OF_INPUT;

/// Keys after which Docker closes the connection to a terminal. This cannot be switched off. The program gets the first key only
/// when the next key follows. By default, the first key is Ctrl-P, with which people get the last command of their shell. Nobody
/// types the following sequence by accident, and few programs use its first key.
pub(super) const DETACH_KEYS: &str = "ctrl-^,ctrl-_,ctrl-^,ctrl-_";

/// Splits a connection into input and output. `is_closed` is cancelled when the output has ended or is dropped.
pub(super) fn connect(
    connection: impl ByteStream + 'static,
    tty: bool,
    is_closed: CancellationToken,
) -> (Pin<Box<dyn AsyncWrite + Send>>, OutputStream) {
    let (reader, writer) = split(connection);
    let output = ProgramOutput {
        connection: ReaderStream::with_capacity(reader, PIECE_BYTES_MAX),
        decoder: OutputDecoder::new(tty),
        received: Bytes::new(),
        _is_closed: is_closed.drop_guard(),
    };
    let output = stream::try_unfold(output, |mut output| async move {
        let piece = output.next().await?;
        Ok(piece.map(|OutputPiece { channel, bytes, .. }| (Output { channel, bytes }, output)))
    });
    (Box::pin(ProgramInput { connection: writer, tty }), Box::pin(output))
}

struct ProgramOutput<C> {
    connection: ReaderStream<ReadHalf<C>>,
    decoder: OutputDecoder,
    /// Bytes that are not decoded yet.
    received: Bytes,
    _is_closed: DropGuard,
}

impl<C: ByteStream> ProgramOutput<C> {
    async fn next(&mut self) -> io::Result<Option<OutputPiece>> {
        loop {
            if let Some(piece) = self.decoder.next(&mut self.received)? {
                return Ok(Some(piece));
            }
            match self.connection.try_next().await? {
                Some(bytes) => self.received = bytes,
                None => return self.decoder.end().map(|()| None),
            }
        }
    }
}

struct ProgramInput<C> {
    connection: WriteHalf<C>,
    tty: bool,
}

impl<C: ByteStream> AsyncWrite for ProgramInput<C> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.connection).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_flush(cx)
    }

    /// Closes the standard input of the program. A terminal gets Ctrl-D instead, because Docker would also end its output.
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.tty {
            return self.poll_write(cx, END_OF_INPUT).map_ok(drop);
        }
        Pin::new(&mut self.connection).poll_shutdown(cx)
    }
}
