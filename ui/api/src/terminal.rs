//! The messages of a terminal session: the WebSocket sub-protocol `v5.channel.k8s.io`. The first byte of a message names its channel.
//! <https://github.com/kubernetes/enhancements/tree/master/keps/sig-api-machinery/4006-transition-spdy-to-websockets>

use hyper::body::Bytes;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Name of the sub-protocol.
pub const PROTOCOL: &str = "v5.channel.k8s.io";

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const RESULT: u8 = 3;
const RESIZE: u8 = 4;
/// The protocol of Kubernetes does not have this channel.
const PROCESSED: u8 = 5;
/// The second byte names the channel that the client closes.
const CLOSE: u8 = 255;

/// A message of the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientMessage {
    /// Bytes for standard input.
    Input(Bytes),
    /// Closes standard input.
    EndOfInput,
    /// The new size of the terminal.
    Resize(TerminalSize),
    /// The number of bytes of output that the client has processed since its last message of this kind.
    Processed(u64),
}

/// A message of the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerMessage {
    /// Output of the program.
    Output(Output),
    /// The last message: the exit code of the program, or why there is none.
    Ended(Result<i32, String>),
}

/// A piece of output. It can begin and end in the middle of a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    /// Where the program wrote it.
    pub channel: OutputChannel,
    /// At most 64 KiB.
    pub bytes: Bytes,
}

/// Where a program wrote its output. A program with a terminal has only [`OutputChannel::Stdout`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputChannel {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// Size of a terminal in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TerminalSize {
    /// Number of lines.
    #[serde(rename = "Height")]
    pub rows: u16,
    /// Characters per line.
    #[serde(rename = "Width")]
    pub columns: u16,
}

/// The content of the last message of the server, on channel 3. It is a `Status` of Kubernetes.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
pub struct TerminalResult {
    /// `Success` or `Failure`.
    status: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    reason: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    details: Option<TerminalDetails>,
}

#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
struct TerminalDetails {
    causes: Vec<TerminalCause>,
}

/// With the reason `ExitCode`, the message is the exit code.
#[derive(Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(default)]
struct TerminalCause {
    reason: String,
    message: String,
}

impl ClientMessage {
    /// The bytes of the message.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        match self {
            Self::Input(bytes) => framed(STDIN, bytes),
            Self::EndOfInput => framed(CLOSE, &[STDIN]),
            Self::Resize(size) => framed(RESIZE, &json(size)),
            Self::Processed(bytes) => framed(PROCESSED, bytes.to_string().as_bytes()),
        }
    }

    /// `None` for a malformed message, or one of another version.
    #[must_use]
    pub fn decode(message: &Bytes) -> Option<Self> {
        match message.split_first()? {
            (&STDIN, _) => Some(Self::Input(message.slice(1..))),
            (&CLOSE, [STDIN]) => Some(Self::EndOfInput),
            (&RESIZE, content) => match serde_json::from_slice(content).ok()? {
                size @ TerminalSize { columns: 1.., rows: 1.. } => Some(Self::Resize(size)),
                _ => None,
            },
            (&PROCESSED, content) => str::from_utf8(content).ok()?.parse().ok().map(Self::Processed),
            _ => None,
        }
    }
}

impl ServerMessage {
    /// The bytes of the message.
    #[must_use]
    pub fn encode(&self) -> Bytes {
        match self {
            Self::Output(Output { channel: OutputChannel::Stdout, bytes }) => framed(STDOUT, bytes),
            Self::Output(Output { channel: OutputChannel::Stderr, bytes }) => framed(STDERR, bytes),
            Self::Ended(result) => framed(RESULT, &json(&TerminalResult::of(result))),
        }
    }

