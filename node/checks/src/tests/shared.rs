//! Tests of shared checks on several hosts, and of the users' settings for discovered sites.

use std::collections::{BTreeMap, BTreeSet};

use shared_settings::{Scoped, SharedCheck, SiteChoice};
use topology::model::fact::{Monitoring, SharedChecks, SiteSource};
use topology::{FactKey, HostLiveness};

use super::*;

const URL: &str = "https://shop.test";

/// Hosts that see each other's facts at once.
struct Mesh {
    writer: ClusterWriter,
    checkers: BTreeMap<HostId, Checker>,
    watched: Watched,
    now: Moment,
    /// The hosts whose requests get no connection.
    cut_off: BTreeSet<HostId>,
    status: u16,
    was_down: bool,
}

fn id(name: &str) -> HostId {
    HostId::new(name).unwrap()
}

impl Mesh {
    fn of(hosts: usize, check: &str, named: Option<&str>) -> Self {
        let value = SharedCheck { check: check.parse().unwrap(), host: named.map(str::to_owned) };
        let mut mesh = Self {
            writer: ClusterWriter::default(),
            checkers: BTreeMap::new(),
            watched: Watched { checks: vec![Scoped { value, only_on: None }], ..Watched::default() },
            now: Moment { uptime: Duration::ZERO, at: Timestamp(1_800_000_000_000) },
            cut_off: BTreeSet::new(),
            status: 200,
            was_down: false,
        };
        (0..hosts).for_each(|number| mesh.join(&format!("host{number}"), SharedChecks::All));
        mesh
    }

    fn join(&mut self, name: &str, shared_checks: SharedChecks) {
        let host = Fact::Host(Host { name: name.to_owned(), ..Host::default() });
        let monitoring = Fact::Monitoring(Monitoring { shared_checks, ..Monitoring::default() });
        self.writer.apply(&id(name), [host, monitoring].map(FactChange::put));
        let checker = Checker::new(id(name), &CONFIG, SavedChecks::default(), Timing::REAL, self.now.at);
        self.checkers.insert(id(name), checker);
    }

    fn silence(&mut self, host: &HostId, life: HostLiveness) {
        self.checkers.remove(host);
        self.writer.set_life(host, life);
    }

    /// Returns the hosts that have sent a request.
    fn run(&mut self, seconds: u32) -> BTreeSet<HostId> {
        let mut callers = BTreeSet::new();
        for _ in 0..seconds {
            self.now = Moment { uptime: self.now.uptime + Checker::INTERVAL, at: Timestamp(self.now.at.0 + 1000) };
            let cluster = self.writer.cluster();
            let results = BTreeMap::from_iter(self.checkers.iter().map(|(host, it)| (host.clone(), it.results())));
            for (host, checker) in &mut self.checkers {
                checker.follow(&cluster, &self.watched, self.now);
                checker.due_look_ups().iter().for_each(|look_up| checker.set_address(look_up));
                for other in checker.hosts_with_history(&cluster) {
                    checker.inherit(cluster.host(&other).unwrap(), &results[&other], self.now.at);
                }
                for call in checker.due(self.now) {
                    callers.insert(host.clone());
                    let outcome = Outcome { duration: Some(Duration::from_millis(300)), ..response(self.status) };
                    let outcomes = Vec::from_iter((!self.cut_off.contains(host)).then_some(outcome));
                    checker.finish(call.best_of(outcomes), self.now);
                }
                self.was_down |= checker.sites().any(|site| site.state == Down);
                let old =
                    cluster.host(host).unwrap().graph.sites.keys().map(|key| FactChange::Remove(FactKey::Site(*key)));
                self.writer.apply(host, old.chain(checker.sites().cloned().map(Fact::Site).map(FactChange::put)));
            }
        }
        callers
    }

    fn hosts_with(&self, state: SiteState) -> BTreeSet<HostId> {
        let has_state = |checker: &Checker| checker.sites().any(|site| site.state == state);
        self.checkers.iter().filter(|(_, checker)| has_state(checker)).map(|(host, _)| host.clone()).collect()
    }
}

