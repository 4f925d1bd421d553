//! Tests with real keys and tokens.

use access::{AccessTokenId, Delegation, Issuer, Role, SignedRequest, TokenClaims, TokenKey};
use diagnosis::{Cause, Kind, Severity};
use proptest::prelude::*;
use topology::{HostId, Timestamp};

use super::*;

const DAY_MS: u64 = 86_400_000;
const CAUSE: Cause = Cause { kind: Kind::CrashLoop, severity: Severity::Critical };

fn day(number: u64) -> Timestamp {
    Timestamp((20_000 + number) * DAY_MS)
}

fn host_key(number: u8) -> Keypair {
    Keypair::ed25519_from_bytes([number; 32]).unwrap()
}

fn host(number: u8) -> HostId {
    HostId::new(&host_key(number).public().to_peer_id().to_base58()).unwrap()
}

fn operator(generation: u8) -> TokenKey {
    TokenKey::new(&[generation + 1; 32], Issuer::Operator { mesh: [generation; 16] })
}

/// Trusts the operator key of a generation, and knows the earlier ones.
fn trust(generation: u8) -> Trust {
    let key = |generation| ([generation; 16], operator(generation).public());
    Trust::of_mesh(vec![key(generation)], (0..generation).map(key).collect())
}

fn joined(generation: u8, at: Timestamp) -> Settings {
    Settings::restore(trust(generation), StoredSettings::default(), at)
}

fn silence(subject: &str, at: Timestamp) -> Write {
    Write { at, subject: subject.to_owned(), decision: Decision::Silence { cause: CAUSE, until: None } }
}

fn removal(number: u8, at: Timestamp) -> Write {
    Write { at, subject: host(number).to_string(), decision: Decision::RemoveHost }
}

fn by_host(number: u8, write: &Write) -> Entry {
    Entry::signed_by_host(write.request(&host(number)), "root".to_owned(), &host_key(number))
}

/// A login from the first operator key, which expires on day 10.
fn by_login(role: Role, write: &Write) -> Entry {
    let expires = jiff::Timestamp::from_millisecond(day(10).0.cast_signed()).unwrap();
    let login = Delegation::new(&operator(0), TokenClaims::new(AccessTokenId(1), role, expires), [9; 32]);
    let request = write.request(&host(1));
    let proof = TokenClaims::proof(AccessTokenId(1), role, host(1).as_str(), SignedRequest::new("n", "POST", &request));
    Entry { signature: Signature::Operator(login.sign(&proof)), request }
}

fn subjects(settings: &Settings) -> Vec<(String, Option<HostId>)> {
    settings.silences().into_iter().map(|silence| (silence.subject, silence.host)).collect()
}

#[test]
fn a_write_survives_its_request() {
    let maintenance = Decision::Maintenance { from: day(3), until: day(4), reason: "new disk & RAM".to_owned() };
    let timed = Decision::Silence { cause: CAUSE, until: Some(day(2)) };
    for decision in [maintenance, timed, Decision::EndSilence, Decision::Dismiss(CAUSE), Decision::RemoveHost] {
        let write = Write { at: Timestamp(day(1).0 + 1), subject: "https://a/?b=c".to_owned(), decision };
        assert_eq!(Write::parse(&write.request(&host(1))), Ok((host(1), write)));
    }
}

#[test]
fn a_host_speaks_only_for_itself() {
    let mut settings = joined(0, day(0));
    let mut learn = |entry| settings.learn(entry, |_| false, day(1));
    let claims_to_be_2 =
        Entry { request: silence("db", day(1)).request(&host(2)), ..by_host(1, &silence("db", day(1))) };
    let other_subject =
        Entry { request: silence("api", day(1)).request(&host(1)), ..by_login(Role::Host, &silence("db", day(1))) };
    let as_service = Entry { signature: Signature::Service("eve".to_owned()), ..by_host(1, &silence("db", day(1))) };
    for forged in [
        claims_to_be_2,
        other_subject,
        as_service,
        by_login(Role::Logs, &silence("db", day(1))),
        by_host(1, &removal(2, day(1))),
    ] {
        assert!(matches!(learn(forged.clone()), Err(SettingsError::Entry(_))), "{forged:?}");
    }
    learn(by_host(1, &silence("db", day(1)))).unwrap();
    learn(by_host(1, &removal(1, day(1)))).unwrap();
    assert_eq!(subjects(&settings), [("db".to_owned(), Some(host(1)))]);
    assert_eq!([1, 2].map(|number| settings.removed_at(&host(number), day(1))), [Some(day(1)), None]);
}

#[test]
fn without_an_operator_key_any_host_removes_another() {
    let mut settings = Settings::restore(Trust::of_mesh(Vec::new(), Vec::new()), StoredSettings::default(), day(0));
    assert_eq!(settings.write(by_host(1, &removal(2, day(1))), day(1)), Ok(true));
    assert_eq!(settings.removed_at(&host(2), day(1)), Some(day(1)));
}

