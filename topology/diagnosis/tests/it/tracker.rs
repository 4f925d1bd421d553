//! An outage remains one entry while its diagnosis changes.

use std::time::Duration;

use diagnosis::{
    Basis, Difference, DifferenceKind, Kind, Moment, PathStep, Phase, Problem, Severity, Silences, Tracker,
};
use topology::cluster::ClusterWriter;
use topology::model::fact::{Fact, Host, Monitoring, ProbeStatus, Site, SiteSource, SiteState, SymptomEndpoint};
use topology::model::graph::FactChange;
use topology::{Cluster, ContainerId, HostId, HostLiveness, Timestamp};

#[derive(Default)]
struct Peer {
    tracker: Tracker,
    seconds: u64,
    cluster: Cluster,
}

impl Peer {
    /// Returns the subjects that the list has shown in this time.
    fn run(&mut self, seconds: u64, problems: &[Problem]) -> String {
        let mut shown = Vec::new();
        for _ in 0..seconds / 2 {
            self.seconds += 2;
            let now = Moment { uptime: Duration::from_secs(self.seconds), at: Timestamp(1000 * self.seconds) };
            self.tracker.observe(now, &self.cluster, problems, &Silences::default());
            shown.push(subjects(&self.tracker.current()));
        }
        shown.dedup();
        shown.join(", ")
    }

    fn in_hindsight(&mut self) -> String {
        self.run(60, &[]);
        subjects(&self.tracker.past())
    }
}

fn subjects(problems: &[Problem]) -> String {
    Vec::from_iter(problems.iter().map(|problem| problem.subject.as_str())).join(" ")
}

fn problem(subject: &str, basis: Basis, explains: &[&str]) -> Problem {
    let explains = explains.iter().copied().map(str::to_owned).collect();
    let summary = format!("{subject} fails");
    Problem { basis, explains, summary, ..Problem::new(subject, Kind::Failing, Severity::Critical, Timestamp(1)) }
}

fn db() -> Problem {
    problem("db", Basis::Fault, &["api", "web"])
}

fn api() -> Problem {
    problem("api", Basis::DeepestImpact, &["web"])
}

#[test]
fn an_outage_is_pending_then_firing_and_ends_after_a_gap() {
    let mut peer = Peer::default();
    let steps = [
        (2, vec![db()], Phase::Pending),
        (4, vec![db()], Phase::Firing),
        (28, vec![], Phase::Firing),
        (6, vec![], Phase::Ended),
    ];
    for (seconds, problems, want) in steps {
        peer.run(seconds, &problems);
        assert_eq!(Vec::from_iter(peer.tracker.outages().iter().map(|outage| outage.phase)), [want]);
    }
    assert_eq!(peer.tracker.past(), [Problem { until: Some(Timestamp(8000)), ..db() }]);
}

#[test]
fn effects_that_outlast_their_cause_are_no_second_outage() {
    let mut peer = Peer::default();
    assert_eq!([peer.run(60, &[db()]), peer.run(60, &[api()])], ["db", "db"]);
    assert_eq!(peer.tracker.current()[0].impact, "This is over, but api has not recovered yet");
    assert_eq!(peer.in_hindsight(), "db");
    assert_eq!(peer.tracker.past()[0].impact, "");
}

#[test]
fn a_guess_during_the_recovery_does_not_replace_a_fault() {
    for subject in ["cache", "db"] {
        let mut peer = Peer::default();
        assert_eq!([peer.run(60, &[db()]), peer.run(20, &[problem(subject, Basis::Log, &["api"])])], ["db", "db"]);
        assert!(peer.tracker.current()[0].impact.starts_with("This is over"));
        assert_eq!(peer.in_hindsight(), "db");
        assert_eq!(peer.tracker.past()[0].basis, Basis::Fault);
    }
}

#[test]
fn impact_in_another_server_during_the_recovery_is_a_new_outage() {
    let step = PathStep { endpoint: SymptomEndpoint::default(), impact: "hangs".to_owned() };
    let cache = Problem { steps: vec![step], ..problem("cache", Basis::DeepestImpact, &["api"]) };
    let mut peer = Peer::default();
    assert_eq!([peer.run(60, &[db()]), peer.run(20, &[cache])], ["db", "cache"]);
}

