//! The core of a peer: the process that keeps its privileges. It has the probes, the controls, the keys for tokens and the audit log.
//!
//! If the front ends, the core starts all its own parts again too. So neither side has to restore the state of the other.

mod child;
mod control_setup;
pub mod doctor;
mod epoch_file;
mod facts;
mod front_directory;
mod front_log;
mod host;
mod log_reader;
mod observer;
mod orchestrators;
mod probes;
mod redaction;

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
use crate::shared::channel::setup::{FrontConfig, Setup};
use crate::shared::channel::{QUEUE_MAX, Reader, Started, TO_CORE_BYTES_MAX, ToCore, ToFront};
use crate::shared::config::Config;
use crate::shared::identity::FrontIdentity;
use crate::shared::state_files::FileCopies;
use crate::shared::tasks::Tasks;
use crate::shared::{STOP_TIMEOUT, channel, host_id};
use child::FrontProcess;
use control_setup::ControlSetup;
pub use control_setup::{CONTROL_SOCKET, ControlSetupError};
use epoch_file::EpochFile;
#[cfg(test)]
pub(crate) use facts::FactMerger;
use host::{Host, ProbeInputs};

/// The user and the group of the front. Debian and systemd give this ID to nobody, and containers with 65,536 IDs have it.
const FRONT_USER: u32 = 65_524;

/// The shortest and the longest delay before the front is started again.
const RESTART_DELAY_MIN: Duration = Duration::from_millis(250);
const RESTART_DELAY_MAX: Duration = Duration::from_secs(30);

/// Like [`STOP_TIMEOUT`], before a new start. It is longer, because two runs of a probe would disturb each other.
const RESTART_TIMEOUT: Duration = Duration::from_secs(10);

/// The front has this much longer than [`STOP_TIMEOUT`] to end. Then it is killed.
const EXIT_TIMEOUT: Duration = Duration::from_millis(300);

/// Time limit for the start of a front.
const START_TIMEOUT: Duration = Duration::from_mins(5);

/// A front that hangs for this time is replaced, because it would notice no outage. A restart ends terminals, so the limit is generous.
const FRONT_SILENCE_MAX: Duration = Duration::from_mins(1);

/// A front cannot ask for a higher epoch, so that it leaves enough for later runs.
const EPOCH_MAX: u64 = u64::MAX / 2;

/// Runs a peer until `stop` is cancelled. Its web server uses `listener`. Without one, it responds only on the local socket and
/// on the streams of other peers. `ready` is called once, when the server listens, but before it responds to the first request. It also
/// gets the restrictions that the front lacks, as texts for people.
///
/// # Errors
/// [`RunError`] if the peer cannot start, or if an essential task of the core fails. A missing source of facts is no error. The map then
/// shows fewer facts, and the status of the source gives the reason.
pub async fn run(
    config: Config,
    listener: Option<TcpListener>,
    stop: CancellationToken,
    ready: impl FnOnce(&HostId, Vec<String>),
) -> Result<(), RunError> {
    let identity = Identity::open(config.state_dir.clone())?;
    let address = listener.as_ref().map(TcpListener::local_addr).transpose().map_err(RunError::Http)?;
    let mut core = Core {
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
        let end = core.run_with_front().await?;
        let delay = backoff.failed(Instant::now());
        match end {
            _ if core.stop.is_cancelled() => return Ok(()),
            FrontEnd::NeedsNewKey => {
                core.replace_key();
                core.controls = open_controls(&core.config, &core.identity, address)?;
            }
            FrontEnd::DiskIsBack => {
                info!("the state directory responds again, so the front process is started with it");
            }
            FrontEnd::Failed(reason) if core.ready.is_some() => return Err(RunError::Front(reason)),
            FrontEnd::Failed(reason) => warn!(reason, ?delay, "the front process has ended, and is started again"),
        }
        if core.stop.run_until_cancelled(sleep(delay)).await.is_none() {
            return Ok(());
        }
        core.epochs.store(core.identity.raise_epoch(Epoch(0)));
    }
}

