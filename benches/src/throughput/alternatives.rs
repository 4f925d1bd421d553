//! Baselines for the merge benchmark: the merge alone, and simpler ways to process the same keys and values. They get the bytes after
//! decompression, check no signature, decode no fact and find no edge.

use std::collections::HashMap;
use std::hint::black_box;
use std::time::Instant;

use crdts::CmRDT as _;
use gossip::{EntryChange, Interval, PeerId, Replica, ReplicaLimits};
use sha2::{Digest as _, Sha256};

use super::workload::{Round, keys_and_values};
use super::{Measurement, Stage, Workload, heap, time_stages};
use crate::origins;
use crate::whole_state::CrdtMapState;

/// A way to process the keys and values of a workload without the rest of a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Alternative {
    /// Applies each interval as an operation to the [`Replica`] of scope. The replica also hashes each new entry.
    Replica,
    /// The same, but the clock stops during these hashes. Only the signatures need them, and the other maps compute none.
    ReplicaWithoutHash,
    /// Applies each change as an operation to a `Map` of the `crdts` crate. It resolves conflicts with vector clocks.
    CrdtsMap,
    /// Stores each change in the standard library's `HashMap`. The last change wins, whatever its version is.
    HashMap,
    /// Hashes the bytes once with SHA-256.
    Sha256,
    /// Hashes the bytes once with BLAKE3, which peers use. This is the limit for a peer that checks all that it receives.
    Blake3,
    /// Copies the bytes once. This is the limit for any program.
    Memcpy,
}

impl Alternative {
    /// The alternatives that store the entries.
    pub const STORES: [Alternative; 4] = [Self::Replica, Self::ReplicaWithoutHash, Self::CrdtsMap, Self::HashMap];

    /// The alternatives that only read the bytes.
    pub const READERS: [Alternative; 3] = [Self::Sha256, Self::Blake3, Self::Memcpy];

    /// The name in the table.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["scope", "unhashed", "crdts::Map", "HashMap", "SHA-256", "BLAKE3", "memcpy"][self as usize]
    }

    /// Measures one pass through a workload.
    #[must_use]
    pub fn measure(self, workload: &Workload) -> Measurement {
        match self {
            Alternative::Replica => {
                let replica = Replica::new(origins::reader(), ReplicaLimits::default());
                measure_store(workload, replica, Replica::apply)
            }
            Alternative::ReplicaWithoutHash => {
                let mut replica = Replica::new(origins::reader(), ReplicaLimits::default());
                let measured = prepare(workload, &mut replica, Replica::apply);
                let stages = time_stages(|| measured.into_iter().for_each(|interval| replica.apply(interval)));
                Measurement { time: stages[Stage::Apply as usize] / workload.rounds(), ..Measurement::default() }
            }
            Alternative::CrdtsMap => {
                measure_store(workload, CrdtMapState::default(), |map, interval| map.write(&interval))
            }
            Alternative::HashMap => {
                measure_store(workload, PlainMaps::new(), |maps, interval| write_to_hash_map(maps, &interval))
            }
            Alternative::Sha256 => measure_bytes(workload, |bytes, _| _ = black_box(Sha256::digest(bytes))),
            Alternative::Blake3 => measure_bytes(workload, |bytes, _| _ = black_box(blake3::hash(bytes))),
            Alternative::Memcpy => measure_bytes(workload, |bytes, copy| black_box(copy).copy_from_slice(bytes)),
        }
    }
}

type PlainMaps = HashMap<PeerId, HashMap<Box<[u8]>, Box<[u8]>>>;

fn write_to_hash_map(maps: &mut PlainMaps, interval: &Interval) {
    let map = maps.entry(interval.origin().peer).or_default();
    for EntryChange { key, value, .. } in interval.changes() {
        match value {
            Some(value) => map.insert(key.as_bytes().into(), value[..].into()),
            None => map.remove(key.as_bytes()),
        };
    }
}

/// Gives a store its initial state, and returns its own copy of the measured intervals. The copy shares the bytes.
fn prepare<S>(workload: &Workload, store: &mut S, write: impl Fn(&mut S, Interval)) -> Vec<Interval> {
    intervals(&workload.before).for_each(|interval| write(store, interval.clone()));
    intervals(&workload.measured).cloned().collect()
}

fn measure_store<S>(workload: &Workload, mut store: S, write: impl Fn(&mut S, Interval)) -> Measurement {
    let measured = prepare(workload, &mut store, &write);
    let start = Instant::now();
    measured.into_iter().for_each(|interval| write(&mut store, interval));
    let time = start.elapsed() / workload.rounds();
    Measurement { time, bytes_per_host: heap::bytes_per_host(store, workload.hosts), ..Measurement::default() }
}

/// Calls `read` with the keys and values of each interval, and with a buffer of the same length.
fn measure_bytes(workload: &Workload, read: impl Fn(&[u8], &mut [u8])) -> Measurement {
    let bytes_of = |interval| keys_and_values(interval).collect::<Vec<_>>().concat();
    let plain: Vec<Vec<u8>> = intervals(&workload.measured).map(bytes_of).collect();
    let mut buffers = plain.clone();
    let start = Instant::now();
    plain.iter().zip(&mut buffers).for_each(|(bytes, buffer)| read(bytes, buffer));
    Measurement { time: start.elapsed() / workload.rounds(), ..Measurement::default() }
}

fn intervals(rounds: &[Round]) -> impl Iterator<Item = &Interval> {
    rounds.iter().flat_map(|round| &round.intervals)
}