#[test]
fn two_hosts_run_a_check_within_seconds_and_keep_it_when_others_join() {
    let mut mesh = Mesh::of(3, URL, None);
    let runners = mesh.run(4);
    assert_eq!((runners.len(), mesh.hosts_with(Up)), (2, runners.clone()));
    (0..20).for_each(|number| mesh.join(&format!("new{number}"), SharedChecks::All));
    assert_eq!(mesh.run(600), runners);

    mesh.watched.checks.clear();
    assert_eq!((mesh.run(600).len(), mesh.hosts_with(Up).len()), (0, 0));
}

#[test]
fn no_host_vouches_for_a_site_with_a_check_from_before_its_outage() {
    for joined_at in 4..64 {
        let mut mesh = Mesh::of(1, URL, None);
        mesh.run(joined_at);
        mesh.join("later", SharedChecks::All);
        mesh.run(3);
        assert_eq!(mesh.hosts_with(Up).len(), 2);
        mesh.status = 500;
        while !mesh.was_down {
            mesh.run(1);
        }
        assert_eq!(mesh.hosts_with(Up), BTreeSet::new(), "joined after {joined_at} s");
    }
}

#[test]
fn hosts_without_room_leave_a_check_to_the_others() {
    let mut mesh = Mesh::of(2, URL, None);
    let site = |number| Fact::Site(Site::new(format!("tcp://db:{number}"), SiteSource::Given, Timestamp(0)));
    for name in (0..20).map(|number| format!("full{number}")) {
        mesh.join(&name, SharedChecks::All);
        mesh.checkers.remove(&id(&name));
        mesh.writer.apply(&id(&name), (0..Site::PER_HOST_MAX).map(site).map(FactChange::put));
    }
    assert_eq!(mesh.run(4), ["host0", "host1"].map(id).into());
}

#[test]
fn the_checks_are_spread_over_the_hosts() {
    let mut counts = BTreeMap::<HostId, usize>::new();
    for number in 0..100 {
        Mesh::of(4, &format!("{URL}/{number}"), None)
            .run(4)
            .into_iter()
            .for_each(|it| *counts.entry(it).or_default() += 1);
    }
    assert!(counts.len() == 4 && counts.values().all(|count| (35..=65).contains(count)), "{counts:?}");
}

#[test]
fn a_lost_host_is_replaced_and_the_uptime_continues_but_a_restarting_one_is_awaited() {
    let mut mesh = Mesh::of(5, URL, None);
    let began = mesh.now.at;
    let first = mesh.run(600);
    for host in &first {
        mesh.silence(host, HostLiveness::Suspect { since: mesh.now.at });
        assert_eq!(mesh.run(120).len(), 1);
        mesh.silence(host, HostLiveness::Gone { since: mesh.now.at });
        assert_eq!(mesh.run(120).len(), 2);
    }
    for host in mesh.hosts_with(Up) {
        let periods = mesh.checkers[&host].results().into_values().flat_map(|history| history.periods);
        let up_seconds: u64 = periods.map(|period| period.from.seconds_until(period.until)).sum();
        assert!(up_seconds + 200 > began.seconds_until(mesh.now.at), "{host} has {up_seconds} s");
    }
}

#[test]
fn hosts_that_cannot_reach_a_url_pass_it_on_without_an_alarm_also_when_the_last_one_is_lost() {
    for reaching in (0..6).map(|number| id(&format!("host{number}"))) {
        let mut mesh = Mesh::of(6, URL, None);
        mesh.cut_off = mesh.checkers.keys().filter(|host| **host != reaching).cloned().collect();
        mesh.run(30);
        assert_eq!(mesh.hosts_with(Up), [reaching.clone()].into());
        let version = mesh.writer.cluster().host(&reaching).unwrap().graph.sites.clone();
        mesh.run(1200);
        assert!(mesh.writer.cluster().host(&reaching).unwrap().graph.sites.values().eq(version.values()));
        mesh.silence(&reaching, HostLiveness::Gone { since: mesh.now.at });
        mesh.run(1200);
        assert!(!mesh.was_down, "{reaching}");
    }
}

#[test]
fn a_url_that_works_for_no_host_is_down_until_one_reaches_it() {
    let mut mesh = Mesh::of(30, URL, None);
    mesh.status = 503;
    assert_eq!((mesh.run(120).len(), mesh.hosts_with(Down).len()), (16, 2));

    mesh.status = 200;
    mesh.cut_off = mesh.hosts_with(Down);
    mesh.run(700);
    assert_eq!((mesh.hosts_with(Down).len(), mesh.hosts_with(Up).len(), mesh.run(700).len()), (0, 2, 2));
}

