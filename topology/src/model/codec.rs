//! Encodes facts and metrics as CBOR (RFC 8949) and decodes them. Structs are maps with text keys. Unknown fields of newer peers are
//! skipped, and missing fields get defaults. A fact of an unknown kind is an error. The caller logs the error and skips the
//! fact.
//!
//! `ciborium` encodes facts, and `decoder` decodes them. A host encodes each of its facts once, but every peer decodes the
//! facts of all hosts, so decoding must be fast. ARCHITECTURE.md has the comparison with `ciborium`.
//! Frequent words, such as the names of fields, are replaced by the codes of a `dictionary`.

mod decoder;
mod dictionary;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::model::fact::Fact;
use crate::model::graph::FactChange;
use crate::model::key::FactKey;
use crate::model::metrics::{MetricBlock, TopMetrics};

/// Maximum length of an encoded fact, in bytes. Even a container with all labels and environment variables that the
/// probe keeps is much smaller.
pub const VALUE_BYTES_MAX: usize = 256 * 1024;

/// Why bytes could not be decoded as the expected fact.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The key is not that of a known kind of fact. An origin also has entries that are not facts.
    #[error("the key is not that of a fact")]
    UnknownKey,
    /// Longer than [`VALUE_BYTES_MAX`].
    #[error("fact has {0} bytes, the limit is {VALUE_BYTES_MAX}")]
    TooLong(usize),
    /// The bytes are not a fact of a known kind in CBOR.
    #[error("invalid fact: {0}")]
    Malformed(String),
    /// The fact was stored under the wrong key.
    #[error("the key is {key}, but the fact belongs to {value}")]
    WrongKey {
        /// Key it was stored under.
        key: String,
        /// Key that belongs to the fact.
        value: String,
    },
}

/// Encodes a fact as CBOR.
#[must_use]
pub fn encode(fact: &Fact) -> Vec<u8> {
    dictionary::shorten(&to_cbor(fact))
}

/// Decodes a fact that was stored under `key`.
///
/// # Errors
/// [`DecodeError`] if the bytes are too long, are not a fact, or are a fact with another key.
pub fn decode(key: &FactKey, bytes: &[u8]) -> Result<Fact, DecodeError> {
    let fact: Fact = from_cbor(bytes)?;
    let own = fact.key();
    if own == *key { Ok(fact) } else { Err(DecodeError::WrongKey { key: key.to_string(), value: own.to_string() }) }
}

/// Decodes a change of an origin: a key with its new value, or with `None` for a removal.
///
/// # Errors
/// [`DecodeError`] if the key is not that of a fact, or if [`decode`] refuses the value.
pub fn decode_change(key: &[u8], value: Option<&[u8]>) -> Result<FactChange, DecodeError> {
    let key = std::str::from_utf8(key).ok().and_then(|text| text.parse().ok()).ok_or(DecodeError::UnknownKey)?;
    match value {
        Some(value) => decode(&key, value).map(FactChange::put),
        None => Ok(FactChange::Remove(key)),
    }
}

/// Encodes a block of metrics as CBOR.
#[must_use]
pub fn encode_metrics(block: &MetricBlock) -> Vec<u8> {
    to_cbor(block)
}

/// Decodes a block of metrics.
///
/// # Errors
/// [`DecodeError`] if the bytes are too long, or are not a block of a known kind.
pub fn decode_metrics(bytes: &[u8]) -> Result<MetricBlock, DecodeError> {
    from_cbor(bytes)
}

/// Encodes the top entries of a host as CBOR.
#[must_use]
pub fn encode_top_metrics(top: &TopMetrics) -> Vec<u8> {
    to_cbor(top)
}

/// Decodes the top entries of a host.
///
/// # Errors
/// [`DecodeError`] if the bytes are too long or malformed.
pub fn decode_top_metrics(bytes: &[u8]) -> Result<TopMetrics, DecodeError> {
    from_cbor(bytes)
}

