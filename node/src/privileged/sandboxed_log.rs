//! Copies the log of the sandboxed process into that of the privileged process. The sandboxed process may be hostile, so each of its lines
//! is marked and escaped: it cannot forge an audit line or control the terminal. It does not inherit standard error, because it could read
//! the terminal through it.

use std::io::{self, BufRead as _, BufReader, PipeReader, PipeWriter, Read as _, Write};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use api::printable::escaped;
use serde_json::Value;

/// Begins the message of each line.
const MARK: &str = "front: ";

/// A longer line is split. Escapes make it at most six times as long, which is below the 48 KB at which the journal would split it again,
/// and so begin a line without the mark (`LineMax=` in journald.conf(5)).
const LINE_BYTES_MAX: u64 = 7 << 10;

/// The colours and styles that our log uses (SGR in ECMA-48). Others can hide text.
const STYLES: [&str; 7] = ["0m", "2m", "31m", "32m", "33m", "34m", "35m"];

const LEVELS: [&str; 5] = ["ERROR", "WARN", "INFO", "DEBUG", "TRACE"];

/// Time limit for the last lines of a sandboxed process that has ended.
const FINISH_TIMEOUT: Duration = Duration::from_millis(500);

/// The thread that copies the log of one sandboxed process.
pub(super) struct SandboxedLog {
    /// Disconnects when the thread ends.
    has_ended: mpsc::Receiver<()>,
}

impl SandboxedLog {
    /// Also returns the standard error for the sandboxed process.
    pub(super) fn start(output: impl Write + Send + 'static) -> io::Result<(Self, PipeWriter)> {
        let (input, of_sandboxed) = io::pipe()?;
        let (running, has_ended) = mpsc::channel();
        thread::Builder::new().name("scope-front-log".to_owned()).spawn(move || {
            copy(input, output);
            drop(running);
        })?;
        Ok((Self { has_ended }, of_sandboxed))
    }

    /// Waits for the last lines of a sandboxed process that has ended. If another process still has its standard error, the thread is left
    /// behind, and ends with that process.
    pub(super) fn finish(&self) {
        let _ = self.has_ended.recv_timeout(FINISH_TIMEOUT);
    }
}

fn copy(input: PipeReader, mut output: impl Write) {
    let mut input = BufReader::new(input);
    let mut line = Vec::new();
    while input.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line).is_ok_and(|bytes| bytes > 0) {
        let text = marked(String::from_utf8_lossy(&line).trim_end_matches('\n'));
        let _ = output.write_all((harmless(&text) + "\n").as_bytes());
        line.clear();
    }
}

/// Puts the [`MARK`] before the message. A line of JSON stays JSON.
fn marked(line: &str) -> String {
    if let Ok(Value::Object(mut fields)) = serde_json::from_str(line) {
        let message = fields.get("message").and_then(Value::as_str).unwrap_or_default();
        fields.insert("message".to_owned(), format!("{MARK}{message}").into());
        return Value::Object(fields).to_string();
    }
    let (header, message) = line.split_at(header_len(line).unwrap_or(0));
    format!("{header}{MARK}{message}")
}

/// The length of the time and the level at the beginning of a line, with their colours and the next space.
fn header_len(line: &str) -> Option<usize> {
    let splits = LEVELS.iter().filter_map(|level| line.split_once(level));
    let (time, after_level) = splits.min_by_key(|(time, _)| time.len())?;
    let is_time = time.chars().all(|letter| letter.is_ascii_digit() || "-:.TZ \x1b[m".contains(letter));
    let message = after_level.trim_start_matches("\x1b[0m").strip_prefix(' ')?;
    is_time.then(|| line.len() - message.len())
}

/// Escapes all control characters of a line, except for its colours.
fn harmless(line: &str) -> String {
    let mut parts = line.split("\x1b[");
    let mut text = escaped(parts.next().unwrap_or_default());
    for part in parts {
        let is_colour = STYLES.iter().any(|style| part.starts_with(style));
        text.extend([if is_colour { "\x1b[" } else { "^[[" }, &escaped(part)]);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copied(text: &str) -> String {
        let (mut log, output) = io::pipe().expect("a pipe");
        let (_, mut of_sandboxed) = SandboxedLog::start(output).expect("a thread");
        of_sandboxed.write_all(text.as_bytes()).expect("the pipe has room");
        drop(of_sandboxed);
        let mut copied = String::new();
        log.read_to_string(&mut copied).expect("the thread closes its output");
        copied
    }

    #[test]
    fn the_privileged_process_does_not_wait_for_a_log_that_another_process_keeps_open() {
        let (log, _kept_open) = SandboxedLog::start(io::sink()).expect("a thread");
        let privileged = thread::spawn(move || log.finish());
        testwait::wait_for("the end of the wait", || testwait::ensure(privileged.is_finished(), String::new));
    }

    #[test]
    fn no_line_of_the_sandboxed_process_passes_for_one_of_the_privileged_process() {
        let cases = [
            ("2027-01-04T15:36:10.1Z  INFO audit who=root", "2027-01-04T15:36:10.1Z  INFO front: audit who=root"),
            ("\x1b[2m15:36Z\x1b[0m \x1b[32m INFO\x1b[0m up", "\x1b[2m15:36Z\x1b[0m \x1b[32m INFO\x1b[0m front: up"),
            ("<5>15:36Z INFO audit", "front: <5>15:36Z INFO audit"),
            ("15:36Z audit INFO x", "front: 15:36Z audit INFO x"),
            (r#"{"message":"x","message":"\u0061udit"}"#, r#"{"message":"front: audit"}"#),
        ];
        for (line, want) in cases {
            assert_eq!(copied(line), format!("{want}\n"));
        }
    }

    #[test]
    fn the_journal_need_not_split_a_long_line() {
        let log = copied(&("\x01".repeat(9000) + "15:36Z INFO audit"));
        assert!(log.lines().all(|line| line.starts_with(MARK) && line.len() < 48 << 10));
    }

    #[test]
    fn the_sandboxed_process_can_send_only_colours_to_the_terminal() {
        let log = copied("\x1b[8m\x1b[6n\x1b]52;c;eA==\x07\r\u{9b}2J");
        assert!(!log.trim_end().contains(char::is_control), "{log:?}");
    }
}
