//! The last known facts of a host. A few of them are kept, so that the host can still be shown after it is lost.

use serde::{Deserialize, Serialize};
use serde_with::As;
use serde_with::base64::Base64;
use topology::model::codec;
use topology::model::fact::{Container, ContainerState, Fact, Host};
use topology::model::graph::FactChange;
use topology::model::text::TEXT_BYTES_MAX;
use topology::model::workload::labels;

/// Maximum size of the facts of one host. This is enough for about a hundred containers. Further ones are left out.
const BYTES_MAX: usize = 24 << 10;

/// The kinds of the facts that are kept, as the beginnings of their keys. The most important one is first.
const KINDS: [&[u8]; 5] = [b"host", b"member", b"notifier", b"site", b"container"];

/// The machine, its Kubernetes node, its targets, its sites and its running containers. They stay encoded, because they are seldom needed.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastFacts(Vec<EncodedFact>);

/// The key and the value, as in the mesh.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct EncodedFact(String, #[serde(with = "As::<Base64>")] Vec<u8>);

impl LastFacts {
    /// Whether a change of the entry with this key can change the kept facts.
    pub(crate) fn depend_on(key: &[u8]) -> bool {
        rank(key).is_some()
    }

    /// Chooses from all keys and values of a host.
    pub(crate) fn of<'a>(entries: impl Iterator<Item = (&'a [u8], &'a [u8])>) -> Self {
        let mut entries = Vec::from_iter(entries.filter_map(|(key, value)| Some((rank(key)?, key, value))));
        entries.sort_unstable();
        let facts = entries.into_iter().filter_map(|(_, key, value)| trimmed(decode(key, value)?));
        let mut bytes = 0;
        let fits = |fact: &EncodedFact| {
            bytes += fact.bytes();
            bytes <= BYTES_MAX
        };
        Self(facts.map(|fact| EncodedFact::of(&fact)).take_while(fits).collect())
    }

    /// Applies the limits to facts that another peer has chosen.
    pub(super) fn checked(self) -> Self {
        Self::of(self.0.iter().map(|EncodedFact(key, value)| (key.as_bytes(), value.as_slice())))
    }

    pub(super) fn only_name(self) -> Self {
        let name_of = |fact| match fact {
            Fact::Host(Host { name, .. }) => Some(EncodedFact::of(&Fact::Host(Host { name, ..Host::default() }))),
            _ => None,
        };
        Self(Vec::from_iter(self.decoded().find_map(name_of)))
    }

    pub(super) fn decoded(&self) -> impl Iterator<Item = Fact> {
        self.0.iter().filter_map(|EncodedFact(key, value)| decode(key.as_bytes(), value))
    }

    pub(super) fn bytes(&self) -> usize {
        self.0.iter().map(EncodedFact::bytes).sum()
    }
}

impl EncodedFact {
    fn of(fact: &Fact) -> Self {
        Self(fact.key().to_string(), codec::encode(fact))
    }

    fn bytes(&self) -> usize {
        self.0.len() + self.1.len()
    }
}

fn rank(key: &[u8]) -> Option<usize> {
    let kind = key.split(|byte| *byte == b'/').next()?;
    KINDS.iter().position(|kept| *kept == kind)
}

pub(super) fn decode(key: &[u8], value: &[u8]) -> Option<Fact> {
    let FactChange::Put(fact) = codec::decode_change(key, Some(value)).ok()? else { return None };
    Some(*fact)
}

/// Leaves out what is large or changes often. `None` if nothing is needed.
fn trimmed(fact: Fact) -> Option<Fact> {
    /// A host with many containers has an address for each of their networks.
    const NETWORKS_MAX: usize = 64;
    match fact {
        Fact::Host(mut host) => {
            host.name.truncate(host.name.floor_char_boundary(TEXT_BYTES_MAX));
            host.networks.sort_by_key(|network| network.local_bridge().is_some());
            host.networks.truncate(NETWORKS_MAX);
            Some(Fact::Host(host))
        }
        Fact::Container(container) if container.state != ContainerState::Running => None,
        Fact::Container(mut container) => {
            container.labels.retain(|name, _| labels::OF_WORKLOAD.contains(&name.as_str()));
            let Container { id, name, image, state, ports, labels, runtime, owner, is_application, .. } = container;
            let empty = Container::new(id);
            Some(Fact::Container(Container {
                name,
                image,
                state,
                ports,
                labels,
                runtime,
                owner,
                is_application,
                ..empty
            }))
        }
        other => Some(other),
    }
}
