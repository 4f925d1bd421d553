//! The frames that a neighbour sends in each scenario. They are encoded, compressed and signed before the measurement.

use bytes::Bytes;
use gossip::wire::message::{Message, OriginHandle};
use gossip::wire::peer_record::{PEER_RECORD_KEY, PeerRecord};
use gossip::wire::signing::{ClusterId, Ed25519, SignedStateHash};
use gossip::{EntryKey, Epoch, Interval, OriginId, PeerId, wire};
use libp2p_identity::Keypair;
use topology::demo::synthetic::SyntheticHost;
use topology::model::graph::FactChange;

use super::recorded;
use crate::HOSTS;
use crate::origins::FactOrigin;

/// A peer adds no more messages to a frame of this length.
const FRAME_BYTES: usize = 64 * 1024;

/// Number of changes of each host that are measured.
const CHANGES_PER_HOST: u32 = 10;

/// The kind of input that a peer receives before it publishes the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scenario {
    /// One host changes 26 keys. The hosts take turns, so their facts are not in the processor's fastest caches.
    Change {
        /// Size of the cluster.
        hosts: u32,
    },
    /// Like [`Scenario::Change`], but each host has 5,110 facts instead of 511.
    ChangeOfLargeHost {
        /// Size of the cluster.
        hosts: u32,
    },
    /// One change of a real host, from a recording.
    Recorded,
    /// One change of a host in the labs with real applications.
    Labs,
    /// All hosts change 26 keys at once.
    Burst {
        /// Size of the cluster.
        hosts: u32,
    },
    /// An empty peer gets all facts of all hosts.
    Join {
        /// Size of the cluster.
        hosts: u32,
        /// Full reports of each host. 26 keys differ between two reports. A real peer gets one report.
        reports: u32,
    },
}

impl Scenario {
    /// The rows of the table. Weave Scope's benchmark merges five reports from each of 50 hosts.
    pub const ALL: [Scenario; 9] = [
        Scenario::Change { hosts: HOSTS },
        Scenario::Change { hosts: 1000 },
        Scenario::ChangeOfLargeHost { hosts: HOSTS },
        Scenario::Recorded,
        Scenario::Labs,
        Scenario::Burst { hosts: HOSTS },
        Scenario::Join { hosts: HOSTS, reports: 1 },
        Scenario::Join { hosts: HOSTS, reports: 5 },
        Scenario::Join { hosts: 1000, reports: 1 },
    ];

    /// The name in the table.
    #[must_use]
    pub fn name(self) -> String {
        match self {
            Scenario::Change { hosts } => format!("one change, {hosts} hosts"),
            Scenario::ChangeOfLargeHost { hosts } => format!("one change, {hosts} large hosts"),
            Scenario::Recorded => "one change, 4 real hosts".to_owned(),
            Scenario::Labs => "one change, 4 real apps".to_owned(),
            Scenario::Burst { hosts } => format!("burst, {hosts} hosts"),
            Scenario::Join { hosts, reports: 1 } => format!("join, {hosts} hosts"),
            Scenario::Join { hosts, reports } => format!("join, {hosts} hosts × {reports} reports"),
        }
    }
}

/// The input of a scenario.
#[derive(Debug)]
pub struct Workload {
    /// Size of the cluster.
    pub hosts: u32,
    /// The peer that sends all frames.
    pub(super) neighbour: PeerId,
    /// The rounds that bring the receiver into its initial state.
    pub(super) before: Vec<Round>,
    /// The rounds that are measured.
    pub(super) measured: Vec<Round>,
}

/// The input of a peer between two publications of the cluster.
#[derive(Debug, Default)]
pub(super) struct Round {
    pub(super) frames: Vec<Bytes>,
    /// The content of the frames.
    pub(super) intervals: Vec<Interval>,
}

/// The mean size of a measured round.
#[derive(Debug, Clone, Copy)]
pub(super) struct RoundSize {
    pub(super) keys: usize,
    pub(super) received_bytes: usize,
    /// Length of the keys and values after decompression.
    pub(super) plain_bytes: usize,
}

impl Workload {
    /// Creates the frames of a scenario. Equal scenarios give equal frames.
    #[must_use]
    pub fn of(scenario: Scenario) -> Workload {
        let hosts = match scenario {
            Scenario::Recorded => return Workload::recorded(recorded::of_test_hosts()),
            Scenario::Labs => return Workload::recorded(recorded::of_labs()),
            Scenario::Change { hosts }
            | Scenario::ChangeOfLargeHost { hosts }
            | Scenario::Burst { hosts }
            | Scenario::Join { hosts, .. } => hosts,
        };
        let host = |number| match scenario {
            Scenario::ChangeOfLargeHost { .. } => SyntheticHost::new(number, hosts).large(),
            _ => SyntheticHost::new(number, hosts),
        };
        let mut senders = Vec::from_iter((0..hosts).map(|number| Sender::new(number, host(number).changes())));
        let churn = |senders: &mut [Sender], step| {
            Vec::from_iter(senders.iter_mut().zip(0..).map(|(sender, number)| sender.change(host(number).churn(step))))
        };
        churn(&mut senders, 0);
        let (names, mut reports) = introduce(&senders);
        if let Scenario::Join { reports: count, .. } = scenario {
            for step in 1..count {
                churn(&mut senders, step);
                reports.extend(senders.iter().map(Sender::report));
            }
            return Workload::new(hosts, None, vec![Round::of(names, reports)]);
        }
        senders.truncate(HOSTS as usize);
        let bursts = (1..=CHANGES_PER_HOST).map(|step| churn(&mut senders, step));
        let measured = match scenario {
            Scenario::Burst { .. } => bursts.map(|pushes| Round::of([], pushes)).collect(),
            _ => bursts.flatten().map(|push| Round::of([], vec![push])).collect(),
        };
        Workload::new(hosts, Some(Round::of(names, reports)), measured)
    }

