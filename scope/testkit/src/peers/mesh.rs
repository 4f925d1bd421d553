//! Several hosts with a peer on each, and the responses of `/api/peers`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::Value;

use super::api::{Api, View, label};
use super::peer::Peer;
use crate::hosts::host::Host;
use crate::hosts::lab::Lab;
use crate::wait::{ensure, wait_for};

/// The peers of a mesh. `peers[i]` runs on `hosts[i]`.
pub struct Mesh {
    pub peers: Vec<Peer>,
    pub hosts: Vec<Host>,
}

/// An entry of `/api/peers`: a peer of the mesh. The peer that responds is in the list too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Member {
    pub id: String,
    pub host: String,
    pub life: String,
    /// Number of versions of this peer's facts that the responding peer has not received yet.
    pub lag: u64,
    pub epoch: u64,
    /// The version of this peer's facts that the responding peer has.
    pub version: u64,
    pub silence: Duration,
    pub is_self: bool,
}

/// The graph of a topology: label and adjacency of each node, by id. It contains no values that change with time.
pub type Graph = BTreeMap<String, (String, BTreeSet<String>)>;

impl Mesh {
    /// Starts hosts with these names and a peer on each. The first peer starts before the others, because they get its
    /// address.
    #[track_caller]
    pub fn launch(lab: &Lab, names: &[&str], arguments: &[&str]) -> Self {
        Self::on(names.iter().map(|name| lab.host(name)).collect(), arguments)
    }

    /// Like [`Mesh::launch`], but on hosts that already run.
    #[track_caller]
    pub fn on(hosts: Vec<Host>, arguments: &[&str]) -> Self {
        Self { peers: Self::launch_on(&hosts, arguments), hosts }
    }

    /// Like [`Mesh::on`], but only borrows the hosts and returns the peers.
    #[track_caller]
    pub fn launch_on(hosts: &[Host], arguments: &[&str]) -> Vec<Peer> {
        let (first, others) = hosts.split_first().expect("a mesh has a first host");
        let first = Peer::launch(first, arguments);
        let seed = first.api().address().to_string();
        let with_seed = [arguments, &[&seed]].concat();
        let mut peers = vec![first];
        peers.extend(others.iter().map(|host| Peer::spawn(host, &with_seed)));
        peers.iter_mut().for_each(Peer::wait_serving);
        peers
    }

    pub fn apis(&self) -> Vec<Api> {
        self.peers.iter().map(Peer::api).collect()
    }

    /// Waits until each peer shows all hosts, and none of them is stale.
    #[track_caller]
    pub fn wait_met(&self) {
        let apis = self.apis();
        let all: BTreeMap<_, _> = self.hosts.iter().map(|host| (host.namespaces().name().to_owned(), None)).collect();
        wait_for("all hosts, live, on the map of each", || {
            apis.iter().try_for_each(|api| {
                let shown = lives(&api.view("hosts")?);
                ensure(shown == all, || format!("{} shows {shown:?}", api.address()))
            })
        });
    }
}

impl Peer {
    /// Waits until the log shows the first link. `what` describes it.
    #[track_caller]
    pub fn wait_link(&self, what: &str) {
        wait_for(what, || ensure(self.output().contains(" connected "), || self.output()));
    }
}

impl Api {
    /// Looks at the map until the metrics of `host` have arrived. They need a direct connection for requests.
    #[track_caller]
    pub fn wait_metrics(&self, host: &str) {
        wait_for(&format!("the metrics of {host}"), || {
            self.view("processes?unconnected=show")?;
            ensure(self.source_of(host, "process")?["cpuPercent"].is_number(), || "no metrics".to_owned())
        });
    }

    /// All peers that this peer knows, including itself.
    pub fn members(&self) -> Result<Vec<Member>, String> {
        let response = self.json("/api/peers")?;
        let peers = response["peers"].as_array().ok_or("no list of peers")?;
        peers.iter().map(|peer| member(peer).ok_or_else(|| format!("not a peer: {peer}"))).collect()
    }

    /// The peer on a host.
    pub fn member(&self, host: &str) -> Result<Member, String> {
        let members = self.members()?;
        let of_host: Vec<_> = members.iter().filter(|member| member.host == host).collect();
        match of_host[..] {
            [member] => Ok(member.clone()),
            _ => Err(format!("not one peer of {host}: {members:?}")),
        }
    }

    /// Waits until [`Api::member`] succeeds. The responses of `/api/peers` are up to a second old, so a new peer can be
    /// missing at first.
    #[track_caller]
    pub fn wait_member(&self, host: &str) -> Member {
        wait_for(&format!("the peer of {host}"), || self.member(host))
    }
}

/// The hosts of a view, by label. The value is `suspect` or `gone` if the host is stale.
pub fn lives(hosts: &View) -> BTreeMap<String, Option<String>> {
    let of_hosts = hosts.nodes.values().filter(|node| node["pseudo"] != true);
    of_hosts.map(|node| (label(node).to_owned(), stale(node).map(ToOwned::to_owned))).collect()
}

/// `suspect` or `gone` if the node is stale, else `None`.
pub fn stale(node: &Value) -> Option<&str> {
    node["stale"]["state"].as_str()
}

/// The graph of a topology, if all peers serve the same one. Otherwise the error lists the differences.
pub fn common_graph(apis: &[Api], topology: &str) -> Result<Graph, String> {
    let graphs = apis.iter().map(|api| Ok(graph(&api.view(topology)?))).collect::<Result<Vec<_>, String>>()?;
    let (first, others) = graphs.split_first().ok_or("the list of peers is empty")?;
    let different = apis[1..].iter().zip(others).find(|(_, graph)| *graph != first);
    match different {
        None => Ok(first.clone()),
        Some((api, graph)) => {
            let here: Vec<_> = first.iter().filter(|(id, node)| graph.get(*id) != Some(node)).collect();
            let there: Vec<_> = graph.iter().filter(|(id, node)| first.get(*id) != Some(node)).collect();
            Err(format!("{topology}: {} has {here:?}, {} has {there:?}", apis[0].address(), api.address()))
        }
    }
}

fn graph(view: &View) -> Graph {
    let adjacency = |node: &Value| {
        let targets = node["adjacency"].as_array().into_iter().flatten();
        targets.filter_map(Value::as_str).map(ToOwned::to_owned).collect()
    };
    view.nodes.iter().map(|(id, node)| (id.clone(), (label(node).to_owned(), adjacency(node)))).collect()
}

fn member(peer: &Value) -> Option<Member> {
    let text = |field: &str| peer[field].as_str().map(ToOwned::to_owned);
    Some(Member {
        id: text("id")?,
        host: text("host")?,
        life: text("life")?,
        lag: peer["lag"].as_u64()?,
        epoch: peer["epoch"].as_u64()?,
        version: peer["version"].as_u64()?,
        silence: Duration::from_millis(peer["lastHeardMs"].as_u64()?),
        is_self: peer["isSelf"].as_bool()?,
    })
}