#[test]
fn ephemeral_and_refusing_hosts_run_no_check_unless_it_names_an_ephemeral_one() {
    for (named, want) in [(None, vec!["host0"]), (Some("laptop"), vec!["laptop"]), (Some("refusing"), vec![])] {
        let mut mesh = Mesh::of(1, URL, named);
        mesh.join("laptop", SharedChecks::Named);
        mesh.join("refusing", SharedChecks::Refused);
        assert_eq!(mesh.run(120), want.into_iter().map(id).collect(), "{named:?}");
    }
}

#[test]
fn the_check_of_one_host_makes_no_other_host_call() {
    let mut mesh = Mesh::of(3, URL, None);
    mesh.watched.checks[0].only_on = Some(id("host1"));
    assert_eq!(mesh.run(120), [id("host1")].into());
    mesh.watched.checks[0].value.host = Some("host2".to_owned());
    assert_eq!(mesh.run(120), [].into());
}

#[test]
fn a_response_that_takes_too_long_is_a_failure() {
    let mut mesh = Mesh::of(1, &format!("{URL} max-time=1s"), None);
    mesh.run(120);
    mesh.watched.checks[0].value.check = format!("{URL} max-time=200ms").parse().unwrap();
    mesh.run(60);
    let site = mesh.checkers[&id("host0")].sites().next().unwrap();
    assert_eq!((site.state, site.failure), (Down, Some(CheckFailure::TooSlow(200))));
}

#[tokio::test]
async fn a_name_that_leads_to_loopback_gets_no_connection() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    listener.set_nonblocking(true).unwrap();
    let url = format!("tcp://localhost:{}", listener.local_addr().unwrap().port()).parse().unwrap();
    let attempt = Attempt { url, route: None, needs_trust: true, text: None, may_use_loopback: false };
    let outcome = crate::Call { key: String::new(), attempts: vec![attempt] }.run().await;
    assert!(outcome.failure == Some(CheckFailure::Loopback) && listener.accept().is_err(), "{outcome:?}");
}

impl World {
    fn choose(&mut self, route: &str, choice: Option<SiteChoice>) {
        self.put(Fact::Monitoring(Monitoring { shared_checks: SharedChecks::All, ..Monitoring::default() }));
        let scoped = |choice| Scoped { value: (route.to_owned(), choice), only_on: None };
        self.watched.sites = Vec::from_iter(choice.map(scoped));
    }
}

#[test]
fn a_found_site_can_be_turned_off_or_get_a_path() {
    for mut world in [World::with(application("shop")), World::with_nginx("10.0.0.1")] {
        world.run(200, 200);
        world.choose("shop.test", Some(SiteChoice::Path("/health".to_owned())));
        assert_eq!(world.requests(), ["https://shop.test/health at 10.0.0.1:443"]);
        assert_eq!((world.checker.sites().count(), world.site().route()), (1, "shop.test"));

        world.choose("shop.test", Some(SiteChoice::Off));
        assert_eq!(world.requests(), [""; 0]);
        assert_eq!(world.not_checked(), [(&*world.site().url, NotChecked::TurnedOff)]);

        world.choose("shop.test", None);
        assert_eq!(world.requests(), ["https://shop.test/ at 10.0.0.1:443"]);
    }
}

#[test]
fn a_path_gives_a_limited_route_its_check_unless_the_host_refuses_shared_checks() {
    let mut api = application("shop");
    api.labels.insert("traefik.http.routers.a.rule".to_owned(), "Host(`shop.test`) && PathPrefix(`/api`)".to_owned());
    let mut world = World::with(api);
    assert_eq!(world.requests(), [""; 0]);
    let site = world.site().clone();
    world.choose(site.route(), Some(SiteChoice::Path("/api/health".to_owned())));
    assert_eq!(world.requests(), ["https://shop.test/api/health at 10.0.0.1:443"]);
    world.put(Fact::Monitoring(Monitoring::default()));
    assert_eq!(world.requests(), [""; 0]);
}
