//! The state of the network, for the report of the mesh.

use std::net::SocketAddr;

use api::peers::ServiceReport;
use gossip::Backlog;
use gossip::mesh::ReachedLimit;
use gossip_net::discovery::DiscoveryStatus;

use crate::sandboxed::detector::HostFaults;

/// The parts of the report that do not come from the mesh itself.
#[derive(Debug, Default)]
pub(crate) struct LocalMeshStatus {
    /// `true` if the mesh has no secret, so that anyone except untrusted addresses can join.
    pub(crate) open: bool,
    /// Addresses on which this peer listens.
    pub(crate) listen: Vec<SocketAddr>,
    /// Problems that a person must solve.
    pub(crate) problems: Vec<String>,
    pub(crate) faults: HostFaults,
    /// The service that this peer uses.
    pub(crate) service: Option<ServiceReport>,
    pub(crate) discovery: DiscoveryStatus,
    /// Whether the report leaves out the local peer. The peer of a service is no host of its tenant.
    pub(crate) hides_self: bool,
    /// Limits of the mesh that were reached in the last minutes.
    pub(crate) reached_limits: Vec<ReachedLimit>,
    /// Changes of this host that are not published yet.
    pub(crate) backlog: Backlog,
}
