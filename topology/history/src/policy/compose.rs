//! The sections `networks:` of Compose files.
//!
//! Services that all talk to each other share an internal network. A service that also needs the world outside gets a second network,
//! in which containers cannot reach each other. Two services with an edge never share such a network: Docker's DNS could respond with
//! the address in the network that blocks them.

use std::collections::{BTreeMap, BTreeSet};

use super::graph::ServiceGraph;
use super::text::{PolicyText, counted, described, identifier};
use super::workloads::{NetworkUse, Workload, Workloads, is_container_of};
use super::{Evidence, HostRelations};
use crate::relations::{End, SeenRelation};

/// Number of networks for which Docker has addresses by default.
const DEFAULT_POOLS: usize = 30;

const NOTES: &str = "\
Replace the sections `networks:` of each Compose file with these. There is one document for each project and host.
Networks cannot express everything:
- Services in one network reach each other in both directions, and on all ports.
- A network without `internal: true` reaches all other hosts and the Internet. Published ports need such a network.
`scope policy --format nftables` also restricts directions, ports and destinations.";

/// Words that YAML 1.1 does not read as text.
const YAML_WORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];

/// The networks for the Compose projects on `hosts`, as YAML documents. With `only_project`, other projects are left out.
#[must_use]
pub fn compose(evidence: &Evidence, hosts: &[HostRelations<'_>], only_project: Option<&str>) -> String {
    let mut text = PolicyText::new("Networks for Docker Compose.", evidence, NOTES);
    let mut hosts = Vec::from_iter(hosts);
    hosts.sort_by_key(|host| host.graph.name());
    let mut has_projects = false;
    for seen_by in hosts {
        let (host, workloads) = (seen_by.graph.name(), Workloads::of(seen_by.graph));
        let relations = seen_by.ordered();
        let composed = workloads.0.iter().filter(|(_, workload)| workload.is_composed);
        let names: BTreeSet<&str> = composed.map(|(end, _)| end.project.as_str()).collect();
        let mut pools = 0;
        for name in names.into_iter().filter(|name| only_project.is_none_or(|only| only == *name)) {
            let project = Project::new(name, host, &workloads, &relations);
            let networks = project.networks();
            project.write(&networks, &mut text);
            pools += networks.len();
            has_projects = true;
        }
        if pools > DEFAULT_POOLS {
            text.warning(&format!(
                "{host} needs {pools} networks, but Docker has addresses for about {DEFAULT_POOLS}: set default-address-pools in daemon.json"
            ));
        }
    }
    if !has_projects {
        let which = only_project.map(|name| format!(" with the name {name}")).unwrap_or_default();
        text.warning(&format!("no Compose project{which} was found; --format nftables works for all containers"));
    }
    text.finish()
}

/// A Compose project on one host, and what its services need.
struct Project<'a> {
    name: &'a str,
    host: &'a str,
    services: BTreeMap<&'a str, &'a Workload>,
    /// The relations between its services.
    inner: Vec<(&'a str, &'a str, &'a SeenRelation)>,
    /// The relations with other containers of the host, by the name of the network that they need.
    external: BTreeMap<String, Vec<(&'a str, &'a SeenRelation)>>,
    /// The relations through the host: with its programs, its published ports, other hosts or the Internet.
    outer: Vec<(&'a str, &'a SeenRelation)>,
    /// The relations of its services that need a network for an end that has no container now.
    absent: Vec<&'a SeenRelation>,
}

/// A network of a project.
struct Network<'a> {
    name: String,
    kind: NetworkKind,
    members: BTreeSet<&'a str>,
    /// The relations that need it.
    relations: Vec<&'a SeenRelation>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum NetworkKind {
    /// Its members reach each other, and nothing else.
    Internal,
    /// Its members reach each other and the outside.
    Open,
    /// Its members reach only the outside.
    Outside,
    /// Its members reach nothing.
    Isolated,
    /// It also has containers of no or another project, so the operator creates it.
    External,
}

