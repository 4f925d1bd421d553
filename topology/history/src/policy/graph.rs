//! Groups the services of a project into few networks. The smallest number is NP-hard to find, so both methods are greedy.

use std::collections::{BTreeMap, BTreeSet};

/// Which services talk to each other, in either direction.
#[derive(Debug, Default)]
pub(super) struct ServiceGraph<'a>(BTreeMap<&'a str, BTreeSet<&'a str>>);

impl<'a> ServiceGraph<'a> {
    /// Adds an edge. A service can have an edge to itself: its replicas talk to each other.
    pub(super) fn connect(&mut self, one: &'a str, other: &'a str) {
        self.0.entry(one).or_default().insert(other);
        self.0.entry(other).or_default().insert(one);
    }

    fn are_connected(&self, one: &str, other: &str) -> bool {
        self.0.get(one).is_some_and(|neighbours| neighbours.contains(other))
    }

    /// Groups in which each pair has an edge. Each edge is in a group (an edge clique cover).
    pub(super) fn cliques(&self) -> Vec<BTreeSet<&'a str>> {
        let mut cliques: Vec<BTreeSet<&str>> = Vec::new();
        let edges = self.0.iter().flat_map(|(one, neighbours)| neighbours.iter().map(move |other| (*one, *other)));
        for (one, other) in edges {
            if cliques.iter().any(|clique| clique.contains(one) && clique.contains(other)) {
                continue;
            }
            let mut clique = BTreeSet::from([one, other]);
            for candidate in &self.0[one] {
                if clique.iter().all(|member| self.are_connected(member, candidate)) {
                    clique.insert(candidate);
                }
            }
            cliques.push(clique);
        }
        cliques
    }

    /// Divides `services` into groups in which no two have an edge (a colouring).
    pub(super) fn strangers(&self, services: impl IntoIterator<Item = &'a str>) -> Vec<BTreeSet<&'a str>> {
        let mut groups: Vec<BTreeSet<&str>> = Vec::new();
        for service in services {
            match groups.iter_mut().find(|group| group.iter().all(|member| !self.are_connected(member, service))) {
                Some(group) => group.extend([service]),
                None => groups.push([service].into()),
            }
        }
        groups
    }

    /// Whether the replicas of a service talk to each other.
    pub(super) fn has_loop(&self, service: &str) -> bool {
        self.are_connected(service, service)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NAMES: [&str; 7] = ["a", "b", "c", "d", "e", "f", "g"];

    proptest! {
        #[test]
        fn two_services_share_a_clique_exactly_if_they_have_an_edge(edges in prop::collection::vec((0..7_usize, 0..7_usize), 0..25)) {
            let mut graph = ServiceGraph::default();
            edges.iter().for_each(|&(one, other)| graph.connect(NAMES[one], NAMES[other]));
            let (cliques, strangers) = (graph.cliques(), graph.strangers(NAMES));
            prop_assert_eq!(strangers.iter().map(BTreeSet::len).sum::<usize>(), NAMES.len());
            for (one, other) in (0..7).flat_map(|one| (0..one).map(move |other| (one, other))) {
                let has_edge = edges.contains(&(one, other)) || edges.contains(&(other, one));
                let has_both = |group: &BTreeSet<&str>| group.contains(NAMES[one]) && group.contains(NAMES[other]);
                prop_assert_eq!(cliques.iter().any(has_both), has_edge);
                prop_assert!(!(has_edge && strangers.iter().any(has_both)));
            }
        }
    }
}
