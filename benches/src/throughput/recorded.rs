//! The changes of real hosts.

use serde_json::Value;
use topology::model::fact::Fact;
use topology::model::graph::FactChange;

/// The number of a host, and what it has published at once. The first change of a host has all its facts, and the hosts appear in the
/// order of their numbers.
pub(super) type HostChange = (usize, Vec<FactChange>);

/// A deployment or a restart in each lab of `benches/incidents`.
const LABS: [&[u8]; 4] = [
    include_bytes!("../../incidents/labs/web/recordings/routine-deploy.jsonl.zst"),
    include_bytes!("../../incidents/labs/infra/recordings/routine-etcd-restart.jsonl.zst"),
    include_bytes!("../../incidents/labs/wiki/recordings/routine-rolling-deploy.jsonl.zst"),
    include_bytes!("../../incidents/labs/shop/recordings/routine-deploy.jsonl.zst"),
];

/// One minute of four hosts. `scripts/mesh-cost.sh record-facts` writes the file.
///
/// All hosts run short processes that connect to the next host. One deploys 20 containers and removes them, one has a container that
/// fails every two seconds, and one has quiet containers. Each line is a change of one host: `[host, [[key, fact or null], …]]`.
pub(super) fn of_test_hosts() -> impl Iterator<Item = HostChange> {
    include_str!("../../recordings/mixed.jsonl").lines().map(|line| {
        let (host, changes): (usize, Vec<(String, Option<Fact>)>) =
            serde_json::from_str(line).expect("a script has written the file");
        let change = |(key, fact): (String, Option<_>)| fact.map_or_else(|| removal(&key), FactChange::put);
        (host, changes.into_iter().map(change).collect())
    })
}

/// Some minutes of the four labs, as one cluster. Each line of their files is a round of one host's diagnosis.
pub(super) fn of_labs() -> impl Iterator<Item = HostChange> {
    let mut labs = LABS.map(|packed| String::from_utf8(zstd::decode_all(packed).expect("a recording")).expect("JSON"));
    // The hosts of the first two labs have the same addresses, so the flows between them would have no edges.
    labs[0] = labs[0].replace("10.61.", "10.161.");
    let lines = labs.concat();
    let rounds: Result<Vec<Value>, _> = serde_json::Deserializer::from_str(&lines).into_iter().collect();
    let mut peers = Vec::new();
    rounds.expect("a recording").into_iter().filter_map(move |round| {
        let peer = round["peer"].as_str()?;
        let list = |name| round["hosts"][peer][name].as_array().into_iter().flatten();
        let facts = list("facts").map(|fact| FactChange::put(serde_json::from_value(fact.clone()).expect("a fact")));
        let changes: Vec<_> = list("removed").filter_map(Value::as_str).map(removal).chain(facts).collect();
        let host = peers.iter().position(|known| known == peer).unwrap_or(peers.len());
        if host == peers.len() && !changes.is_empty() {
            peers.push(peer.to_owned());
        }
        (!changes.is_empty()).then_some((host, changes))
    })
}

fn removal(key: &str) -> FactChange {
    FactChange::Remove(key.parse().expect("a key"))
}
