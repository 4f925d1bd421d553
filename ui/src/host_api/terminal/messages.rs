//! The two forms of the messages of a terminal session.

use api::terminal::{ClientMessage, Output, ServerMessage};
use axum::body::Bytes;

/// The form of the messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// Each message begins with its channel.
    Channels,
    /// Each message consists of input or output. Clients of Weave Scope use this form.
    Raw,
}

/// How a session has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SessionEnd {
    /// The program has ended. `None` if its exit code is unknown.
    Exited(Option<i32>),
    /// The session failed, for this reason.
    Failed(String),
    /// The client has left, for this reason.
    Left(&'static str),
}

impl Framing {
    /// Decodes a message of the client. `None` if it is malformed or unknown.
    pub(crate) fn decode(self, message: Bytes) -> Option<ClientMessage> {
        match self {
            Self::Raw => Some(ClientMessage::Input(message)),
            Self::Channels => ClientMessage::decode(&message),
        }
    }

    /// The message with a piece of output.
    pub(crate) fn output(self, piece: Output) -> Bytes {
        match self {
            Self::Raw => piece.bytes,
            Self::Channels => ServerMessage::Output(piece).encode(),
        }
    }

    /// The last message, with the result of the session. `None` if the client gets no result.
    pub(crate) fn result(self, end: &SessionEnd) -> Option<Bytes> {
        let result = match end {
            SessionEnd::Exited(code) => code.ok_or("the command has ended, but its exit code is unknown".to_owned()),
            SessionEnd::Failed(reason) => Err(reason.clone()),
            SessionEnd::Left(_) => return None,
        };
        (self == Self::Channels).then(|| ServerMessage::Ended(result).encode())
    }
}
