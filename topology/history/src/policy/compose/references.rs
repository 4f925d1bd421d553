//! Finds the networks and workloads that the settings of a container name. They can be needed although they had no traffic: Traefik
//! connects to a site only when somebody visits it.
//!
//! The search compares words, and knows no format of labels. So it also finds references that are none, and more networks stay.

use std::collections::{BTreeMap, BTreeSet};

use topology::model::fact::Container;
use topology::model::graph::HostGraph;
use topology::model::image_name::image_name;
use topology::model::workload::{labels, name_words};

use crate::policy::workloads::Workloads;
use crate::relations::End;

/// Variables by which a proxy finds its servers, with the name of its image.
const PROXY_VARIABLES: [(&str, &str); 1] = [("VIRTUAL_HOST", "nginx-proxy")];

/// The settings and names of each workload that has networks. They include those of the containers in its namespace.
pub(super) struct References<'a>(BTreeMap<&'a End, Words<'a>>);

#[derive(Default)]
struct Words<'a> {
    /// The words in the command, and in the values of labels. The host searches the variables, because they can be secret.
    settings: BTreeSet<&'a str>,
    /// The programs that its labels are for: `traefik` for `traefik.enable`, and `caddy` for `caddy_0.reverse_proxy`.
    readers: BTreeSet<&'a str>,
    /// The names of its service and its containers.
    names: BTreeSet<&'a str>,
    /// The names of its images, without their registries.
    images: BTreeSet<&'a str>,
}

impl<'a> References<'a> {
    pub(super) fn of(graph: &'a HostGraph, workloads: &'a Workloads<'a>) -> Self {
        let mut all = BTreeMap::<&End, Words<'_>>::new();
        for (end, workload) in &workloads.0 {
            let words = all.entry(workloads.in_networks(end).map_or(end, |(owner, _)| owner)).or_default();
            words.names.insert(&end.name);
            workload.containers.iter().for_each(|container| words.add(graph, container));
        }
        Self(all)
    }

    /// A workload whose settings name the network.
    pub(super) fn to_network(&self, name: &str) -> Option<&'a End> {
        self.0.iter().find(|(_, words)| words.settings.contains(name)).map(|(end, _)| *end)
    }

    /// Whether the settings of `from` name `to`, or are meant for it.
    pub(super) fn exists(&self, from: &End, to: &End) -> bool {
        let Some((from, to)) = self.0.get(from).zip(self.0.get(to)) else { return false };
        let is_reader = |name: &&str| from.readers.iter().any(|reader| name.starts_with(reader));
        !from.settings.is_disjoint(&to.names) || to.names.iter().chain(&to.images).any(is_reader)
    }
}

impl<'a> Words<'a> {
    fn add(&mut self, graph: &'a HostGraph, container: &'a Container) {
        let image = graph.image_of(container);
        let own_labels = container.labels.iter().filter(|(name, value)| {
            let is_inherited = image.is_some_and(|image| image.labels.get(*name) == Some(value));
            // The other labels of Compose only describe the container itself.
            *name == labels::COMPOSE_DEPENDS_ON || !(is_inherited || name.starts_with("com.docker."))
        });
        let values = own_labels.clone().map(|(_, value)| value);
        self.settings.extend(values.chain([&container.command]).flat_map(|text| name_words(text)));

        // A name such as `com.example.team` does not begin with a program.
        let prefixes =
            own_labels.filter_map(|(name, _)| name.split(['.', '_']).next()).filter(|prefix| prefix.len() > 3);
        let proxies = PROXY_VARIABLES.iter().filter(|(variable, _)| container.env.contains_key(*variable));
        self.readers.extend(prefixes.chain(proxies.map(|(_, proxy)| *proxy)));
        self.names.extend([container.name.as_str(), container.hostname.as_str()]);
        self.images.extend(image_name(&container.image).rsplit('/').next());
    }
}