impl<'a> Project<'a> {
    fn new(name: &'a str, host: &'a str, workloads: &'a Workloads, relations: &[&'a SeenRelation]) -> Self {
        let own = workloads.0.iter().filter(|(end, workload)| workload.is_composed && end.project == name);
        let services = own.map(|(end, workload)| (end.name.as_str(), workload)).collect();
        let (inner, external, outer, absent) = Default::default();
        let mut project = Self { name, host, services, inner, external, outer, absent };
        relations.iter().for_each(|seen| project.add(seen, workloads));
        project
    }

    fn add(&mut self, seen: &'a SeenRelation, workloads: &'a Workloads) {
        let ends = [&seen.key.client, &seen.key.server];
        let is_own = |end: &End| end.project == self.name && end.host == self.host;
        let needs_network =
            |end: &End| is_own(end) || (is_container_of(self.host, end) && seen.published_port.is_none());
        let is_absent = |end: &End| needs_network(end) && !workloads.0.contains_key(end);
        if ends.into_iter().any(is_own) && ends.into_iter().any(is_absent) {
            return self.absent.push(seen);
        }
        let joining = |end| workloads.in_networks(end).filter(|(_, workload)| workload.network == NetworkUse::Own);
        let [client, server] = ends.map(|end| joining(end).map(|(owner, _)| owner));
        let service = |end: Option<&'a End>| end.filter(|end| is_own(end)).map(|end| end.name.as_str());
        let members = [service(client), service(server)];
        match (client.zip(server).filter(|_| seen.published_port.is_none()), members) {
            (Some(_), [Some(client), Some(server)]) => self.inner.push((client, server, seen)),
            (Some((client, server)), [Some(member), None] | [None, Some(member)]) => {
                self.external.entry(external_name(client, server)).or_default().push((member, seen));
            }
            _ => self.outer.extend(members.into_iter().flatten().map(|member| (member, seen))),
        }
    }

    fn networks(&self) -> Vec<Network<'a>> {
        let mut graph = ServiceGraph::default();
        self.inner.iter().for_each(|(client, server, _)| graph.connect(client, server));
        let publishing = self.services.iter().filter(|(_, workload)| workload.publishes).map(|(name, _)| *name);
        let exposed: BTreeSet<&str> = publishing.chain(self.outer.iter().map(|(service, _)| *service)).collect();
        let exposed = &exposed & &self.with_networks().collect();

        let mut networks: Vec<Network<'a>> = Vec::new();
        // The replicas of a service reach each other in all of its networks, so none of them may block this.
        let replicated = exposed.iter().filter(|service| graph.has_loop(service)).map(|service| [*service].into());
        for members in graph.cliques().into_iter().chain(replicated) {
            let kind = if members.is_subset(&exposed) { NetworkKind::Open } else { NetworkKind::Internal };
            if !networks.iter().any(|other| other.kind == kind && members.is_subset(&other.members)) {
                networks.push(self.network(clique_name(&members), kind, members));
            }
        }
        for (name, users) in &self.external {
            let (members, relations) = users.iter().copied().unzip();
            networks.push(Network { name: name.clone(), kind: NetworkKind::External, members, relations });
        }
        let is_open = |service: &str| has(&networks, service, |kind| kind == NetworkKind::Open);
        let outside = graph.strangers(exposed.iter().copied().filter(|service| !is_open(service)));
        networks.extend(outside.into_iter().map(|group| self.network("outside".into(), NetworkKind::Outside, group)));
        // A service without a network would join the default one.
        let alone: BTreeSet<_> = self.with_networks().filter(|service| !has(&networks, service, |_| true)).collect();
        if !alone.is_empty() {
            networks.push(self.network("isolated".into(), NetworkKind::Isolated, alone));
        }
        number_equal_names(&mut networks);
        networks
    }

    /// The services that can have the section `networks:`.
    fn with_networks(&self) -> impl Iterator<Item = &'a str> {
        self.services.iter().filter(|(_, workload)| workload.network == NetworkUse::Own).map(|(name, _)| *name)
    }

    fn network(&self, name: String, kind: NetworkKind, members: BTreeSet<&'a str>) -> Network<'a> {
        let mut relations = Vec::new();
        if matches!(kind, NetworkKind::Internal | NetworkKind::Open) {
            let inner =
                self.inner.iter().filter(|(client, server, _)| members.contains(client) && members.contains(server));
            relations.extend(inner.map(|(.., seen)| *seen));
        }
        if matches!(kind, NetworkKind::Open | NetworkKind::Outside) {
            relations.extend(self.outer.iter().filter(|(service, _)| members.contains(service)).map(|(_, seen)| *seen));
        }
        relations.dedup();
        Network { name, kind, members, relations }
    }

    fn write(&self, networks: &[Network<'_>], text: &mut PolicyText) {
        text.line("---");
        text.comment("", &format!("Project {} on {}", self.name, self.host));
        if !self.absent.is_empty() {
            let (count, name, host) = (counted(self.absent.len() as u64, "relation"), self.name, self.host);
            text.warning(&format!(
                "the networks of {name} on {host} leave out {count}, because one end has no container now"
            ));
        }
        self.absent.iter().for_each(|seen| text.comment("", &format!("Left out: {}", described(seen, self.host))));
        text.line("services:");
        for (name, workload) in &self.services {
            let own = networks.iter().filter(|network| network.members.contains(name));
            let own: Vec<String> = own.map(|network| scalar(&network.name)).collect();
            if workload.network == NetworkUse::Own {
                text.line(&format!("  {}:\n    networks: [{}]", scalar(name), own.join(", ")));
            } else {
                text.line(&format!("  {}: {{}} # It has a network_mode, so it cannot have networks.", scalar(name)));
            }
        }
        text.line(if networks.is_empty() { "networks: {}" } else { "networks:" });
        networks.iter().for_each(|network| network.write(self.host, text));
    }
}

impl Network<'_> {
    fn write(&self, host: &str, text: &mut PolicyText) {
        const INTERNAL: &str = "    internal: true";
        const APART: &str = "    driver_opts:\n      com.docker.network.bridge.enable_icc: \"false\"";
        self.relations.iter().for_each(|seen| text.comment("  ", &described(seen, host)));
        let (note, settings): (String, &[&str]) = match self.kind {
            NetworkKind::Internal => (String::new(), &[INTERNAL]),
            NetworkKind::Open => (String::new(), &["    internal: false"]),
            NetworkKind::Outside => {
                ("For published ports and the outside. Its services cannot reach each other.".into(), &[APART])
            }
            NetworkKind::Isolated => ("No connection of these services was seen.".into(), &[INTERNAL, APART]),
            NetworkKind::External => (
                format!("Run `docker network create --internal {}`. The other end must join it too.", self.name),
                &["    external: true"],
            ),
        };
        if !note.is_empty() {
            text.comment("  ", &note);
        }
        text.line(&format!("  {}:", scalar(&self.name)));
        settings.iter().for_each(|setting| text.line(setting));
    }
}

