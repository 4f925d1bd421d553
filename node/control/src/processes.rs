//! Processes of this host, and signals to them.
//!
//! The kernel reuses pids. So a signal goes through a pidfd (pidfd_open(2)), which always means the same process. After opening
//! the pidfd, and before sending the signal, this module checks in `/proc` that the pidfd means the right process.

use std::fs;
use std::io::{self, Read as _};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use host_controls::{ControlError, HostAccess, ProcessState, Signal};
use probe::cgroup::{self, CgroupCreator, CgroupMembership};
use probe::process::living_thread;
use procfs::process::{Process as ProcfsProcess, all_processes_with_root};
use rustix::event::{PollFd, PollFlags, poll};
use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, Signal as KernelSignal, pidfd_open, pidfd_send_signal};
use rustix::time::{ClockId, Timespec, clock_gettime};
use serde::{Deserialize, Serialize};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use topology::{ContainerId, ProcessId};

use super::host_reach::{HostReach, capabilities_of};

/// Longest `/proc/PID/cgroup` that is read. Each cgroup hierarchy has a line with a path, and there are at most 13 hierarchies.
const CGROUP_BYTES_MAX: u64 = 64 * 1024;

/// Maximum number of processes that are killed at once, because each needs a file descriptor. The other processes are killed
/// after them.
const KILLED_AT_ONCE: usize = 256;

/// Time limit for the end of a session's processes after SIGHUP. Processes that run longer count as impossible to kill.
const END_TIMEOUT: Duration = Duration::from_millis(4500);

/// Environment variable of commands in containers. Its value shows to which session a process belongs.
pub(super) const SESSION_VARIABLE: &str = "SCOPE_SESSION";

/// Wait between SIGKILL and the next search for processes of the session.
const KILL_PAUSE: Duration = Duration::from_millis(100);

/// Time limit for processes that are starting a new program while their environment is read.
const EXEC_TIMEOUT: Duration = Duration::from_secs(1);

/// The processes of this host.
#[derive(Debug)]
pub(super) struct HostProcesses {
    proc_root: PathBuf,
    /// Whether the pids in `proc_root` are valid for system calls of this process.
    has_own_pids: bool,
}

/// A running process of this host.
#[derive(Debug)]
pub(super) struct HostProcess {
    pidfd: OwnedFd,
    /// Start time in clock ticks since boot.
    start: u64,
    /// Pid of the process that created the session (setsid(2)).
    session: u32,
    /// The innermost container in which the process runs.
    container: Option<CgroupMembership>,
}

/// The start of a terminal session. Its first process may not be known, because Docker starts it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct SessionStart {
    /// Value of [`SESSION_VARIABLE`]. It is the time since boot in nanoseconds, so it is unique.
    pub(super) mark: String,
    /// Start of the session in clock ticks since boot. Processes that started earlier do not belong to it.
    since: u64,
    /// All processes of the session are in this container.
    container: Option<ContainerId>,
    /// The user whose container runtime runs the container. `None` for a runtime of root.
    #[serde(default)]
    user: Option<u32>,
}

/// The processes of a terminal session (setsid(2)).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct ProcessSession {
    pub(super) start: SessionStart,
    /// The pid of the first process. It is also the number of the session.
    pub(super) leader: u32,
    /// Start time of the first process. `None` if it had ended before its start time was read.
    leader_start: Option<u64>,
}

impl HostProcesses {
    /// The processes that this `/proc` shows.
    pub(super) fn new(proc_root: PathBuf) -> Self {
        let own = fs::read_link(proc_root.join("self"));
        let has_own_pids = own.is_ok_and(|pid| pid.to_string_lossy() == std::process::id().to_string());
        Self { proc_root, has_own_pids }
    }

    /// The `/proc` of the host.
    pub(super) fn proc_root(&self) -> &Path {
        &self.proc_root
    }

    /// Checks that processes of the host can be controlled.
    ///
    /// # Errors
    /// [`ControlError::NotPossible`] if this peer runs in a container with its own pids.
    pub(super) fn check(&self) -> Result<(), ControlError> {
        const REASON: &str = "scope runs in a container that cannot reach the processes of the host: start the container \
                              with --pid=host";
        if self.has_own_pids { Ok(()) } else { Err(ControlError::NotPossible(REASON.to_owned())) }
    }

