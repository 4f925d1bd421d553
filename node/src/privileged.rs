//! The privileged process of a peer: the process that keeps its privileges. It has the probes, the controls, the keys for tokens and the audit log.
//!
//! If the sandboxed process ends, the privileged process starts all its own parts again too. So neither side has to restore the state of the other.

mod child;
mod control_setup;
pub mod doctor;
mod epoch_file;
mod facts;
mod host;
mod log_reader;
mod observer;
mod orchestrators;
mod probes;
mod redaction;
mod sandboxed_directory;
mod sandboxed_log;

use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsFd as _, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};

use api::printable::{REASON_COLUMNS_MAX, fitted};
use futures_util::future::OptionFuture;
use gossip::{Epoch, Identity, IdentityError, PeerId};
use host_controls::HostControls;
use limits::Backoff;
use tokio::net::unix::ReadHalf;
use tokio::net::{TcpListener, UnixStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use topology::HostId;
use tracing::{info, warn};

use crate::RunError;
use crate::shared::channel::{QUEUE_MAX, Reader, Started, TO_PRIVILEGED_BYTES_MAX, ToPrivileged, ToSandboxed};
use crate::shared::config::Config;
use crate::shared::identity::SandboxedIdentity;
use crate::shared::setup::{SandboxedConfig, Setup};
use crate::shared::state_files::FileCopies;
use crate::shared::tasks::Tasks;
use crate::shared::{STOP_TIMEOUT, channel, host_id};
use child::SandboxedChild;
use control_setup::ControlSetup;
pub use control_setup::{CONTROL_SOCKET, ControlSetupError};
use epoch_file::EpochFile;
#[cfg(test)]
pub(crate) use facts::FactMerger;
use host::{Host, ProbeInputs};

/// The user and the group of the sandboxed process. Debian and systemd give this ID to nobody, and containers with 65,536 IDs have it.
const SANDBOXED_USER: u32 = 65_524;

/// The shortest and the longest delay before the sandboxed process is started again.
const RESTART_DELAY_MIN: Duration = Duration::from_millis(250);
const RESTART_DELAY_MAX: Duration = Duration::from_secs(30);

/// Like [`STOP_TIMEOUT`], before a new start. It is longer, because two runs of a probe would disturb each other.
const RESTART_TIMEOUT: Duration = Duration::from_secs(10);

/// The sandboxed process has this much longer than [`STOP_TIMEOUT`] to end. Then it is killed.
const EXIT_TIMEOUT: Duration = Duration::from_millis(300);

/// Time limit for the start of a sandboxed process.
const START_TIMEOUT: Duration = Duration::from_mins(5);

/// A sandboxed process that hangs for this time is replaced, because it would notice no outage. A restart ends terminals, so the limit is generous.
const SANDBOXED_SILENCE_MAX: Duration = Duration::from_mins(1);

/// A sandboxed process cannot ask for a higher epoch, so that it leaves enough for later runs.
const EPOCH_MAX: u64 = u64::MAX / 2;

/// Runs a peer until `stop` is cancelled. Its web server uses `listener`. Without one, it responds only on the local socket and
/// on the streams of other peers. `ready` is called once, when the server listens, but before it responds to the first request. It also
/// gets the restrictions that the sandboxed process lacks, as texts for people.
///
/// # Errors
/// [`RunError`] if the peer cannot start, or if an essential task of the privileged process fails. A missing source of facts is no error.
/// The map then shows fewer facts, and the status of the source gives the reason.
pub async fn run(
    config: Config,
    listener: Option<TcpListener>,
    stop: CancellationToken,
    ready: impl FnOnce(&HostId, Vec<String>),
) -> Result<(), RunError> {
    let identity = Identity::open(config.state_dir.clone())?;
    let address = listener.as_ref().map(TcpListener::local_addr).transpose().map_err(RunError::Http)?;
    let mut privileged = PrivilegedProcess {
        epochs: EpochFile::start(config.state_dir.clone(), identity.origin().epoch),
        controls: open_controls(&config, &identity, address)?,
        config,
        first_peer: identity.peer(),
        identity,
        copies: FileCopies::default(),
        address,
        listener,
        stop,
        ready: Some(ready),
    };
    let mut backoff = Backoff::new(RESTART_DELAY_MIN, RESTART_DELAY_MAX).reset_after(2 * RESTART_DELAY_MAX);
    loop {
        backoff.succeeded(Instant::now());
        let end = privileged.run_with_sandboxed().await?;
        let delay = backoff.failed(Instant::now());
        match end {
            _ if privileged.stop.is_cancelled() => return Ok(()),
            SandboxedEnd::NeedsNewKey => {
                privileged.replace_key();
                privileged.controls = open_controls(&privileged.config, &privileged.identity, address)?;
            }
            SandboxedEnd::DiskIsBack => {
                info!("the state directory responds again, so the sandboxed process is started with it");
            }
            SandboxedEnd::Failed(reason) if privileged.ready.is_some() => {
                return Err(RunError::SandboxedProcess(reason));
            }
            SandboxedEnd::Failed(reason) => {
                warn!(reason, ?delay, "the sandboxed process has ended, and is started again");
            }
        }
        if privileged.stop.run_until_cancelled(sleep(delay)).await.is_none() {
            return Ok(());
        }
        privileged.epochs.store(privileged.identity.raise_epoch(Epoch(0)));
    }
}

fn open_controls(config: &Config, identity: &Identity, page: Option<SocketAddr>) -> Result<ControlSetup, RunError> {
    Ok(ControlSetup::open(config, &host_id(identity.peer()), page.map(|address| address.port()))?)
}

struct PrivilegedProcess<Ready> {
    config: Config,
    identity: Identity,
    epochs: EpochFile,
    /// It is opened only once, so that a new sandboxed process needs no working disk.
    controls: ControlSetup,
    copies: FileCopies,
    /// The peer ID at the start of this process.
    first_peer: PeerId,
    /// The address of the page.
    address: Option<SocketAddr>,
    /// Keeps its port while no sandboxed process runs, so that no other user takes it. The privileged process accepts nothing.
    listener: Option<TcpListener>,
    stop: CancellationToken,
    /// `None` once a sandboxed process has worked.
    ready: Option<Ready>,
}

/// Why a sandboxed process has ended.
enum SandboxedEnd {
    NeedsNewKey,
    /// It has run without its directory.
    DiskIsBack,
    Failed(String),
}

impl<Ready: FnOnce(&HostId, Vec<String>)> PrivilegedProcess<Ready> {
    /// Runs until the sandboxed process ends, or the peer is stopped.
    async fn run_with_sandboxed(&mut self) -> Result<SandboxedEnd, RunError> {
        let has_disk = self.epochs.disk_responds().await;
        let disk_is_back = OptionFuture::from((!has_disk).then(|| self.epochs.until_written()));
        if !has_disk {
            warn!("the disk of the state directory does not respond, so the sandboxed process runs without its files");
        }
        let (mut sandboxed, mut socket, for_files) = match self.start_sandboxed(has_disk) {
            Ok(started) => started,
            Err(error) => {
                return Ok(SandboxedEnd::Failed(format!("cannot start its sandboxed process: {error}")));
            }
        };
        self.listener = None;
        let (reader, writer) = socket.split();
        let mut inbox = Inbox { reader: Reader::new(reader, TO_PRIVILEGED_BYTES_MAX), inputs: ProbeInputs::default() };
        let (to_sandboxed, mut queue) = mpsc::channel(QUEUE_MAX);
        let mut tasks = Tasks::new(self.stop.child_token());
        let stop = self.stop.clone();
        let first = async { timeout(START_TIMEOUT, self.follow(&mut inbox)).await? };
        let end = match stop.run_until_cancelled(first).await {
            Some(Ok(Some(ToPrivileged::Started(started)))) => {
                self.start_parts(started, for_files, &to_sandboxed, &mut inbox.inputs, &mut tasks)?;
                inbox.reader.silence_max = Some(SANDBOXED_SILENCE_MAX);
                let writing = async {
                    channel::write_all(writer, &mut queue).await;
                    std::future::pending().await
                };
                tokio::select! {
                    stopped = tasks.until_stopped() => stopped.map(|()| None),
                    never = writing => never,
                    () = sandboxed.until_stuck() => Ok(None),
                    Some(()) = disk_is_back => Ok(Some(SandboxedEnd::DiskIsBack)),
                    last = self.follow(&mut inbox) => Ok(end_of(last)),
                }
            }
            other => Ok(other.and_then(end_of)),
        };
        if self.stop.is_cancelled() {
            sandboxed.ask_to_end(self.config.supervision.leave.is_cancelled());
            let _ =
                tokio::join!(tasks.end(STOP_TIMEOUT), timeout(STOP_TIMEOUT + EXIT_TIMEOUT, self.follow(&mut inbox)));
        } else {
            // A sandboxed process that has broken the protocol must not go on while the probes end.
            let _ = sandboxed.end();
            let listener = OptionFuture::from(self.address.map(TcpListener::bind)).await;
            tasks.end(RESTART_TIMEOUT).await;
            self.listener = listener.transpose().map_err(RunError::Http)?;
        }
        let status = sandboxed.end().map_err(RunError::Channel)?;
        let how =
            status.map_or_else(|| "is stuck in the kernel".to_owned(), |status| format!("has ended with {status}"));
        Ok(end?.unwrap_or_else(|| SandboxedEnd::Failed(format!("its sandboxed process {how}"))))
    }

    fn start_sandboxed(&self, has_disk: bool) -> io::Result<(SandboxedChild, UnixStream, OwnedFd)> {
        let config = &self.config;
        let listener = self.listener.as_ref();
        let user = sandbox::can_switch_to(SANDBOXED_USER).then_some(SANDBOXED_USER);
        let directory = match has_disk {
            true => sandboxed_directory::prepare(&config.state_dir, user),
            false => Err(io::Error::other("its disk does not respond")),
        };
        let recording = config.probes.as_ref().and_then(|probes| probes.diagnosis_recording.as_ref());
        let setup = Setup {
            config: SandboxedConfig::of(config, self.controls.certificate.clone()),
            identity: SandboxedIdentity::of(&self.identity, self.first_peer),
            user,
            files: self.copies.clone(),
            directory_error: directory.as_ref().err().map(ToString::to_string),
            has_listener: listener.is_some(),
            has_recording: recording.is_some(),
        };
        let files =
            [directory.as_ref().ok().map(OwnedFd::as_fd), listener.map(TcpListener::as_fd), recording.map(Arc::as_fd)];
        SandboxedChild::start(&config.sandboxed_arguments, &setup, &Vec::from_iter(files.into_iter().flatten()))
    }

    fn start_parts(
        &mut self,
        started: Started,
        for_files: OwnedFd,
        sandboxed: &mpsc::Sender<ToSandboxed>,
        inputs: &mut ProbeInputs,
        tasks: &mut Tasks,
    ) -> Result<(), RunError> {
        let config = &self.config;
        let own = &host_id(self.identity.peer());
        let controls: Arc<dyn HostControls> = match &config.probes {
            Some(probes) => {
                Host { config, probes, own, sandboxed, inputs, tasks }.start(started.mesh).map_err(RunError::Thread)?
            }
            None => Arc::new(ui::NoControls),
        };
        let (link, passing) = channel::link(for_files).map_err(RunError::Channel)?;
        tasks.spawn_until_stopped(passing);
        if let Some(ready) = self.ready.take() {
            ready(own, started.sandbox_gaps);
        }
        let mut revoked = self.controls.revoked.changes();
        revoked.mark_changed();
        tasks.spawn_until_stopped(channel::send_changes(revoked, sandboxed.clone(), |all| {
            ToSandboxed::Revoked(all.values().cloned().collect())
        }));
        tasks.spawn(self.controls.serve(config, own, controls, link, tasks.stop()).map_err(RunError::Channel)?);
        Ok(())
    }

    /// Takes a new key, because another machine uses the same one.
    fn replace_key(&mut self) {
        let old = self.identity.peer();
        let stored = self.identity.replace_key();
        warn!(
            %old,
            new = %self.identity.peer(),
            "another machine uses this peer's key, because a state directory was copied: this peer takes a new key; its \
             earlier tokens are invalid, and `scope login` creates a new one"
        );
        if let Err(error) =
            stored.and(control_setup::remove_certificate(&self.config.state_dir).map_err(IdentityError::from))
        {
            warn!(%error, "cannot store the new key: this peer takes another one at each start");
        }
    }

    /// Takes the messages of the sandboxed process, and returns the next one about its start or its end. `None` if it has ended without
    /// one. This never waits for another part of the privileged process, so the two processes cannot block each other. Cancel safe.
    async fn follow(&mut self, Inbox { reader, inputs }: &mut Inbox<'_>) -> io::Result<Option<ToPrivileged>> {
        let ControlSetup { revoked, verifier, .. } = &self.controls;
        loop {
            let Some(message) = reader.next().await? else { return Ok(None) };
            if matches!(message, ToPrivileged::Wanted(_) | ToPrivileged::Alive) {
                self.config.supervision.progress.send_replace(());
            }
            match message {
                ToPrivileged::Superseded(epoch) => {
                    self.epochs.store(self.identity.raise_epoch(Epoch(epoch.min(EPOCH_MAX))));
                }
                ToPrivileged::Revocations(all) => revoked.learn(all.iter().map(String::as_str), verifier),
                ToPrivileged::Viewed => drop(inputs.viewed_at.send_replace(Some(Instant::now()))),
                ToPrivileged::Marks(marks) => inputs.flows_to_mark.add(marks),
                ToPrivileged::Checks(checks) => drop(inputs.checks.send_replace(checks)),
                ToPrivileged::Internet(addresses) => drop(inputs.internet.send_replace(addresses)),
                ToPrivileged::Hints(hints) => {
                    inputs.public_names.send_replace(hints.public_names.clone());
                    inputs.hints.send_replace(hints);
                }
                ToPrivileged::Wanted(wanted) => drop(inputs.wanted.as_ref().map(|observer| observer.try_send(wanted))),
                ToPrivileged::Alive => {}
                ToPrivileged::File { name, content } => self.copies.set(name, content),
                ToPrivileged::Started(_) | ToPrivileged::Failed(_) | ToPrivileged::NeedsNewKey => {
                    return Ok(Some(message));
                }
            }
        }
    }
}

/// The messages of one sandboxed process, and the parts of the privileged process that take them.
struct Inbox<'a> {
    reader: Reader<ReadHalf<'a>>,
    inputs: ProbeInputs,
}

/// The meaning of the last thing that was read from a sandboxed process.
fn end_of(last: io::Result<Option<ToPrivileged>>) -> Option<SandboxedEnd> {
    let reason = match last.transpose()? {
        Ok(ToPrivileged::NeedsNewKey) => return Some(SandboxedEnd::NeedsNewKey),
        Ok(ToPrivileged::Failed(reason)) => reason,
        Ok(_) => "its sandboxed process has sent a message out of order".to_owned(),
        Err(error) => format!("its sandboxed process is silent, or has sent an invalid message: {error}"),
    };
    Some(SandboxedEnd::Failed(fitted(&reason, REASON_COLUMNS_MAX)))
}
