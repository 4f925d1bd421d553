//! The load balancers of Docker Swarm. Each overlay network has one on each node, in a network namespace without a process. There,
//! IPVS replaces a virtual address by the address of a task.
//!
//! ```text
//! container ───────────────────────────────▶ balancer of its network ──▶ task
//! visitor ──▶ published port of the host ──▶ balancer of the ingress ──▶ task
//! ```

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::MutexGuard;
use std::time::{Duration, Instant};

use flows::AddressTranslation;
use probe_base::own_container::host_path;
use topology::Netns;
use topology::model::fact::Protocol;

use super::{ConntrackEntry, ConntrackFollower, ConntrackTable};
use crate::netns::run_in_netns_file;

/// Docker mounts its network namespaces here.
const DIRECTORY: &str = "/run/docker/netns";

/// Interval at which the directory is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum number of balancers. Each one needs a thread.
const BALANCERS_MAX: usize = 64;

/// Follows conntrack in the namespace of each balancer.
#[derive(Debug, Default)]
pub(crate) struct Balancers {
    followers: BTreeMap<Netns, ConntrackFollower>,
    checked_at: Option<Instant>,
    /// Why the edges through some virtual addresses are missing.
    pub(crate) problem: Option<String>,
}

impl Balancers {
    /// Finds new and removed balancers, if this is due. `spawn` starts a follower in the namespace of its thread.
    pub(crate) fn update(&mut self, now: Instant, spawn: impl Fn() -> std::io::Result<ConntrackFollower> + Sync) {
        if self.checked_at.is_some_and(|at| now.saturating_duration_since(at) < CHECK_INTERVAL) {
            return;
        }
        let mounts = mounts(Path::new(&host_path(DIRECTORY)));
        // A follower keeps its namespace alive, so it must end with the mount.
        self.followers.retain(|netns, _| mounts.contains_key(netns));
        self.checked_at = Some(now);
        self.problem = (mounts.len() > BALANCERS_MAX)
            .then(|| format!("only {BALANCERS_MAX} load balancers of Swarm are followed"));
        for (netns, path) in mounts {
            if self.followers.len() < BALANCERS_MAX && !self.followers.contains_key(&netns) {
                let started = run_in_netns_file(netns, File::open(path), &spawn).map_err(|problem| problem.to_string());
                match started.and_then(|started| started.map_err(|error| error.to_string())) {
                    Ok(follower) => drop(self.followers.insert(netns, follower)),
                    Err(reason) => self.problem = Some(format!("cannot follow a load balancer of Swarm: {reason}")),
                }
            }
        }
    }

    /// The number of dumps of all followers.
    pub(crate) fn resyncs(&self) -> u64 {
        self.followers.values().map(|follower| follower.health().borrow().resyncs).sum()
    }

    /// Locks the table of the host and those of the balancers.
    pub(crate) fn behind<'a>(&'a self, host: &'a ConntrackFollower) -> ChainedTables<'a> {
        ChainedTables { host: host.table(), balancers: self.followers.values().map(ConntrackFollower::table).collect() }
    }
}

fn mounts(directory: &Path) -> BTreeMap<Netns, PathBuf> {
    let files = fs::read_dir(directory).into_iter().flatten().flatten();
    let balancers = files
        .filter(|file| file.file_name().to_str().is_some_and(|name| name == "ingress_sbox" || name.starts_with("lb_")));
    balancers.filter_map(|file| Some((Netns(fs::metadata(file.path()).ok()?.ino()), file.path()))).collect()
}

/// The translations of the host, followed by those of its balancers.
pub(crate) struct ChainedTables<'a> {
    pub(crate) host: MutexGuard<'a, ConntrackTable>,
    pub(crate) balancers: Vec<MutexGuard<'a, ConntrackTable>>,
}

impl ChainedTables<'_> {
    /// See [`ConntrackTable::outgoing`].
    pub(crate) fn outgoing(
        &self,
        protocol: Protocol,
        local: SocketAddr,
        remote: SocketAddr,
    ) -> Option<AddressTranslation> {
        let first = self.host.outgoing(protocol, local, remote);
        let (source, destination) = first.map_or((local, remote), |tuple| (tuple.source, tuple.destination));
        self.balancers.iter().find_map(|table| table.outgoing(protocol, source, destination)).or(first)
    }

    /// See [`ConntrackTable::incoming`].
    pub(crate) fn incoming(
        &self,
        protocol: Protocol,
        local: SocketAddr,
        remote: SocketAddr,
    ) -> Option<AddressTranslation> {
        let last = self.balancers.iter().find_map(|table| table.incoming(protocol, local, remote));
        let (destination, source) = last.map_or((local, remote), |tuple| (tuple.destination, tuple.source));
        self.host.incoming(protocol, destination, source).or(last)
    }

    /// The current entries. The two entries of a connection through the host and a balancer are joined.
    pub(crate) fn entries(&self) -> impl Iterator<Item = ConntrackEntry> {
        let goes_on = |entry: &ConntrackEntry| {
            self.balancers.iter().any(|table| table.starting_as(entry.reply.mirrored()).is_some())
        };
        let joined = |entry: &ConntrackEntry| {
            let original = self.host.ending_as(entry.original).map_or(entry.original, |first| first.original);
            ConntrackEntry { original, ..*entry }
        };
        let balanced = self.balancers.iter().flat_map(|table| table.entries()).filter(|entry| entry.is_translated());
        self.host.entries().filter(move |entry| !goes_on(entry)).copied().chain(balanced.map(joined))
    }

    /// The number of current entries in all tables.
    pub(crate) fn len(&self) -> usize {
        self.host.len() + self.balancers.iter().map(|table| table.len()).sum::<usize>()
    }
}
