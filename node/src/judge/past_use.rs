//! Remembers which destinations have worked on this host, and which servers have had clients. The edges themselves disappear when a
//! server fails.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::env;
use std::ffi::OsString;
use std::net::{IpAddr, SocketAddr};
use std::sync::LazyLock;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use topology::cluster::HostEntry;
use topology::cluster::resolve::Edge;
use topology::model::fact::{Direction, Flow, Party, Protocol};
use topology::model::graph::HostGraph;
use topology::{Cluster, Endpoint, Netns};

/// Maximum number of destinations, and of servers. Then the half that was used longest ago is forgotten.
const KNOWN_MAX: usize = 8192;

/// Maximum number of clients of a destination. A further one replaces the one that has used it longest ago.
const CLIENTS_MAX: usize = 64;

/// A client has lost a server if it has used it for at least this time, until at most this time before or after a failure began.
const REGULAR: Duration = Duration::from_secs(20);

/// Maximum number of lost servers of a client.
const LOST_MAX: usize = 8;

/// Whether a process with this name is a peer. Its connections say nothing about applications.
pub(super) fn is_own_program(name: &str) -> bool {
    static FILE: LazyLock<Option<OsString>> = LazyLock::new(|| Some(env::current_exe().ok()?.file_name()?.to_owned()));
    name == "scope" || FILE.as_ref().is_some_and(|file| file == name)
}

/// An address as a client dials it. On the loopback interface of a container, the name of its workload belongs to it.
pub(super) type Dialled = (SocketAddr, Option<String>);

pub(super) fn dialled(graph: &HostGraph, client: &Party, netns: Netns, address: SocketAddr) -> Dialled {
    (address, (address.ip().is_loopback() && graph.host.netns != Some(netns)).then(|| client.name.clone()))
}

/// A destination that has worked.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Known {
    server: Party,
    /// The DNS names by which clients have found it.
    names: BTreeSet<String>,
    /// By the name of the client.
    uses: BTreeMap<String, Use>,
}

/// The times are not stored. After a restart, they are the start of the judge.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Use {
    #[serde(skip)]
    first: Duration,
    #[serde(skip)]
    last: Duration,
}

#[derive(Debug, Default)]
pub(super) struct PastUse {
    destinations: HashMap<Dialled, Known>,
    /// When each workload of this host, and the host itself, last had a client.
    served: HashMap<String, Duration>,
    /// The version of the host's entry that was read last, and the time of that reading.
    read: (u64, Duration),
    /// The time of the last call of [`Self::follow`]. Everything that was in use at the last reading is still in use then.
    now: Duration,
    /// Whether a destination has got a new server or client since [`Self::take_unsaved`].
    is_unsaved: bool,
}

impl PastUse {
    pub(super) fn restore(&mut self, destinations: Vec<(Dialled, Known)>) {
        self.destinations.extend(destinations);
    }

    /// All destinations, if the stored ones are outdated.
    pub(super) fn take_unsaved(&mut self) -> Option<Vec<(&Dialled, &Known)>> {
        std::mem::take(&mut self.is_unsaved).then(|| self.destinations.iter().collect())
    }

    /// Reads the edges of this host, if they have changed.
    pub(super) fn follow(&mut self, cluster: &Cluster, host: &HostEntry, now: Duration) {
        let (before, (version, read_at)) = (std::mem::replace(&mut self.now, now), self.read);
        if version == host.version {
            return;
        }
        let times = self.destinations.values_mut().flat_map(|known| known.uses.values_mut().map(|it| &mut it.last));
        times.chain(self.served.values_mut()).filter(|last| **last == read_at).for_each(|last| *last = before);
        self.read = (host.version, now);
        for (flow, edge) in host.flows_with_edges().filter(|(flow, _)| flow.open) {
            if let Some(edge) = edge.filter(|edge| !is_peer(&edge.client) && !is_peer(&edge.server)) {
                self.take_edge(cluster, &host.graph, flow, edge);
            }
        }
        forget_oldest(&mut self.served, |last| *last);
        forget_oldest(&mut self.destinations, |known| known.uses.values().map(|it| it.last).max().unwrap_or_default());
    }

    fn take_edge(&mut self, cluster: &Cluster, graph: &HostGraph, flow: &Flow, edge: &Edge) {
        let (client, server) = (party(cluster, &edge.client), party(cluster, &edge.server));
        if let Some(server) = server.as_ref().filter(|server| server.host.as_ref() == Some(&graph.peer))
            && client.as_ref().is_none_or(|client| client.name != server.name)
        {
            self.served.extend([server.name.clone(), graph.name().to_owned()].map(|name| (name, self.now)));
        }
        let is_connection = edge.seen_from == Direction::Outgoing && edge.protocol == Protocol::Tcp;
        let Some(client) = client.filter(|_| is_connection) else { return };
        let address = flow.via.unwrap_or(SocketAddr::new(edge.remote, edge.port));
        let address = SocketAddr::new(address.ip().to_canonical(), address.port());
        let names = names_of(graph, address.ip(), flow.netns);
        let server = server.unwrap_or_else(|| outside(&names, address.ip()));
        let known = self.destinations.entry(dialled(graph, &client, flow.netns, address));
        let known =
            known.or_insert_with(|| Known { server: server.clone(), names: BTreeSet::new(), uses: BTreeMap::new() });
        self.is_unsaved |= known.server != server || !known.uses.contains_key(&client.name);
        // While a server on another host does not listen, its edges lead to that host.
        if !matches!(edge.server, Endpoint::Host(_)) {
            known.server = server;
        }
        if !names.is_empty() {
            known.names = names;
        }
        known.uses.entry(client.name).or_insert(Use { first: self.now, last: self.now }).last = self.now;
        if known.uses.len() > CLIENTS_MAX
            && let Some(oldest) = known.uses.iter().min_by_key(|(_, it)| it.last).map(|(name, _)| name.clone())
        {
            known.uses.remove(&oldest);
        }
    }

