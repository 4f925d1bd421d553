//! The audit log: one line of JSON for each action on this host. It says who did what, from where, and with which result. It never
//! contains tokens, or what people typed and saw in a terminal.
//!
//! The log has a maximum size, so new lines replace old ones. People must not be able to remove the lines about their actions by causing
//! many new lines. So changes, reads and failures have separate files, successful actions have a rate limit (`rates`), and repeated lines
//! of one person are combined (`repetitions`). Each line also goes to the log of the peer.

mod rates;
mod repetitions;

use std::borrow::Cow;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use topology::HostId;
use tracing::{info, warn};

use crate::auth::{AccessError, Auth, Caller, Identity};
use crate::server::clock::now;
use rates::ActionRates;
use repetitions::Repetitions;

/// Maximum size of the file with all actions that do more than read. A full file gets the ending `old`, and replaces the previous file
/// with this ending. A line has about 300 bytes, so the log always has at least the last 50,000 lines.
const CHANGES_BYTES_MAX: u64 = 16 << 20;

/// Maximum size of the file with the actions that only read.
const READS_BYTES_MAX: u64 = 4 << 20;

/// Maximum size of the file with failed actions and refused requests.
const FAILURES_BYTES_MAX: u64 = 1 << 20;

/// The actions that only read.
const READS: [&str; 3] = ["environment", "inspect", "logs"];

/// Its target is the address of the device.
pub(super) const DEVICE_ACTION: &str = "log in device";

/// The actions that the sandboxed process carries out itself, and the owner of their rate limit in the privileged process.
const OF_SANDBOXED: [&str; 11] = [
    "add alert",
    "add check",
    "change site",
    "dismiss",
    "refuse",
    "remove alert",
    "remove check",
    "remove host",
    "silence",
    "test notification",
    DEVICE_ACTION,
];
const SANDBOXED_ACCOUNT: &str = "front";

/// The action of a revocation. Its name is part of the format of the log.
pub(super) const REVOKE_ACTION: &str = "withdraw login";

/// Result of an action that has succeeded.
const OK: &str = "ok";

/// Result of an action whose client has left. It may have had an effect, so it does not count as a failure.
const INTERRUPTED: &str = "interrupted";

/// Maximum number of bytes of one value. Names of containers and reasons of errors come from outside.
const VALUE_BYTES_MAX: usize = 300;

/// The audit log. All clones write to the same files.
#[derive(Clone, Debug)]
pub struct AuditLog(Arc<Mutex<AuditFiles>>);

#[derive(Debug, Default)]
struct AuditFiles {
    /// In the order of [`AuditLog::FILES`]. A sandboxed process has none.
    files: Option<[AuditFile; 3]>,
    /// In the sandboxed process: the lines that the privileged process does not have yet.
    waiting: Vec<AuditLine>,
    repetitions: Repetitions,
    rates: ActionRates,
}

#[derive(Debug)]
struct AuditFile {
    path: PathBuf,
    file: File,
    bytes: u64,
    bytes_max: u64,
}

impl AuditLog {
    /// The names of the files for changes, for actions that only read, and for failures.
    pub const FILES: [&str; 3] = ["audit.log", "audit.reads.log", "audit.failures.log"];

