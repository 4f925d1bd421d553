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

fn check(text: &str, host: Option<&str>, at: Timestamp) -> Write {
    let check: GivenCheck = text.parse().unwrap();
    let subject = check.url().to_string();
    Write { at, subject, decision: Decision::AddCheck(SharedCheck { check, host: host.map(str::to_owned) }) }
}

fn check_removal(url: &str, at: Timestamp) -> Write {
    Write { at, subject: url.to_owned(), decision: Decision::RemoveCheck }
}

fn alert(rule: &str, at: Timestamp) -> Write {
    Write { at, subject: rule.to_owned(), decision: Decision::AddAlert(rule.parse().unwrap()) }
}

fn checks(settings: &Settings) -> Vec<(String, Option<HostId>)> {
    settings.watched().checks.into_iter().map(|check| (check.value.site_url(), check.only_on)).collect()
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
fn a_check_or_an_alert_survives_its_request() {
    let site = |choice| Write { at: day(1), subject: "a/api".to_owned(), decision: Decision::ChooseSite(choice) };
    for write in [
        check("https://a/?b=c&d name=shop status=204 max-time=1.5s text=all good & well", Some("web1"), day(1)),
        check_removal("https://a", day(1)),
        alert("disk > 85% for 10m", day(1)),
        site(None),
        site(Some(SiteChoice::Off)),
        site(Some(SiteChoice::Path("/api/health".to_owned()))),
    ] {
        assert_eq!(Write::parse(&write.request(&host(1))), Ok((host(1), write)));
    }
}

#[test]
fn a_check_on_loopback_names_its_host_and_needs_the_role_host() {
    let mut settings = joined(0, day(0));
    let mut learn =
        |role, host| settings.learn(by_login(role, &check("http://localhost:2019", host, day(1))), |_| false, day(1));
    assert_eq!(learn(Role::Host, None), Err(EntryError::Write(InvalidWrite::NeedsHost).into()));
    assert_eq!(learn(Role::Exec, Some("web1")), Err(EntryError::NeedsOperator.into()));
    assert_eq!([learn(Role::Host, Some("web1")), learn(Role::Host, Some("web2"))], [Ok(()), Ok(())]);
    let want = ["web1", "web2"].map(|host| (format!("http://localhost:2019#{host}"), None));
    assert_eq!(checks(&settings), want);
}

#[test]
fn a_captured_host_can_neither_remove_nor_displace_a_check() {
    let mut settings = Settings::restore(trust(0).on_host(host(1), [0; 16]), StoredSettings::default(), day(0));
    settings.write(by_login(Role::Lifecycle, &check("https://all", None, day(1))), day(1)).unwrap();
    settings.write(by_host(1, &check("https://own", None, day(1))), day(1)).unwrap();
    for url in ["https://all", "https://own"] {
        settings.learn(by_host(2, &check_removal(url, day(2))), |_| false, day(2)).unwrap();
    }
    for (writer, number) in (10..15).flat_map(|writer| (0..500).map(move |number| (writer, number))) {
        let _ = settings.learn(by_host(writer, &silence(&number.to_string(), day(9999 - number))), |_| false, day(2));
    }
    assert_eq!(checks(&settings), [("https://all".to_owned(), None), ("https://own".to_owned(), Some(host(1)))]);
}

#[test]
fn a_check_lasts_until_it_is_removed_and_never_returns() {
    let own = || trust(0).on_host(host(1), [0; 16]);
    let mut settings = Settings::restore(own(), StoredSettings::default(), day(0));
    settings.write(by_login(Role::Lifecycle, &check("https://all", None, day(1))), day(1)).unwrap();
    for url in ["https://kept", "https://removed"] {
        settings.write(by_host(1, &check(url, None, day(1))), day(1)).unwrap();
    }
    settings.write(by_login(Role::Lifecycle, &check_removal("https://removed", day(2))), day(2)).unwrap();
    settings.expire(day(1000));
    let kept = ("https://kept".to_owned(), Some(host(1)));
    assert_eq!(checks(&settings), [("https://all".to_owned(), None), kept.clone()]);

    let mut after_long_absence = Settings::restore(own(), settings.stored(day(1000)), day(1100));
    assert_eq!(checks(&after_long_absence), checks(&settings));
    for number in 0..1100 {
        let silence = silence(&number.to_string(), Timestamp(day(9).0 + number));
        after_long_absence.learn(by_login(Role::Lifecycle, &silence), |_| false, day(10)).unwrap();
    }
    let replayed = by_login(Role::Lifecycle, &check("https://removed", None, day(1)));
    assert_eq!(after_long_absence.learn(replayed, |_| false, day(1100)), Err(SettingsError::Outdated));

    let in_other_mesh = Settings::restore(Trust::default(), settings.stored(day(1000)), day(1000));
    assert_eq!((checks(&in_other_mesh), in_other_mesh.discarded()), (vec![kept], 1));
}

#[test]
fn the_checks_of_a_single_host_disappear_with_it() {
    let mut settings = Settings::restore(trust(0).on_host(host(1), [0; 16]), StoredSettings::default(), day(0));
    let entries = [1, 2, 3].map(|number| by_host(number, &check("https://a", None, day(1))));
    entries.iter().for_each(|entry| settings.learn(entry.clone(), |_| false, day(1)).unwrap());
    assert_eq!(Vec::from_iter(settings.relayed()), [&entries[0]]);
    assert!(settings.forget_absent(|other| *other == host(2)));
    assert!(settings.entries().count() == 2 && settings.entries().all(|entry| *entry != entries[2]));
}

#[test]
fn the_number_of_alerts_is_limited_but_both_sides_of_a_partition_keep_theirs() {
    let mut settings = joined(0, day(0));
    let entry = |number| by_host(1, &alert(&format!("load > {number} for 1m"), day(1)));
    (0..64).for_each(|number| assert_eq!(settings.write(entry(number), day(1)), Ok(false)));
    assert_eq!(settings.write(entry(64), day(1)), Err(SettingsError::TooMany(64, "alerts")));
    assert_eq!(settings.learn(entry(64), |_| false, day(1)), Ok(()));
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
fn a_peer_that_has_run_alone_or_in_another_mesh_joins_like_a_new_one() {
    let mut of_other_mesh = Settings::restore(trust(0).on_host(host(1), [7; 16]), StoredSettings::default(), day(0));
    of_other_mesh.note_membership();
    for before in [joined(0, day(0)), of_other_mesh] {
        let mut settings = Settings::restore(trust(1), before.stored(day(20)), day(20));
        assert_eq!(
            settings.learn(by_login(Role::Lifecycle, &alert("load > 1 for 1m", day(1))), |_| true, day(20)),
            Ok(())
        );
    }
}

#[test]
fn a_peer_that_was_there_refuses_a_backdated_entry_of_a_revoked_or_replaced_key() {
    for (generation, is_revoked) in [(0, true), (1, false)] {
        let mut member = joined(0, day(0));
        member.note_membership();
        let mut settings = Settings::restore(trust(generation), member.stored(day(5)), day(6));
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
    for number in 0..600 {
        settings.write(by_host(1, &silence(&number.to_string(), Timestamp(day(1).0 + number))), day(2)).unwrap();
    }
    assert_eq!((settings.entries().count(), &subjects(&settings)[0]), (513, &("db".to_owned(), None)));

    let lasting = |number: u64| Write {
        decision: Decision::Silence { cause: CAUSE, until: Some(day(9)) },
        ..silence(&format!("new {number}"), day(3))
    };
    let results = Vec::from_iter((0..513).map(|number| settings.write(by_host(1, &lasting(number)), day(3))));
    assert_eq!((&results[511], &results[512]), (&Ok(false), &Err(SettingsError::Full(512))));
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
        writes in prop::collection::vec((0..3_u8, 0..4_u8, 1..4_u64, any::<bool>()), 1..8),
        order in prop::collection::vec(any::<prop::sample::Index>(), 16),
    ) {
        let entry = |&(writer, subject, at, is_end): &(u8, u8, u64, bool)| {
            let url = format!("https://site{subject}");
            let write = match (subject < 2, is_end) {
                (true, true) => check_removal(&url, day(at)),
                (true, false) => check(&url, None, day(at)),
                (false, true) => Write { decision: Decision::EndSilence, ..silence(&url, day(at)) },
                (false, false) => silence(&url, day(at)),
            };
            if writer == 0 { by_login(Role::Lifecycle, &write) } else { by_host(writer, &write) }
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