    /// The time of a use, which is the present if it was open at the last reading.
    fn time(&self, last: Duration) -> Duration {
        if last == self.read.1 { self.now } else { last }
    }

    pub(super) fn last_served(&self, server: &Party) -> Option<Duration> {
        self.served.get(&server.name).map(|last| self.time(*last))
    }

    /// The server that has last responded at an address.
    pub(super) fn server_at(&self, address: &Dialled) -> Option<&Party> {
        self.destinations.get(address).map(|known| &known.server)
    }

    /// Whether a server has responded on a port, at any address.
    pub(super) fn has_responded(&self, server: &str, port: u16) -> bool {
        self.destinations.iter().any(|((address, _), known)| address.port() == port && known.server.name == server)
    }

    /// The server that a client has last found by a name. Docker's DNS server knows services by their short names, and scope does not
    /// see these responses. Other servers get the name with a suffix of the search list.
    pub(super) fn server_called(&self, client: &str, name: &str) -> Option<&Party> {
        let used = |known: &Known| {
            let has_suffix = |full: &String| full.strip_prefix(name).is_some_and(|suffix| suffix.starts_with('.'));
            let is_service = known.server.host.is_some() && known.server.name.rsplit('/').next() == Some(name);
            let is_short_name = is_service || (!name.contains('.') && known.names.iter().any(has_suffix));
            let own = known.uses.get(client).map(|it| it.last);
            if known.names.contains(name) { own.or(Some(Duration::ZERO)) } else { own.filter(|_| is_short_name) }
        };
        let all = self.destinations.values().filter_map(|known| Some((used(known)?, &known.server)));
        all.max().map(|(_, server)| server)
    }

    /// The destinations of a client, each with its server and the time of its last use.
    pub(super) fn used_by(&self, client: &str) -> impl Iterator<Item = (SocketAddr, &Party, Duration)> {
        self.uses_of(client).map(|(address, server, used)| (address, server, self.time(used.last)))
    }

    fn uses_of(&self, client: &str) -> impl Iterator<Item = (SocketAddr, &Party, Use)> {
        self.destinations
            .iter()
            .filter_map(move |((address, _), it)| Some((*address, &it.server, *it.uses.get(client)?)))
    }

    /// The names of the servers that a client has used regularly until about `since`, and not afterwards.
    pub(super) fn lost_by(&self, client: &str, since: Duration) -> Vec<String> {
        let mut by_server = BTreeMap::<&str, Use>::new();
        for (_, server, Use { first, last }) in self.uses_of(client).filter(|(_, server, _)| server.name != client) {
            let all = by_server.entry(&server.name).or_insert(Use { first, last });
            *all = Use { first: all.first.min(first), last: all.last.max(self.time(last)) };
        }
        let is_lost =
            |used: &Use| used.last.abs_diff(since) <= REGULAR && used.last.saturating_sub(used.first) >= REGULAR;
        by_server
            .into_iter()
            .filter(|(_, used)| is_lost(used))
            .take(LOST_MAX)
            .map(|(name, _)| name.to_owned())
            .collect()
    }
}

/// The DNS names that a namespace has received for an address.
pub(super) fn names_of(graph: &HostGraph, address: IpAddr, netns: Netns) -> BTreeSet<String> {
    graph.names.get(&address).into_iter().flat_map(|names| names.received_by(netns)).map(str::to_owned).collect()
}

/// A server outside the cluster, with the first of its names.
pub(super) fn outside(names: &BTreeSet<String>, address: IpAddr) -> Party {
    Party::outside(names.first().cloned().unwrap_or_else(|| address.to_string()))
}

fn party(cluster: &Cluster, endpoint: &Endpoint) -> Option<Party> {
    let graph = &cluster.host(endpoint.peer()?)?.graph;
    Some(match (endpoint.container(), endpoint) {
        (Some(container), _) => Party::of_container(graph, container),
        (None, Endpoint::Process { process, .. }) => Party::of_process(graph, process),
        (None, _) => Party::of_host(graph),
    })
}

fn is_peer(endpoint: &Endpoint) -> bool {
    matches!(endpoint, Endpoint::Process { process, .. } if is_own_program(&process.name))
}

fn forget_oldest<K, V>(map: &mut HashMap<K, V>, time: impl Fn(&V) -> Duration) {
    if map.len() > KNOWN_MAX {
        let mut times: Vec<Duration> = map.values().map(&time).collect();
        let (_, &mut median, _) = times.select_nth_unstable(map.len() / 2);
        map.retain(|_, value| time(value) > median);
    }
}
