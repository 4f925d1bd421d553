//! Passes the messages of the privileged process to the parts of the sandboxed process, and tells the privileged process what its probes
//! need from the cluster.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use probe::certificates::public_names;
use tokio::net::unix::OwnedReadHalf;
use tokio::sync::{mpsc, watch};
use topology::cluster::aggregates::AggregatedAddresses;
use topology::{Cluster, ClusterId, HostId};
use ui::RevokedTokens;

use crate::shared::channel::{HostChanges, MeshHints, Observations, Reader, ToPrivileged, ToSandboxed};
use crate::shared::watcher::best_offers;

/// If the privileged process hangs for this time, the sandboxed process ends, because other hosts would take its old facts for current ones.
const PRIVILEGED_SILENCE_MAX: Duration = Duration::from_secs(30);

pub(super) struct Inbox {
    pub(super) own: HostId,
    pub(super) cluster: watch::Receiver<Cluster>,
    /// See [`MeshHints::assigned`].
    pub(super) assigned: Option<watch::Receiver<BTreeSet<ClusterId>>>,
    pub(super) privileged: mpsc::Sender<ToPrivileged>,
    pub(super) revoked: RevokedTokens,
    pub(super) hub: mpsc::Sender<HostChanges>,
    /// `None` without probes.
    pub(super) detector: Option<mpsc::Sender<Observations>>,
    pub(super) addresses: watch::Sender<Arc<AggregatedAddresses>>,
}

impl Inbox {
    /// Runs until the privileged process has ended. A part of the sandboxed process refuses a message only while the sandboxed process
    /// ends, so that is no error.
    pub(super) async fn run(self, first: ToSandboxed, mut reader: Reader<OwnedReadHalf>) -> io::Result<()> {
        reader.silence_max = self.detector.is_some().then_some(PRIVILEGED_SILENCE_MAX);
        let mut hints = MeshHints::default();
        let mut internet = Arc::default();
        let mut next = Some(first);
        while let Some(message) = next {
            if matches!(message, ToSandboxed::Observations(_)) && std::mem::replace(&mut hints, self.hints()) != hints {
                let _ = self.privileged.send(ToPrivileged::Hints(hints.clone())).await;
            }
            let before = std::mem::replace(&mut internet, self.cluster.borrow().internet().clone());
            if !Arc::ptr_eq(&before, &internet) {
                let _ = self.privileged.send(ToPrivileged::Internet(internet.clone())).await;
            }
            self.deliver(message).await;
            next = reader.next().await?;
        }
        Ok(())
    }

    async fn deliver(&self, message: ToSandboxed) {
        match message {
            ToSandboxed::Revoked(tokens) => self.revoked.extend(tokens),
            ToSandboxed::Changes(changes) => drop(self.hub.send(changes).await),
            ToSandboxed::Addresses(addresses) => drop(self.addresses.send_replace(addresses)),
            ToSandboxed::Observations(observations) => {
                if let Some(detector) = &self.detector {
                    let _ = detector.send(observations).await;
                }
            }
        }
    }

    fn hints(&self) -> MeshHints {
        let cluster = self.cluster.borrow().clone();
        let Some(own) = cluster.host(&self.own) else { return MeshHints::default() };
        MeshHints {
            public_names: public_names(&cluster, &own.graph),
            has_other_hosts: cluster.hosts().len() > 1,
            offers: best_offers(&cluster, &own.graph),
            assigned: self.assigned.as_ref().map(|assigned| assigned.borrow().clone()),
        }
    }
}
