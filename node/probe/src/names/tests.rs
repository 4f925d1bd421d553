use super::*;

use std::collections::BTreeSet;
use std::net::IpAddr;

use topology::Netns;
use topology::model::fact::RemoteName;

use askers::Asker;
use probe_base::schedule::read_clocks;

/// A probe, and the state that its worker would fill.
fn probe() -> (NamesProbe, Arc<NameWorkerState>) {
    let shared = Arc::new(NameWorkerState::new());
    (NamesProbe::new(Arc::clone(&shared)), shared)
}

fn learn(shared: &NameWorkerState, now: Instant, name: &str, address: IpAddr) {
    let answer = dns_message::DnsAnswer { name: name.into(), addresses: vec![(address, Duration::ZERO)] };
    shared.with(|known| known.cache.add(now, Asker::LOOPBACK, &answer));
}

const HOST: Netns = Netns(1);

/// Only the host's loopback interface, in namespace [`HOST`].
fn askers(_: &RemoteAddresses) -> (AskerNamespaces, Duration) {
    (AskerNamespaces { by_asker: [(Asker::LOOPBACK, HOST)].into(), problem: None }, Duration::ZERO)
}

/// Flows from [`HOST`] to these addresses.
fn flows_to(addresses: &[IpAddr]) -> Arc<RemoteAddresses> {
    let namespaces = addresses.iter().map(|address| (*address, BTreeSet::from([HOST]))).collect();
    Arc::new(RemoteAddresses { namespaces, ..RemoteAddresses::default() })
}

/// The names published in a round.
fn published_names(round: &RoundReport) -> Option<Vec<String>> {
    let [ProbeUpdate::Facts(SourceId::Names, facts)] = &round.updates[..] else { return None };
    let names = facts.values().map(|fact| match fact {
        Fact::RemoteName(RemoteName { names, .. }) => names.join(" "),
        fact => panic!("{fact:?}"),
    });
    Some(names.collect())
}

#[test]
fn names_are_published_when_they_change_but_not_too_often() {
    let (mut probe, shared) = probe();
    let start = read_clocks();
    let at = |ms: u64| ClockReading { clock: start.clock + Duration::from_millis(ms), ..start };
    let address: IpAddr = [192, 0, 2, 1].into();
    let nothing = flows_to(&[]);
    let wanted = flows_to(&[address]);
    let mut round = |ms: u64, name: &str, wanted: &Arc<RemoteAddresses>| {
        if !name.is_empty() {
            learn(&shared, at(ms).clock, name, address);
        }
        published_names(&probe.round(at(ms), wanted, askers))
    };
    let some = |names: &str| Some(vec![names.to_owned()]);
    let cases = [
        (0, "", &nothing, None),
        (1000, "a.test", &nothing, None),
        (2000, "", &wanted, some("a.test")),
        (2100, "b.test", &wanted, None),
        (2200, "a.test", &wanted, None),
        (3000, "", &wanted, some("a.test b.test")),
        (4000, "b.test", &wanted, None),
        (5000, "", &nothing, Some(vec![])),
        (6000, "", &nothing, None),
    ];
    for (ms, name, wanted, want) in cases {
        assert_eq!(round(ms, name, wanted), want, "at {ms} ms");
    }
}

#[test]
fn the_status_says_what_works_and_what_does_not() {
    let denied = || "may not".to_owned();
    let fail = |shared: &NameWorkerState| {
        for _ in 0..3 {
            shared.with(|known| {
                known.reverse.answered(Instant::now(), [192, 0, 2, 1].into(), Err("no server".to_owned()));
            });
        }
    };
    type Change<'a> = &'a dyn Fn(&NameWorkerState);
    let cases: [(Change<'_>, SourceState, &str, &str); 7] = [
        (&|_| {}, SourceState::Ok, "answers and reverse look-ups", ""),
        (&|shared| shared.fails_to_snoop(denied()), SourceState::Degraded, "reverse look-ups", "may not"),
        (&fail, SourceState::Degraded, "answers", "no reverse look-ups: no server"),
        (
            &|shared| {
                shared.fails_to_snoop(denied());
                fail(shared);
            },
            SourceState::Off,
            "",
            "may not; no reverse look-ups: no server",
        ),
        (
            &|shared| {
                shared.fails_to_snoop(denied());
                shared.snoops();
            },
            SourceState::Ok,
            "answers and reverse look-ups",
            "",
        ),
        (
            &|shared| shared.dropped(Instant::now()),
            SourceState::Degraded,
            "answers and reverse look-ups",
            "too many DNS answers: some names are missing",
        ),
        (
            &|shared| assert!(shared.count_packets(Instant::now() + Duration::from_secs(20), u32::MAX).is_some()),
            SourceState::Degraded,
            "answers and reverse look-ups",
            "too many packets: they are watched only at times, so DNS names and failed look-ups can be missing",
        ),
    ];
    for (change, state, mode, reason) in cases {
        let (mut probe, shared) = probe();
        change(&shared);
        let status = probe.round(read_clocks(), &Arc::default(), askers).status;
        assert_eq!((status.state, status.mode.as_str(), &*status.reason), (state, mode, reason));
    }
}

#[test]
fn the_status_says_why_containers_have_no_names() {
    let (mut probe, _) = probe();
    let unknown = |_: &RemoteAddresses| {
        let problem = Some("no DNS names for containers: refused".to_owned());
        (AskerNamespaces { problem, ..AskerNamespaces::default() }, Duration::ZERO)
    };
    let status = probe.round(read_clocks(), &flows_to(&[[192, 0, 2, 1].into()]), unknown).status;
    assert_eq!((status.state, &*status.reason), (SourceState::Degraded, "no DNS names for containers: refused"));
}

#[test]
fn a_missing_worker_thread_is_reported_until_it_runs_again() {
    let (mut probe, shared) = probe();
    let mut status = || probe.round(read_clocks(), &Arc::default(), askers).status;
    shared.set_failure(Some("cannot start its thread".to_owned()));
    assert_eq!((status().state, status().reason), (SourceState::Off, "cannot start its thread".to_owned()));
    shared.set_failure(None);
    assert_eq!((status().state, status().reason), (SourceState::Ok, String::new()));
}

#[test]
fn the_status_says_that_an_asker_has_too_many_names_for_an_address() {
    for count in [NAMES_PER_ASKER_MAX, NAMES_PER_ASKER_MAX + 1, 20] {
        let (mut probe, shared) = probe();
        let now = read_clocks();
        let address = [192, 0, 2, 1].into();
        for number in 0..count {
            learn(&shared, now.clock, &format!("{number}.test"), address);
        }
        let round = probe.round(now, &flows_to(&[address]), askers);
        assert_eq!(published_names(&round).map(|names| names[0].split(' ').count()), Some(NAMES_PER_ASKER_MAX));
        assert_eq!(round.status.reason.contains("many names"), count > NAMES_PER_ASKER_MAX, "{count}");
    }
}
