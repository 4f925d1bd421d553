//! A few peers that publish, restart and drop tombstones, while messages between them are lost, repeated or delayed. The
//! cluster knows every state that each origin ever had, and checks the replicas against these states.

use std::collections::BTreeMap;

use bytes::Bytes;
use gossip::{
    ApplyError, ApplyOutcome, EntryKey, Epoch, Interval, LocalOrigin, OriginId, PartialInterval, PeerId, Replica,
    ReplicaLimits, ReplicaResponse, StateHash, Version,
};
use proptest::prelude::*;
use proptest::sample::Index;

/// The live entries of one origin.
type Contents = BTreeMap<EntryKey, Bytes>;

/// Maximum number of parts in which a peer gets the state of one origin. No origin in these tests needs so many parts,
/// so a peer that reaches this number is in an endless loop.
pub(crate) const PARTS_MAX: usize = 1000;

/// A random step of a test. Peers are numbered from 0.
#[derive(Debug, Clone)]
pub(crate) enum ReplicaStep {
    /// A peer writes to some keys. A key is a number below 8.
    Publish { peer: usize, changes: Vec<(u8, Option<u8>)> },
    /// One of the intervals that were sent before arrives at a peer, again or for the first time.
    Deliver { interval: Index, to: usize },
    /// Peer `to` asks peer `from` for missing changes, and gets at most `parts_max` parts of each origin.
    Ask { to: usize, from: usize, budget_bytes: usize, parts_max: usize },
    /// Peer `at` drops the tombstones of peer `of` in the oldest `percent` % of its versions.
    Collect { at: usize, of: usize, percent: u64 },
    /// A peer restarts with the same id and the next epoch. It loses everything else.
    Restart { peer: usize },
}

/// Random steps with this number of peers.
pub(crate) fn steps(peers: usize, len: usize) -> impl Strategy<Value = Vec<ReplicaStep>> {
    let peer = 0..peers;
    let change = (0..8u8, prop::option::weighted(0.6, 0..3u8));
    let changes = prop::collection::vec(change, 1..6);
    let budget = prop_oneof![3 => 1..200usize, 1 => Just(usize::MAX)];
    let step = prop_oneof![
        6 => (peer.clone(), changes).prop_map(|(peer, changes)| ReplicaStep::Publish { peer, changes }),
        6 => (any::<Index>(), peer.clone())
            .prop_map(|(interval, to)| ReplicaStep::Deliver { interval, to }),
        6 => (peer.clone(), peer.clone(), budget, 1..4usize).prop_map(
            |(to, from, budget_bytes, parts_max)| ReplicaStep::Ask { to, from, budget_bytes, parts_max }
        ),
        2 => (peer.clone(), peer.clone(), 0..=100u64)
            .prop_map(|(at, of, percent)| ReplicaStep::Collect { at, of, percent }),
        1 => peer.prop_map(|peer| ReplicaStep::Restart { peer }),
    ];
    prop::collection::vec(step, 0..len)
}

pub(crate) struct ReplicaCluster {
    locals: Vec<LocalOrigin>,
    pub(crate) replicas: Vec<Replica>,
    /// Intervals of which only some parts have arrived. The key contains the receiving peer and the peer that wrote the
    /// interval.
    unfinished: BTreeMap<(usize, PeerId), PartialInterval>,
    /// All complete intervals that were sent.
    pub(crate) sent: Vec<Interval>,
    /// Every state that each origin ever had. The state hash is added when a replica holds the state for the first time.
    states: BTreeMap<(OriginId, Version), (Contents, Option<StateHash>)>,
}

impl ReplicaCluster {
    pub(crate) fn new(peers: usize) -> ReplicaCluster {
        let origins = (0..peers).map(|peer| OriginId { peer: peer_id(peer), epoch: Epoch(1) });
        ReplicaCluster {
            locals: origins.map(|id| LocalOrigin::new(id, ReplicaLimits::default())).collect(),
            replicas: (0..peers).map(empty_replica).collect(),
            unfinished: BTreeMap::new(),
            sent: Vec::new(),
            states: BTreeMap::new(),
        }
    }

