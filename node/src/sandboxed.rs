//! The sandboxed process of a peer: the process that faces the network. It has the mesh, the page, the detector, the history, the checks and the
//! notifications. It gives up its privileges before it reads from the network.

mod confinement;
mod demo;
mod detector;
mod history_thread;
mod hub;
mod inbox;
mod joiner;
mod label_silences;
mod lasting_state;
mod metrics;
mod network;
mod notify;
mod requests;
mod roster;
mod sites;
mod start;
pub mod tenant;
#[cfg(test)]
pub(crate) mod tests;

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::TcpListener;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use probe::connections::{MeshProcess, own_pid};
use sandbox::descriptors;
use state_dir::StateDir;
use tokio::net::unix::OwnedReadHalf;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::RunError;
use crate::sandboxed::hub::Farewell;
use crate::sandboxed::network::NetworkThread;
use crate::shared::channel::{QUEUE_MAX, Reader, Started, ToPrivileged};
use crate::shared::setup::Setup;
use crate::shared::state_files::StateFiles;
use crate::shared::tasks::Tasks;
use crate::shared::{STOP_TIMEOUT, channel, host_id, with_causes};
pub use confinement::NO_LANDLOCK;
use start::{Parts, Peer};

/// A SIGTERM means a leave if root has announced that within this time.
const LEAVE_WITHIN: Duration = Duration::from_mins(1);

/// A confined sandboxed process that has not started yet.
pub struct SandboxedProcess {
    setup: Setup,
    sandbox_gaps: Vec<String>,
    messages: UnixStream,
    for_files: OwnedFd,
    /// Takes the sockets that listen, so that the privileged process can close them if this process cannot end.
    for_listeners: OwnedFd,
    listener: Option<TcpListener>,
    recording: Option<File>,
}

impl SandboxedProcess {
    /// Reads the setup from the privileged process, and confines this process. Call this before other threads are started.
    ///
    /// # Errors
    /// If no privileged process has started this process, or if it cannot give up its privileges.
    pub fn enter() -> io::Result<Self> {
        rustix::thread::set_name(c"scope-front")?;
        let for_files = io::stdin().as_fd().try_clone_to_owned()?;
        let next_file = || descriptors::receive(&for_files)?.ok_or_else(|| io::Error::other("a descriptor is missing"));
        let mut messages = UnixStream::from(next_file()?);
        let for_listeners = next_file()?;
        let mut length = [0; 4];
        messages.read_exact(&mut length)?;
        let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
        messages.read_exact(&mut bytes)?;
        let setup: Setup = channel::decode(&bytes)?;
        let directory = setup.directory_error.clone().map_or_else(next_file, |error| Err(io::Error::other(error)));
        let listener = setup.has_listener.then(next_file).transpose()?.map(TcpListener::from);
        let recording = setup.has_recording.then(next_file).transpose()?.map(File::from);
        let sandbox_gaps = confinement::confine(&setup, directory).inspect_err(|error| {
            let reason = format!("its sandboxed process cannot give up its privileges: {error}");
            let _ = messages.write_all(&channel::encode(&ToPrivileged::Failed(reason)));
        })?;
        messages.set_nonblocking(true)?;
        Ok(Self { setup, sandbox_gaps, messages, for_files, for_listeners, listener, recording })
    }

    /// Runs until SIGTERM or SIGINT, a failure or the end of the privileged process. Tells the privileged process why it ends.
    ///
    /// # Errors
    /// If it cannot use the channel to the privileged process.
    pub async fn run(self) -> io::Result<()> {
        let (reader, writer) = tokio::net::UnixStream::from_std(self.messages.try_clone()?)?.into_split();
        let (privileged, mut queue) = mpsc::channel(QUEUE_MAX);
        // The privileged process kills a sandboxed process that has sent its last message.
        tokio::spawn(async move { channel::write_all(writer, &mut queue).await });
        let last = self.serve(Reader::new(reader, u32::MAX as usize), &privileged).await;
        let last = last.unwrap_or_else(|error| Some(ToPrivileged::Failed(with_causes(&error))));
        if let Some(message) = last {
            let _ = tokio::time::timeout(STOP_TIMEOUT, async {
                tokio::join!(privileged.send(message), privileged.closed())
            })
            .await;
        }
        Ok(())
    }

    /// Returns the last message for the privileged process.
    async fn serve(
        self,
        mut reader: Reader<OwnedReadHalf>,
        privileged: &mpsc::Sender<ToPrivileged>,
    ) -> Result<Option<ToPrivileged>, RunError> {
        let Setup { config, identity, files, .. } = self.setup;
        let mut terminate = signal(SignalKind::terminate()).map_err(RunError::Channel)?;
        let mut interrupt = signal(SignalKind::interrupt()).map_err(RunError::Channel)?;
        let farewell = Arc::new(OnceLock::new());
        let network = NetworkThread::spawn().map_err(RunError::Thread)?;
        let directory = StateDir::current().map_err(gossip::IdentityError::from)?;
        let files = StateFiles::new(directory.clone(), files);
        tokio::spawn(files.clone().save());
        let mut peer = Peer {
            config: &config,
            identity: &identity,
            id: host_id(identity.peer()),
            directory,
            files: files.clone(),
            recording: self.recording,
            privileged: privileged.clone(),
            tasks: Tasks::new(CancellationToken::new()),
        };
        let Parts { app, inbox, listen, incoming, state } = peer.start(&network, farewell.clone()).await?;
        let mut tasks = peer.tasks;
        if let Err(error) = descriptors::send_listeners(&self.for_listeners) {
            tracing::debug!(%error, "the privileged process cannot close the ports of this process");
        }
        let pid = config.host.as_ref().and_then(|host| own_pid(&host.proc_root));
        let _ = privileged
            .send(ToPrivileged::Started(Started { mesh: MeshProcess { pid, listen }, sandbox_gaps: self.sandbox_gaps }))
            .await;
        let Some(first) = reader.next().await.map_err(RunError::Channel)? else { return Ok(None) };

        let (link, passing) = channel::link(self.for_files).map_err(RunError::Channel)?;
        tokio::spawn(passing);
        let http = self.listener.map(TryFrom::try_from).transpose().map_err(RunError::Http)?;
        let listeners =
            ui::Listeners { http, tls: config.certificate.clone(), privileged: Some(link), peers: incoming };
        let (asked, leave_asked_at) = watch::channel(None);
        tasks.spawn_fallible(ui::serve(listeners, app.reporting_leave(asked), tasks.stop()));
        tasks.spawn_until_stopped(files.clone().copy(privileged.clone()));
        let signalled = async {
            tokio::select! {
                _ = interrupt.recv() => Farewell::Leave,
                _ = terminate.recv() => {
                    let is_leave = leave_asked_at.borrow().is_some_and(|at| at.elapsed() < LEAVE_WITHIN);
                    if is_leave { Farewell::Leave } else { Farewell::Restart }
                }
            }
        };
        let last = tokio::select! {
            reason = signalled => {
                farewell.get_or_init(|| reason);
                Ok(None)
            }
            // Only the hub stops the tasks.
            stopped = tasks.until_stopped() => stopped.map(|()| Some(ToPrivileged::NeedsNewKey)),
            ended = tokio::spawn(inbox.run(first, reader)) => ended.map_err(RunError::Failed)?.map(|()| None).map_err(RunError::Channel),
        };
        let deadline = Instant::now() + STOP_TIMEOUT;
        state.save(farewell.get() == Some(&Farewell::Leave));
        tasks.end(STOP_TIMEOUT).await;
        let _ = timeout_at(deadline, files.saved()).await;
        last
    }
}
