//! The front of a peer: the process that faces the network. It has the mesh, the page, the judge, the history, the checks and the
//! notifications. It gives up its privileges before it reads from the network.

mod config;
mod confinement;
mod identity;
mod inbox;
mod start;
#[cfg(test)]
pub(crate) mod tests;

use std::error::Error;
use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::net::TcpListener;
use std::os::fd::{AsFd as _, OwnedFd};
use std::os::unix::net::UnixStream;

use gossip::identity::state_dir::StateDir;
use probe::connections::{MeshProcess, own_pid};
use sandbox::descriptors;
use serde::{Deserialize, Serialize};
use tokio::net::unix::OwnedReadHalf;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use crate::channel::{self, QUEUE_MAX, Reader, Started, ToCore};
use crate::network::NetworkThread;
use crate::tasks::Tasks;
use crate::{RunError, STOP_TIMEOUT, host_id};
pub(crate) use config::FrontConfig;
pub use confinement::NO_LANDLOCK;
pub(crate) use identity::FrontIdentity;
use start::{Parts, Peer};

/// The first message of the core. Its last fields say which descriptors follow, in this order.
#[derive(Serialize, Deserialize)]
pub(crate) struct Setup {
    pub(crate) config: FrontConfig,
    pub(crate) identity: FrontIdentity,
    /// `None`: the front keeps the user of the core.
    pub(crate) user: Option<u32>,
    pub(crate) directory_error: Option<String>,
    pub(crate) has_listener: bool,
    pub(crate) has_recording: bool,
}

/// A confined front that has not started yet.
pub struct Front {
    setup: Setup,
    sandbox_gaps: Vec<String>,
    messages: UnixStream,
    for_files: OwnedFd,
    listener: Option<TcpListener>,
    recording: Option<File>,
}

impl Front {
    /// Reads the setup from the core, and confines this process. Call this before other threads are started.
    ///
    /// # Errors
    /// If no core has started this process, or if it cannot give up its privileges.
    pub fn enter() -> io::Result<Self> {
        rustix::thread::set_name(c"scope-front")?;
        let for_files = io::stdin().as_fd().try_clone_to_owned()?;
        let next_file = || descriptors::receive(&for_files)?.ok_or_else(|| io::Error::other("a descriptor is missing"));
        let mut messages = UnixStream::from(next_file()?);
        let mut length = [0; 4];
        messages.read_exact(&mut length)?;
        let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
        messages.read_exact(&mut bytes)?;
        let setup: Setup = channel::decode(&bytes)?;
        let directory = setup.directory_error.clone().map_or_else(next_file, |error| Err(io::Error::other(error)));
        let listener = setup.has_listener.then(next_file).transpose()?.map(TcpListener::from);
        let recording = setup.has_recording.then(next_file).transpose()?.map(File::from);
        let sandbox_gaps = confinement::confine(&setup, directory).inspect_err(|error| {
            let reason = format!("its front process cannot give up its privileges: {error}");
            let _ = messages.write_all(&channel::encode(&ToCore::Failed(reason)));
        })?;
        messages.set_nonblocking(true)?;
        Ok(Self { setup, sandbox_gaps, messages, for_files, listener, recording })
    }

    /// Runs until SIGTERM, a failure or the end of the core. Tells the core why it ends.
    ///
    /// # Errors
    /// If it cannot use the channel to the core.
    pub async fn run(self) -> io::Result<()> {
        let (reader, writer) = tokio::net::UnixStream::from_std(self.messages.try_clone()?)?.into_split();
        let (core, mut queue) = mpsc::channel(QUEUE_MAX);
        // The core kills a front that has sent its last message.
        tokio::spawn(async move { channel::write_all(writer, &mut queue).await });
        let last = self.serve(Reader::new(reader, u32::MAX as usize), &core).await.unwrap_or_else(|error| {
            let causes = std::iter::successors(Some(&error as &dyn Error), |&error| error.source());
            Some(ToCore::Failed(Vec::from_iter(causes.map(ToString::to_string)).join(": ")))
        });
        if let Some(message) = last {
            let _ = tokio::time::timeout(STOP_TIMEOUT, async { tokio::join!(core.send(message), core.closed()) }).await;
        }
        Ok(())
    }

    /// Returns the last message for the core.
    async fn serve(
        self,
        mut reader: Reader<OwnedReadHalf>,
        core: &mpsc::Sender<ToCore>,
    ) -> Result<Option<ToCore>, RunError> {
        let Setup { config, identity, .. } = &self.setup;
        let mut terminate = signal(SignalKind::terminate()).map_err(RunError::Channel)?;
        let stopped_by_user = CancellationToken::new();
        let network = NetworkThread::spawn().map_err(RunError::Thread)?;
        let mut peer = Peer {
            config,
            identity,
            id: host_id(identity.peer()),
            directory: StateDir::current().map_err(gossip::IdentityError::from)?,
            recording: self.recording,
            core: core.clone(),
            tasks: Tasks::new(stopped_by_user.child_token()),
        };
        let Parts { app, inbox, listen, incoming } = peer.start(&network, stopped_by_user.clone()).await?;
        let mut tasks = peer.tasks;
        let pid = config.host.as_ref().and_then(|host| own_pid(&host.proc_root));
        let _ = core
            .send(ToCore::Started(Started { mesh: MeshProcess { pid, listen }, sandbox_gaps: self.sandbox_gaps }))
            .await;
        let Some(first) = reader.next().await.map_err(RunError::Channel)? else { return Ok(None) };

        let (link, passing) = channel::link(self.for_files).map_err(RunError::Channel)?;
        tokio::spawn(passing);
        let http = self.listener.map(TryFrom::try_from).transpose().map_err(RunError::Http)?;
        let listeners = ui::Listeners { http, tls: config.certificate.clone(), core: Some(link), peers: incoming };
        tasks.spawn_fallible(ui::serve(listeners, app, tasks.stop()));
        let last = tokio::select! {
            _ = terminate.recv() => {
                stopped_by_user.cancel();
                Ok(None)
            }
            // Only the hub stops the tasks.
            stopped = tasks.until_stopped() => stopped.map(|()| Some(ToCore::NeedsNewKey)),
            ended = tokio::spawn(inbox.run(first, reader)) => ended.map_err(RunError::Failed)?.map(|()| None).map_err(RunError::Channel),
        };
        tasks.end(STOP_TIMEOUT).await;
        last
    }
}