    /// Finds a running process.
    ///
    /// # Errors
    /// [`ControlError::NotFound`] if it has ended. [`ControlError::NotPossible`] if the kernel or [`Self::check`] prevents it.
    pub(super) fn open(&self, pid: u32) -> Result<HostProcess, ControlError> {
        self.check()?;
        let ended = || ControlError::NotFound(format!("process {pid} has ended"));
        let raw = i32::try_from(pid).ok().and_then(Pid::from_raw).ok_or_else(ended)?;
        let pidfd = pidfd_open(raw, PidfdFlags::empty()).map_err(|error| match error {
            Errno::NOSYS => ControlError::NotPossible("this needs Linux 5.3 or newer".to_owned()),
            Errno::SRCH | Errno::INVAL => ended(),
            error => ControlError::Unavailable(format!("cannot open process {pid}: {error}")),
        })?;
        let process = self.read(pid, pidfd).ok_or_else(ended)?;
        // While a process runs, no other process gets its pid. So `/proc` has shown the process of the pidfd.
        if process.has_ended() { Err(ended()) } else { Ok(process) }
    }

    /// The session whose first process is `leader`.
    pub(super) fn session(&self, start: SessionStart, leader: u32) -> ProcessSession {
        // This also works if the process has ended, and its parent has not read its exit status.
        let process = ProcfsProcess::new_with_root(self.proc_root.join(leader.to_string()));
        let leader_start = process.and_then(|process| process.stat()).ok().map(|stat| stat.starttime);
        ProcessSession { start, leader, leader_start }
    }

    /// Finds a session by the variable [`SESSION_VARIABLE`] of its oldest process. Programs can remove the variable, so
    /// [`Self::session`] is better if the first process is known. Blocks the thread for up to [`EXEC_TIMEOUT`].
    pub(super) fn find_session(&self, start: &SessionStart) -> Option<ProcessSession> {
        let deadline = Instant::now() + EXEC_TIMEOUT;
        let variable = format!("{SESSION_VARIABLE}={}", start.mark);
        let session_of = |process: ProcfsProcess| {
            let stat = process.stat().ok().filter(|stat| stat.starttime >= start.since)?;
            self.open(u32::try_from(process.pid).ok()?).ok().filter(|process| start.may_contain(process))?;
            let environment = read_environment(&process, deadline)?;
            let is_marked = environment.split(|&byte| byte == 0).any(|entry| entry == variable.as_bytes());
            is_marked.then_some((stat.starttime, stat.session))
        };
        let (_, leader) = all_processes_with_root(&self.proc_root).ok()?.flatten().filter_map(session_of).min()?;
        Some(self.session(start.clone(), leader.try_into().ok()?))
    }

    /// The kernel's ID of the current boot. Pids and start times from before a reboot are no longer valid.
    pub(super) fn boot_id(&self) -> String {
        let id = fs::read_to_string(self.proc_root.join("sys/kernel/random/boot_id"));
        id.map_or_default(|id| id.trim().to_owned())
    }

    /// Whether a process uses the pids of the host, so that it can reach all processes there.
    pub(super) fn has_host_pids(&self, pid: u32) -> bool {
        let process = ProcfsProcess::new_with_root(self.proc_root.join(pid.to_string()));
        // The file lists the pid of the process in each of its pid namespaces (proc_pid_status(5)). A process that is only in the
        // host's namespace has one pid.
        let pids = process.and_then(|process| process.status()).ok().and_then(|status| status.nspid);
        pids.is_some_and(|pids| pids.len() == 1)
    }

    /// The permissions of the container of a process, according to the kernel. Signals use this, because they work without a container runtime.
    pub(super) fn reach(&self, pid: u32) -> HostReach {
        let capabilities = capabilities_of(&self.proc_root.join(pid.to_string()));
        HostReach { pid, has_host_pids: self.has_host_pids(pid), capabilities, ..HostReach::default() }
    }

    fn read(&self, pid: u32, pidfd: OwnedFd) -> Option<HostProcess> {
        let process = ProcfsProcess::new_with_root(self.proc_root.join(pid.to_string())).ok()?;
        let stat = process.stat().ok()?;
        let thread = (stat.state == 'Z').then(|| living_thread(&self.proc_root, pid)).flatten();
        let path = thread.map_or_else(|| "cgroup".to_owned(), |thread| format!("task/{thread}/cgroup"));
        let mut cgroups = Vec::new();
        process.open_relative(path).ok()?.take(CGROUP_BYTES_MAX).read_to_end(&mut cgroups).ok()?;
        let container = cgroup::parse(&String::from_utf8_lossy(&cgroups));
        Some(HostProcess { pidfd, start: stat.starttime, session: u32::try_from(stat.session).ok()?, container })
    }