    fn recorded(changes: impl Iterator<Item = recorded::HostChange>) -> Workload {
        let mut senders = Vec::new();
        let mut hosts = 0;
        let mut later = Vec::new();
        for (host, changes) in changes {
            if host < senders.len() {
                later.push((host, changes));
            } else {
                senders.push(Sender::new(hosts, changes));
                hosts += 1;
            }
        }
        let (names, reports) = introduce(&senders);
        let measured = later.into_iter().map(|(host, changes)| Round::of([], vec![senders[host].change(changes)]));
        Workload::new(hosts, Some(Round::of(names, reports)), measured.collect())
    }

    /// `known` is received before the measurement.
    fn new(hosts: u32, known: Option<Round>, measured: Vec<Round>) -> Workload {
        let neighbour = OriginId { peer: key_of(hosts).1, epoch: Epoch(1) };
        let hello = Round { frames: frames([Message::Hello { origin: neighbour, keep: true }]), ..Round::default() };
        Workload { hosts, neighbour: neighbour.peer, before: [hello].into_iter().chain(known).collect(), measured }
    }

    /// Number of measured rounds.
    pub(super) fn rounds(&self) -> u32 {
        u32::try_from(self.measured.len()).expect("a few hundred rounds")
    }

    pub(super) fn round_size(&self) -> RoundSize {
        let mean = |of: fn(&Round) -> usize| self.measured.iter().map(of).sum::<usize>() / self.measured.len();
        RoundSize {
            keys: mean(|round| round.intervals.iter().map(|interval| interval.changes().len()).sum()),
            plain_bytes: mean(|round| round.intervals.iter().flat_map(keys_and_values).map(<[u8]>::len).sum()),
            received_bytes: mean(|round| round.frames.iter().map(Bytes::len).sum()),
        }
    }
}

impl Round {
    fn of(names: impl IntoIterator<Item = Message>, pushes: Vec<Push>) -> Round {
        let (messages, intervals): (Vec<Message>, _) = pushes.into_iter().unzip();
        Round { frames: frames(names.into_iter().chain(messages)), intervals }
    }
}

pub(super) fn keys_and_values(interval: &Interval) -> impl Iterator<Item = &[u8]> {
    interval.changes().iter().flat_map(|change| [change.key.as_bytes(), change.value.as_deref().unwrap_or_default()])
}

fn frames(messages: impl IntoIterator<Item = Message>) -> Vec<Bytes> {
    let mut frames: Vec<Vec<u8>> = Vec::new();
    for message in messages {
        if frames.last().is_none_or(|frame| frame.len() >= FRAME_BYTES) {
            frames.push(Vec::new());
        }
        wire::encode(&message, frames.last_mut().expect("a frame was just added"));
    }
    frames.into_iter().map(Bytes::from).collect()
}

/// A [`Message::Push`] and its content.
type Push = (Message, Interval);

/// The messages that tell a new peer the names and the facts of hosts.
fn introduce(senders: &[Sender]) -> (Vec<Message>, Vec<Push>) {
    senders.iter().map(|sender| (sender.name(), sender.report())).unzip()
}

/// A host with its key.
struct Sender {
    handle: OriginHandle,
    id: OriginId,
    key: Ed25519,
    origin: FactOrigin,
}

impl Sender {
    /// The host has published its facts and its peer record.
    fn new(number: u32, facts: Vec<FactChange>) -> Sender {
        let (key, peer) = key_of(number);
        let id = OriginId { peer, epoch: Epoch(1) };
        let mut origin = FactOrigin::new(id, facts);
        let addresses = vec![(std::net::Ipv4Addr::from(0x0a00_0001 + number), 4030).into()];
        let record = PeerRecord { agent: "scope/bench".into(), addresses, chain: 0, anchor: [0; 8], beat_ms: 30_000 };
        origin.write([(EntryKey::new(PEER_RECORD_KEY).expect("a short key"), Some(record.encode()))]);
        Sender { handle: OriginHandle(number + 1), id, key, origin }
    }

    fn name(&self) -> Message {
        let version = self.origin.snapshot().span().until;
        Message::Name { handle: self.handle, origin: self.id, version, silent_ms: 0 }
    }

    fn report(&self) -> Push {
        self.push(self.origin.snapshot())
    }

    fn change(&mut self, changes: Vec<FactChange>) -> Push {
        let interval = self.origin.publish(changes);
        self.push(interval)
    }

    fn push(&self, interval: Interval) -> Push {
        let span = interval.span();
        let payload = wire::encode_payload(interval.changes());
        let head = SignedStateHash::sign(&self.key, ClusterId::OPEN, self.id, span.until, self.origin.state_hash());
        (Message::Push { handle: self.handle, head, span, payload }, interval)
    }
}

/// The private key and the id of the peer with this number.
pub(super) fn key_of(number: u32) -> (Ed25519, PeerId) {
    let mut secret = [7; 32];
    secret[..4].copy_from_slice(&number.to_be_bytes());
    let keypair = Keypair::ed25519_from_bytes(secret).expect("any 32 bytes are a private key");
    let peer = PeerId::try_from(keypair.public()).expect("an ed25519 key");
    (Ed25519::try_from(&keypair).expect("an ed25519 key"), peer)
}