/// Whether a service is in a network of a wanted kind.
fn has(networks: &[Network<'_>], service: &str, is_wanted: impl Fn(NetworkKind) -> bool) -> bool {
    networks.iter().any(|network| is_wanted(network.kind) && network.members.contains(service))
}

fn clique_name(members: &BTreeSet<&str>) -> String {
    const NAMED_MAX: usize = 3;
    let named: Vec<String> = members.iter().take(NAMED_MAX).map(|member| identifier(member)).collect();
    format!("{}{}", named.join("_"), if members.len() > NAMED_MAX { "_etc" } else { "" })
}

/// The name of the network between two projects. The documents of both have the same one.
fn external_name(one: &End, other: &End) -> String {
    format!("scope_{}_{}", identifier(&one.min(other).to_string()), identifier(&one.max(other).to_string()))
}

/// Appends a number to each name that an earlier network has. Other names contain no hyphen.
fn number_equal_names(networks: &mut [Network<'_>]) {
    let mut counts = BTreeMap::<String, usize>::new();
    for network in networks {
        let count = counts.entry(network.name.clone()).or_default();
        *count += 1;
        if *count > 1 {
            network.name = format!("{}-{count}", network.name);
        }
    }
}

/// A name in YAML. Compose allows only letters, digits and `._-` in names, so other characters are replaced.
fn scalar(name: &str) -> String {
    let name: String =
        name.chars().map(|it| if it.is_ascii_alphanumeric() || "._-".contains(it) { it } else { '_' }).collect();
    let is_text = name.starts_with(|it: char| it.is_ascii_alphabetic()) && !YAML_WORDS.contains(&&*name.to_lowercase());
    if is_text { name } else { format!("\"{name}\"") }
}
