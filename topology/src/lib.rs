//! The model behind the map: it turns facts of hosts into views. Pure: no IO, no clock, no tasks. Time is an argument.
//! The calling thread does all work, unless the writer of a cluster was given more [`Threads`].
//!
//! ```
//! use topology::cluster::ClusterWriter;
//! use topology::describe::summary::Summary;
//! use topology::model::fact::{Container, ContainerState, Fact};
//! use topology::model::graph::FactChange;
//! use topology::{ContainerId, HostId, Timestamp, View, ViewKind, ViewOptions};
//!
//! // A host reports a container.
//! let host = HostId::new("alpha")?;
//! let mut container = Container::new(ContainerId::new("4f2a")?);
//! container.name = "db".to_owned();
//! container.state = ContainerState::Running;
//! let fact = Fact::Container(container);
//! let key = fact.key();
//! let mut writer = ClusterWriter::default();
//! writer.apply(&host, [FactChange::Put(Box::new(fact))]);
//!
//! // A view gets a node for it.
//! let mut view = View::new(ViewKind::Containers, ViewOptions::default());
//! let cluster = writer.cluster();
//! let diff = view.update(&cluster);
//! assert_eq!(Summary::of(&diff.added[0], &cluster, Timestamp(0)).label, "db");
//!
//! // The next update has only what has changed.
//! writer.apply(&host, [FactChange::Remove(key)]);
//! assert_eq!(view.update(&writer.cluster()).removed, [diff.added[0].id.clone()]);
//! # Ok::<(), topology::InvalidId>(())
//! ```
//!
//! ```text
//!  FactChange ─▶ ClusterWriter ─▶ HostGraph ─▶ AddressClaims ──┐
//!                (per host)       (facts)      (who is behind an address and port)
//!                                                              ▼
//!                                   flows ────────────────▶ resolve ─▶ Edge(client, server) ─┐
//!                                                                                            ▼
//!               Cluster = HostEntry per host: graph, metrics, edges ◀─────────────────────────┘
//!                  │
//!                  ▼
//!               View: part per host ─ join ─▶ Node ─▶ ViewDiff
//!                                              ├─▶ summary, detail (text for people, created on request)
//!                                              └─▶ search (the nodes that match a text)
//! ```
//!
//! The facts of a host ([`model::fact`]) arrive as changes of keys. The [`cluster::ClusterWriter`] applies them to the
//! [`model::graph`] of that host. A new version of a graph shares the unchanged facts with the previous one.
//!
//! The writer derives *claims* from each graph. A claim states which [`Endpoint`], for example a process, is behind an
//! address and port of the host. [`cluster::resolve`] finds the endpoint at the far end of each flow. It searches the claims of the
//! flow's own host first, then those of other hosts. Lookups on other hosts are recorded. When the claims of a host
//! change, the flows of another host are resolved again only if one of their lookups can have a different result now. Flows
//! that a change does not concern keep their edges, also on the changed host.
//!
//! A [`View`] is updated incrementally too. The *part* of a host contains the nodes that the host knows and the edges
//! that it reports. The *join* of all parts is a graph of numbered vertices. A changed part updates only the vertices
//! that it touches. If a node renders to the same value as before, it is not in the diff. Rendering from scratch runs
//! the same code with every host marked as changed. A property test over random histories checks that an updated view
//! equals a view rendered from scratch (`tests/it/incremental.rs`).
//!
//! Metric values are in [`model::metrics`], outside the graph, so a new value changes no node. [`describe::summary`] and [`describe::detail`]
//! create the labels, rows and metrics of a node from its facts.
//!
//! A host that stopped reporting keeps its entry, and its [`HostLiveness`] shows that it is silent. A node is stale if
//! all hosts that know it are silent. Times in facts come from the clock of their host. [`ClockOffset`] converts them
//! to the clock of this peer when they are shown.
//!
//! If the far end of a flow can be one of two endpoints, no edge is drawn, because a false edge is worse than a missing one.
#![forbid(unsafe_code)]

pub mod changes;
pub mod cluster;
pub mod demo;
pub mod describe;
pub mod export;
pub mod model;
pub mod problem;
pub mod search;
mod timing;
pub mod view;

pub use cluster::Cluster;
pub use cluster::claims::{ContainerIdentity, Endpoint};
pub use cluster::threads::Threads;
pub use describe::metadata::{MetadataRow, MetadataTable, MetadataTableCells, MetadataTableRow};
pub use describe::metric::{MetricRow, MetricSample, MetricValue, replicas as replica_metrics};
pub use model::clock_offset::ClockOffset;
pub use model::id::{ClusterId, ContainerId, HostId, ID_BYTES_MAX, ImageId, InvalidId, Netns, ProcessId, Timestamp};
pub use model::key::{FactKey, InvalidFactKey};
pub use model::liveness::{HostLiveness, StaleSince};
pub use timing::{Moment, Timing};
pub use view::node::{ImageHost, Node, NodeId, NodeSubject};
pub use view::{View, ViewKind, ViewOptions};
