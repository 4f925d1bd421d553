//! The changes of four real hosts in one minute. `scripts/mesh-cost.sh record-facts` writes the file.
//!
//! All hosts run short processes that connect to the next host. One deploys 20 containers and removes them, one has a container that
//! fails every two seconds, and one has quiet containers. Each line is a change of one host: `[host, [[key, fact or null], …]]`. The first
//! line of a host has all its facts.

use topology::model::fact::Fact;
use topology::model::graph::FactChange;

pub(super) const HOSTS: u32 = 4;

/// The numbers of the hosts and their changes, in the order of time.
pub(super) fn changes() -> impl Iterator<Item = (usize, Vec<FactChange>)> {
    include_str!("../../recordings/mixed.jsonl").lines().map(|line| {
        let (host, changes): (usize, Vec<(String, Option<Fact>)>) =
            serde_json::from_str(line).expect("a script has written the file");
        let change = |(key, fact): (String, Option<_>)| {
            fact.map_or_else(|| FactChange::Remove(key.parse().expect("a key")), FactChange::put)
        };
        (host, changes.into_iter().map(change).collect())
    })
}
