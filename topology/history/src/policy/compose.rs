//! Override files for Docker Compose. They only remove: a service leaves a network that it has not needed, and a port is published to
//! fewer clients. All other settings, such as aliases and fixed addresses, stay in the user's own file.
//!
//! A missing suggestion is better than a harmful one. So everything stays for which scope cannot know the use, and a comment says why.

mod networks;
mod ports;
mod references;

use std::collections::{BTreeMap, BTreeSet};

use topology::describe::ports::{HostPort, Reachable};
use topology::model::fact::Protocol;
use topology::model::graph::HostGraph;
use topology::model::workload::{labels, service_name};

use super::text::{PolicyText, whole_seconds};
use super::workloads::{Workload, Workloads};
use super::{Evidence, HostRelations};
use crate::relations::{End, SeenRelation};
use references::References;

const NOTES: &str = "\
There is one document for each project and host; --project and --host select one. Save it as a new file.
Start the project with all its usual files and options, also compose.override.yaml and earlier policies, and add this file last.
This needs Compose 2.24.4. You can also make the same changes in compose.yaml.
scope sees no ping, and reads no configuration files. A program that only looks up a name, as nginx does when it starts, can need a network.";

/// A relation in this share of the hours of a period shows that its ends have run for the whole period.
const STEADY_PERCENT: u64 = 90;

const HOUR_MS: u64 = 3_600_000;

/// Words that YAML 1.1 does not read as text.
const YAML_WORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];

/// The override files for the Compose projects on `hosts`, as YAML documents. With `only_project`, other projects are left out.
#[must_use]
pub fn compose(evidence: &Evidence, hosts: &[HostRelations<'_>], only_project: Option<&str>) -> String {
    let mut text =
        PolicyText::new("Networks and published ports that Compose projects have not needed.", evidence, NOTES);
    let mut hosts = Vec::from_iter(hosts);
    hosts.sort_by_key(|host| host.graph.name());
    let mut has_projects = false;
    let mut names = ServiceNames::default();
    for seen_by in hosts {
        let workloads = Workloads::of(seen_by.graph);
        let mut projects = BTreeMap::<&str, Vec<&End>>::new();
        for (end, _) in workloads.0.iter().filter(|(end, workload)| is_service(end, workload)) {
            projects.entry(&end.project).or_default().push(end);
        }
        projects.retain(|name, _| only_project.is_none_or(|only| only == *name));
        if projects.is_empty() {
            continue;
        }
        has_projects = true;
        seen_by.write_warnings(&mut text);
        let host = ObservedHost::new(seen_by, &workloads, evidence);
        projects.iter().for_each(|(name, services)| host.write_project(name, services, &mut names, &mut text));
    }
    // Compose merges all documents of a file.
    if let Some(name) = names.changed.intersection(&names.repeated).next() {
        text.warning(&format!(
            "several projects or hosts have a service {name}, and Compose would change all; use --project and --host"
        ));
    }
    if !has_projects {
        let which = only_project.map(|name| format!(" with the name {name}")).unwrap_or_default();
        text.warning(&format!(
            "no running Compose project{which} was found; --format nftables works for all containers"
        ));
    }
    text.finish()
}

fn is_service(end: &End, workload: &Workload<'_>) -> bool {
    let labels = &workload.first().labels;
    workload.first().state.is_running()
        && labels.get(labels::COMPOSE_PROJECT) == Some(&end.project)
        && labels.get(labels::COMPOSE_SERVICE) == Some(&end.name)
}

/// The names of the services in all documents.
#[derive(Default)]
struct ServiceNames {
    all: BTreeSet<String>,
    repeated: BTreeSet<String>,
    changed: BTreeSet<String>,
}

/// The result for one service.
#[derive(Default)]
struct Advice {
    /// Its settings in YAML, with their evidence.
    settings: PolicyText,
    /// Why something stays although it had no traffic.
    doubts: Vec<String>,
}

/// The facts and relations of one host. All its ends are those that have the networks: see [`Self::owner`].
struct ObservedHost<'a> {
    graph: &'a HostGraph,
    workloads: &'a Workloads<'a>,
    evidence: &'a Evidence,
    /// The relations of each workload.
    relations: BTreeMap<&'a End, Vec<&'a SeenRelation>>,
    references: References<'a>,
    /// The workloads that other containers can reach with UDP.
    udp_servers: BTreeSet<End>,
}