fn to_cbor(value: &impl Serialize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(256);
    ciborium::into_writer(value, &mut bytes).expect("the value is plain data, and writing to a Vec does not fail");
    bytes
}

fn from_cbor<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, DecodeError> {
    if bytes.len() > VALUE_BYTES_MAX {
        return Err(DecodeError::TooLong(bytes.len()));
    }
    decoder::from_slice(bytes).map_err(|error| DecodeError::Malformed(error.to_string()))
}

#[cfg(test)]
mod tests {
    use ciborium::{Value, cbor};

    use super::*;
    use crate::demo::synthetic::SyntheticHost;
    use crate::model::fact::{
        Container, ContainerState, Port, ProbeStatus, Protocol, SourceMode, SourceState, SourceStatus,
    };
    use crate::model::id::{ContainerId, Timestamp};
    use crate::model::metrics::MetricSummary;

    fn container() -> Fact {
        let mut container = Container::new(ContainerId::new("4f5e").expect("an id"));
        container.name = "web".into();
        container.state = ContainerState::Exited(137);
        container.env.insert("TOKEN".into(), None);
        container.networks.insert("app".into(), vec!["fd00::2".parse().expect("an address")]);
        Fact::Container(container)
    }

    /// Facts of every kind that is encoded as a map.
    fn facts() -> Vec<Fact> {
        let host = SyntheticHost::new(1, 2);
        let source = SourceStatus { state: SourceState::Off, mode: SourceMode::None, reason: "no daemon".into() };
        let status = Fact::Status(ProbeStatus::of([("docker".to_owned(), source)].into()));
        let mut facts: Vec<Fact> = host.facts().into_iter().chain([status, container()]).collect();
        facts.dedup_by_key(|fact| std::mem::discriminant(fact));
        facts
    }

    /// The fields of an encoded fact, so that a test can change them.
    fn fields(value: &mut Value) -> &mut Vec<(Value, Value)> {
        let kind = &mut value.as_map_mut().expect("a fact is a map of its kind")[0].1;
        kind.as_map_mut().expect("a fact's value is a map")
    }

    fn recode(fact: &Fact, change: impl Fn(&mut Vec<(Value, Value)>)) -> Vec<u8> {
        let mut value: Value = ciborium::from_reader(&*to_cbor(fact)).expect("CBOR");
        change(fields(&mut value));
        let mut bytes = Vec::new();
        ciborium::into_writer(&value, &mut bytes).expect("writing to a Vec does not fail");
        bytes
    }

    #[test]
    fn facts_are_the_same_after_encoding_and_decoding() {
        for fact in facts() {
            assert_eq!(decode(&fact.key(), &encode(&fact)), Ok(fact));
        }
    }

    #[test]
    fn metrics_are_the_same_after_encoding_and_decoding() {
        for block in SyntheticHost::new(1, 2).metrics(Timestamp(7)) {
            assert_eq!(decode_metrics(&encode_metrics(&block)), Ok(block));
        }
    }

    #[test]
    fn the_summary_of_a_large_host_has_at_most_32_bytes() {
        let at = Timestamp(1_800_000_000_000);
        let fact = Fact::Summary(MetricSummary { at, cpu: 10_000, memory_kib: u32::MAX.into(), load1: 500_000 });
        let bytes = encode(&fact);
        assert!(bytes.len() <= 32, "{} bytes", bytes.len());
        assert_eq!(decode(&FactKey::Summary, &bytes), Ok(fact));
    }

    #[test]
    fn fields_of_a_newer_peer_are_skipped() {
        for fact in facts() {
            let nested = cbor!({ "deep" => [1, 2, { "x" => null }] }).expect("CBOR");
            let newer = recode(&fact, |fields| fields.insert(0, ("from the future".into(), nested.clone())));
            assert_eq!(decode(&fact.key(), &newer), Ok(fact));
        }
    }

