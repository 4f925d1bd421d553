//! Remembers which destinations have worked on this host, and which servers have had clients. The edges themselves disappear when a
//! server fails.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::SocketAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use topology::cluster::resolve::Edge;
use topology::model::fact::{ChangeDetail, Direction, Flow, Protocol, Symptom, SymptomEndpoint};
use topology::model::graph::HostGraph;
use topology::{Endpoint, Netns};

use super::changes::Changes;
use super::round::{RECENT, REGULAR, Round};
use crate::endpoint::{self, names_of, outside};

/// Maximum number of destinations, and of servers. Then the half that was used longest ago is forgotten.
const KNOWN_MAX: usize = 8192;

/// Maximum number of clients of a destination. A further one replaces the one that has used it longest ago.
const CLIENTS_MAX: usize = 64;

/// An address as a client dials it. On the loopback interface of a container, the name of its workload belongs to it. So does the
/// name of a former owner.
pub(super) type Dialled = (SocketAddr, Option<String>);

pub(super) fn dialled(graph: &HostGraph, client: &SymptomEndpoint, netns: Netns, address: SocketAddr) -> Dialled {
    (address, (address.ip().is_loopback() && graph.host.netns != Some(netns)).then(|| client.name.clone()))
}

/// The destinations that have worked on a host, in the form in which they outlast a restart.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Destinations(Vec<(Dialled, Known)>);

/// A destination that has worked.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Known {
    pub(super) server: SymptomEndpoint,
    /// The name of the host of the server, or empty.
    pub(super) host_name: String,
    /// The DNS names by which clients have found it.
    names: BTreeSet<String>,
    /// By the name of the client.
    uses: BTreeMap<String, Use>,
}

impl Known {
    pub(super) fn is_used_by(&self, client: &str) -> bool {
        self.uses.contains_key(client)
    }
}

/// The times are not stored. After a restart, they are the start of the detector.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Use {
    #[serde(skip)]
    first: Duration,
    #[serde(skip)]
    last: Duration,
    /// The length and the end of the last long pause.
    #[serde(skip)]
    pause: Option<(Duration, Duration)>,
}

#[derive(Debug, Default)]
pub(super) struct PastUse {
    destinations: HashMap<Dialled, Known>,
    /// When each workload of this host, and the host itself, last had a client.
    served: HashMap<String, Duration>,
    /// The version of the host that was read last, and the time of that reading.
    read: (u64, Duration),
    /// The time of the last call of [`Self::follow`]. Everything that was in use at the last reading is still in use then.
    now: Duration,
    /// Whether a destination has got a new server or client since [`Self::take_unsaved`].
    is_unsaved: bool,
}

impl PastUse {
    pub(super) fn restore(&mut self, destinations: Destinations) {
        self.destinations.extend(destinations.0);
        self.destinations
            .values_mut()
            .flat_map(|known| known.uses.values_mut())
            .for_each(|used| *used = Use::default());
    }

    /// All destinations, if the stored ones are outdated.
    pub(super) fn take_unsaved(&mut self) -> Option<Destinations> {
        std::mem::take(&mut self.is_unsaved).then(|| Destinations(self.destinations.clone().into_iter().collect()))
    }

    /// Reads the edges of this host, if they have changed.
    pub(super) fn follow(&mut self, round: Round<'_>, changes: &mut Changes) {
        let Round { now, host, version, .. } = round;
        let before = std::mem::replace(&mut self.now, now.uptime);
        let (read_version, read_at) = self.read;
        if read_version == version {
            return;
        }
        let times = self.destinations.values_mut().flat_map(|known| known.uses.values_mut().map(|used| &mut used.last));
        times.chain(self.served.values_mut()).filter(|last| **last == read_at).for_each(|last| *last = before);
        self.read = (version, now.uptime);
        for (flow, edge) in host.flows_with_edges().filter(|(flow, _)| flow.open) {
            if let Some(edge) = edge.filter(|edge| !endpoint::is_of_infrastructure(edge)) {
                self.take_edge(round, flow, edge, changes);
            }
        }
        forget_oldest(&mut self.served, |last| *last);
        forget_oldest(&mut self.destinations, |known| {
            known.uses.values().map(|used| used.last).max().unwrap_or_default()
        });
    }

