//! The kinds of views, and the table that describes them.

/// The kind of a view: what its nodes stand for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ViewKind {
    /// One node per process.
    Processes,
    /// One node per process name.
    ProcessesByName,
    /// One node per container.
    Containers,
    /// One node per image name.
    ContainersByImage,
    /// One node per host name of containers.
    ContainersByHostname,
    /// One node per workload.
    Workloads,
    /// One node per Kubernetes pod.
    Pods,
    /// One node per Kubernetes Service. A client without a Service is shown as its workload.
    Services,
    /// One node per host.
    Hosts,
}

/// The kind of the nodes of a view, or of the members of its groups. It decides which options and metrics the view has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names say it all")]
pub enum ViewMembers {
    Processes,
    Containers,
    Hosts,
}

/// The description of a view.
#[derive(Clone, Copy, Debug)]
pub struct ViewDescriptor {
    /// The id in URLs.
    pub id: &'static str,
    /// The name for people. The page writes the name of the parent before it.
    pub name: &'static str,
    /// The kind of its nodes, or of the members of its groups.
    pub members: ViewMembers,
    /// The view below which it is listed.
    pub parent: Option<ViewKind>,
    /// Orders the views without a parent, as in Weave Scope.
    pub rank: u8,
}

impl ViewKind {
    /// All kinds, ordered by id.
    pub const ALL: [Self; 9] = [
        Self::Containers,
        Self::ContainersByHostname,
        Self::ContainersByImage,
        Self::Hosts,
        Self::Pods,
        Self::Processes,
        Self::ProcessesByName,
        Self::Services,
        Self::Workloads,
    ];

    /// The table of views.
    #[must_use]
    pub fn descriptor(self) -> ViewDescriptor {
        use ViewMembers::{Containers, Hosts, Processes};
        let (id, name, members, parent, rank) = match self {
            Self::Processes => ("processes", "Processes", Processes, None, 1),
            Self::ProcessesByName => ("processes-by-name", "by name", Processes, Some(Self::Processes), 0),
            Self::Containers => ("containers", "Containers", Containers, None, 2),
            Self::ContainersByImage => ("containers-by-image", "by image", Containers, Some(Self::Containers), 0),
            Self::ContainersByHostname => {
                ("containers-by-hostname", "by DNS name", Containers, Some(Self::Containers), 0)
            }
            Self::Pods => ("pods", "Pods", Containers, None, 3),
            Self::Services => ("services", "Services", Containers, None, 3),
            Self::Workloads => ("workloads", "Workloads", Containers, None, 3),
            Self::Hosts => ("hosts", "Hosts", Hosts, None, 4),
        };
        ViewDescriptor { id, name, members, parent, rank }
    }

    /// The id in URLs.
    #[must_use]
    pub fn id(self) -> &'static str {
        self.descriptor().id
    }

    /// See [`ViewDescriptor::members`].
    #[must_use]
    pub fn members(self) -> ViewMembers {
        self.descriptor().members
    }

    /// Whether its nodes are [collections](super::collection::Collection) of replicas.
    #[must_use]
    pub fn has_collections(self) -> bool {
        matches!(self, Self::Workloads | Self::Pods | Self::Services)
    }

    /// The kind with this id.
    #[must_use]
    pub fn from_id(id: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.id() == id)
    }
}
