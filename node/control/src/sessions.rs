//! Ends the processes of terminal sessions. Container runtimes have no request for this, and closing a terminal does not end programs
//! that ignore SIGHUP.
//!
//! A file in the state directory contains all sessions that have not ended. If the peer is killed, its next run ends them.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use host_controls::{ControlError, SESSIONS_MAX};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use state_dir::StateDir;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::processes::{HostProcesses, ProcessSession, SessionStart};

/// Time between SIGHUP and SIGKILL. Shells save their history when they get SIGHUP, and editors save their files.
const HANGUP_TIME: Duration = Duration::from_secs(2);

/// Time between SIGHUP and SIGKILL when the peer stops. It is short, because stopping must not take long.
const HANGUP_TIME_AT_STOP: Duration = Duration::from_millis(200);

/// Time in which Docker may still start a command that nobody waits for any more.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(20);

/// Pause between two searches for the processes of a command that Docker may still start.
const SEARCH_PAUSE: Duration = Duration::from_millis(200);

/// Time that unfinished work gets when the peer stops.
const WORK_TIME_AT_STOP: Duration = Duration::from_millis(300);

/// The file with the sessions that have not ended, as JSON.
pub(super) const FILE: &str = "terminals.json";

/// Maximum size of the file. A session needs about 300 bytes.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// A session whose processes may run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum OpenSession {
    /// Its processes are not known yet.
    Starting(SessionStart),
    Running(ProcessSession),
}

/// The content of the file.
#[derive(Debug, Serialize, Deserialize)]
struct OpenSessions {
    /// See [`HostProcesses::boot_id`].
    boot: String,
    /// The sessions by their mark.
    sessions: BTreeMap<String, OpenSession>,
}

/// The tasks that wait for the end of a terminal session. Clones share the tasks.
#[derive(Clone, Debug)]
pub(super) struct TerminalSessions {
    processes: Arc<HostProcesses>,
    tasks: TaskTracker,
    stop: CancellationToken,
    slots: Arc<Semaphore>,
    open: Arc<Mutex<OpenSessions>>,
    state_dir: StateDir,
    secret_files: Arc<[PathBuf]>,
}

impl TerminalSessions {
    /// Reads the sessions that an earlier run of the peer has left behind, and ends them in the background.
    pub(super) fn new(processes: Arc<HostProcesses>, state_dir: StateDir, secret_files: &[PathBuf]) -> Self {
        let open = OpenSessions::read(&state_dir, processes.boot_id());
        let left: Vec<_> = open.sessions.values().cloned().collect();
        let sessions = Self {
            processes,
            tasks: TaskTracker::new(),
            stop: CancellationToken::new(),
            slots: Arc::new(Semaphore::new(SESSIONS_MAX)),
            open: Arc::new(Mutex::new(open)),
            state_dir,
            secret_files: secret_files.into(),
        };
        for session in left {
            sessions.spawn(sessions.clone().end_left(session));
        }
        sessions
    }

    /// The files and directories that a session may reach only with the role `host`.
    pub(super) fn secret_paths(&self) -> Vec<PathBuf> {
        [&[self.state_dir.path().to_owned()], &*self.secret_files].concat()
    }

    /// Ends a session that no task watches any more, because the peer was killed or the runtime did not respond.
    pub(super) async fn end_left(self, session: OpenSession) {
        let start = match session {
            OpenSession::Running(session) => return self.end(session, HANGUP_TIME).await,
            OpenSession::Starting(start) => start,
        };
        let search = async {
            loop {
                if let Some(session) = self.find(&start).await {
                    return session;
                }
                sleep(SEARCH_PAUSE).await;
            }
        };
        match self.before_stop(timeout(START_TIMEOUT, search)).await {
            Some(Ok(session)) => self.end(session, HANGUP_TIME).await,
            _ => self.forget(&start).await,
        }
    }

    /// Admits a new session. Keep the result until all processes of the session have ended.
    ///
    /// # Errors
    /// [`ControlError::Unavailable`] if there are too many sessions, or if the peer stops.
    pub(super) fn admit(&self) -> Result<OwnedSemaphorePermit, ControlError> {
        let refused = |reason: &str| ControlError::Unavailable(reason.to_owned());
        if self.stop.is_cancelled() {
            return Err(refused("this peer stops"));
        }
        let slot = Arc::clone(&self.slots).try_acquire_owned();
        slot.map_err(|_| refused(&format!("this host already has {SESSIONS_MAX} terminal sessions")))
    }

