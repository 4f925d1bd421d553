//! Decodes any bytes as a fact under any key. The result must be a fact of that key or an error. A decoded fact must be the
//! same after encoding and decoding, unless the encoded fact exceeds the size limit.
//!
//! An input is the text of a key, a line feed and the value. A fuzzer can hardly guess the names of fields, so there is a
//! second form: a NUL byte, the number of a sample fact, and edits of its value. Each edit is a position (two bytes,
//! little-endian) and the new byte at that position.
#![no_main]

use std::sync::LazyLock;

use libfuzzer_sys::fuzz_target;
use topology::demo::synthetic::SyntheticHost;
use topology::model::codec::{VALUE_BYTES_MAX, decode, encode};
use topology::model::fact::Fact;
use topology::model::metrics::MetricSummary;
use topology::{FactKey, Timestamp};

/// One fact of each kind that a synthetic host has.
static SAMPLES: LazyLock<Vec<(FactKey, Vec<u8>)>> = LazyLock::new(|| {
    let host = SyntheticHost::new(0, 2);
    let mut facts = host.facts();
    facts.dedup_by_key(|fact| std::mem::discriminant(fact));
    facts.push(Fact::Summary(MetricSummary { at: Timestamp(1_000_000_000_000), ..MetricSummary::default() }));
    facts.iter().map(|fact| (fact.key(), encode(fact))).collect()
});

fuzz_target!(|input: &[u8]| {
    match input {
        [0, number, edits @ ..] => {
            let (key, value) = &SAMPLES[usize::from(*number) % SAMPLES.len()];
            check(key, &edited(value, edits));
        }
        _ => {
            let Some(end) = input.iter().position(|byte| *byte == b'\n') else {
                return;
            };
            let key = std::str::from_utf8(&input[..end]).ok().and_then(|text| text.parse().ok());
            if let Some(key) = key {
                check(&key, &input[end + 1..]);
            }
        }
    }
});

fn edited(value: &[u8], edits: &[u8]) -> Vec<u8> {
    let mut value = value.to_vec();
    for &[low, high, byte] in edits.as_chunks().0 {
        let at = usize::from(u16::from_le_bytes([low, high])) % value.len();
        value[at] = byte;
    }
    value
}

fn check(key: &FactKey, value: &[u8]) {
    assert_eq!(key.to_string().parse().as_ref(), Ok(key));
    let Ok(fact) = decode(key, value) else {
        return;
    };
    assert_eq!(fact.key(), *key);
    let again = encode(&fact);
    // The encoded fact also contains the fields that the input lacks, so it can exceed the limit.
    if again.len() <= VALUE_BYTES_MAX {
        assert_eq!(decode(key, &again), Ok(fact));
    }
}