    #[test]
    fn fields_an_older_peer_does_not_send_get_defaults() {
        let older = recode(&container(), |fields| fields.retain(|(name, _)| name.as_text() == Some("id")));
        let id = ContainerId::new("4f5e").expect("an id");
        assert_eq!(decode(&FactKey::Container(id.clone()), &older), Ok(Fact::Container(Container::new(id))));
    }

    #[test]
    fn enum_values_that_only_newer_peers_know_become_unknown() {
        let mut known = Container::new(ContainerId::new("4f5e").expect("an id"));
        known.ports.push(Port { container_port: 443, protocol: Protocol::Udp, published: None });
        let words: [(&str, Value); 2] = [
            ("a name", "hibernating".into()),
            ("a name with a value", cbor!({ "hibernating" => { "since" => 0.5 } }).expect("CBOR")),
        ];
        for (name, word) in words {
            let newer = recode(&Fact::Container(known.clone()), |fields| {
                for (field, value) in fields {
                    match field.as_text() {
                        Some("state") => *value = word.clone(),
                        Some("ports") => {
                            value.as_array_mut().expect("a list")[0].as_map_mut().expect("a map")[1].1 = "quic".into();
                        }
                        _ => {}
                    }
                }
            });
            let Ok(Fact::Container(read)) = decode(&FactKey::Container(known.id.clone()), &newer) else {
                panic!("{name}")
            };
            assert_eq!((read.state, read.ports[0].protocol), (ContainerState::Unknown, Protocol::Other), "{name}");
        }
    }

    #[test]
    fn bytes_that_are_not_the_expected_fact_are_an_error() {
        let kind = cbor!({ "pod" => { "id" => 1 } }).expect("CBOR");
        let mut unknown = Vec::new();
        ciborium::into_writer(&kind, &mut unknown).expect("writing to a Vec does not fail");
        let deep = [vec![0x81; 5000], vec![0x00]].concat();
        let endless = [0x9f; 64];
        for bytes in [&unknown[..], &deep, &endless, &[], &[0xff]] {
            assert!(matches!(decode(&FactKey::Host, bytes), Err(DecodeError::Malformed(_))), "{bytes:02x?}");
        }
        let huge = vec![0; VALUE_BYTES_MAX + 1];
        assert_eq!(decode(&FactKey::Host, &huge), Err(DecodeError::TooLong(huge.len())));
        assert!(matches!(decode(&FactKey::Host, &encode(&container())), Err(DecodeError::WrongKey { .. })));
    }

    #[test]
    fn a_fact_is_decoded_with_and_without_the_codes_of_the_dictionary() {
        for fact in facts() {
            assert!(encode(&fact).len() < to_cbor(&fact).len());
            assert_eq!(decode(&fact.key(), &to_cbor(&fact)), Ok(fact));
        }
    }

    #[test]
    fn truncated_facts_and_facts_with_extra_bytes_are_errors() {
        for fact in facts() {
            let mut bytes = encode(&fact);
            for end in 0..bytes.len() {
                assert!(decode(&fact.key(), &bytes[..end]).is_err(), "cut at {end}");
            }
            bytes.push(0xf6);
            assert!(matches!(decode(&fact.key(), &bytes), Err(DecodeError::Malformed(_))));
        }
    }

    #[test]
    fn ciborium_never_decodes_damaged_bytes_to_another_fact() {
        for fact in facts() {
            let bytes = to_cbor(&fact);
            for at in 0..bytes.len() {
                for mask in [0x01, 0x20, 0x40, 0x80, 0xe0, 0xff] {
                    let mut damaged = bytes.clone();
                    damaged[at] ^= mask;
                    let Ok(read) = decode(&fact.key(), &damaged) else { continue };
                    // `ciborium` also fails if an unknown field has invalid text. Our decoder skips the field.
                    let Ok(other) = ciborium::from_reader::<Fact, _>(&*damaged) else { continue };
                    assert_eq!(other, read, "byte {at} of {}, {mask:#x}", fact.key());
                }
            }
        }
    }
}
