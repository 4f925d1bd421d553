//! Connects the [hub](crate::sandboxed::hub) to the network. A peer reaches the others either directly, or through a service.

mod direct;
mod former_neighbours;
mod join_history;
mod join_problem;
mod links;
mod lost_neighbours;
mod own_addresses;
mod refusals;
mod status;
mod uplink;
mod zones;

use std::future::pending;
use std::net::{IpAddr, SocketAddr};
use std::time::Instant;
use std::{io, thread};

use gossip::PeerId;
use gossip::identity::key_conflict::KeyConflict;
use gossip::mesh::{Input, Output, PeerStatus};
use gossip_net::swarm::{NetworkCommand, NetworkEvent};
use tokio::runtime::{self, Handle};
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{debug, info};

pub(crate) use direct::DirectNetwork;
pub(crate) use links::Links;
pub(crate) use status::LocalMeshStatus;
pub(crate) use uplink::UplinkWatch;
pub(crate) use zones::Zones;

/// The hub's channels to the network.
#[derive(Debug)]
pub(crate) struct NetworkChannels {
    links: Links,
    route: Route,
    /// An input that [`NetworkChannels::readable`] has already taken from its queue.
    next: Option<Input>,
    /// Another run with the key of this peer, and its address. The hub takes it.
    pub(crate) key_conflict: Option<(KeyConflict, IpAddr)>,
}

/// How this peer reaches the others.
#[derive(Debug)]
pub(crate) enum Route {
    Direct(Box<DirectNetwork>),
    Service(UplinkWatch),
}

/// The thread of the network tasks. It ends when this value is dropped.
///
/// On a runtime with several workers, each frame would also wake a second worker. And a slow HTTP request could delay
/// keep-alives.
pub(crate) struct NetworkThread {
    runtime: Handle,
    _running: DropGuard,
}

impl NetworkThread {
    pub(crate) fn spawn() -> io::Result<NetworkThread> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build()?;
        let dropped = CancellationToken::new();
        let network = NetworkThread { runtime: runtime.handle().clone(), _running: dropped.clone().drop_guard() };
        thread::Builder::new().name("scope-network".to_owned()).spawn(move || runtime.block_on(dropped.cancelled()))?;
        Ok(network)
    }

    /// Runs `work` on this thread. The tasks that it spawns run there too.
    pub(crate) fn run<T: Send + 'static>(&self, work: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
        self.runtime.spawn(work)
    }
}

impl NetworkChannels {
    pub(crate) fn new(links: Links, route: Route) -> Self {
        let next = match &route {
            Route::Direct(direct) => Some(Input::WorkedEarlier(direct.worked_earlier())),
            Route::Service(_) => None,
        };
        Self { links, route, next, key_conflict: None }
    }

    /// Channels without a network behind them.
    #[cfg(test)]
    pub(crate) fn unconnected() -> Self {
        let links = Links::new(tokio::sync::mpsc::channel(1).1, tokio::sync::mpsc::channel(1).0);
        Self::new(links, Route::Direct(Box::new(DirectNetwork::unconnected())))
    }

    /// Waits until [`NetworkChannels::next`] has an input. Waits for ever if the network has ended. Cancel safe.
    pub(crate) async fn readable(&mut self) {
        while self.next.is_none() {
            self.next = tokio::select! {
                Some(event) = self.links.event() => self.input(event),
                Some(addresses) = self.route.found() => Some(Input::Found(addresses)),
                else => pending().await,
            };
        }
    }

    /// The next input for the mesh, without waiting.
    pub(crate) fn next(&mut self) -> Option<Input> {
        if let Some(taken) = self.next.take() {
            return Some(taken);
        }
        while let Some(event) = self.links.try_event() {
            if let Some(input) = self.input(event) {
                return Some(input);
            }
        }
        None
    }

    fn input(&mut self, event: NetworkEvent) -> Option<Input> {
        match &event {
            NetworkEvent::Up { peer, address, .. } => info!(%peer, %address, "connected"),
            NetworkEvent::Down { peer, reason } => info!(%peer, %reason, "disconnected"),
            NetworkEvent::DialFailed { peer, addresses, reason } => debug!(?peer, ?addresses, %reason, "dial failed"),
            NetworkEvent::SameKey { .. } if matches!(&self.route, Route::Service(service) if service.has_new_key) => {}
            NetworkEvent::SameKey { address, conflict } => self.key_conflict = Some((*conflict, address.ip())),
            _ => {}
        }
        if let Route::Direct(direct) = &mut self.route {
            direct.observe(&event);
        }
        self.links.input(event)
    }

    /// See [`Links::command`].
    pub(crate) fn command(&self, output: Output) -> Option<NetworkCommand> {
        self.links.command(output)
    }

    /// Sends a command to the network driver. Does nothing once the driver has ended.
    pub(crate) async fn send(&mut self, mut command: NetworkCommand) {
        if let (NetworkCommand::Dial { peer: Some(_), addresses }, Route::Direct(direct)) = (&mut command, &self.route)
        {
            *addresses = direct.zones.complete(std::mem::take(addresses));
        }
        self.links.send(command).await;
    }

    /// The addresses at which other peers reach this peer. `None` if they have not changed since the last call.
    pub(crate) fn changed_addresses(&mut self) -> Option<Vec<SocketAddr>> {
        match &mut self.route {
            Route::Direct(direct) => direct.changed_addresses(),
            Route::Service(_) => None,
        }
    }

    /// Takes the current peers of the mesh, and writes the state of the network to `status`.
    pub(crate) fn update(
        &mut self,
        peers: &[PeerStatus],
        has_left: impl Fn(PeerId) -> bool,
        status: &mut LocalMeshStatus,
    ) {
        match &mut self.route {
            Route::Direct(direct) => {
                direct.update_discovery(peers);
                direct.update_former_neighbours(peers, has_left, &self.links);
                direct.refusals.update(Instant::now(), peers);
                direct.describe(status);
            }
            Route::Service(uplink) => uplink.describe(status),
        }
    }
}

impl Route {
    /// Waits for the next result of discovery. `None` if no result will come. Cancel safe.
    async fn found(&mut self) -> Option<Vec<SocketAddr>> {
        match self {
            Self::Direct(direct) => direct.found.recv().await,
            Self::Service(_) => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use gossip::identity::key_conflict::RunAge;
    use gossip_net::service::UplinkStatus;
    use tokio::sync::{mpsc, watch};

    use super::*;

    #[test]
    fn a_service_can_make_a_peer_take_a_new_key_only_once() {
        for has_new_key in [false, true] {
            let url = "http://192.0.2.1".parse().unwrap();
            let status = watch::channel(UplinkStatus::Connecting).1;
            let links = Links::new(mpsc::channel(1).1, mpsc::channel(1).0);
            let mut network = NetworkChannels::new(links, Route::Service(UplinkWatch { url, status, has_new_key }));
            let conflict =
                KeyConflict { own: RunAge::new(1, Duration::ZERO), other: RunAge::new(2, Duration::from_secs(90)) };
            network.input(NetworkEvent::SameKey { address: "192.0.2.7:50000".parse().unwrap(), conflict });
            assert_eq!(network.key_conflict.is_none(), has_new_key);
        }
    }
}