#[test]
fn a_bad_change_during_the_recovery_is_a_new_outage() {
    let mut peer = Peer::default();
    peer.run(60, &[problem("db", Basis::Change, &["api", "web"])]);
    peer.run(10, &[api()]);
    peer.run(20, &[Problem { since: Timestamp(66_000), ..problem("cache", Basis::Change, &["api", "web"]) }]);
    assert_eq!(peer.in_hindsight(), "cache db");
}

#[test]
fn effects_that_stay_or_begin_later_are_outages_of_their_own() {
    let mut peer = Peer::default();
    assert_eq!([peer.run(60, &[db()]), peer.run(200, &[api()])], ["db", "db, api"]);
    assert_eq!(peer.in_hindsight(), "api db");

    let mut peer = Peer::default();
    assert_eq!([peer.run(60, &[db()]), peer.run(10, &[Problem { since: Timestamp(61_000), ..api() }])], ["db", "api"]);
}

#[test]
fn a_former_effect_splits_off_at_once_only_with_a_fault_of_its_own() {
    for (basis, want) in [(Basis::Fault, "api db"), (Basis::DeepestImpact, "db, api db")] {
        let mut peer = Peer::default();
        peer.run(60, &[db()]);
        let api = Problem { class: Kind::Crashed.class(), ..problem("api", basis, &[]) };
        assert_eq!(peer.run(30, &[problem("db", Basis::Fault, &[]), api]), want);
    }
}

#[test]
fn a_better_diagnosis_continues_the_outages_that_it_explains() {
    let mut peer = Peer::default();
    peer.run(60, &[problem("api", Basis::DeepestImpact, &[]), problem("web", Basis::DeepestImpact, &[])]);
    assert_eq!(peer.run(60, &[db()]), "db");
    assert_eq!(peer.in_hindsight(), "db");

    let mut peer = Peer::default();
    peer.run(
        60,
        &[Problem { suspects: vec!["db".to_owned(), "api".to_owned()], ..problem("db", Basis::Log, &["api"]) }],
    );
    assert_eq!(peer.run(60, &[problem("api", Basis::Fault, &[])]), "api", "a guess gives way to a fault");
    assert_eq!(peer.in_hindsight(), "api");
}

#[test]
fn a_reference_works_on_another_peer_after_a_better_diagnosis_and_after_the_end() {
    let mut first = Peer::default();
    first.run(10, &[api()]);
    let reference = first.tracker.current()[0].reference.clone();
    first.run(10, &[db()]);
    assert_eq!(first.tracker.current()[0].reference, reference);

    let mut other = Peer::default();
    other.run(20, &[Problem { since: Timestamp(1500), ..db() }]);
    let found = |peer: &Peer, reference: &str| {
        peer.tracker.find(reference).map(|problem| (problem.subject, problem.until.is_some()))
    };
    assert_eq!(found(&other, &reference), Some(("db".to_owned(), false)));
    other.run(1000, &[]);
    other.run(20, &[Problem::new("api", Kind::Paused, Severity::Warning, Timestamp(1_000_000))]);
    assert_eq!(found(&other, &reference), Some(("db".to_owned(), true)));
    assert_eq!(found(&other, &api().id), Some(("api".to_owned(), false)), "an ID means the last outage");
    assert_eq!(found(&other, "db"), Some(("db".to_owned(), true)));
    assert_eq!([found(&other, &format!("{}-500", api().id)), found(&other, "x-y")], [None, None]);
}

#[test]
fn a_warning_that_becomes_critical_much_later_is_found_by_both_references() {
    let mut peer = Peer::default();
    peer.run(600, &[Problem { severity: Severity::Warning, ..db() }]);
    let critical = Problem::new("db", Kind::Failing, Severity::Critical, Timestamp(560_000));
    peer.run(10, std::slice::from_ref(&critical));
    assert_eq!(peer.tracker.current(), std::slice::from_ref(&critical));
    assert_eq!(
        [peer.tracker.find(&db().reference), peer.tracker.find(&critical.reference)],
        [Some(critical.clone()), Some(critical)]
    );
}

#[test]
fn an_ended_outage_keeps_its_best_description_and_is_not_the_start_of_a_later_one() {
    let (subject, text) = ("db".to_owned(), "it is paused".to_owned());
    let state = Difference { subject, kind: DifferenceKind::State, since: Timestamp(1), text, weight: 1, log: None };
    let with_evidence = Problem { differences: vec![state], ..db() };
    let mut peer = Peer::default();
    peer.run(10, std::slice::from_ref(&with_evidence));
    peer.run(10, &[db()]);
    peer.run(60, &[]);
    assert_eq!(peer.run(10, &[Problem { quiet_since: Some(Timestamp(20_000)), ..api() }]), "", "only remains");
    peer.run(10, &[db()]);
    assert_eq!(peer.tracker.current()[0].since, Timestamp(92_000));
    assert_eq!(peer.tracker.past(), [Problem { until: Some(Timestamp(22_000)), ..with_evidence }]);
}

