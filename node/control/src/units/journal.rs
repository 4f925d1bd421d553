//! Reads the log of a unit with the `journalctl` of the host. Only that program knows the formats and the places of all its files.

use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use futures_util::stream;
use host_controls::{ControlError, LogOptions, Output, OutputChannel, OutputStream};
use jiff::Timestamp;
use rustix::thread::move_into_link_name_space;
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, BufReader};
use tokio::net::unix::pipe;
use tokio::task::spawn_blocking;

use crate::host_shell::{PATH, namespaces};

/// Maximum size of an entry as JSON. A longer one is replaced by a note.
const ENTRY_BYTES_MAX: u64 = 1 << 20;

/// A message is cut at this number of bytes, so that it fits into one piece of output. journald splits lines at the same length.
const MESSAGE_BYTES_MAX: usize = 48 << 10;

/// The priorities from `emerg` to `err` (syslog(3)).
const ERROR_PRIORITIES: [&str; 4] = ["0", "1", "2", "3"];

/// An entry in the JSON format of the journal (systemd.journal-fields(7)).
#[derive(Deserialize)]
struct Entry {
    #[serde(rename = "__REALTIME_TIMESTAMP")]
    micros: String,
    #[serde(rename = "PRIORITY")]
    priority: Option<String>,
    #[serde(rename = "MESSAGE")]
    message: Option<Message>,
}

/// A text that is not printable is a list of bytes.
#[derive(Deserialize)]
#[serde(untagged)]
enum Message {
    Text(String),
    Bytes(Vec<u8>),
}

/// A running `journalctl`. Dropping it ends the program.
struct Journal {
    /// `None` after its end.
    child: Option<Child>,
    output: BufReader<pipe::Receiver>,
    options: LogOptions,
}

pub(super) fn read(proc_root: &Path, unit: &str, options: LogOptions) -> Result<OutputStream, ControlError> {
    let journal = Journal::start(proc_root, unit, options)
        .map_err(|error| ControlError::Failed(format!("cannot run journalctl on this host: {error}")))?;
    let next = async |mut journal: Journal| Ok(journal.next().await?.map(|output| (output, journal)));
    Ok(Box::pin(stream::try_unfold(journal, next)))
}

impl Journal {
    fn start(proc_root: &Path, unit: &str, options: LogOptions) -> io::Result<Self> {
        let mut command = Command::new("journalctl");
        command.env_clear().env("PATH", PATH).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
        command
            .args(["--quiet", "--all", "--output=json", "--output-fields=MESSAGE,PRIORITY"])
            .arg(format!("--unit={unit}"));
        command.args(options.follow.then_some("--follow"));
        // With both limits, some versions print the first lines of the period instead of the last ones.
        match options.tail {
            Some(lines) => command.arg(format!("--lines={}", lines.min(i32::MAX.cast_unsigned()))),
            None => command.arg("--no-tail").arg(format!("--since=@{}", options.since)),
        };
        // The container of a peer has no journalctl. A system container, as in LXC, has its own.
        let is_missing = !PATH.split(':').any(|directory| Path::new(directory).join("journalctl").exists());
        let mounts =
            if is_missing && probe::host::is_in_container() { namespaces(proc_root, &["mnt"])? } else { Vec::new() };
        let enter = move || Ok(mounts.iter().try_for_each(|mounts| move_into_link_name_space(mounts.as_fd(), None))?);
        // SAFETY: the closure only makes a system call. It neither allocates memory nor takes locks.
        let mut child = unsafe { command.pre_exec(enter) }.spawn()?;
        let output = OwnedFd::from(child.stdout.take().expect("it is piped"));
        Ok(Self { output: BufReader::new(pipe::Receiver::from_owned_fd(output)?), child: Some(child), options })
    }

    /// `None` at the end of the log.
    async fn next(&mut self) -> io::Result<Option<Output>> {
        let mut is_rest_of_entry = false;
        loop {
            let mut line = Vec::new();
            if (&mut self.output).take(ENTRY_BYTES_MAX).read_until(b'\n', &mut line).await? == 0 {
                return self.finish().await.map(|()| None);
            }
            if !line.ends_with(b"\n") {
                is_rest_of_entry = true;
            } else if std::mem::take(&mut is_rest_of_entry) {
                return Ok(Some(Output { channel: OutputChannel::Stderr, bytes: "[an entry was too long]\n".into() }));
            } else if let Some(output) = output_of(&line, self.options) {
                return Ok(Some(output));
            }
        }
    }

    async fn finish(&mut self) -> io::Result<()> {
        let Some(mut child) = self.child.take() else { return Ok(()) };
        let status = spawn_blocking(move || child.wait()).await??;
        if status.success() { Ok(()) } else { Err(io::Error::other(format!("journalctl has failed: {status}"))) }
    }
}

impl Drop for Journal {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            spawn_blocking(move || child.kill().and_then(|()| child.wait()));
        }
    }
}

/// `None` if the entry is too old, or has no message. With timestamps, each line of the message has one.
fn output_of(json: &[u8], options: LogOptions) -> Option<Output> {
    let Entry { micros, priority, message } = serde_json::from_slice(json).ok()?;
    let at = Timestamp::from_microsecond(micros.parse().ok()?).ok().filter(|at| at.as_second() >= options.since)?;
    let message = match message? {
        Message::Text(text) => text.into_bytes(),
        Message::Bytes(bytes) => bytes,
    };
    let prefix = if options.timestamps { format!("{at:.9} ") } else { String::new() };
    let mut bytes = Vec::new();
    for line in message.trim_ascii_end().split(|byte| *byte == b'\n') {
        bytes.extend([prefix.as_bytes(), line, b"\n"].concat());
        if bytes.len() > MESSAGE_BYTES_MAX {
            bytes.truncate(MESSAGE_BYTES_MAX);
            bytes.push(b'\n');
            break;
        }
    }
    let is_error = priority.is_some_and(|priority| ERROR_PRIORITIES.contains(&priority.as_str()));
    Some(Output { channel: if is_error { OutputChannel::Stderr } else { OutputChannel::Stdout }, bytes: bytes.into() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_becomes_lines_with_its_time() {
        let output = |fields: &str, since| {
            let json = format!(r#"{{"__REALTIME_TIMESTAMP":"5000001",{fields}}}"#);
            let output = output_of(json.as_bytes(), LogOptions { since, timestamps: true, ..LogOptions::default() })?;
            Some((output.channel, String::from_utf8_lossy(&output.bytes).replace("1970-01-01T00:00:", "")))
        };
        let error = (OutputChannel::Stderr, "05.000001000Z a\n05.000001000Z b\n".to_owned());
        assert_eq!(output(r#""PRIORITY":"3","MESSAGE":"a\nb""#, 5), Some(error));
        assert_eq!(
            output(r#""MESSAGE":[27,99]"#, 0),
            Some((OutputChannel::Stdout, "05.000001000Z \x1bc\n".to_owned()))
        );
        assert_eq!([output(r#""MESSAGE":"old""#, 6), output(r#""MESSAGE":null"#, 0)], [None, None]);
    }
}