    pub(crate) fn run(steps: &[ReplicaStep], peers: usize) -> ReplicaCluster {
        let mut world = ReplicaCluster::new(peers);
        for step in steps {
            world.step(step);
        }
        world
    }

    fn step(&mut self, step: &ReplicaStep) {
        match step {
            ReplicaStep::Publish { peer, changes } => self.publish(*peer, changes),
            ReplicaStep::Deliver { interval, to } if !self.sent.is_empty() => {
                let interval = interval.get(&self.sent).clone();
                self.apply(*to, &interval);
            }
            ReplicaStep::Deliver { .. } => {}
            ReplicaStep::Ask { to, from, budget_bytes, parts_max } => {
                self.ask_for_all(*to, *from, *budget_bytes, *parts_max);
            }
            ReplicaStep::Collect { at, of, percent } => {
                let peer = peer_id(*of);
                let version = self.replicas[*at].position(peer).version;
                self.replicas[*at].collect(peer, Version(version.0 * percent / 100));
                self.check(*at);
            }
            ReplicaStep::Restart { peer } => self.restart(*peer),
        }
    }

    pub(crate) fn publish(&mut self, peer: usize, changes: &[(u8, Option<u8>)]) {
        let changes = changes
            .iter()
            .map(|&(key, value)| (EntryKey::new(&[key]).unwrap(), value.map(|value| Bytes::from(vec![value; 20]))));
        let local = &mut self.locals[peer];
        let Some(interval) = local.publish(changes).unwrap() else {
            return;
        };
        let state = (local.id(), local.version());
        self.states.insert(state, (contents_of_local(local), None));
        self.replicas[peer].record(&interval).unwrap();
        self.sent.push(interval);
        self.check(peer);
    }

    fn restart(&mut self, peer: usize) {
        let OriginId { peer: id, epoch } = self.locals[peer].id();
        let origin = OriginId { peer: id, epoch: Epoch(epoch.0 + 1) };
        self.locals[peer] = LocalOrigin::new(origin, ReplicaLimits::default());
        self.replicas[peer] = empty_replica(peer);
        self.unfinished.retain(|(to, _), _| *to != peer);
    }

    /// Peer `to` asks peer `from` for missing changes, and gets at most `parts_max` parts of each origin.
    pub(crate) fn ask_for_all(&mut self, to: usize, from: usize, budget_bytes: usize, parts_max: usize) {
        let difference = self.replicas[to].difference(&self.replicas[from].digest());
        for position in difference.behind {
            for _ in 0..parts_max {
                if !self.ask(to, from, position.origin.peer, budget_bytes) {
                    break;
                }
            }
        }
    }

    /// One request and its response. Returns whether there is more to ask for.
    fn ask(&mut self, to: usize, from: usize, peer: PeerId, budget_bytes: usize) -> bool {
        let started = self.unfinished.remove(&(to, peer));
        let position = match &started {
            Some(parts) => parts.position(),
            None => self.replicas[to].position(peer),
        };
        let ReplicaResponse::Interval(part) = self.replicas[from].respond(&position, budget_bytes) else {
            return started.is_some(); // `from` holds an older state than the parts, so ask again without them
        };
        let mut parts = match started {
            Some(parts) if position.origin == part.origin() => parts,
            _ => PartialInterval::new(part.origin(), part.span().since, usize::MAX),
        };
        parts.push(part).unwrap();
        match parts.into_interval() {
            Ok(whole) => {
                self.apply(to, &whole);
                self.sent.push(whole);
                false
            }
            Err(parts) => {
                self.unfinished.insert((to, peer), parts);
                true
            }
        }
    }