    /// Sends a signal to a process, see [`host_controls::HostControls::signal`].
    pub(super) fn signal(&self, id: ProcessId, signal: Signal, host_access: HostAccess) -> Result<(), ControlError> {
        let ProcessId { pid, start } = id;
        let Signal(number) = signal;
        let signal = kernel_signal(signal)
            .ok_or_else(|| ControlError::NotPossible(format!("{number} is not the number of a signal")))?;
        let process = self.open(pid)?;
        if process.start != start {
            return Err(ControlError::NotFound(format!("process {pid} has ended, and another process has its number")));
        }
        if let (false, Err(reason)) = (process.is_contained(), host_access) {
            return Err(ControlError::Forbidden(format!("process {pid} does not run in a container: {reason}")));
        }
        process.signal(signal).map_err(|error| match error {
            Errno::SRCH => ControlError::NotFound(format!("process {pid} has ended")),
            Errno::PERM => ControlError::NotPossible(format!(
                "process {pid} belongs to another user, and scope does not run as root"
            )),
            error => ControlError::Failed(format!("cannot send a signal to process {pid}: {error}")),
        })
    }

    /// A running process, see [`host_controls::HostControls::process`]. The caller sets `controls_host`.
    pub(super) fn state(&self, pid: u32) -> Result<ProcessState, ControlError> {
        let process = self.open(pid)?;
        Ok(ProcessState {
            id: ProcessId { pid, start: process.start },
            is_contained: process.is_contained(),
            controls_host: None,
        })
    }

    /// Ends all processes of a session. They get SIGHUP, and SIGKILL if they still run after `patience`. Returns whether all
    /// have ended. Blocks the thread for at most five seconds.
    pub(super) fn end_session(&self, session: &ProcessSession, patience: Duration) -> bool {
        let start = Instant::now();
        let members = self.members(session).unwrap_or_default();
        for member in &members {
            // An error means that the process has ended. A stopped process gets SIGHUP only when it continues.
            let _ = member.signal(KernelSignal::HUP).and_then(|()| member.signal(KernelSignal::CONT));
        }
        wait_until_ended(&members, patience);
        drop(members);
        // A process may start another one before it is killed, so this repeats until no process is left.
        while start.elapsed() < END_TIMEOUT {
            let members = self.members(session);
            if members.as_ref().is_some_and(Vec::is_empty) {
                return true;
            }
            for member in members.iter().flatten() {
                let _ = member.signal(KernelSignal::KILL);
            }
            wait_until_ended(&members.unwrap_or_default(), KILL_PAUSE);
        }
        false
    }

    /// The running processes of a session, at most [`KILLED_AT_ONCE`]. `None` if they cannot be read.
    fn members(&self, session: &ProcessSession) -> Option<Vec<HostProcess>> {
        let mut members = Vec::new();
        for process in all_processes_with_root(&self.proc_root).ok()? {
            let Ok(stat) = process.and_then(|process| process.stat()) else { continue };
            let Ok(pid) = u32::try_from(stat.pid) else { continue };
            if pid == session.leader && Some(stat.starttime) != session.leader_start {
                // The kernel uses the number of a session again only after all of its processes have ended.
                return Some(Vec::new());
            }
            if u32::try_from(stat.session) != Ok(session.leader) && pid != session.leader {
                continue;
            }
            match self.open(pid) {
                Ok(process) if session.contains(pid, &process) => members.push(process),
                Err(ControlError::Unavailable(_)) if members.is_empty() => return None,
                Ok(_) | Err(_) => {}
            }
            if members.len() == KILLED_AT_ONCE {
                break;
            }
        }
        Some(members)
    }
}

impl HostProcess {
    /// Whether the process runs in this container, or in another container inside of it. If the container belongs to a runtime of
    /// `user`, this user must have created it. Otherwise, the runtime of one user could claim the containers of others.
    pub(super) fn is_in(&self, container: &ContainerId, user: Option<u32>) -> bool {
        let is_of = |around: &CgroupMembership| user.is_none_or(|user| around.creator == CgroupCreator::User(user));
        self.containers().any(|around| around.id == *container && is_of(around))
    }