    fn take_edge(&mut self, round: Round<'_>, flow: &Flow, edge: &Edge, changes: &mut Changes) {
        let (cluster, graph) = (round.cluster, &round.host.graph);
        let client = endpoint::of_end(cluster, &edge.client);
        let server = endpoint::of_end(cluster, &edge.server);
        if let Some(server) = server.as_ref().filter(|server| server.host.as_ref() == Some(&graph.peer))
            && client.as_ref().is_none_or(|client| client.name != server.name)
            && endpoint::is_use(edge)
            && !client.as_ref().is_some_and(|client| self.only_forwards_checks(graph, &client.name))
        {
            self.served.extend([server.name.clone(), graph.name().to_owned()].map(|name| (name, self.now)));
        }
        let is_connection = edge.flow.direction == Direction::Outgoing && edge.flow.protocol == Protocol::Tcp;
        let Some(client) = client.filter(|_| is_connection) else { return };
        let address = flow.via.unwrap_or(SocketAddr::new(edge.flow.remote, edge.flow.port));
        let address = SocketAddr::new(address.ip().to_canonical(), address.port());
        let names = names_of(graph, address.ip(), flow.netns);
        let server = server.unwrap_or_else(|| outside(&names, address.ip()));
        let key = dialled(graph, &client, flow.netns, address);
        if !self.destinations.get(&key).is_some_and(|known| known.is_used_by(&client.name))
            && let Some(old) = self.namesake(&client, &server, &names)
        {
            let detail = ChangeDetail::OtherServer { old: old.to_string(), new: server.name.clone() };
            changes.note(client.clone(), round.now.at, detail);
        }
        // A runtime gives the address of a stopped container to the next one.
        let is_former = |old: &Known| {
            old.server.name != server.name && old.server.container.is_some() && server.container.is_some()
        };
        if self.destinations.get(&key).is_some_and(is_former)
            && let Some(former) = self.destinations.remove(&key)
        {
            self.destinations.insert((address, Some(format!("former {}", former.server.name))), former);
        }
        let known = self.destinations.entry(key);
        let known = known.or_insert_with(|| Known {
            server: server.clone(),
            host_name: String::new(),
            names: BTreeSet::new(),
            uses: BTreeMap::new(),
        });
        self.is_unsaved |= known.server != server || !known.uses.contains_key(&client.name);
        // While a server on another host does not listen, its edges lead to that host.
        if !matches!(edge.server, Endpoint::Host(_)) {
            known.server = server;
        }
        if let Some(host) = known.server.host.as_ref().and_then(|host| cluster.host(host)) {
            host.graph.name().clone_into(&mut known.host_name);
        }
        if !names.is_empty() {
            known.names = names;
        }
        let used = known.uses.entry(client.name).or_insert(Use { first: self.now, last: self.now, pause: None });
        let pause = self.now - std::mem::replace(&mut used.last, self.now);
        used.pause = if pause >= REGULAR { Some((pause, self.now)) } else { used.pause };
        if known.uses.len() > CLIENTS_MAX
            && let Some(oldest) = known.uses.iter().min_by_key(|(_, used)| used.last).map(|(name, _)| name.clone())
        {
            known.uses.remove(&oldest);
        }
    }

    /// The server that a client has so far reached under a name of a new one. Two projects on one network can both have a service `db`.
    fn namesake(&self, client: &SymptomEndpoint, new: &SymptomEndpoint, names: &BTreeSet<String>) -> Option<&str> {
        let in_own_project = format!("{}/{}", client.name.split('/').next()?, new.name.rsplit('/').next()?);
        let used = || self.destinations.values().filter(|known| known.is_used_by(&client.name));
        let is_workload =
            |known: &&Known| known.server.container.is_some() && known.uses[&client.name].first < self.now;
        let old = used()
            .filter(is_workload)
            .find(|known| known.server.name == in_own_project || !known.names.is_disjoint(names))?;
        (new.container.is_some() && used().all(|known| known.server.name != new.name)).then_some(&old.server.name)
    }

    /// Whether a workload is the proxy of a site, and has had no visitors lately.
    fn only_forwards_checks(&self, graph: &HostGraph, name: &str) -> bool {
        !self.was_in_use(name, self.now)
            && graph.checked_sites().any(|site| site.proxy.as_ref().is_some_and(|proxy| proxy.name == name))
    }

    /// The time of a use, which is the present if it was open at the last reading.
    fn time(&self, last: Duration) -> Duration {
        if last == self.read.1 { self.now } else { last }
    }

    /// Whether a workload or the host has had a client shortly before a time, or since.
    pub(super) fn was_in_use(&self, name: &str, at: Duration) -> bool {
        self.served_at(name).is_some_and(|last| at.saturating_sub(last) <= RECENT)
    }

