//! The messages of a terminal session. The first byte of a message names its channel.

use axum::body::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::control::{Output, OutputChannel, TerminalSize};

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const RESULT: u8 = 3;
const RESIZE: u8 = 4;
/// Acknowledges output: the number of bytes that the client has processed since its last acknowledgement, as decimal text.
/// The protocol of Kubernetes does not have this channel.
const PROCESSED: u8 = 5;
/// The second byte names the channel that the client closes.
const CLOSE: u8 = 255;

/// The form of the messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Framing {
    /// Each message begins with its channel.
    Channels,
    /// Each message consists of input or output. Clients of Weave Scope use this form.
    Raw,
}

/// A message of the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ClientMessage {
    Input(Bytes),
    EndOfInput,
    Resize(TerminalSize),
    Processed(u64),
    /// A malformed message, or one of another version.
    Unknown,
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

/// The size of a terminal in a message.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Size {
    width: u16,
    height: u16,
}

impl Framing {
    /// Decodes a message of the client.
    pub(crate) fn decode(self, message: Bytes) -> ClientMessage {
        if self == Self::Raw {
            return ClientMessage::Input(message);
        }
        let Some((channel, content)) = message.split_first() else { return ClientMessage::Unknown };
        match *channel {
            STDIN => ClientMessage::Input(message.slice(1..)),
            CLOSE if content == [STDIN] => ClientMessage::EndOfInput,
            RESIZE => match serde_json::from_slice(content) {
                Ok(Size { width: columns @ 1.., height: rows @ 1.. }) => {
                    ClientMessage::Resize(TerminalSize { columns, rows })
                }
                _ => ClientMessage::Unknown,
            },
            PROCESSED => {
                let bytes = str::from_utf8(content).ok().and_then(|text| text.parse().ok());
                bytes.map_or(ClientMessage::Unknown, ClientMessage::Processed)
            }
            _ => ClientMessage::Unknown,
        }
    }

    /// The message with a piece of output.
    pub(crate) fn output(self, piece: Output) -> Bytes {
        let channel = match piece.channel {
            OutputChannel::Stdout => STDOUT,
            OutputChannel::Stderr => STDERR,
        };
        match self {
            Self::Raw => piece.bytes,
            Self::Channels => [&[channel], &*piece.bytes].concat().into(),
        }
    }

    /// The last message, with the result of the session. `None` if the client gets no result.
    pub(crate) fn result(self, end: &SessionEnd) -> Option<Bytes> {
        let failure = |message: &str| json!({ "status": "Failure", "message": message });
        let status = match end {
            SessionEnd::Exited(Some(0)) => json!({ "status": "Success" }),
            SessionEnd::Exited(Some(code)) => json!({
                "status": "Failure",
                "reason": "NonZeroExitCode",
                "message": format!("the command ended with exit code {code}"),
                "details": { "causes": [{ "reason": "ExitCode", "message": code.to_string() }] },
            }),
            SessionEnd::Exited(None) => failure("the command has ended, but its exit code is unknown"),
            SessionEnd::Failed(reason) => failure(reason),
            SessionEnd::Left(_) => return None,
        };
        (self == Self::Channels).then(|| [&[RESULT], status.to_string().as_bytes()].concat().into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_clients_are_decoded() {
        let cases: [(&[u8], ClientMessage); 14] = [
            (b"\0ls\n", ClientMessage::Input("ls\n".into())),
            (b"\0", ClientMessage::Input(Bytes::new())),
            (b"\xff\0", ClientMessage::EndOfInput),
            (b"\x04{\"Width\":80,\"Height\":24}", ClientMessage::Resize(TerminalSize { columns: 80, rows: 24 })),
            (b"\x051234", ClientMessage::Processed(1234)),
            (b"", ClientMessage::Unknown),
            (b"\xff", ClientMessage::Unknown),
            (b"\xff\x01", ClientMessage::Unknown),
            (b"\x04{\"Width\":0,\"Height\":24}", ClientMessage::Unknown),
            (b"\x04{\"Width\":-1,\"Height\":24}", ClientMessage::Unknown),
            (b"\x04{", ClientMessage::Unknown),
            (b"\x05-1", ClientMessage::Unknown),
            (b"\x05\xff", ClientMessage::Unknown),
            (b"\x01out", ClientMessage::Unknown),
        ];
        for (message, want) in cases {
            let message = Bytes::from_static(message);
            assert_eq!(Framing::Channels.decode(message.clone()), want, "{message:?}");
            assert_eq!(Framing::Raw.decode(message.clone()), ClientMessage::Input(message));
        }
    }

    #[test]
    fn the_result_says_how_the_session_has_ended() {
        let cases = [
            (SessionEnd::Exited(Some(0)), r#"{"status":"Success"}"#),
            (
                SessionEnd::Failed("no such container".to_owned()),
                r#"{"message":"no such container","status":"Failure"}"#,
            ),
        ];
        for (end, want) in cases {
            let message = Framing::Channels.result(&end).expect("a message");
            assert_eq!((message[0], &message[1..]), (RESULT, want.as_bytes()));
            assert_eq!(Framing::Raw.result(&end), None);
        }
        let failed = Framing::Channels.result(&SessionEnd::Exited(Some(3))).expect("a message");
        let status: serde_json::Value = serde_json::from_slice(&failed[1..]).expect("JSON");
        assert_eq!(
            (&status["reason"], &status["details"]["causes"][0]["message"]),
            (&"NonZeroExitCode".into(), &"3".into())
        );
    }
}
