//! Sends one request to each live peer, and reports which of them have not responded.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::time::Duration;

use anyhow::{Result, anyhow, ensure};
use api::client::LocalPeer;
use api::peers::{DiscoveryNameReport, MeshReport, PeerReport, ReportedLiveness};
use api::printable::escaped;
use futures_util::{StreamExt as _, stream};
use node::discovery::dns::MeshName;
use tokio::time::{Instant, sleep};
use topology::HostId;

/// Time for which failed requests are repeated. A peer restarts or joins within this time.
const PATIENCE: Duration = Duration::from_secs(15);

/// Pause between two rounds. The peer updates its list of hosts once a second.
const PAUSE: Duration = Duration::from_secs(1);

/// Maximum number of requests at the same time.
const CONCURRENT_MAX: usize = 16;

/// The results of all live hosts.
pub(super) struct HostResults<T> {
    mesh: MeshReport,
    results: BTreeMap<HostId, Result<T>>,
}

/// Calls `ask` for each live host, until all have succeeded or the time is over.
pub(super) async fn ask_all<T>(
    peer: &LocalPeer,
    ask: impl AsyncFn(&PeerReport) -> Result<T>,
) -> Result<HostResults<T>> {
    let deadline = Instant::now() + PATIENCE;
    let mut all = HostResults { mesh: peer.get("/api/peers").await?, results: BTreeMap::new() };
    for round in 0.. {
        let asked = stream::iter(all.missing()).map(async |host| (host.id.clone(), ask(host).await));
        let results: Vec<_> = asked.buffer_unordered(CONCURRENT_MAX).collect().await;
        all.results.extend(results);
        // A peer that has just started learns of further hosts.
        sleep(PAUSE).await;
        all.mesh = peer.get("/api/peers").await?;
        if all.check().is_ok() || Instant::now() >= deadline {
            break;
        }
        if round == 0 {
            let _ = writeln!(io::stderr(), "Waiting for hosts: {} have responded.", all.share());
        }
    }
    for host in all.mesh.peers.iter().filter(|host| host.life == ReportedLiveness::Gone) {
        let _ = writeln!(
            io::stderr(),
            "{} is not live, and does not count. It learns of revocations only when it returns.",
            name(host)
        );
    }
    Ok(all)
}

impl<T> HostResults<T> {
    /// The peer of `scope open` is no host, so it does not count itself.
    fn hosts(&self) -> impl Iterator<Item = &PeerReport> {
        let is_viewer = self.is_viewer();
        self.mesh.peers.iter().filter(move |host| host.life != ReportedLiveness::Gone && !(host.is_self && is_viewer))
    }

    /// A peer with `--local` does not listen either, but it looks for no other peers.
    fn is_viewer(&self) -> bool {
        self.mesh.mesh.listen.is_empty() && !self.mesh.discovery.is_empty()
    }

    fn missing(&self) -> impl Iterator<Item = &PeerReport> {
        self.hosts().filter(|host| !matches!(self.results.get(&host.id), Some(Ok(_))))
    }

    /// The name and the result of each host that has responded.
    pub(super) fn responses(&self) -> impl Iterator<Item = (String, &T)> {
        self.hosts().filter_map(|host| Some((name(host), self.results.get(&host.id)?.as_ref().ok()?)))
    }

    /// For example `2 of 3 hosts`.
    pub(super) fn share(&self) -> String {
        format!("{} of {} hosts", self.responses().count(), self.hosts().count())
    }

    /// Fails if a live host has not responded, or if this peer is cut off from its mesh.
    pub(super) fn check(&self) -> Result<()> {
        let mesh = &self.mesh;
        let is_known = |address| {
            mesh.mesh.listen.contains(address) || mesh.peers.iter().any(|peer| peer.addresses.contains(address))
        };
        // Most networks do not have the usual name of the mesh.
        let is_unresolved = |report: &DiscoveryNameReport| {
            report.addresses.is_empty() && !report.name.starts_with(&MeshName::default().to_string())
        };
        let seeks_others =
            mesh.discovery.iter().any(|name| is_unresolved(name) || !name.addresses.iter().all(is_known));
        ensure!(!mesh.peers.is_empty(), "the peer on this machine is still starting; try again");
        let expects_others = self.is_viewer() || (mesh.peers.len() == 1 && seeks_others);
        ensure!(
            !expects_others || self.hosts().any(|host| !host.is_self),
            "the peer on this machine reaches no other host; `scope status` says why"
        );
        let reason = |host: &PeerReport| match self.results.get(&host.id) {
            Some(Err(error)) => format!("\n  {}: {error:#}", name(host)),
            _ => format!("\n  {}: it has just joined", name(host)),
        };
        let reasons: String = self.missing().map(reason).collect();
        if reasons.is_empty() { Ok(()) } else { Err(anyhow!("these hosts have failed:{reasons}")) }
    }
}

fn name(host: &PeerReport) -> String {
    escaped(if host.host.is_empty() { host.id.as_str() } else { &host.host })
}
