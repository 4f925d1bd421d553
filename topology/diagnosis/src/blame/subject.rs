//! The things that a problem can be about.

use std::fmt;

use topology::model::fact::SymptomEndpoint;

/// A node of the graph, or something that several nodes share. Hosts are given by their names.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Subject {
    /// A workload, a program, a runtime, a host or a server outside the cluster, by the name that it has in the facts.
    Endpoint(String),
    /// An alert has a subject of its own. Otherwise one that lasts would swallow the notification of a later outage.
    Alert {
        endpoint: String,
        rule: String,
    },
    /// The way from a host to another one, or to the outside.
    Route {
        from: String,
        to: Option<String>,
    },
    /// Both directions between two hosts.
    Link([String; 2]),
    /// A network of the containers on one host.
    Network {
        host: String,
        name: String,
    },
    Disk {
        host: String,
    },
    /// The rules and routes that lead from a node to Services and pods.
    PodNetwork {
        host: String,
    },
    Dns,
}

impl Subject {
    pub(super) fn of(endpoint: &SymptomEndpoint) -> Self {
        Self::Endpoint(endpoint.name.clone())
    }

    /// Its name in the facts. Empty if it has none.
    pub(super) fn name(&self) -> &str {
        match self {
            Self::Endpoint(name) | Self::Alert { endpoint: name, .. } => name,
            _ => "",
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Endpoint(name) => f.write_str(name),
            Self::Alert { endpoint, rule } => write!(f, "{endpoint} ({rule})"),
            Self::Route { from, to: Some(to) } => write!(f, "the network from {from} to {to}"),
            Self::Route { from, to: None } => write!(f, "the network from {from}"),
            Self::Link([one, other]) => write!(f, "the network between {one} and {other}"),
            Self::Network { host, name } => write!(f, "the network {name} on {host}"),
            Self::Disk { host } => write!(f, "the disk of {host}"),
            Self::PodNetwork { host } => write!(f, "kube-proxy or the network plugin on {host}"),
            Self::Dns => f.write_str("DNS"),
        }
    }
}