    /// Opens the [files](Self::FILES) in a directory, and creates them if necessary. Only their owner can read them.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn open(directory: &Path) -> io::Result<Self> {
        Self::with_sizes(directory, [CHANGES_BYTES_MAX, READS_BYTES_MAX, FAILURES_BYTES_MAX])
    }

    fn with_sizes(directory: &Path, bytes_max: [u64; 3]) -> io::Result<Self> {
        let open = |file: usize| AuditFile::open(directory.join(Self::FILES[file]), bytes_max[file]);
        Ok(Self(Arc::new(Mutex::new(AuditFiles {
            files: Some([open(0)?, open(1)?, open(2)?]),
            waiting: Vec::new(),
            repetitions: Repetitions::default(),
            rates: ActionRates::default(),
        }))))
    }

    /// The log of a sandboxed process, whose lines wait for [`Self::take_waiting`]. Each request takes them, so they are few.
    pub(crate) fn of_sandboxed() -> Self {
        Self(Arc::default())
    }

    pub(super) fn take_waiting(&self) -> Vec<AuditLine> {
        std::mem::take(&mut self.0.lock().waiting)
    }

    /// Records a line of the sandboxed process, which may be hostile. Beyond the rate limit of one caller, its lines go to the file of failures.
    pub(super) fn record_for_sandboxed(&self, line: AuditLine, has_failed: bool) {
        let Some(action) = OF_SANDBOXED.into_iter().find(|action| *action == line.action) else { return };
        let has_failed =
            has_failed || action == "refuse" || self.0.lock().rates.check(SANDBOXED_ACCOUNT, line.is_read()).is_err();
        if !has_failed {
            self.0.lock().rates.count(SANDBOXED_ACCOUNT.to_owned(), line.is_read());
        }
        self.write(AuditLine {
            time: now().to_string(),
            person: line.person.as_deref().map(shortened),
            through: line.through,
            result: shortened(&line.result),
            duration_ms: line.duration_ms,
            has_failed,
            ..AuditLine::new(&line.who, line.address, action, &line.target)
        });
    }

    /// Records a revocation that the mesh has delivered. It has no caller.
    pub(super) fn record_revocation(&self, target: &str) {
        let line = AuditLine::new("the operator", Ipv4Addr::UNSPECIFIED.into(), REVOKE_ACTION, target);
        self.write(AuditLine { time: now().to_string(), result: OK.to_owned(), ..line });
    }

    /// Writes the combined lines whose minute is over.
    pub(crate) fn sweep(&self) {
        let mut files = self.0.lock();
        for line in files.repetitions.end_expired() {
            files.write(&line);
        }
    }

    /// Writes at once and not in a task of its own, so that the line exists before the client gets its response. This takes little time,
    /// because the system only copies the line to its cache.
    fn write(&self, line: AuditLine) {
        let mut files = self.0.lock();
        if files.files.is_none() {
            return files.waiting.push(line);
        }
        for line in files.repetitions.combine(line) {
            files.write(&line);
        }
    }
}

impl AuditFiles {
    fn write(&mut self, line: &AuditLine) {
        let Some([changes, reads, failures]) = &mut self.files else { return };
        let AuditLine { action, target, who, person, address, result, times, .. } = line;
        let through = line.through.as_ref().map(HostId::as_str);
        info!(action = &**action, object = target, who, person, %address, through, result, times, "audit");
        let mut bytes = serde_json::to_vec(line).expect("plain data");
        bytes.push(b'\n');
        let file = if line.has_failed {
            failures
        } else if line.is_read() {
            reads
        } else {
            changes
        };
        if let Err(error) = file.append(&bytes) {
            warn!(%error, path = %file.path.display(), "cannot write the audit log");
        }
    }
}