#[test]
fn a_quiet_effect_that_has_lost_its_link_to_the_cause_is_no_further_outage() {
    let mut peer = Peer::default();
    peer.run(600, &[db()]);
    let effect = Problem { basis: Basis::Fault, quiet_since: Some(Timestamp(20_000)), ..api() };
    let cause = Problem { explains: Vec::new(), ..db() };
    peer.run(600, &[cause.clone(), effect.clone()]);
    assert_eq!(peer.tracker.outages().len(), 1);
    peer.run(60, &[Problem { severity: Severity::Warning, ..cause }, effect]);
    assert_eq!(peer.tracker.current()[0].subject, "api", "a warning hides no critical problem");
}

#[test]
fn many_warnings_displace_only_older_warnings() {
    let mut peer = Peer::default();
    peer.run(10, &[db()]);
    for number in 0..200 {
        peer.run(2, &[Problem::new(&number.to_string(), Kind::Paused, Severity::Warning, Timestamp(1))]);
    }
    peer.run(60, &[]);
    let past = peer.tracker.past();
    assert_eq!((past.len(), &*past[0].subject, &*past[128].subject), (129, "199", "db"));
}

#[test]
fn a_stop_during_the_repair_does_not_replace_the_diagnosis() {
    let mut peer = Peer::default();
    peer.run(60, &[api()]);
    peer.run(10, &[Problem { kind: Kind::Stopped, basis: Basis::Fault, ..api() }]);
    assert_eq!((&*peer.in_hindsight(), peer.tracker.past()[0].kind), ("api", Kind::Failing));
}

#[test]
fn a_guess_gives_way_to_an_equally_good_diagnosis_and_is_never_called_over() {
    for (basis, want) in [(Basis::Log, "api"), (Basis::DeepestImpact, "db")] {
        let mut peer = Peer::default();
        peer.run(10, &[Problem { suspects: vec!["db".to_owned()], basis: Basis::Log, ..db() }]);
        assert_eq!(peer.run(10, &[Problem { basis, ..api() }]), want);
        assert!(!peer.tracker.current()[0].impact.contains("is over"));
    }
}

#[test]
fn the_last_errors_after_a_rollback_do_not_replace_its_crash_loop() {
    let mut peer = Peer::default();
    peer.run(60, &[Problem { kind: Kind::CrashLoop, basis: Basis::Change, ..api() }]);
    peer.run(10, &[Problem { basis: Basis::Change, ..api() }]);
    assert_eq!(peer.tracker.current()[0].kind, Kind::CrashLoop);
}

#[test]
fn a_later_stall_of_the_machine_does_not_rewrite_an_outage() {
    let release = || problem("api", Basis::Change, &["web"]);
    let of_host = problem("host", Basis::Fault, &["api", "web"]);
    let of_api = Problem { kind: Kind::Throttled, ..problem("api", Basis::Fault, &["web"]) };
    for (stall, want) in [(of_host, "api host"), (of_api, "api")] {
        let mut peer = Peer::default();
        peer.run(300, &[release()]);
        assert_eq!(peer.run(60, std::slice::from_ref(&stall)), stall.subject);
        assert_eq!(peer.tracker.outages()[0].phase, Phase::Firing);
        peer.run(60, &[release()]);
        peer.seconds += 600;
        assert_eq!(peer.in_hindsight(), want);
        assert_eq!(peer.tracker.past()[0], Problem { until: Some(Timestamp(420_000)), ..release() });
    }
}

#[test]
fn a_cause_that_becomes_known_or_changes_after_some_minutes_replaces_the_first_one() {
    let fault = |kind| Problem { kind, basis: Basis::Fault, ..api() };
    for first in [api(), fault(Kind::DiskFull)] {
        let mut peer = Peer::default();
        peer.run(300, &[first]);
        peer.run(120, &[fault(Kind::OutOfMemory)]);
        assert_eq!((&*peer.in_hindsight(), peer.tracker.past()[0].kind), ("api", Kind::OutOfMemory));
    }
}