fn open_controls(config: &Config, identity: &Identity, page: Option<SocketAddr>) -> Result<ControlSetup, RunError> {
    Ok(ControlSetup::open(config, &host_id(identity.peer()), page.map(|address| address.port()))?)
}

struct Core<Ready> {
    config: Config,
    identity: Identity,
    epochs: EpochFile,
    /// It is opened only once, so that a new front needs no working disk.
    controls: ControlSetup,
    copies: FileCopies,
    /// The peer ID at the start of this process.
    first_peer: PeerId,
    /// The address of the page.
    address: Option<SocketAddr>,
    /// Keeps its port while no front runs, so that no other user takes it. The core accepts nothing.
    listener: Option<TcpListener>,
    stop: CancellationToken,
    /// `None` once a front has worked.
    ready: Option<Ready>,
}

/// Why a front has ended.
enum FrontEnd {
    NeedsNewKey,
    /// It has run without its directory.
    DiskIsBack,
    Failed(String),
}

impl<Ready: FnOnce(&HostId, Vec<String>)> Core<Ready> {
    /// Runs until the front ends, or the peer is stopped.
    async fn run_with_front(&mut self) -> Result<FrontEnd, RunError> {
        let has_disk = self.epochs.disk_responds().await;
        let disk_is_back = OptionFuture::from((!has_disk).then(|| self.epochs.until_written()));
        if !has_disk {
            warn!("the disk of the state directory does not respond, so the front process runs without its files");
        }
        let (mut front, mut socket, for_files) = match self.start_front(has_disk) {
            Ok(started) => started,
            Err(error) => return Ok(FrontEnd::Failed(format!("cannot start its front process: {error}"))),
        };
        self.listener = None;
        let (reader, writer) = socket.split();
        let mut inbox = Inbox { reader: Reader::new(reader, TO_CORE_BYTES_MAX), inputs: ProbeInputs::default() };
        let (to_front, mut queue) = mpsc::channel(QUEUE_MAX);
        let mut tasks = Tasks::new(self.stop.child_token());
        let stop = self.stop.clone();
        let first = async { timeout(START_TIMEOUT, self.follow(&mut inbox)).await? };
        let end = match stop.run_until_cancelled(first).await {
            Some(Ok(Some(ToCore::Started(started)))) => {
                self.start_parts(started, for_files, &to_front, &mut inbox.inputs, &mut tasks)?;
                inbox.reader.silence_max = Some(FRONT_SILENCE_MAX);
                let writing = async {
                    channel::write_all(writer, &mut queue).await;
                    std::future::pending().await
                };
                tokio::select! {
                    stopped = tasks.until_stopped() => stopped.map(|()| None),
                    never = writing => never,
                    () = front.until_stuck() => Ok(None),
                    Some(()) = disk_is_back => Ok(Some(FrontEnd::DiskIsBack)),
                    last = self.follow(&mut inbox) => Ok(end_of(last)),
                }
            }
            other => Ok(other.and_then(end_of)),
        };
        if self.stop.is_cancelled() {
            front.ask_to_end(self.config.supervision.leave.is_cancelled());
            let _ =
                tokio::join!(tasks.end(STOP_TIMEOUT), timeout(STOP_TIMEOUT + EXIT_TIMEOUT, self.follow(&mut inbox)));
        } else {
            // A front that has broken the protocol must not go on while the probes end.
            let _ = front.end();
            let listener = OptionFuture::from(self.address.map(TcpListener::bind)).await;
            tasks.end(RESTART_TIMEOUT).await;
            self.listener = listener.transpose().map_err(RunError::Http)?;
        }
        let status = front.end().map_err(RunError::Channel)?;
        let how =
            status.map_or_else(|| "is stuck in the kernel".to_owned(), |status| format!("has ended with {status}"));
        Ok(end?.unwrap_or_else(|| FrontEnd::Failed(format!("its front process {how}"))))
    }

