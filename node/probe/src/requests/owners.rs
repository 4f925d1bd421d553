//! Finds the flow and the server that a row of the kernel's request counters belongs to. A packet has no process, so this needs the facts
//! of the host.

use std::collections::HashMap;
use std::net::IpAddr;

use connections::ebpf::RequestKey;
use topology::cluster::aggregates::is_aggregate;
use topology::model::address::is_private;
use topology::model::fact::{Direction, Flow, FlowKey, FlowOwner, Process, Protocol};
use topology::model::graph::HostGraph;
use topology::{ContainerId, Netns, ProcessId};

/// One end of connections. `None` stands for aggregates, and for flows whose sockets can have a translated remote address.
type End = (Netns, Protocol, Direction, Option<IpAddr>, u16);

/// Returns the cgroup of a process, like [`RequestKey::cgroup`]. `None` if it is unknown.
pub(super) type CgroupOf<'a> = &'a mut dyn FnMut(ProcessId) -> Option<u32>;

pub(super) struct Owners<'a> {
    graph: &'a HostGraph,
    cgroup_of: CgroupOf<'a>,
    flows: HashMap<End, Vec<&'a Flow>>,
}

impl<'a> Owners<'a> {
    pub(super) fn of(graph: &'a HostGraph, cgroup_of: CgroupOf<'a>) -> Self {
        let mut flows = HashMap::<End, Vec<_>>::new();
        for flow in graph.flows.values() {
            let FlowKey { protocol, direction, remote, port, .. } = flow.key;
            let mut add = |remote, port| {
                flows.entry((flow.netns, protocol, direction, remote, port)).or_default().push(flow);
            };
            match flow.via.filter(|_| direction == Direction::Outgoing) {
                Some(via) => add(Some(via.ip().to_canonical()), via.port()),
                None => add(Some(remote.to_canonical()), port),
            }
            if is_aggregate(remote) || direction == Direction::Incoming && flow.via.is_some() {
                add(None, port);
            }
        }
        Self { graph, cgroup_of, flows }
    }

    /// `None` if no flow fits, or if the flows of different servers, or of different programs in one cgroup fit. Of the processes of one
    /// container or program, the oldest flow gets all requests.
    pub(super) fn flow(&mut self, key: &RequestKey) -> Option<&'a Flow> {
        let fitting = self.flows_of_one_program(key)?;
        fitting.iter().all(|flow| flow.key.remote == fitting[0].key.remote).then_some(fitting[0])
    }

    /// One of the flows to the replicas behind a virtual address, such as that of a Kubernetes Service. A row does not say which has responded.
    pub(super) fn flow_to_any_replica(&mut self, key: &RequestKey) -> Option<&'a Flow> {
        self.flows_of_one_program(key)?.pop().filter(|flow| key.direction == Direction::Outgoing && flow.via.is_some())
    }

    /// The oldest is first. Never empty.
    fn flows_of_one_program(&mut self, key: &RequestKey) -> Option<Vec<&'a Flow>> {
        let with = |remote| self.flows.get(&(key.netns, key.protocol.transport(), key.direction, remote, key.port));
        let is_public = !(key.remote.is_loopback() || is_private(key.remote));
        let mut fitting = match with(Some(key.remote)) {
            Some(exact) => exact.clone(),
            None => with(None)?.iter().copied().filter(|flow| is_aggregate(flow.key.remote) == is_public).collect(),
        };
        if key.direction == Direction::Outgoing && fitting.len() > 1 {
            self.keep_those_of_cgroup(&mut fitting, key.cgroup);
        }
        if fitting.iter().any(|flow| flow.open) {
            fitting.retain(|flow| flow.open);
        }
        // In the namespace of a container, a flow without a process belongs to the same container as the others.
        if Some(key.netns) != self.graph.host.netns && fitting.iter().any(|flow| self.process(flow.key.owner).is_some())
        {
            fitting.retain(|flow| self.process(flow.key.owner).is_some());
        }
        fitting.sort_by_key(|flow| flow.serial);
        let program = self.program(fitting.first()?.key.owner);
        fitting.iter().all(|flow| self.program(flow.key.owner) == program).then_some(fitting)
    }

    /// Keeps the flows of a cgroup, or else those whose process has ended. Keeps all if there are none, because a process can move, and
    /// because sockets have no cgroup on older kernels that use `net_cls` of cgroup v1.
    fn keep_those_of_cgroup(&mut self, flows: &mut Vec<&Flow>, cgroup: u32) {
        let mut cgroup_of = |flow: &Flow| match flow.key.owner {
            FlowOwner::Process(process) => (self.cgroup_of)(process),
            _ => None,
        };
        if let Some(wanted) =
            [Some(cgroup), None].into_iter().find(|wanted| flows.iter().any(|flow| cgroup_of(flow) == *wanted))
        {
            flows.retain(|flow| cgroup_of(flow) == wanted);
        }
    }

    /// Whether the process of a flow is known to be in another cgroup than the client of a row.
    pub(super) fn is_in_other_cgroup(&mut self, flow: &Flow, key: &RequestKey) -> bool {
        let FlowOwner::Process(process) = flow.key.owner else { return false };
        key.direction == Direction::Outgoing && (self.cgroup_of)(process).is_some_and(|own| own != key.cgroup)
    }

    /// A process that listens on the port of an incoming row. `None` if different programs do.
    pub(super) fn server(&self, key: &RequestKey) -> Option<FlowOwner> {
        let wanted = (key.netns, key.protocol.transport(), key.port);
        let listeners = self.graph.listeners.values().filter(|_| key.direction == Direction::Incoming);
        let fitting =
            listeners.filter(|listener| (listener.key.netns, listener.key.protocol, listener.key.port) == wanted);
        let mut owners = fitting.filter_map(|listener| listener.owners.first().copied()).map(FlowOwner::Process);
        let first = owners.next()?;
        owners.all(|other| self.program(other) == self.program(first)).then_some(first)
    }

    /// The ID of the container, or else the name of the program.
    fn program(&self, owner: FlowOwner) -> Option<&'a str> {
        self.process(owner).map(|process| process.container.as_ref().map_or(process.name.as_str(), ContainerId::as_str))
    }

    pub(super) fn container(&self, owner: FlowOwner) -> Option<&'a ContainerId> {
        self.process(owner)?.container.as_ref()
    }

    pub(super) fn process(&self, owner: FlowOwner) -> Option<&'a Process> {
        let FlowOwner::Process(id) = owner else { return None };
        self.graph.processes.get(&id).map(AsRef::as_ref)
    }
}
