//! Synthetic facts with random ids, pids and times. The ids of a synthetic host consist mostly of zeros. With these
//! ids, the facts would compress better than real facts.

use topology::model::fact::{Fact, FlowOwner};
use topology::{ContainerId, ImageId, ProcessId, Timestamp};

/// Scrambles a number (splitmix64).
fn mix(number: u64) -> u64 {
    let mut z = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    z ^ (z >> 31)
}

/// Randomizes the facts of one host.
#[derive(Clone, Copy, Debug)]
pub struct FactRandomizer(
    /// The seed. Hosts with different seeds have different ids, pids and values.
    pub u64,
);

impl FactRandomizer {
    /// The fact with random ids and values. Equal facts give equal results.
    #[must_use]
    pub fn of(self, fact: Fact) -> Fact {
        match fact {
            Fact::Container(mut it) => {
                it.id = self.container(&it.id);
                it.image_id = it.image_id.as_ref().map(image);
                it.created_at = self.moment(it.created_at, it.id.prefix());
                it.started_at = it.started_at.map(|at| self.moment(at, it.id.prefix() + 1));
                it.init_pid = it.init_pid.map(|pid| self.process(ProcessId { pid, start: 1 }).pid);
                Fact::Container(it)
            }
            Fact::Image(mut it) => {
                it.id = image(&it.id);
                Fact::Image(it)
            }
            Fact::Process(mut it) => {
                it.id = self.process(it.id);
                it.container = it.container.as_ref().map(|id| self.container(id));
                Fact::Process(it)
            }
            Fact::Listener(mut it) => {
                it.owners = it.owners.into_iter().map(|id| self.process(id)).collect();
                Fact::Listener(it)
            }
            Fact::UnixListener(mut it) => {
                it.owner = self.process(it.owner);
                Fact::UnixListener(it)
            }
            Fact::Flow(mut it) => {
                if let FlowOwner::Process(id) = it.key.owner {
                    it.key.owner = FlowOwner::Process(self.process(id));
                }
                it.first_seen = self.moment(it.first_seen, u64::from(it.serial));
                Fact::Flow(it)
            }
            same @ (Fact::Host(_)
            | Fact::Member(_)
            | Fact::Pod(_)
            | Fact::Object(_)
            | Fact::CompleteSet(_)
            | Fact::Namespace(_)
            | Fact::RemoteName(_)
            | Fact::Services(_)
            | Fact::Symptom(_)
            | Fact::Silence(_)
            | Fact::Summary(_)
            | Fact::Status(_)) => same,
        }
    }

    fn mix(self, number: u64) -> u64 {
        mix(mix(self.0) ^ number)
    }

    /// # Panics
    /// Never: hexadecimal digits make an id.
    fn container(self, id: &ContainerId) -> ContainerId {
        ContainerId::new(&digits(self.0, id.as_str())).expect("hexadecimal digits make an id")
    }

    fn process(self, id: ProcessId) -> ProcessId {
        let start = self.mix(u64::from(id.pid));
        ProcessId { pid: 300 + u32::try_from(start >> 44).expect("20 bits"), start: start % 100_000_000 }
    }

    fn moment(self, at: Timestamp, of: u64) -> Timestamp {
        Timestamp(at.0 + self.mix(of) % 1_000_000_000)
    }
}

/// A random id of 64 digits. Equal arguments give equal ids.
fn digits(seed: u64, id: &str) -> String {
    let seed = id.bytes().fold(seed, |seed, byte| mix(seed ^ u64::from(byte)));
    (0..4).map(|word| format!("{:016x}", mix(seed ^ word))).collect()
}

/// A random id for an image. An image has the same random id on all hosts.
///
/// # Panics
/// Never: hexadecimal digits make an id.
fn image(id: &ImageId) -> ImageId {
    ImageId::new(&digits(0, id.as_str())).expect("hexadecimal digits make an id")
}