impl<'a> ObservedHost<'a> {
    fn new(seen_by: &'a HostRelations<'a>, workloads: &'a Workloads<'a>, evidence: &'a Evidence) -> Self {
        let graph = seen_by.graph;
        let udp_servers = HostPort::all(graph)
            .into_iter()
            .filter(|port| port.protocol == Protocol::Udp && port.listener.is_some())
            .filter(|port| port.reachable >= Reachable::ContainerNetworks)
            .filter_map(|port| Some(End::of_container(graph.name(), port.namespace_owner?)))
            .collect();
        let references = References::of(graph, workloads);
        let mut host = Self { graph, workloads, evidence, relations: BTreeMap::new(), references, udp_servers };
        for seen in seen_by.ordered() {
            let ends = [&seen.key.client, &seen.key.server].map(|end| host.owner(end));
            for end in BTreeSet::from_iter(ends.into_iter().flatten()) {
                host.relations.entry(end).or_default().push(seen);
            }
        }
        host
    }

    /// The workload whose settings decide the networks of `end`. A container of `compose run` has the networks of its service, and a
    /// container in a shared namespace has those of the namespace's owner.
    fn owner(&self, end: &End) -> Option<&'a End> {
        let service = End { name: service_name(&end.name).to_owned(), ..end.clone() };
        let (owner, _) = self.workloads.in_networks(&service).or_else(|| self.workloads.in_networks(end))?;
        Some(owner)
    }

    fn relations_of(&self, end: &End) -> &[&'a SeenRelation] {
        self.relations.get(end).map_or(&[], Vec::as_slice)
    }

    /// Why a workload was not observed for the whole period. A relation in almost all hours shows that earlier containers have run.
    fn late_start(&self, end: &End) -> Option<String> {
        let Evidence { since, until, .. } = *self.evidence;
        let Some(started_at) = self.workloads.0.get(end)?.running().filter_map(|container| container.started_at).min()
        else {
            return Some(format!("{end} does not run"));
        };
        let hours = until.0.saturating_sub(since.0) / HOUR_MS;
        let is_steady = |seen: &&SeenRelation| {
            seen.first_seen <= since && 100 * u64::from(seen.hours_seen) >= STEADY_PERCENT * hours
        };
        (started_at > since && !self.relations_of(end).iter().any(is_steady))
            .then(|| format!("{end} has run only since {}; choose a later --since", whole_seconds(started_at)))
    }

    fn write_project(&self, name: &str, services: &[&End], names: &mut ServiceNames, text: &mut PolicyText) {
        text.line("---");
        text.comment("", &format!("Project {name} on {}", self.graph.name()));
        let first = |service: &End| self.workloads.0[service].first();
        if let Some(files) = services.iter().find_map(|service| first(service).labels.get(labels::COMPOSE_FILES)) {
            text.comment("", &format!("Its files: {files}"));
            if let Some(earlier) =
                files.split([',', '/']).find(|name| name.starts_with("policy") && name.ends_with("ml"))
            {
                text.warning(&format!(
                    "this document does not repeat what {earlier} has removed; keep using that file too"
                ));
            }
        }
        let mut settings = PolicyText::default();
        for service in services {
            let mut advice = Advice::default();
            let mut settings_of_replicas =
                self.workloads.0[service].running().flat_map(|container| &container.network_settings);
            match &first(service).network_settings {
                None => advice.doubts.push("all: its host does not report its settings; upgrade scope there".into()),
                Some(_) if settings_of_replicas.any(|settings| settings.has_manual_network) => {
                    advice.doubts.push("all: a new container would lose a network of `docker network connect`".into());
                }
                Some(_) => {
                    networks::advise(self, service, &mut advice);
                    ports::advise(self, service, &mut advice);
                }
            }
            if !names.all.insert(service.name.clone()) {
                names.repeated.insert(service.name.clone());
            }
            advice.doubts.iter().for_each(|doubt| text.comment("", &format!("{} keeps {doubt}.", service.name)));
            if !advice.settings.is_empty() {
                names.changed.insert(service.name.clone());
                settings.line(&format!("  {}:", scalar(&service.name)));
                settings.append(&advice.settings);
            }
        }
        text.line(if settings.is_empty() { "services: {} # Nothing can be removed." } else { "services:" });
        text.append(&settings);
    }
}

/// A name in YAML. Compose allows only letters, digits and `._-` in names, so other characters are replaced.
fn scalar(name: &str) -> String {
    let name: String = name
        .chars()
        .map(|character| if character.is_ascii_alphanumeric() || "._-".contains(character) { character } else { '_' })
        .collect();
    let is_text = name.starts_with(|character: char| character.is_ascii_alphabetic())
        && !YAML_WORDS.contains(&&*name.to_lowercase());
    if is_text { name } else { format!("\"{name}\"") }
}