#[test]
fn a_peer_that_joins_later_accepts_what_an_expired_revoked_or_replaced_key_has_signed() {
    let entry = by_login(Role::Lifecycle, &silence("db", day(1)));
    for (generation, is_revoked) in [(0, false), (0, true), (2, true)] {
        let mut late = joined(generation, day(20));
        late.learn(entry.clone(), |_| is_revoked, day(20)).unwrap();
        let restarted = Settings::restore(trust(generation), late.stored(day(21)), day(22));
        assert_eq!(subjects(&restarted), [("db".to_owned(), None)], "generation {generation}");
    }
    let after_expiry = by_login(Role::Lifecycle, &silence("db", day(11)));
    assert!(joined(0, day(20)).learn(after_expiry, |_| false, day(20)).is_err());
}

#[test]
fn a_peer_that_was_there_refuses_a_backdated_entry_of_a_revoked_or_replaced_key() {
    for (generation, is_revoked) in [(0, true), (1, false)] {
        let mut settings = Settings::restore(trust(generation), joined(0, day(0)).stored(day(5)), day(6));
        let backdated = by_login(Role::Lifecycle, &silence("db", day(1)));
        assert_eq!(settings.learn(backdated, |_| is_revoked, day(7)), Err(SettingsError::Revoked));
    }
}

#[test]
fn a_removal_is_kept_until_no_copy_can_bring_its_setting_back() {
    let planned = |at, until| Write {
        at,
        subject: "db".to_owned(),
        decision: Decision::Maintenance { from: day(80), until, reason: String::new() },
    };
    let mut away = joined(0, day(0));
    away.write(by_host(1, &planned(day(1), day(100))), day(1)).unwrap();
    let stored = || away.stored(day(2));
    let mut present = Settings::restore(trust(0), stored(), day(2));
    present.write(by_host(1, &planned(day(3), day(80))), day(3)).unwrap();

    let returned = Settings::restore(trust(0), stored(), day(91));
    present.expire(day(91));
    let old = returned.entries().next().unwrap().clone();
    assert_eq!(present.learn(old, |_| false, day(91)), Err(SettingsError::Outdated));
    assert_eq!(Settings::restore(trust(0), stored(), day(92)).entries().count(), 0);
    assert!(present.expire(day(170)) && present.entries().count() == 0);
}

#[test]
fn a_host_that_writes_many_entries_displaces_only_its_own_past_ones() {
    let mut settings = joined(0, day(0));
    settings.write(by_login(Role::Lifecycle, &silence("db", day(0))), day(0)).unwrap();
    for number in 0..100 {
        settings.write(by_host(1, &silence(&number.to_string(), Timestamp(day(1).0 + number))), day(2)).unwrap();
    }
    assert_eq!((settings.entries().count(), &subjects(&settings)[0]), (65, &("db".to_owned(), None)));

    let lasting = |number: u64| Write {
        decision: Decision::Silence { cause: CAUSE, until: Some(day(9)) },
        ..silence(&format!("new {number}"), day(3))
    };
    let results = Vec::from_iter((0..65).map(|number| settings.write(by_host(1, &lasting(number)), day(3))));
    assert_eq!((&results[63], &results[64]), (&Ok(false), &Err(SettingsError::Full(64))));
}

#[test]
fn invented_hosts_cannot_fill_the_settings_with_entries_of_the_far_future() {
    let mut settings = joined(0, day(0));
    for (writer, number) in (10..42).flat_map(|writer| (0..64).map(move |number| (writer, number))) {
        settings.learn(by_host(writer, &silence(&number.to_string(), day(99_999))), |_| false, day(1)).unwrap();
    }
    assert_eq!(settings.write(by_host(1, &silence("db", day(1))), day(1)), Ok(false));
    assert_eq!(settings.entries().count(), 2048);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn any_order_and_any_repetition_give_the_same_settings(
        writes in prop::collection::vec((1..3_u8, 0..2_u8, 1..4_u64, any::<bool>()), 1..8),
        order in prop::collection::vec(any::<prop::sample::Index>(), 16),
    ) {
        let entry = |&(writer, subject, at, is_end): &(u8, u8, u64, bool)| {
            let write = silence(&subject.to_string(), day(at));
            by_host(writer, &if is_end { Write { decision: Decision::EndSilence, ..write } } else { write })
        };
        let entries = Vec::from_iter(writes.iter().map(entry));
        let merged = |entries: Vec<&Entry>| {
            let mut settings = joined(0, day(0));
            entries.into_iter().for_each(|entry| drop(settings.learn(entry.clone(), |_| false, day(5))));
            Vec::from_iter(settings.entries().cloned())
        };
        let shuffled = order.iter().map(|index| index.get(&entries)).chain(entries.iter().rev());
        prop_assert_eq!(merged(entries.iter().collect()), merged(shuffled.collect()));
    }
}