    /// The state directory of this peer.
    pub(super) fn state_dir(&self) -> &StateDir {
        &self.state_dir
    }

    /// The processes of this host.
    pub(super) fn processes(&self) -> &Arc<HostProcesses> {
        &self.processes
    }

    /// Runs a task that watches a session until all of its processes have ended. The task does not depend on the request that started
    /// the session.
    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.tasks.spawn(task);
    }

    /// Stores a session until [`Self::end`] or [`Self::forget`] is called.
    pub(super) async fn store(&self, session: OpenSession) {
        let start = match &session {
            OpenSession::Starting(start) | OpenSession::Running(ProcessSession { start, .. }) => start,
        };
        let mark = start.mark.clone();
        self.change(move |sessions| drop(sessions.insert(mark, session))).await;
    }

    /// Removes a session that has no processes. If the peer stops, the session stays stored, and the next run searches for its processes
    /// again.
    pub(super) async fn forget(&self, start: &SessionStart) {
        if !self.stop.is_cancelled() {
            let mark = start.mark.clone();
            self.change(move |sessions| drop(sessions.remove(&mark))).await;
        }
    }

    /// Changes the stored sessions.
    async fn change(&self, change: impl FnOnce(&mut BTreeMap<String, OpenSession>) + Send + 'static) {
        let open = Arc::clone(&self.open);
        let state_dir = self.state_dir.clone();
        let written = tokio::task::spawn_blocking(move || {
            // The lock is held until the file is written, so that the newest content is written last.
            let mut open = open.lock();
            change(&mut open.sessions);
            state_dir.write(FILE, 0o600, &serde_json::to_vec(&*open).expect("plain data"))
        });
        if let Ok(Err(error)) = written.await {
            let error = &error as &(dyn Error + 'static);
            tracing::warn!(error, "if this peer is killed, programs in its terminals may continue to run");
        }
    }

    /// Finds the processes of a session.
    pub(super) async fn find(&self, start: &SessionStart) -> Option<ProcessSession> {
        let processes = Arc::clone(&self.processes);
        let start = start.clone();
        tokio::task::spawn_blocking(move || processes.find_session(&start)).await.ok().flatten()
    }

    /// The result of `work`. `None` if the peer stops before `work` has ended.
    pub(super) async fn before_stop<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let stopped = async {
            self.stop.cancelled().await;
            sleep(WORK_TIME_AT_STOP).await;
        };
        tokio::select! {
            result = work => Some(result),
            () = stopped => None,
        }
    }

    /// Waits until a session `is_over` or the peer stops. Returns the time that the processes get after SIGHUP.
    pub(super) async fn wait_until(&self, is_over: impl Future<Output = ()>) -> Duration {
        let is_stopping = self.stop.run_until_cancelled(is_over).await.is_none();
        if is_stopping { HANGUP_TIME_AT_STOP } else { HANGUP_TIME }
    }

    /// Ends all processes of a session.
    pub(super) async fn end(&self, session: ProcessSession, patience: Duration) {
        let processes = Arc::clone(&self.processes);
        let leader = session.leader;
        let mark = session.start.mark.clone();
        let ended = tokio::task::spawn_blocking(move || processes.end_session(&session, patience)).await;
        if !ended.unwrap_or(false) {
            tracing::warn!(leader, "some processes of a terminal session cannot be killed");
        }
        self.change(move |sessions| drop(sessions.remove(&mark))).await;
    }

    /// Ends all processes of all sessions.
    pub(super) async fn end_all(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

impl OpenSessions {
    /// The sessions that earlier runs have stored since the machine was started.
    fn read(state_dir: &StateDir, boot: String) -> Self {
        let stored = state_dir.read(FILE, FILE_BYTES_MAX).unwrap_or_else(|error| {
            let error = &error as &(dyn Error + 'static);
            tracing::warn!(error, "programs in terminals of an earlier run may still run");
            None
        });
        let stored = stored.and_then(|file| serde_json::from_slice::<Self>(&file.bytes?).ok());
        stored.filter(|stored| stored.boot == boot).unwrap_or(Self { boot, sessions: BTreeMap::new() })
    }
}