    fn start_front(&self, has_disk: bool) -> io::Result<(FrontProcess, UnixStream, OwnedFd)> {
        let config = &self.config;
        let listener = self.listener.as_ref();
        let user = sandbox::can_switch_to(FRONT_USER).then_some(FRONT_USER);
        let directory = match has_disk {
            true => front_directory::prepare(&config.state_dir, user),
            false => Err(io::Error::other("its disk does not respond")),
        };
        let recording = config.probes.as_ref().and_then(|probes| probes.diagnosis_recording.as_ref());
        let setup = Setup {
            config: FrontConfig::of(config, self.controls.certificate.clone()),
            identity: FrontIdentity::of(&self.identity, self.first_peer),
            user,
            files: self.copies.clone(),
            directory_error: directory.as_ref().err().map(ToString::to_string),
            has_listener: listener.is_some(),
            has_recording: recording.is_some(),
        };
        let files =
            [directory.as_ref().ok().map(OwnedFd::as_fd), listener.map(TcpListener::as_fd), recording.map(Arc::as_fd)];
        FrontProcess::start(&config.front_arguments, &setup, &Vec::from_iter(files.into_iter().flatten()))
    }

    fn start_parts(
        &mut self,
        started: Started,
        for_files: OwnedFd,
        front: &mpsc::Sender<ToFront>,
        inputs: &mut ProbeInputs,
        tasks: &mut Tasks,
    ) -> Result<(), RunError> {
        let config = &self.config;
        let own = &host_id(self.identity.peer());
        let controls: Arc<dyn HostControls> = match &config.probes {
            Some(probes) => {
                Host { config, probes, own, front, inputs, tasks }.start(started.mesh).map_err(RunError::Thread)?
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
        tasks.spawn_until_stopped(channel::send_changes(revoked, front.clone(), |all| {
            ToFront::Revoked(all.values().cloned().collect())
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

    /// Takes the messages of the front, and returns the next one about its start or its end. `None` if it has ended without one. This never
    /// waits for another part of the core, so the two processes cannot block each other. Cancel safe.
    async fn follow(&mut self, Inbox { reader, inputs }: &mut Inbox<'_>) -> io::Result<Option<ToCore>> {
        let ControlSetup { revoked, verifier, .. } = &self.controls;
        loop {
            let Some(message) = reader.next().await? else { return Ok(None) };
            if matches!(message, ToCore::Wanted(_) | ToCore::Alive) {
                self.config.supervision.progress.send_replace(());
            }
            match message {
                ToCore::Superseded(epoch) => self.epochs.store(self.identity.raise_epoch(Epoch(epoch.min(EPOCH_MAX)))),
                ToCore::Revocations(all) => revoked.learn(all.iter().map(String::as_str), verifier),
                ToCore::Viewed => drop(inputs.viewed_at.send_replace(Some(Instant::now()))),
                ToCore::Marks(marks) => inputs.flows_to_mark.add(marks),
                ToCore::Checks(checks) => drop(inputs.checks.send_replace(checks)),
                ToCore::Internet(addresses) => drop(inputs.internet.send_replace(addresses)),
                ToCore::Hints(hints) => {
                    inputs.public_names.send_replace(hints.public_names.clone());
                    inputs.hints.send_replace(hints);
                }
                ToCore::Wanted(wanted) => drop(inputs.wanted.as_ref().map(|observer| observer.try_send(wanted))),
                ToCore::Alive => {}
                ToCore::File { name, content } => self.copies.set(name, content),
                ToCore::Started(_) | ToCore::Failed(_) | ToCore::NeedsNewKey => return Ok(Some(message)),
            }
        }
    }
}

/// The messages of one front, and the parts of the core that take them.
struct Inbox<'a> {
    reader: Reader<ReadHalf<'a>>,
    inputs: ProbeInputs,
}

/// The meaning of the last thing that was read from a front.
fn end_of(last: io::Result<Option<ToCore>>) -> Option<FrontEnd> {
    let reason = match last.transpose()? {
        Ok(ToCore::NeedsNewKey) => return Some(FrontEnd::NeedsNewKey),
        Ok(ToCore::Failed(reason)) => reason,
        Ok(_) => "its front process has sent a message out of order".to_owned(),
        Err(error) => format!("its front process is silent, or has sent an invalid message: {error}"),
    };
    Some(FrontEnd::Failed(fitted(&reason, REASON_COLUMNS_MAX)))
}
