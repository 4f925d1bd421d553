//! Options of the views, with the groups, values and defaults of Weave Scope.
//!
//! The options come from the query of a URL. Without any parameter, nothing is filtered. If the query has at least one
//! parameter, each option that is missing gets its default value. An unknown value turns the filter of its option off.
//! Clients rely on these rules.

use std::collections::BTreeMap;

use super::ViewKind;
use crate::model::fact::{Container, Object, SymptomKind};
use crate::model::graph::{HostGraph, Replica};
use crate::model::image_name::image_name;
use crate::model::workload::{is_system_namespace, labels};
use crate::view::ViewMembers;

/// Selects containers by their role.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum ContainerRoleFilter {
    /// All containers.
    #[default]
    All,
    /// Infrastructure, such as network agents, Kubernetes' own containers and most systemd units.
    System,
    /// Containers that are not infrastructure.
    Application,
}

/// Selects containers by their state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum ContainerStateFilter {
    /// All containers.
    #[default]
    Both,
    /// Stopped containers.
    Stopped,
    /// Running containers, including paused, restarting and crashed ones.
    Running,
}

/// Filters of a view.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct ViewOptions {
    /// Roles of the containers to show.
    pub system: ContainerRoleFilter,
    /// States of the containers to show.
    pub stopped: ContainerStateFilter,
    /// Whether the container views leave out processes that run in no container.
    pub hide_uncontained: bool,
    /// Whether to show nodes without edges.
    pub unconnected: UnconnectedNodes,
}

/// Whether to show nodes without edges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum UnconnectedNodes {
    /// Show them.
    #[default]
    Show,
    /// Leave them out.
    Hide,
}

/// One option of a view, with its choices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ViewOptionGroup {
    /// Name of the query parameter.
    pub id: &'static str,
    /// Value if a query has other parameters but not this one.
    pub default: &'static str,
    /// Each value with its label.
    pub choices: &'static [(&'static str, &'static str)],
}

const SYSTEM: ViewOptionGroup = ViewOptionGroup {
    id: "system",
    default: "application",
    choices: &[("all", "All"), ("system", "System containers"), ("application", "Application containers")],
};
const STOPPED: ViewOptionGroup = ViewOptionGroup {
    id: "stopped",
    default: "running",
    choices: &[("stopped", "Stopped containers"), ("running", "Running containers"), ("both", "Both")],
};
const PSEUDO: ViewOptionGroup = ViewOptionGroup {
    id: "pseudo",
    default: "hide",
    choices: &[("show", "Show uncontained"), ("hide", "Hide uncontained")],
};
const UNCONNECTED: ViewOptionGroup = ViewOptionGroup {
    id: "unconnected",
    default: "hide",
    choices: &[("show", "Show unconnected"), ("hide", "Hide unconnected")],
};

impl ViewOptions {
    /// The options that a view offers.
    #[must_use]
    pub fn groups(kind: ViewKind) -> &'static [ViewOptionGroup] {
        match kind.members() {
            ViewMembers::Processes => &[UNCONNECTED],
            ViewMembers::Containers => &[SYSTEM, STOPPED, PSEUDO],
            ViewMembers::Hosts => &[],
        }
    }

    /// Reads the options from the query of a request.
    #[must_use]
    pub fn from_query(kind: ViewKind, query: &BTreeMap<String, String>) -> Self {
        if query.is_empty() {
            return Self::default();
        }
        let value = |group: &ViewOptionGroup| query.get(group.id).map_or(group.default, String::as_str);
        Self::groups(kind).iter().fold(Self::default(), |options, group| options.with(group.id, value(group)))
    }

    /// All options with their default values. The page starts with these options.
    #[must_use]
    pub fn defaults(kind: ViewKind) -> Self {
        Self::groups(kind).iter().fold(Self::default(), |options, group| options.with(group.id, group.default))
    }

    fn with(mut self, group: &str, value: &str) -> Self {
        match (group, value) {
            ("system", "system") => self.system = ContainerRoleFilter::System,
            ("system", "application") => self.system = ContainerRoleFilter::Application,
            ("stopped", "stopped") => self.stopped = ContainerStateFilter::Stopped,
            ("stopped", "running") => self.stopped = ContainerStateFilter::Running,
            ("pseudo", "hide") => self.hide_uncontained = true,
            ("unconnected", "hide") => self.unconnected = UnconnectedNodes::Hide,
            _ => {}
        }
        self
    }

    /// Resets the options that have no effect on a view, so that equal views have equal options.
    pub(crate) fn of(self, kind: ViewKind) -> Self {
        match kind.members() {
            ViewMembers::Processes => Self { unconnected: self.unconnected, ..Self::default() },
            ViewMembers::Containers => Self { unconnected: UnconnectedNodes::Show, ..self },
            ViewMembers::Hosts => Self::default(),
        }
    }

    /// Whether the options allow a container of the host with this graph. A crashed one stays for as long as this is a symptom.
    pub(crate) fn show(self, container: &Container, graph: &HostGraph) -> bool {
        self.show_role(|| is_system(container), || false)
            && (self.show_state(container.state.is_running()) || has_crashed(container, graph))
    }

    /// Whether the options allow a replica of the host with this graph. One with a problem counts as a running application.
    pub(super) fn show_replica(self, replica: &Replica, graph: Option<&HostGraph>) -> bool {
        let workload = replica.names().workload;
        let is_infrastructure = || {
            let is_of_system = replica.object.as_ref().is_some_and(|pod| is_system_namespace(&pod.namespace));
            is_of_system || replica.all_containers().next().is_some_and(|container| is_system(container))
        };
        let has_symptom = |graph: &HostGraph| {
            graph.symptoms.values().any(|symptom| symptom.subject.name == workload.subject(graph.name()))
        };
        let has_problem = || replica.trouble().is_some() || graph.is_some_and(has_symptom);
        // A pod that has just ended still has its address and its edges.
        let has_address = replica.sandbox.as_ref().is_some_and(|sandbox| !sandbox.networks.is_empty());
        let has_crash = |graph| replica.containers.iter().any(|container| has_crashed(container, graph));
        self.show_role(is_infrastructure, has_problem)
            && (self.show_state(replica.is_active() || has_address || replica.trouble().is_some())
                || graph.is_some_and(has_crash))
    }

    /// Whether the options allow a workload or a Service.
    pub(super) fn show_object(self, object: &Object) -> bool {
        let is_of_system = || {
            object.cluster.is_kubernetes()
                && (is_system_namespace(&object.namespace)
                    || (&*object.namespace, &*object.name) == ("default", "kubernetes"))
        };
        self.show_role(is_of_system, || object.trouble.is_some()) && self.stopped != ContainerStateFilter::Stopped
    }

    fn show_role(self, is_system: impl Fn() -> bool, has_problem: impl Fn() -> bool) -> bool {
        match self.system {
            ContainerRoleFilter::All => true,
            ContainerRoleFilter::System => is_system(),
            ContainerRoleFilter::Application => !is_system() || has_problem(),
        }
    }

    fn show_state(self, is_running: bool) -> bool {
        match self.stopped {
            ContainerStateFilter::Both => true,
            ContainerStateFilter::Stopped => !is_running,
            ContainerStateFilter::Running => is_running,
        }
    }
}

