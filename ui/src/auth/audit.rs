//! The audit log: one line of JSON for each action on this host. It says who did what, from where, and with which result. It never
//! contains tokens, or what people typed and saw in a terminal.
//!
//! The log has a maximum size, so new lines replace old ones. People must not be able to remove the lines about their actions by causing
//! many new lines. So actions that only read have a file of their own, and repeated lines of one person are combined (`repetitions`).

mod repetitions;

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::net::IpAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use serde::Serialize;
use topology::HostId;
use tracing::warn;

use crate::auth::Caller;
use crate::control::ControlError;
use crate::server::clock::now;
use repetitions::Repetitions;

/// Maximum size of the file with all actions that do more than read. A full file gets the ending `old`, and replaces the previous file
/// with this ending. A line has about 300 bytes, so the log always has at least the last 13,000 lines.
const CHANGES_BYTES_MAX: u64 = 4 << 20;

/// Maximum size of the file with the actions that only read.
const READS_BYTES_MAX: u64 = 1 << 20;

/// The actions that only read.
const READS: [&str; 2] = ["inspect", "logs"];

/// Result of an action that has succeeded.
const OK: &str = "ok";

/// Maximum number of characters of one value. Names of containers and reasons of errors come from outside.
const VALUE_CHARS_MAX: usize = 300;

/// The audit log. All clones write to the same files.
#[derive(Clone, Debug)]
pub struct AuditLog(Arc<Mutex<AuditFiles>>);

#[derive(Debug)]
struct AuditFiles {
    changes: AuditFile,
    reads: AuditFile,
    repetitions: Repetitions,
}

#[derive(Debug)]
struct AuditFile {
    path: PathBuf,
    file: File,
    bytes: u64,
    bytes_max: u64,
}

impl AuditLog {
    /// Opens the log. It writes actions that only read to the file `reads`, and all others to `changes`. Creates the files if necessary.
    /// Only their owner can read them.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn open(changes: PathBuf, reads: PathBuf) -> io::Result<Self> {
        Ok(Self::new(AuditFile::open(changes, CHANGES_BYTES_MAX)?, AuditFile::open(reads, READS_BYTES_MAX)?))
    }

    fn new(changes: AuditFile, reads: AuditFile) -> Self {
        Self(Arc::new(Mutex::new(AuditFiles { changes, reads, repetitions: Repetitions::default() })))
    }

    /// Writes at once and not in a task of its own, so that the line exists before the client gets its response. This takes little time,
    /// because the system only copies the line to its cache.
    fn write(&self, line: AuditLine, is_refused: bool) {
        let mut files = self.0.lock();
        for line in files.repetitions.combine(line, is_refused) {
            files.write(&line);
        }
    }
}

impl AuditFiles {
    fn write(&mut self, line: &AuditLine) {
        let mut bytes = serde_json::to_vec(line).expect("plain data");
        bytes.push(b'\n');
        let file = if READS.contains(&line.action) { &mut self.reads } else { &mut self.changes };
        if let Err(error) = file.append(&bytes) {
            warn!(%error, path = %file.path.display(), "cannot write the audit log");
        }
    }
}

impl Drop for AuditFiles {
    fn drop(&mut self) {
        for line in self.repetitions.end(true) {
            self.write(&line);
        }
    }
}

impl AuditFile {
    fn open(path: PathBuf, bytes_max: u64) -> io::Result<Self> {
        let file = open(&path)?;
        let bytes = file.metadata()?.len();
        Ok(Self { path, file, bytes, bytes_max })
    }

    fn append(&mut self, line: &[u8]) -> io::Result<()> {
        if self.bytes + line.len() as u64 > self.bytes_max {
            let mut old = self.path.clone().into_os_string();
            old.push(".old");
            std::fs::rename(&self.path, old)?;
            self.file = open(&self.path)?;
            self.bytes = 0;
        }
        self.file.write_all(line)?;
        self.bytes += line.len() as u64;
        Ok(())
    }
}

fn open(path: &PathBuf) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).mode(0o600).open(path)
}

/// A line of the file.
#[derive(Clone, Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct AuditLine {
    time: String,
    /// The action, for example `stop` or `exec`.
    action: &'static str,
    /// The container, process or token.
    target: String,
    /// The person: a token, a user of a proxy, or root.
    who: String,
    /// Address of the client. If another peer has forwarded the request, the address comes from this peer.
    address: IpAddr,
    /// The peer that forwarded the request.
    #[serde(skip_serializing_if = "Option::is_none")]
    through: Option<HostId>,
    /// `started`, `ok` or the reason of the failure.
    result: String,
    /// Missing in lines with the result `started`.
    #[serde(skip_serializing_if = "Option::is_none")]
    duration_ms: Option<u64>,
    /// Number of similar actions that this line replaces. The line describes the last of them. Missing if the line is about a single
    /// action.
    #[serde(skip_serializing_if = "Option::is_none")]
    times: Option<u32>,
}

