//! The entries of a host as bytes. An entry is a key and a value, and an empty value removes the key. Facts have the keys and values
//! of [`topology::model::codec`]. Two further keys hold the liveness and the clock offset.

use topology::cluster::{ClusterWriter, HostEntry};
use topology::model::codec;
use topology::model::fact::{Fact, Host};
use topology::model::graph::FactChange;
use topology::{ClockOffset, FactKey, HostId, HostLiveness, Timestamp};

use crate::bytes::{Reader, put_bytes, put_number, put_signed};

const LIFE: &[u8] = b"life";
const CLOCK: &[u8] = b"clock";

/// A key and its value.
pub(super) type Entry<'a> = (&'a [u8], &'a [u8]);

/// Appends the current values of some facts of the graph.
pub(super) fn put_facts<'a>(bytes: &mut Vec<u8>, host: &HostEntry, keys: impl IntoIterator<Item = &'a FactKey>) {
    keys.into_iter().for_each(|key| put_fact(bytes, key, host.graph.fact(key).as_ref()));
}

/// Appends the summary, the liveness and the clock offset, except those that `earlier` has too.
pub(super) fn put_condition(bytes: &mut Vec<u8>, host: &HostEntry, earlier: Option<&HostEntry>) {
    if earlier.is_none_or(|earlier| earlier.summary != host.summary) {
        put_fact(bytes, &FactKey::Summary, host.summary.map(Fact::Summary).as_ref());
    }
    if earlier.is_none_or(|earlier| earlier.life != host.life) {
        put_entry(bytes, (LIFE, &encode_life(host.life)));
    }
    if earlier.is_none_or(|earlier| earlier.clock != host.clock) {
        let mut value = Vec::new();
        put_signed(&mut value, host.clock.ahead_ms);
        put_entry(bytes, (CLOCK, &value));
    }
}

/// The entries of a host of which only the name is known.
pub(super) fn of_unknown_host(name: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    put_fact(&mut bytes, &FactKey::Host, Some(&Fact::Host(Host { name: name.into(), ..Host::default() })));
    put_entry(&mut bytes, (LIFE, &encode_life(HostLiveness::Unknown)));
    bytes
}

/// The entries in `bytes`, up to the first malformed one.
pub(super) fn read(bytes: &[u8]) -> impl Iterator<Item = Entry<'_>> {
    let mut reader = Reader(bytes);
    std::iter::from_fn(move || Some((reader.bytes()?, reader.bytes()?)))
}

/// Decodes entries, and applies them to their hosts. An entry that cannot be decoded removes its key. `entries_of` runs on the thread
/// that changes a host, so only the entries of a few hosts are in memory at once.
pub(super) fn apply<'a>(
    writer: &mut ClusterWriter,
    hosts: &[&HostId],
    entries_of: impl Fn(&HostId) -> Vec<Entry<'a>> + Sync,
) {
    let mut conditions = vec![(None, None); hosts.len()];
    let sources = hosts.iter().zip(&mut conditions).map(|(host, condition)| (*host, (*host, condition))).collect();
    writer.apply_all(sources, |(host, condition)| {
        let entries = entries_of(host);
        let value = |key| entries.iter().find(|(other, _)| *other == key).map(|(_, value)| *value);
        *condition = (value(LIFE), value(CLOCK));
        entries.into_iter().filter_map(decode)
    });
    for (host, (life, clock)) in hosts.iter().zip(conditions) {
        if let Some(life) = life {
            writer.set_life(host, decode_life(life).unwrap_or_default());
        }
        if let Some(clock) = clock {
            writer.set_clock(host, ClockOffset { ahead_ms: Reader(clock).signed().unwrap_or(0) });
        }
    }
}

fn decode((key, value): Entry<'_>) -> Option<FactChange> {
    let change = codec::decode_change(key, (!value.is_empty()).then_some(value));
    change.or_else(|_| codec::decode_change(key, None)).ok()
}

fn put_fact(bytes: &mut Vec<u8>, key: &FactKey, fact: Option<&Fact>) {
    put_entry(bytes, (key.to_string().as_bytes(), &fact.map_or_default(codec::encode)));
}

fn put_entry(bytes: &mut Vec<u8>, (key, value): Entry<'_>) {
    put_bytes(bytes, key);
    put_bytes(bytes, value);
}

fn encode_life(life: HostLiveness) -> Vec<u8> {
    let (state, since) = match life {
        HostLiveness::Live => return Vec::new(),
        HostLiveness::Suspect { since } => (1, since),
        HostLiveness::Gone { since } => (2, since),
        HostLiveness::Unknown => (3, Timestamp(0)),
    };
    let mut value = vec![state];
    put_number(&mut value, since.0);
    value
}

fn decode_life(value: &[u8]) -> Option<HostLiveness> {
    let (state, since) = value.split_first()?;
    let since = Timestamp(Reader(since).number()?);
    Some(match state {
        1 => HostLiveness::Suspect { since },
        2 => HostLiveness::Gone { since },
        _ => HostLiveness::Unknown,
    })
}