    /// Whether the process runs in a container that root has created. A user can give his own cgroups any name, so processes in
    /// containers of users do not count.
    fn is_contained(&self) -> bool {
        self.containers().any(|container| container.creator == CgroupCreator::Host)
    }

    /// The container of the process, and the containers around it.
    fn containers(&self) -> impl Iterator<Item = &CgroupMembership> {
        std::iter::successors(self.container.as_ref(), |container| container.outer.as_deref())
    }

    fn signal(&self, signal: KernelSignal) -> Result<(), Errno> {
        pidfd_send_signal(&self.pidfd, signal)
    }

    fn has_ended(&self) -> bool {
        wait_until_ended(std::slice::from_ref(self), Duration::ZERO)
    }

    /// Waits until the process has ended. Its parent may not have read its exit status yet.
    pub(super) async fn ended(self) {
        // SAFETY: an `OwnedFd` owns its descriptor as long as it lives, and never replaces it.
        let pidfd = unsafe { AsyncFd::register_with_interest(self.pidfd, Interest::READABLE) }.map_err(io::Error::from);
        let ended = match &pidfd {
            Ok(pidfd) => pidfd.readable().await.map(drop),
            Err(error) => Err(io::Error::from(error.kind())),
        };
        if let Err(error) = ended {
            tracing::warn!(%error, "cannot wait for the end of a process");
            std::future::pending::<()>().await;
        }
    }
}

impl SessionStart {
    /// A session that starts now.
    pub(super) fn now(container: Option<ContainerId>) -> Self {
        let Timespec { tv_sec, tv_nsec } = clock_gettime(ClockId::Boottime);
        let since_boot = Duration::new(tv_sec.unsigned_abs(), u32::try_from(tv_nsec).unwrap_or_default()).as_nanos();
        let ticks = since_boot * u128::from(procfs::ticks_per_second()) / 1_000_000_000;
        let since = u64::try_from(ticks).unwrap_or(u64::MAX);
        Self { mark: since_boot.to_string(), since, container, user: None }
    }

    /// The same session, in a container of this user's runtime.
    pub(super) fn of_user(self, user: Option<u32>) -> Self {
        Self { user, ..self }
    }

    /// Whether the process runs in the container of the session.
    fn may_contain(&self, process: &HostProcess) -> bool {
        self.container.as_ref().is_none_or(|container| process.is_in(container, self.user))
    }
}

impl ProcessSession {
    /// Whether the process belongs to the session.
    fn contains(&self, pid: u32, process: &HostProcess) -> bool {
        let is_leader = pid == self.leader && Some(process.start) == self.leader_start;
        (is_leader || process.session == self.leader)
            && process.start >= self.start.since
            && self.start.may_contain(process)
    }
}

