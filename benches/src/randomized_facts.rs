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
            Fact::Container(mut container) => {
                container.id = self.container(&container.id);
                container.image_id = container.image_id.as_ref().map(image_id);
                container.created_at = self.moment(container.created_at, container.id.prefix());
                container.started_at = container.started_at.map(|at| self.moment(at, container.id.prefix() + 1));
                container.init_pid = container.init_pid.map(|pid| self.process(ProcessId { pid, start: 1 }).pid);
                Fact::Container(container)
            }
            Fact::Image(mut image) => {
                image.id = image_id(&image.id);
                Fact::Image(image)
            }
            Fact::Process(mut process) => {
                process.id = self.process(process.id);
                process.container = process.container.as_ref().map(|id| self.container(id));
                Fact::Process(process)
            }
            Fact::Listener(mut listener) => {
                listener.owners = listener.owners.into_iter().map(|id| self.process(id)).collect();
                Fact::Listener(listener)
            }
            Fact::UnixListener(mut listener) => {
                listener.owner = self.process(listener.owner);
                Fact::UnixListener(listener)
            }
            Fact::Flow(mut flow) => {
                if let FlowOwner::Process(id) = flow.key.owner {
                    flow.key.owner = FlowOwner::Process(self.process(id));
                }
                flow.first_seen = self.moment(flow.first_seen, u64::from(flow.serial));
                Fact::Flow(flow)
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
            | Fact::Workload(_)
            | Fact::Expected(_)
            | Fact::Silence(_)
            | Fact::Site(_)
            | Fact::Monitoring(_)
            | Fact::Notifier(_)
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
fn image_id(id: &ImageId) -> ImageId {
    ImageId::new(&digits(0, id.as_str())).expect("hexadecimal digits make an id")
}