#[test]
fn an_outage_lasts_while_a_stall_hides_it_even_if_the_peer_has_stalled_too() {
    let mut peer = Peer::default();
    peer.run(300, &[problem("api", Basis::Change, &["web"])]);
    peer.seconds += 100;
    peer.run(200, &[Problem { since: Timestamp(350_000), ..problem("host", Basis::Fault, &["api", "web"]) }]);
    assert_eq!((peer.tracker.outages()[0].phase, peer.tracker.past()), (Phase::Firing, vec![]));
    peer.in_hindsight();
    assert_eq!(peer.tracker.find("api").unwrap().until, Some(Timestamp(602_000)));
}

#[test]
fn a_missing_outage_ends_only_if_its_host_could_report_it() {
    let stopped = |source: &str| ProbeStatus { stopped: [source.to_owned()].into(), ..ProbeStatus::default() };
    let (live, gone) = (HostLiveness::Live, HostLiveness::Gone { since: Timestamp(9000) });
    let cases = [
        (live, ProbeStatus::default(), None),
        (gone, ProbeStatus::default(), Some("a does not respond")),
        (live, ProbeStatus { is_starting: true, ..ProbeStatus::default() }, Some("the peer on a is still starting")),
        (live, stopped("docker"), Some("the source docker of a has stopped working")),
        (live, stopped("systemd"), None),
        (live, stopped("requests"), None),
    ];
    let host = HostId::new("a").unwrap();
    let container = Some(ContainerId::new("1").unwrap());
    let party = SymptomEndpoint { name: "db".to_owned(), host: Some(host.clone()), container };
    for (life, status, want) in cases {
        let mut peer = Peer::default();
        peer.run(10, &[Problem { kind: Kind::Crashed, parties: vec![party.clone()], ..db() }]);
        let mut writer = ClusterWriter::default();
        let facts = [Fact::Host(Host { name: "a".to_owned(), ..Host::default() }), Fact::Status(status)];
        writer.apply(&host, facts.map(FactChange::put));
        writer.set_life(&host, life);
        peer.cluster = writer.cluster();
        peer.run(3600, &[]);
        let want = want.map(|reason| format!("scope cannot tell whether it is over, because {reason}"));
        assert_eq!(peer.tracker.current().pop().map(|problem| problem.impact), want);
    }
}

#[test]
fn a_restart_does_not_unsettle_a_cause() {
    let stopped = Problem { kind: Kind::Stopped, ..db() };
    let mut peer = Peer::default();
    peer.tracker.restore(vec![stopped], Timestamp(600_000));
    // Only the last run knew that the exit was requested.
    peer.run(10, &[Problem { kind: Kind::Crashed, ..db() }]);
    assert_eq!(peer.tracker.saved()[0].kind, Kind::Stopped);
}

#[test]
fn a_removed_check_or_alert_is_no_recovery() {
    const RULE: &str = "disk > 85% for 10m";
    let [own, lost] = ["own", "lost"].map(|name| HostId::new(name).unwrap());
    let parties = vec![SymptomEndpoint { name: "own".to_owned(), host: Some(own.clone()), container: None }];
    let alert = Problem { kind: Kind::Alert, parties, ..problem(&format!("own ({RULE})"), Basis::Fault, &[]) };
    let site = Site { state: SiteState::Up, ..Site::new("https://shop".to_owned(), SiteSource::Shared, Timestamp(0)) };
    let down = Problem { kind: Kind::SiteDown, sites: vec![site.url.clone()], ..db() };
    let cases = [(&alert, Some(RULE), None), (&alert, None, Some("Its alert")), (&down, None, Some("Its check"))];
    for (problem, remaining_rule, removed) in cases {
        let shared_alerts = remaining_rule.into_iter().map(Monitoring::alert_id).collect();
        let mut writer = ClusterWriter::default();
        writer.apply(&own, [FactChange::put(Fact::Monitoring(Monitoring { shared_alerts, ..Monitoring::default() }))]);
        writer.apply(&lost, [FactChange::put(Fact::Site(site.clone()))]);
        writer.set_life(&lost, HostLiveness::Gone { since: Timestamp(0) });
        let mut peer = Peer { cluster: writer.cluster(), ..Peer::default() };
        peer.run(60, std::slice::from_ref(problem));
        peer.run(600, &[]);
        let want = removed.map(|what| format!("{what} was removed, and scope has seen no recovery"));
        assert_eq!(peer.tracker.past().pop().map(|problem| problem.end_note), Some(want));
    }
}