/// The content of `/proc/PID/environ`. `None` if the process has ended, is a kernel thread, or belongs to another user.
///
/// During execve(2), the file is empty or cut off. In that case, this function reads it again until `deadline`.
fn read_environment(process: &ProcfsProcess, deadline: Instant) -> Option<Vec<u8>> {
    loop {
        let mut environment = Vec::new();
        process.open_relative("environ").ok()?.read_to_end(&mut environment).ok()?;
        let stat = process.stat().ok().filter(|stat| stat.vsize > 0)?;
        // The kernel sets the address of the code after it has copied the environment (`load_elf_binary` in fs/binfmt_elf.c).
        let is_loaded = stat.startcode != 0;
        let is_complete = stat.env_end?.checked_sub(stat.env_start?) == Some(environment.len() as u64);
        if (is_loaded && is_complete) || Instant::now() >= deadline {
            return Some(environment);
        }
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Waits until all processes have ended, but not longer than `timeout`. Returns whether they have ended.
fn wait_until_ended(processes: &[HostProcess], timeout: Duration) -> bool {
    let deadline = Instant::now() + timeout;
    let mut running: Vec<_> = processes.iter().map(|process| PollFd::new(&process.pidfd, PollFlags::IN)).collect();
    while !running.is_empty() {
        let left = deadline.saturating_duration_since(Instant::now());
        let left = Timespec::try_from(left).unwrap_or(Timespec { tv_sec: 0, tv_nsec: 0 });
        match poll(&mut running, Some(&left)) {
            Ok(0) | Err(Errno::INVAL | Errno::NOMEM) => return false,
            Ok(_) => running.retain(|process| process.revents().is_empty()),
            Err(_) => {} // interrupted by a signal
        }
    }
    true
}

/// The signal with this number, if Linux has it.
fn kernel_signal(Signal(number): Signal) -> Option<KernelSignal> {
    /// Real-time signals that glibc leaves to programs (signal(7)).
    const REAL_TIME: std::ops::RangeInclusive<i32> = 34..=64;
    let number = i32::from(number);
    KernelSignal::from_named_raw(number).or_else(|| {
        // SAFETY: these signals exist, and the C library does not use them itself.
        REAL_TIME.contains(&number).then(|| unsafe { KernelSignal::from_raw_unchecked(number) })
    })
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::CommandExt as _;
    use std::process::{Child, Command, Stdio};

    use super::*;

    fn host() -> HostProcesses {
        HostProcesses::new("/proc".into())
    }

    /// Number of running processes of a session.
    fn members(session: &ProcessSession) -> usize {
        host().members(session).unwrap().len()
    }

    /// Starts a shell script in a new session, and waits until it has printed a line.
    fn session(script: &str) -> (Child, ProcessSession) {
        let start = SessionStart::now(None);
        let mut command = Command::new("/bin/sh");
        command.args(["-c", script]).stdin(Stdio::null()).stdout(Stdio::piped());
        command.env(SESSION_VARIABLE, &start.mark);
        // SAFETY: setsid(2) may be called between fork and exec.
        unsafe { command.pre_exec(|| Ok(rustix::process::setsid().map(drop)?)) };
        let mut child = command.spawn().unwrap();
        let mut line = [0; 6];
        child.stdout.as_mut().unwrap().read_exact(&mut line).unwrap();
        assert_eq!(&line, b"ready\n");
        let session = host().session(start, child.id());
        (child, session)
    }

    #[test]
    fn all_processes_of_a_session_are_killed_even_if_they_ignore_sighup() {
        let (mut child, session) = session("trap '' HUP; sleep 1000 & sleep 1000 & echo ready; wait; wait");
        assert_eq!(members(&session), 3);
        assert!(host().end_session(&session, Duration::from_millis(50)));
        assert_eq!(members(&session), 0);
        assert!(!child.wait().unwrap().success());
    }

    #[test]
    fn processes_that_the_first_process_has_left_behind_are_killed() {
        let (mut child, session) = session("sleep 1000 & echo ready");
        child.wait().unwrap();
        assert_eq!(members(&session), 1);
        assert!(host().end_session(&session, Duration::from_millis(500)));
    }

    #[test]
    fn processes_that_are_older_or_in_no_container_are_not_killed() {
        let (mut child, session) = session("echo ready; exec sleep 1000");
        let later = SessionStart { since: u64::MAX, ..session.start.clone() };
        let elsewhere = SessionStart { container: ContainerId::new("a").ok(), ..session.start.clone() };
        for start in [later, elsewhere] {
            assert!(host().find_session(&start).is_none(), "{start:?}");
            let other = ProcessSession { start, ..session.clone() };
            assert!(host().end_session(&other, Duration::ZERO), "{other:?}");
            assert_eq!(child.try_wait().unwrap(), None, "{other:?}");
        }
        assert!(host().end_session(&session, Duration::ZERO));
        child.wait().unwrap();
    }

    #[test]
    fn a_session_whose_number_is_used_again_has_no_processes() {
        let (mut child, session) = session("echo ready; exec sleep 1000");
        let ended = ProcessSession { leader_start: session.leader_start.map(|start| start - 1), ..session.clone() };
        assert_eq!((members(&ended), members(&session)), (0, 1));
        assert!(host().end_session(&session, Duration::ZERO));
        child.wait().unwrap();
    }

    /// A `/proc` in which a running process is in a container.
    fn proc_with_container(pid: u32, container: &ContainerId) -> (HostProcesses, tempfile::TempDir) {
        let root = tempfile::tempdir().unwrap();
        let process = root.path().join(pid.to_string());
        fs::create_dir(&process).unwrap();
        for file in ["stat", "status", "environ"] {
            std::os::unix::fs::symlink(format!("/proc/{pid}/{file}"), process.join(file)).unwrap();
        }
        fs::write(process.join("cgroup"), format!("0::/docker/{container}\n")).unwrap();
        std::os::unix::fs::symlink(std::process::id().to_string(), root.path().join("self")).unwrap();
        (HostProcesses::new(root.path().to_owned()), root)
    }

    #[test]
    fn a_session_is_found_by_its_variable_if_nobody_knows_its_first_process() {
        let (mut child, left) = session("sleep 1000 & (unset SCOPE_SESSION; exec sleep 1000) & echo ready");
        child.wait().unwrap();
        let found = host().find_session(&left.start).unwrap();
        assert_eq!((found.leader, members(&found)), (left.leader, 2));
        assert!(host().end_session(&found, Duration::ZERO));
        assert!(host().find_session(&left.start).is_none());

        let (mut child, session) = session("echo ready; exec sleep 1000");
        let container = ContainerId::new(&"a".repeat(64)).unwrap();
        let (contained, _root) = proc_with_container(child.id(), &container);
        let start = SessionStart { container: Some(container), ..session.start };
        assert!(host().find_session(&start).is_none(), "it is in no container");
        let of_user = start.clone().of_user(Some(1000));
        assert!(contained.find_session(&of_user).is_none(), "the container is not one of this user");
        assert!(contained.end_session(&contained.find_session(&start).unwrap(), Duration::ZERO));
        child.wait().unwrap();
    }

    #[test]
    fn a_session_is_found_while_its_process_starts_another_program() {
        let (mut child, session) = session(r#"export AGAIN='exec /bin/sh -c "$AGAIN"'; echo ready; eval "$AGAIN""#);
        let found = (0..50).filter_map(|_| host().find_session(&session.start)).count();
        assert!(host().end_session(&session, Duration::ZERO));
        child.wait().unwrap();
        assert_eq!(found, 50);
    }

    #[test]
    fn a_signal_reaches_only_the_listed_process_and_outside_of_containers_needs_access_to_the_host() {
        let (mut child, _) =
            session("trap 'echo signal' USR1; trap 'exit 7' TERM; echo ready; while :; do sleep 0.01; done");
        let term = Signal(15);
        let no_access = || Err("no access".to_owned());
        let ProcessState { id, is_contained, .. } = host().state(child.id()).unwrap();
        assert!(!is_contained);
        let reused = ProcessId { start: id.start + 1, ..id };
        let refused = host().signal(reused, term, Ok(()));
        assert!(matches!(refused, Err(ControlError::NotFound(_))), "{refused:?}");
        let refused = host().signal(id, term, no_access());
        assert!(
            matches!(&refused, Err(ControlError::Forbidden(reason)) if reason.ends_with("no access")),
            "{refused:?}"
        );

        let (contained, _root) = proc_with_container(child.id(), &ContainerId::new(&"a".repeat(64)).unwrap());
        assert_eq!(contained.state(child.id()), Ok(ProcessState { id, is_contained: true, controls_host: None }));
        contained.signal(id, Signal(10), no_access()).unwrap();
        let mut line = [0; 7];
        child.stdout.as_mut().unwrap().read_exact(&mut line).unwrap();
        assert_eq!(&line, b"signal\n");

        host().signal(id, term, Ok(())).unwrap();
        assert_eq!(child.wait().unwrap().code(), Some(7));
        let ended = host().signal(id, term, Ok(()));
        assert!(matches!(ended, Err(ControlError::NotFound(_))), "{ended:?}");
    }

    #[test]
    fn signals_have_numbers_from_1_to_64_without_those_of_the_c_library() {
        for (number, is_signal) in [(0, false), (1, true), (31, true), (33, false), (34, true), (64, true), (65, false)]
        {
            assert_eq!(kernel_signal(Signal(number)).is_some(), is_signal, "{number}");
        }
    }

    #[test]
    fn processes_of_another_pid_namespace_cannot_be_controlled() {
        let recorded = tempfile::tempdir().unwrap();
        std::os::unix::fs::symlink("1234567890", recorded.path().join("self")).unwrap();
        let processes = HostProcesses::new(recorded.path().to_owned());
        let refused = processes.open(1).map(|_| ());
        assert!(
            matches!(&refused, Err(ControlError::NotPossible(reason)) if reason.contains("--pid=host")),
            "{refused:?}"
        );
    }
}