fn has_crashed(container: &Container, graph: &HostGraph) -> bool {
    let mut own = graph.symptoms.values().filter(|symptom| symptom.subject.container.as_ref() == Some(&container.id));
    !container.state.is_running()
        && own.any(|symptom| matches!(symptom.kind, SymptomKind::Crashed(_) | SymptomKind::CrashLoop(_)))
}

/// Names and images of system containers.
const SYSTEM_NAMES: [&str; 6] = ["weavescope", "weavedns", "weave", "weaveproxy", "weaveexec", "ecs-agent"];
const SYSTEM_IMAGES: [&str; 10] = [
    "localhost/scope",
    "scope",
    "swarm",
    "weaveworks/scope",
    "weaveworks/weavedns",
    "weaveworks/weave",
    "weaveworks/weaveproxy",
    "weaveworks/weaveexec",
    "amazon/amazon-ecs-agent",
    "openshift/origin-pod",
];

/// The label of system containers, with its value.
const SYSTEM_LABEL: (&str, &str) = ("works.weave.role", "system");

fn is_system(container: &Container) -> bool {
    let image = image_name(&container.image);
    container.is_system_unit()
        || SYSTEM_NAMES.contains(&container.name.as_str())
        || SYSTEM_IMAGES.contains(&image)
        // Unlike a lookup, this reads only the texts that have the right length.
        || container.labels.iter().any(|(name, value)| {
            (&**name, &**value) == SYSTEM_LABEL || (name == labels::POD_NAMESPACE && is_system_namespace(value))
        })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::id::ContainerId;

    fn query(text: &str) -> BTreeMap<String, String> {
        let pairs = text.split('&').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn options_missing_in_a_query_have_their_default_values() {
        let application = ViewOptions {
            system: ContainerRoleFilter::Application,
            stopped: ContainerStateFilter::Running,
            hide_uncontained: true,
            ..ViewOptions::default()
        };
        let cases = [
            ("", ViewOptions::default()),
            ("t=5s", application),
            ("system=show", ViewOptions { system: ContainerRoleFilter::All, ..application }),
            (
                "stopped=both&pseudo=show",
                ViewOptions { stopped: ContainerStateFilter::Both, hide_uncontained: false, ..application },
            ),
            ("unconnected=hide", application),
        ];
        for (text, want) in cases {
            assert_eq!(ViewOptions::from_query(ViewKind::Containers, &query(text)), want, "{text:?}");
        }
        assert_eq!(ViewOptions::defaults(ViewKind::Containers), application);
        assert_eq!(ViewOptions::from_query(ViewKind::Processes, &query("t=1s")).unconnected, UnconnectedNodes::Hide);
    }

    #[test]
    fn a_system_container_is_recognised_by_its_image_or_a_label() {
        let cases = [
            ("nginx", ("tier", "system"), false),
            ("weaveworks/weave:2", ("", ""), true),
            ("nginx", ("works.weave.role", "system"), true),
            ("nginx", ("io.kubernetes.pod.namespace", "kube-system"), true),
            ("nginx", ("io.kubernetes.pod.namespace", "system"), false),
        ];
        for (image, (name, value), want) in cases {
            let id = ContainerId::new("a").expect("an id");
            let labels = [(name.into(), value.into())].into();
            let container = Container { image: image.into(), labels, ..Container::new(id) };
            assert_eq!(is_system(&container), want, "{image} with {name}={value}");
        }
    }
}
