//! Messages of a terminal session, as in the WebSocket sub-protocol `v5.channel.k8s.io` of Kubernetes. The first byte
//! of each message names its channel.

use anyhow::{Result, anyhow, bail};
use hyper::body::Bytes;
use serde::Deserialize;
use serde_json::json;

use crate::output::printable::fitted;

/// Name of the sub-protocol.
pub(crate) const PROTOCOL: &str = "v5.channel.k8s.io";

const STDIN: u8 = 0;
const STDOUT: u8 = 1;
const STDERR: u8 = 2;
const RESULT: u8 = 3;
const RESIZE: u8 = 4;
/// Closes a channel. The second byte of the message names this channel.
const CLOSE: u8 = 255;

/// Maximum width of an error message from another host.
const ERROR_COLUMNS_MAX: usize = 1000;

/// A message of the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SessionOutput {
    Stdout(Bytes),
    Stderr(Bytes),
    /// The command has ended with this exit code.
    Ended(i32),
    /// A message that this version does not know. It can be ignored.
    Unknown,
}

#[derive(Deserialize)]
struct Status {
    status: String,
    #[serde(default)]
    message: String,
    #[serde(default)]
    details: Option<Details>,
}

#[derive(Deserialize)]
struct Details {
    #[serde(default)]
    causes: Vec<Cause>,
}

#[derive(Deserialize)]
struct Cause {
    #[serde(default)]
    reason: String,
    #[serde(default)]
    message: String,
}

/// Decodes a message of the server.
///
/// # Errors
/// If the message says that the session failed, or if it is malformed.
pub(crate) fn decode(message: &Bytes) -> Result<SessionOutput> {
    let Some((channel, _)) = message.split_first() else { return Ok(SessionOutput::Unknown) };
    let content = message.slice(1..);
    Ok(match *channel {
        STDOUT => SessionOutput::Stdout(content),
        STDERR => SessionOutput::Stderr(content),
        RESULT => SessionOutput::Ended(exit_code(&content)?),
        _ => SessionOutput::Unknown,
    })
}

fn exit_code(content: &[u8]) -> Result<i32> {
    let status: Status =
        serde_json::from_slice(content).map_err(|_| anyhow!("the result of the command is malformed"))?;
    if status.status == "Success" {
        return Ok(0);
    }
    let causes = status.details.map(|details| details.causes).unwrap_or_default();
    let code = causes.iter().find(|cause| cause.reason == "ExitCode").and_then(|cause| cause.message.parse().ok());
    match code {
        Some(code) => Ok(code),
        None if status.message.is_empty() => bail!("the session ended without a reason"),
        None => bail!("{}", fitted(&status.message, ERROR_COLUMNS_MAX)),
    }
}

/// Bytes for the standard input of the command.
pub(crate) fn stdin(bytes: &[u8]) -> Vec<u8> {
    [&[STDIN], bytes].concat()
}

/// Closes the standard input of the command.
pub(crate) fn close_stdin() -> Vec<u8> {
    vec![CLOSE, STDIN]
}

/// The new size of the terminal.
pub(crate) fn resize(columns: u16, rows: u16) -> Vec<u8> {
    [&[RESIZE], json!({ "Width": columns, "Height": rows }).to_string().as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(channel: u8, content: &str) -> Bytes {
        [&[channel], content.as_bytes()].concat().into()
    }

    #[test]
    fn messages_of_the_server_are_decoded() {
        let failed = r#"{"status":"Failure","reason":"NonZeroExitCode","message":"command terminated",
            "details":{"causes":[{"reason":"ExitCode","message":"3"}]}}"#;
        let cases = [
            (message(1, "out"), SessionOutput::Stdout("out".into())),
            (message(2, ""), SessionOutput::Stderr(Bytes::new())),
            (message(3, r#"{"status":"Success"}"#), SessionOutput::Ended(0)),
            (message(3, failed), SessionOutput::Ended(3)),
            (message(77, "new"), SessionOutput::Unknown),
            (Bytes::new(), SessionOutput::Unknown),
        ];
        for (bytes, want) in cases {
            assert_eq!(decode(&bytes).expect("no failure"), want, "{bytes:?}");
        }
    }

    #[test]
    fn a_failed_session_is_an_error_with_its_reason() {
        let cases = [
            (
                r#"{"status":"Failure","message":"the container \u001b[2J has ended"}"#,
                r"the container \u001b[2J has ended",
            ),
            (r#"{"status":"Failure"}"#, "the session ended without a reason"),
            ("{", "the result of the command is malformed"),
        ];
        for (content, want) in cases {
            assert_eq!(decode(&message(3, content)).expect_err("a failure").to_string(), want);
        }
    }

    #[test]
    fn messages_of_the_client_begin_with_their_channel() {
        assert_eq!(stdin(b"ls\n"), b"\0ls\n");
        assert_eq!(close_stdin(), [255, 0]);
        assert_eq!(resize(80, 24), b"\x04{\"Height\":24,\"Width\":80}");
    }
}