    /// Applies a complete interval. Checks that the replica reports the changes correctly, and that it accepts the
    /// interval only with the right state hash.
    fn apply(&mut self, to: usize, interval: &Interval) {
        let (_, hash) = self.states[&(interval.origin(), interval.span().until)];
        let hash = hash.expect("the publishing peer has held this state");
        let replica = &mut self.replicas[to];
        let peer = interval.origin().peer;
        let before = replica.origin(peer).map(contents);
        refuses_for_another_state(replica, interval);
        match replica.apply_signed(interval, &hash) {
            Ok(ApplyOutcome::Replaced) => {}
            Ok(ApplyOutcome::Known) => assert_eq!(replica.origin(peer).map(contents), before),
            Ok(ApplyOutcome::Changed(changes)) => {
                let mut want = before.unwrap();
                for change in changes {
                    match &change.value {
                        Some(value) => want.insert(change.key.clone(), value.clone()),
                        None => want.remove(&change.key),
                    };
                }
                assert_eq!(replica.origin(peer).map(contents), Some(want));
            }
            Err(ApplyError::Gap { from, since }) => {
                let joins_on = from.origin == interval.origin() && from.version >= since;
                assert!(!joins_on, "gap at {from:?} before {interval:?}");
            }
            Err(ApplyError::LocalPeer(origin)) => assert_eq!(origin.peer, peer_id(to)),
            Err(error) => panic!("{error}: {interval:?}"),
        }
        self.check(to);
    }

    /// Checks that a replica holds only states that their origins had, and that it counts its contents correctly.
    fn check(&mut self, peer: usize) {
        let replica = &self.replicas[peer];
        let mut bytes = 0;
        for origin in replica.origins() {
            let state = (origin.id(), origin.version());
            let (want, hash) = self.states.get_mut(&state).expect("no origin had this state");
            assert_eq!(&contents(origin), want, "at {}", origin.version());
            assert_eq!(*hash.get_or_insert(origin.state_hash()), origin.state_hash());
            assert_eq!(origin.footprint().entries, want.len());
            bytes += origin.footprint().bytes;
        }
        assert_eq!(replica.bytes(), bytes);
    }

    /// All peers ask each other, round after round. Returns the number of the first round after which all peers hold the
    /// same state. The rounds are numbered from 0.
    pub(crate) fn converge(&mut self, budget_bytes: usize) -> Option<usize> {
        let peers = self.replicas.len();
        (0..=peers).find(|_| {
            for to in 0..peers {
                for from in 0..peers {
                    self.ask_for_all(to, from, budget_bytes, PARTS_MAX);
                }
            }
            let first = state(&self.replicas[0]);
            self.replicas.iter().all(|replica| state(replica) == first)
        })
    }

    /// The current state of every origin.
    pub(crate) fn said(&self) -> BTreeMap<OriginId, Contents> {
        self.locals.iter().map(|local| (local.id(), contents_of_local(local))).collect()
    }

    /// The state of every origin, as this peer holds it.
    pub(crate) fn held(&self, peer: usize) -> BTreeMap<OriginId, Contents> {
        self.replicas[peer].origins().map(|origin| (origin.id(), contents(origin))).collect()
    }
}

fn refuses_for_another_state(replica: &mut Replica, interval: &Interval) {
    let before = state(replica);
    match replica.apply_signed(interval, &StateHash::from_bytes([0; 32])) {
        Ok(ApplyOutcome::Changed(_) | ApplyOutcome::Replaced) => panic!("accepted with a wrong hash: {interval:?}"),
        Ok(ApplyOutcome::Known) | Err(_) => assert_eq!(state(replica), before),
    }
}

/// Everything that others can observe of a replica.
pub(crate) fn state(replica: &Replica) -> Vec<(OriginId, Version, StateHash)> {
    let origins = replica.origins();
    origins.map(|origin| (origin.id(), origin.version(), origin.state_hash())).collect()
}

pub(crate) fn peer_id(peer: usize) -> PeerId {
    PeerId::from_bytes([u8::try_from(peer).unwrap(); 32])
}

fn empty_replica(peer: usize) -> Replica {
    Replica::new(peer_id(peer), ReplicaLimits::default())
}

fn contents(origin: &gossip::OriginState) -> Contents {
    origin.iter().map(|(key, _, value)| (EntryKey::new(key).unwrap(), Bytes::copy_from_slice(value))).collect()
}

fn contents_of_local(local: &LocalOrigin) -> Contents {
    local.iter().map(|(key, value)| (key.clone(), value.clone())).collect()
}