/// An action that has not ended. If it is dropped, the file says that the action was interrupted.
#[derive(Debug)]
pub(crate) struct AuditedAction {
    log: Option<AuditLog>,
    line: AuditLine,
    started: Instant,
    /// Whether the log says that the action has started.
    has_start: bool,
    has_ended: bool,
}

impl AuditedAction {
    /// An action that takes little time. The file gets one line, when the action ends.
    pub(crate) fn new(log: Option<&AuditLog>, caller: &Caller, action: &'static str, target: &str) -> Self {
        let line = AuditLine {
            time: String::new(),
            action,
            target: shortened(target),
            who: shortened(&caller.name()),
            address: caller.address(),
            through: caller.forwarded_by().cloned(),
            result: String::new(),
            duration_ms: None,
            times: None,
        };
        Self { log: log.cloned(), line, started: Instant::now(), has_start: false, has_ended: false }
    }

    /// Also writes a line now, for an action that can take hours. If the peer is killed, this line remains.
    pub(crate) fn with_start(mut self) -> Self {
        self.has_start = true;
        self.write("started", None);
        self
    }

    /// Writes the result of a control, and returns it.
    pub(crate) fn record<T>(self, result: Result<T, ControlError>) -> Result<T, ControlError> {
        let reason = result.as_ref().err().map(ToString::to_string);
        self.end(reason.as_deref().map_or(Ok(()), Err));
        result
    }

    /// Writes the result.
    pub(crate) fn end(mut self, result: Result<(), &str>) {
        self.write_end(result.err().unwrap_or(OK));
    }

    fn write_end(&mut self, result: &str) {
        self.has_ended = true;
        self.write(result, Some(u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)));
    }

    fn write(&mut self, result: &str, duration_ms: Option<u64>) {
        let Some(log) = &self.log else { return };
        self.line.time = now().to_string();
        self.line.result = shortened(result);
        self.line.duration_ms = duration_ms;
        log.write(self.line.clone(), !self.has_start && result != OK);
    }
}

impl Drop for AuditedAction {
    fn drop(&mut self) {
        if !self.has_ended {
            self.write_end("interrupted");
        }
    }
}

fn shortened(text: &str) -> String {
    text.chars().take(VALUE_CHARS_MAX).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::Value;

    use super::*;

    fn line(who: &str, action: &'static str, target: &str) -> AuditLine {
        AuditLine {
            time: "2026-11-22T09:30:00Z".to_owned(),
            action,
            target: target.to_owned(),
            who: who.to_owned(),
            address: [127, 0, 0, 1].into(),
            through: None,
            result: "ok".to_owned(),
            duration_ms: Some(3),
            times: None,
        }
    }

    /// A log whose files have this maximum size.
    fn log(directory: &Path, bytes_max: u64) -> AuditLog {
        let open = |name: &str| AuditFile::open(directory.join(name), bytes_max).expect("a file");
        AuditLog::new(open("audit.log"), open("audit.reads.log"))
    }

    /// The lines of a file.
    fn read(file: &Path) -> Vec<Value> {
        let text = std::fs::read_to_string(file).expect("a file");
        text.lines().map(|line| serde_json::from_str(line).expect("a line is JSON")).collect()
    }

    #[test]
    fn the_size_of_the_files_is_limited() {
        let directory = tempfile::tempdir().expect("a directory");
        for run in 0..3 {
            // A restart of the peer continues the file.
            let log = log(directory.path(), 1000);
            for number in 0..10 {
                log.write(line("root", "stop", &format!("{run}-{number}")), false);
            }
        }
        let files = ["audit.log.old", "audit.log"].map(|name| directory.path().join(name));
        assert!(files.iter().all(|file| file.metadata().expect("a file").len() <= 1000));
        let lines: Vec<Value> = files.iter().flat_map(|file| read(file)).collect();
        assert_eq!(lines.last().map(|line| line["target"].clone()), Some("2-9".into()));
        assert!(lines.len() > 6);
    }

    #[test]
    fn nobody_can_push_old_lines_out_by_repeating_requests() {
        let directory = tempfile::tempdir().expect("a directory");
        let log = log(directory.path(), 20_000);
        log.write(line("token a", "remove", "db"), false);
        for number in 0..5000 {
            log.write(line("token a", "logs", &(number % 50).to_string()), false);
            log.write(line("token a", "stop", &number.to_string()), true);
            log.write(line("token a", "kill", "web"), false);
        }
        log.write(line("token a", "stop", "web"), false);
        drop(log);
        let lines = read(&directory.path().join("audit.log"));
        assert_eq!((&lines[0]["action"], &lines[0]["target"]), (&"remove".into(), &"db".into()));
        assert!(lines.iter().any(|line| line["target"] == "web" && line["action"] == "stop"));
        let refused = lines.iter().filter(|line| line["action"] == "stop" && line["target"] != "web");
        let times: u64 = refused.map(|line| line["times"].as_u64().unwrap_or(1)).sum();
        assert_eq!(times, 5000, "each request counts");
        assert!(!read(&directory.path().join("audit.reads.log")).is_empty());
    }
}