impl Drop for AuditFiles {
    fn drop(&mut self) {
        for line in self.repetitions.end_all() {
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
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct AuditLine {
    time: String,
    /// The action, for example `stop` or `exec`.
    action: Cow<'static, str>,
    /// The container, process or token.
    target: String,
    /// The credential: a token, a user of a proxy, or root.
    who: String,
    /// The name of its owner.
    #[serde(skip_serializing_if = "Option::is_none")]
    person: Option<String>,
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
    /// Whether the action had no effect.
    #[serde(skip)]
    pub(super) has_failed: bool,
}

impl AuditLine {
    fn new(who: &str, address: IpAddr, action: &'static str, target: &str) -> Self {
        let time = String::new();
        let result = String::new();
        let who = shortened(who);
        let target = shortened(target);
        Self {
            time,
            action: action.into(),
            target,
            who,
            person: None,
            address,
            through: None,
            result,
            duration_ms: None,
            times: None,
            has_failed: false,
        }
    }

    fn is_read(&self) -> bool {
        READS.contains(&&*self.action)
    }
}

/// An action that has not ended. If it is dropped, the file says that the action was interrupted.
#[derive(Debug)]
pub(crate) struct AuditedAction {
    log: Option<AuditLog>,
    line: AuditLine,
    started: Instant,
    /// Whose rate limit the action uses if it succeeds.
    account: Option<String>,
    /// If this is set, an error does not go to the file of failures.
    pub(crate) may_have_effect: bool,
    has_ended: bool,
}

impl AuditedAction {
    /// Begins an action. The file gets one line when the action ends.
    ///
    /// # Errors
    /// If the caller has reached the rate limit.
    pub(crate) fn new(auth: &Auth, caller: &Caller, action: &'static str, target: &str) -> Result<Self, AccessError> {
        Self::check_rate(auth, caller, action)?;
        let mut action = Self::unlimited(auth, caller, action, target);
        action.account = account(caller);
        Ok(action)
    }

    /// Fails if [`Self::new`] would.
    pub(crate) fn check_rate(auth: &Auth, caller: &Caller, action: &str) -> Result<(), AccessError> {
        let limited = auth.audit.as_ref().zip(account(caller));
        limited.map_or(Ok(()), |(log, account)| log.0.lock().rates.check(&account, READS.contains(&action)))
    }

    /// Like [`Self::new`], without a rate limit.
    pub(super) fn unlimited(auth: &Auth, caller: &Caller, action: &'static str, target: &str) -> Self {
        let line = AuditLine {
            person: caller.person.as_deref().map(shortened),
            through: caller.forwarded_by().cloned(),
            ..AuditLine::new(&caller.name(), caller.address(), action, target)
        };
        Self {
            log: auth.audit.clone(),
            line,
            account: None,
            started: Instant::now(),
            may_have_effect: false,
            has_ended: false,
        }
    }

    /// Also writes a line now, for an action that can take hours. If the peer is killed, this line remains.
    pub(crate) fn record_start(&mut self) {
        self.may_have_effect = true;
        self.write("started", None);
    }

    /// Writes the result, and returns it.
    pub(crate) fn record<T, E: ToString>(self, result: Result<T, E>) -> Result<T, E> {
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
        self.line.has_failed = !self.may_have_effect && ![OK, INTERRUPTED].contains(&result);
        if let Some(account) = self.account.take().filter(|_| !self.line.has_failed) {
            log.0.lock().rates.count(account, self.line.is_read());
        }
        log.write(self.line.clone());
    }
}

impl Drop for AuditedAction {
    fn drop(&mut self) {
        if !self.has_ended {
            self.write_end(INTERRUPTED);
        }
    }
}

/// The key of a caller's rate limit. Root has none, because root can delete the files.
fn account(caller: &Caller) -> Option<String> {
    (caller.identity != Identity::Root).then(|| caller.account())
}

/// Escapes the text first, so that the limit also covers the escapes.
fn shortened(text: &str) -> String {
    let text = api::printable::escaped(text);
    text[..text.floor_char_boundary(VALUE_BYTES_MAX)].to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn line(who: &str, action: &'static str, target: &str) -> AuditLine {
        AuditLine::new(who, [127, 0, 0, 1].into(), action, target)
    }

    /// A log whose files have this maximum size.
    fn log(directory: &Path, bytes_max: u64) -> AuditLog {
        AuditLog::with_sizes(directory, [bytes_max; 3]).expect("files")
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
                log.write(line("root", "stop", &format!("{run}-{number}")));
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
        log.write(line("token a", "remove", "db"));
        for number in 0..5000 {
            log.write(line("token a", "logs", &(number % 50).to_string()));
            log.write(AuditLine { has_failed: true, ..line("token a", "stop", &number.to_string()) });
            log.write(line("token a", "kill", "web"));
        }
        log.write(line("token a", "stop", "web"));
        drop(log);
        let lines = read(&directory.path().join("audit.log"));
        assert_eq!((&lines[0]["action"], &lines[0]["target"]), (&"remove".into(), &"db".into()));
        assert!(lines.iter().any(|line| line["target"] == "web" && line["action"] == "stop"));
        let times: u64 = read(&directory.path().join("audit.failures.log"))
            .iter()
            .map(|line| line["times"].as_u64().unwrap_or(1))
            .sum();
        assert_eq!(times, 5000, "each request counts");
        assert!(!read(&directory.path().join("audit.reads.log")).is_empty());
    }

    #[test]
    fn a_flood_of_refusals_hides_no_other_address_and_stays_small() {
        let directory = tempfile::tempdir().expect("a directory");
        let log = log(directory.path(), 1 << 20);
        for address in std::iter::repeat_n(0, 50).chain(1..5000) {
            log.write(AuditLine {
                has_failed: true,
                ..AuditLine::new("nobody", Ipv4Addr::from_bits(address).into(), "refuse", "")
            });
        }
        let lines = read(&directory.path().join("audit.failures.log"));
        assert_eq!((lines.len(), &lines[20]["address"]), (39, &"0.0.0.1".into()));
    }
}
