//! The discovery of one peer, with functions that wait for its results.

use std::collections::BTreeSet;
use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use gossip_net::discovery::{self, Config, DiscoveryStatus, LookupOutcome, MeshAddresses, RegistrationStatus};
use testwait::WAIT_MAX;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::MissedTickBehavior;
use tokio_util::sync::CancellationToken;

pub(super) struct DiscoveryPeer {
    view: watch::Sender<MeshAddresses>,
    status: watch::Receiver<DiscoveryStatus>,
    found: mpsc::Receiver<Vec<SocketAddr>>,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

impl DiscoveryPeer {
    pub(super) fn start(config: Config, view: MeshAddresses) -> DiscoveryPeer {
        let (view, view_receiver) = watch::channel(view);
        let (status_sender, status) = watch::channel(DiscoveryStatus::default());
        let (found_sender, found) = mpsc::channel(16);
        let stop = CancellationToken::new();
        let task = tokio::spawn(discovery::run(
            config,
            limits::UntrustedAddresses::default(),
            found_sender,
            view_receiver,
            status_sender,
            stop.clone(),
        ));
        DiscoveryPeer { view, status, found, stop, task }
    }

    pub(super) fn view(&self, view: MeshAddresses) {
        self.view.send_replace(view);
    }

    pub(super) fn change_view(&self, change: impl FnOnce(&mut MeshAddresses)) {
        self.view.send_modify(change);
    }

    /// The next addresses that discovery sends. A slow lookup sends a part of its addresses first.
    pub(super) async fn found(&mut self) -> BTreeSet<SocketAddr> {
        bounded("no addresses were found", self.found.recv()).await.expect("discovery is running").into_iter().collect()
    }

    /// All addresses of the last name. Unlike [`DiscoveryPeer::found`], this waits until the lookup is complete.
    pub(super) async fn resolved(&self) -> BTreeSet<SocketAddr> {
        let addresses = |status: &DiscoveryStatus| match &status.names.last()?.outcome {
            LookupOutcome::Found { addresses, .. } => Some(addresses.iter().copied().collect()),
            _ => None,
        };
        addresses(&self.status(|status| addresses(status).is_some()).await).expect("the status has addresses")
    }

    /// Waits for the first status that `wanted` accepts.
    pub(super) async fn status(&self, mut wanted: impl FnMut(&DiscoveryStatus) -> bool) -> DiscoveryStatus {
        let mut status = self.status.clone();
        let complete = |status: &DiscoveryStatus| !status.names.is_empty() && wanted(status);
        let last = self.status.clone();
        match tokio::time::timeout(WAIT_MAX, status.wait_for(complete)).await {
            Ok(status) => status.expect("discovery is running").clone(),
            Err(_) => panic!("the last status is {:?}", *last.borrow()),
        }
    }

    pub(super) async fn registered(&self, want: &[&str]) {
        let want: Vec<SocketAddr> = set(want).into_iter().collect();
        self.status(|status| matches!(&status.dns, RegistrationStatus::Done { addresses, .. } if *addresses == want))
            .await;
    }

    /// Stops discovery and returns its last status.
    pub(super) async fn stop(self) -> DiscoveryStatus {
        self.stop.cancel();
        bounded("discovery has not stopped", self.task).await.expect("discovery does not panic");
        self.status.borrow().clone()
    }

    /// Ends discovery without cleaning up, like a crash.
    pub(super) async fn kill(self) {
        self.task.abort();
        let ended = bounded("discovery has not ended", self.task).await;
        assert!(ended.is_err_and(|error| error.is_cancelled()));
    }
}

/// Checks `condition` regularly until it is true. Needed for conditions that change without a notification.
pub(super) async fn within(otherwise: &str, mut condition: impl FnMut() -> bool) {
    let mut poll = tokio::time::interval(Duration::from_millis(20));
    poll.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let holds = async {
        while !condition() {
            poll.tick().await;
        }
    };
    bounded(otherwise, holds).await;
}

async fn bounded<T>(otherwise: &str, awaited: impl Future<Output = T>) -> T {
    match tokio::time::timeout(WAIT_MAX, awaited).await {
        Ok(value) => value,
        Err(_) => panic!("{otherwise} after {} s", WAIT_MAX.as_secs()),
    }
}

pub(super) fn at(address: &str) -> SocketAddr {
    address.parse().unwrap()
}

pub(super) fn set(addresses: &[&str]) -> BTreeSet<SocketAddr> {
    addresses.iter().map(|address| at(address)).collect()
}
