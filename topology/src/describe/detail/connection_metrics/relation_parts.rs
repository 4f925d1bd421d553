//! Divides the relation of an aggregate into its addresses, if they were fetched from its host. See [`crate::cluster::aggregates`].

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use super::{ConnectionMetrics, FlowIndex, HostFlow, TrafficAggregate, is_measured, known};
use crate::cluster::aggregates::{self, AggregatedTraffic, FetchedAddresses};
use crate::cluster::resolve::Relation;
use crate::model::fact::Direction;
use crate::model::id::HostId;

/// The connections of a relation that have one remote address. Most relations have only one part.
pub(in crate::describe::detail) struct RelationPart<'a> {
    pub(in crate::describe::detail) relation: &'a Relation,
    /// For the rest of an aggregate, this is the address of the aggregate.
    pub(in crate::describe::detail) remote: IpAddr,
    /// The traffic of the address in each sum of the relation. Empty if this part is the whole relation.
    fetched: Vec<(HostFlow<'a>, &'a AggregatedTraffic)>,
}

/// The parts of several relations.
#[derive(Default)]
pub(in crate::describe::detail) struct RelationParts<'a> {
    pub(in crate::describe::detail) parts: Vec<RelationPart<'a>>,
    /// Number of addresses in aggregates that have no part of their own.
    pub(in crate::describe::detail) unlisted: usize,
    /// The live hosts that report aggregates among the relations.
    pub(in crate::describe::detail) aggregating_hosts: BTreeSet<HostId>,
}

impl<'a> RelationParts<'a> {
    pub(in crate::describe::detail) fn take(
        &mut self,
        relation: &'a Relation,
        flows: &FlowIndex<'a>,
        fetched: &'a FetchedAddresses,
    ) {
        let is_divided =
            aggregates::is_aggregate(relation.remote) && self.take_aggregate(relation, flows, fetched).is_some();
        if !is_divided {
            self.parts.push(RelationPart { relation, remote: relation.remote, fetched: Vec::new() });
        }
    }

    /// Adds a part for each address, and one for the rest. `None` if the addresses are unknown.
    fn take_aggregate(
        &mut self,
        relation: &'a Relation,
        flows: &FlowIndex<'a>,
        fetched: &'a FetchedAddresses,
    ) -> Option<()> {
        // Only one host reports an aggregate, because its other end is the Internet.
        let host = flows.of(relation).next().filter(|aggregate| aggregate.entry.life.is_live())?.entry;
        self.aggregating_hosts.insert(host.graph.peer.clone());
        let contents = &fetched.get(&host.graph.peer)?.aggregates;
        let mut by_address = BTreeMap::<IpAddr, Vec<_>>::new();
        let mut unlisted = self.unlisted;
        for aggregate in flows.of(relation) {
            let content = contents.iter().find(|content| content.flow == aggregate.flow.key)?;
            let listed = content.addresses.iter().map(|(address, traffic)| (*address, traffic));
            let rest =
                (content.rest.opened > 0 || content.addresses.is_empty()).then_some((relation.remote, &content.rest));
            for (address, traffic) in listed.chain(rest) {
                by_address.entry(address).or_default().push((aggregate, traffic));
            }
            unlisted = unlisted.saturating_add(content.more as usize);
        }
        self.unlisted = unlisted;
        self.parts.extend(by_address.into_iter().map(|(remote, fetched)| RelationPart { relation, remote, fetched }));
        Some(())
    }
}

impl RelationPart<'_> {
    /// The DNS name of the remote address. For the rest of an aggregate, a text that says so.
    pub(in crate::describe::detail) fn name(&self, flows: &FlowIndex<'_>) -> Option<String> {
        if aggregates::is_aggregate(self.remote) {
            Some(aggregates::OTHER_ADDRESSES.to_owned())
        } else {
            flows.name(self.relation)
        }
    }
}

impl TrafficAggregate {
    pub(in crate::describe::detail) fn take_part(&mut self, part: &RelationPart<'_>, flows: &FlowIndex<'_>) {
        if part.fetched.is_empty() {
            self.take(part.relation, flows);
        }
        for (HostFlow { entry, flow, .. }, traffic) in &part.fetched {
            let is_known = |count: u64| is_measured(flow) || count > 0;
            let metrics = ConnectionMetrics {
                open: Some(traffic.open),
                recent: Some(traffic.open.saturating_add(traffic.ended)),
                opened: Some(traffic.opened),
                sent: is_known(traffic.sent).then_some(traffic.sent),
                received: is_known(traffic.received).then_some(traffic.received),
                rtt_micros: (traffic.rtt_micros > 0).then_some(traffic.rtt_micros),
                counters: traffic.counters.map(|count| is_known(count.into()).then_some(count)),
            };
            let is_server = flow.key.direction == Direction::Incoming;
            self.totals = self.totals.plus(if is_server { metrics.mirrored() } else { metrics });
            self.is_open |= !traffic.fading;
            self.life = Some(entry.life);
            self.seen_by |= flow.evidence;
            self.first_seen = known(self.first_seen, Some(entry.clock.ours(traffic.first_seen)), Ord::min);
            self.last_seen = self.last_seen.max(Some(entry.clock.ours(traffic.last_seen)));
        }
    }
}