    /// `None` for a message of another version.
    #[must_use]
    pub fn decode(message: &Bytes) -> Option<Self> {
        let output = |channel| Self::Output(Output { channel, bytes: message.slice(1..) });
        Some(match message.split_first()? {
            (&STDOUT, _) => output(OutputChannel::Stdout),
            (&STDERR, _) => output(OutputChannel::Stderr),
            (&RESULT, content) => Self::Ended(match serde_json::from_slice::<TerminalResult>(content) {
                Ok(result) => result.exit_code(),
                Err(_) => Err("the result of the command is malformed".to_owned()),
            }),
            _ => return None,
        })
    }
}

impl TerminalResult {
    fn of(result: &Result<i32, String>) -> Self {
        let failure = |message| Self { status: "Failure".into(), message, ..Self::default() };
        match result {
            Ok(0) => Self { status: "Success".into(), ..Self::default() },
            Ok(code) => Self {
                reason: "NonZeroExitCode".into(),
                details: Some(TerminalDetails {
                    causes: vec![TerminalCause { reason: "ExitCode".into(), message: code.to_string() }],
                }),
                ..failure(format!("the command ended with exit code {code}"))
            },
            Err(reason) => failure(reason.clone()),
        }
    }

    fn exit_code(self) -> Result<i32, String> {
        let mut causes = self.details.unwrap_or_default().causes.into_iter();
        match causes.find(|cause| cause.reason == "ExitCode").and_then(|cause| cause.message.parse().ok()) {
            _ if self.status == "Success" => Ok(0),
            Some(code) => Ok(code),
            None if self.message.is_empty() => Err("the session ended without a reason".to_owned()),
            None => Err(self.message),
        }
    }
}

fn framed(channel: u8, content: &[u8]) -> Bytes {
    [&[channel], content].concat().into()
}

fn json(content: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(content).expect("plain data can be serialized")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_of_the_client_have_the_bytes_of_the_protocol() {
        let cases: [(&[u8], _); 10] = [
            (b"\0ls\n", Some(ClientMessage::Input("ls\n".into()))),
            (b"\xff\0", Some(ClientMessage::EndOfInput)),
            (b"\x04{\"Height\":24,\"Width\":80}", Some(ClientMessage::Resize(TerminalSize { columns: 80, rows: 24 }))),
            (b"\x05512", Some(ClientMessage::Processed(512))),
            (b"\x04{\"Height\":0,\"Width\":80}", None),
            (b"\x04{\"Height\":24,\"Width\":65536}", None),
            (b"\x05-1", None),
            (b"\xff\x01", None),
            (b"\x4dnew", None),
            (b"", None),
        ];
        for (bytes, message) in cases {
            assert_eq!(ClientMessage::decode(&bytes.into()), message);
            assert!(message.is_none_or(|message| message.encode() == bytes), "{bytes:?}");
        }
    }

    #[test]
    fn messages_of_the_server_have_the_bytes_of_the_protocol() {
        let output = |channel| ServerMessage::Output(Output { channel, bytes: "x".into() });
        let failed = r#"{"status":"Failure","reason":"NonZeroExitCode","message":"the command ended with exit code 3","details":{"causes":[{"reason":"ExitCode","message":"3"}]}}"#;
        let cases = [
            (1, "x", output(OutputChannel::Stdout)),
            (2, "x", output(OutputChannel::Stderr)),
            (3, r#"{"status":"Success"}"#, ServerMessage::Ended(Ok(0))),
            (3, failed, ServerMessage::Ended(Ok(3))),
            (3, r#"{"status":"Failure","message":"why"}"#, ServerMessage::Ended(Err("why".into()))),
        ];
        for (channel, content, message) in cases {
            let bytes = framed(channel, content.as_bytes());
            assert_eq!((message.encode(), ServerMessage::decode(&bytes)), (bytes, Some(message)));
        }
        for (content, reason) in [
            (r#"{"status":"Failure"}"#, "the session ended without a reason"),
            ("{", "the result of the command is malformed"),
        ] {
            assert_eq!(
                ServerMessage::decode(&framed(3, content.as_bytes())),
                Some(ServerMessage::Ended(Err(reason.into())))
            );
        }
        assert_eq!(ServerMessage::decode(&framed(77, b"new")), None);
    }
}