    /// When a workload or the host has last had a connection from a client.
    pub(super) fn served_at(&self, name: &str) -> Option<Duration> {
        self.served.get(name).map(|last| self.time(*last))
    }

    /// The server that has last responded at an address.
    pub(super) fn server_at(&self, address: &Dialled) -> Option<&Known> {
        self.destinations.get(address)
    }

    /// A destination at which a server has responded on a port.
    pub(super) fn server_on(&self, server: &str, port: u16) -> Option<&Known> {
        let mut all = self.destinations.iter();
        all.find(|((address, _), known)| address.port() == port && known.server.name == server).map(|(_, known)| known)
    }

    /// The server that a client has last found by a name. Docker's DNS server knows services by their short names, and scope does not
    /// see these responses. Other servers get the name with a suffix of the search list.
    pub(super) fn server_called(&self, client: &str, name: &str) -> Option<&Known> {
        let used = |known: &Known| {
            let has_suffix = |full: &String| full.strip_prefix(name).is_some_and(|suffix| suffix.starts_with('.'));
            let is_service = known.server.host.is_some() && known.server.name.rsplit('/').next() == Some(name);
            let is_short_name = is_service || (!name.contains('.') && known.names.iter().any(has_suffix));
            let own = known.uses.get(client).map(|used| used.last);
            if known.names.contains(name) { own.or(Some(Duration::ZERO)) } else { own.filter(|_| is_short_name) }
        };
        let all = self.destinations.values().filter_map(|known| Some((used(known)?, known)));
        all.max_by_key(|(used, known)| (*used, &known.server)).map(|(_, known)| known)
    }

    /// The destinations of a client, each with its server and the time of its last use.
    pub(super) fn used_by(&self, client: &str) -> impl Iterator<Item = (SocketAddr, &SymptomEndpoint, Duration)> {
        self.uses_of(client).map(|(address, server, used)| (address, server, self.time(used.last)))
    }

    /// The containers that a client has used at about `since`, or later.
    pub(super) fn containers_used_by(&self, client: &str, since: Duration) -> Vec<SymptomEndpoint> {
        let used = self
            .used_by(client)
            .filter(|(_, server, at)| server.container.is_some() && !at.is_zero() && *at + REGULAR >= since);
        let by_name: BTreeMap<_, _> = used.map(|(_, server, _)| (&server.name, server)).collect();
        by_name.into_values().filter(|server| server.name != client).take(Symptom::SERVERS_MAX).cloned().collect()
    }

    fn uses_of(&self, client: &str) -> impl Iterator<Item = (SocketAddr, &SymptomEndpoint, Use)> {
        self.destinations
            .iter()
            .filter_map(move |((address, _), known)| Some((*address, &known.server, *known.uses.get(client)?)))
    }

    /// The names of the servers that a client has used regularly until about `since`, and not afterwards.
    pub(super) fn lost_by(&self, client: &str, since: Duration) -> Vec<String> {
        let mut by_server = BTreeMap::<&str, Use>::new();
        for (_, server, used) in self.uses_of(client).filter(|(_, server, _)| server.name != client) {
            let used = Use { last: self.time(used.last), ..used };
            let all = by_server.entry(&server.name).or_insert(used);
            *all = Use { first: all.first.min(used.first), ..if used.last > all.last { used } else { *all } };
        }
        let is_lost = |&Use { first, last, pause }: &Use| {
            // A client that calls a server once a minute has not lost it after half a minute.
            let usual_pause =
                pause.filter(|(_, end)| last < *end + REGULAR).map_or(Duration::ZERO, |(length, _)| length);
            last.abs_diff(since) <= REGULAR
                && last.saturating_sub(first) >= REGULAR
                && self.now - last > 2 * usual_pause
        };
        by_server
            .into_iter()
            .filter(|(_, used)| is_lost(used))
            .take(Symptom::SERVERS_MAX)
            .map(|(name, _)| name.to_owned())
            .collect()
    }
}

fn forget_oldest<K, V>(map: &mut HashMap<K, V>, time: impl Fn(&V) -> Duration) {
    if map.len() > KNOWN_MAX {
        let mut times: Vec<Duration> = map.values().map(&time).collect();
        let (_, &mut median, _) = times.select_nth_unstable(map.len() / 2);
        map.retain(|_, value| time(value) > median);
    }
}
