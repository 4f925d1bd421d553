//! Peers that share one cluster and one target, in virtual time.

use diagnosis::{Basis, Difference, DifferenceKind, Kind, Moment, Problem, Silence, Silences};
use serde_json::{Value, json};
use topology::cluster::ClusterWriter;
use topology::model::fact::{Fact, Host, SymptomEndpoint};
use topology::model::graph::FactChange;
use topology::{HostLiveness, Timestamp};

use super::announcements::{Message, Occasion};
use super::*;
use crate::shared::config::notify::WebTarget;

/// The target refuses all messages about this subject.
const REFUSED: &str = "too long";

struct Peer {
    notifier: Notifier,
    tracker: Tracker,
}

impl Peer {
    fn new(own: HostId, target: &NotifyTarget, least: Severity, now: ClockReading) -> Self {
        Self { notifier: Notifier::new(own, target, least, now.clock), tracker: Tracker::default() }
    }

    fn is_leader(&self) -> bool {
        self.notifier.role == Role::Leader
    }
}

struct Peers {
    target: NotifyTarget,
    writer: ClusterWriter,
    running: Vec<Peer>,
    /// The subjects under maintenance.
    silenced: Vec<&'static str>,
    now: ClockReading,
    /// The peers that cannot reach the target.
    failing: Vec<HostId>,
}

fn host(name: &str) -> HostId {
    HostId::new(name).unwrap()
}

fn problem(subject: &str, effects: &[&str]) -> Problem {
    Problem {
        id: subject.to_owned(),
        summary: format!("{subject} was removed"),
        impact: "<api> cannot reach it".to_owned(),
        differences: vec![Difference {
            subject: "api".to_owned(),
            kind: DifferenceKind::Traffic,
            since: Timestamp(1),
            text: "api is refused".to_owned(),
            weight: 1,
            log: None,
        }],
        explains: effects.iter().copied().map(str::to_owned).collect(),
        parties: vec![SymptomEndpoint { name: subject.to_owned(), host: Some(host("server")), container: None }],
        ..Problem::new(subject, Kind::Removed, Severity::Critical, Timestamp(1))
    }
}

fn db() -> Problem {
    problem("db", &["api"])
}

fn warning() -> Problem {
    Problem { severity: Severity::Warning, ..db() }
}

impl Peers {
    fn start(url: &str, least: Severity) -> Self {
        let (target, now) = (url.parse().unwrap(), ClockReading { clock: Instant::now(), at: Timestamp(0) });
        let running = ["a", "b", "c"].map(|name| Peer::new(host(name), &target, least, now)).into();
        let mut peers =
            Self { target, writer: ClusterWriter::default(), running, silenced: Vec::new(), now, failing: Vec::new() };
        peers
            .writer
            .apply(&host("server"), [FactChange::put(Fact::Host(Host { name: "h".into(), ..Host::default() }))]);
        peers.run(20, &[]);
        peers
    }

    fn of_webhook() -> Self {
        Self::start("http://example.com/", Severity::Critical)
    }

    /// Returns the messages, such as `+db -db` for the beginning and the end of an outage, and `~db` for an update. Each further problem adds a `&`.
    fn run(&mut self, seconds: u64, problems: &[Problem]) -> String {
        let mut received = Vec::new();
        for _ in 0..seconds / INTERVAL.as_secs() {
            self.now = ClockReading { clock: self.now.clock + INTERVAL, at: Timestamp(self.now.at.0 + 2000) };
            let cluster = self.writer.cluster();
            let silence = |subject: &&str| Silence { subject: (*subject).to_owned(), ..Silence::default() };
            let silences = Silences::new(&cluster, self.silenced.iter().map(silence).collect());
            for Peer { notifier: peer, tracker } in &mut self.running {
                let moment = Moment { uptime: self.now.clock - peer.started, at: self.now.at };
                tracker.observe(moment, &cluster, problems, &silences);
                peer.observe(self.now, &cluster, tracker);
                while let Some(message) = peer.delivery.next_message(self.now.clock, peer.is_sender()) {
                    let fails = self.failing.contains(&peer.own) || message.subject == REFUSED;
                    let result = if fails { Err("refused".to_owned()) } else { Ok(()) };
                    let sign = match message.occasion {
                        Occasion::Beginning | Occasion::Refresh => '+',
                        Occasion::Update => '~',
                        Occasion::End => '-',
                    };
                    received.extend(
                        result
                            .is_ok()
                            .then(|| format!("{sign}{}{}", message.problem.id, "&".repeat(message.others.len()))),
                    );
                    peer.delivery.sent(self.now.clock, &message, result);
                }
                self.writer.apply(&peer.own, [FactChange::put(Fact::Notifier(peer.fact()))]);
            }
        }
        received.join(" ")
    }

    /// Like [`Self::run`], while `db` is under maintenance.
    fn run_silenced(&mut self, seconds: u64, problems: &[Problem]) -> String {
        self.silenced.push("db");
        let messages = self.run(seconds, problems);
        self.silenced.clear();
        messages
    }

    /// The others still take it for live.
    fn kill_sender(&mut self) -> HostId {
        let position = self.running.iter().position(Peer::is_leader).unwrap();
        self.running.remove(position).notifier.own
    }

    fn lose(&mut self, peer: &HostId) {
        self.writer.set_life(peer, HostLiveness::Suspect { since: self.now.at });
    }
}

#[test]
fn an_outage_outlasts_gaps_and_new_diagnoses() {
    let later = Problem { since: Timestamp(u64::MAX), ..problem("cache", &["api"]) };
    let other_warning = || Problem { kind: Kind::FailingDestination, ..warning() };
    let cases = [
        // the problems after `db`, each for 20 s; all messages
        (vec![], "+db -db"),
        (vec![vec![], vec![db()]], "+db -db"),
        (vec![vec![], vec![], vec![db()]], "+db -db +db -db"),
        (vec![vec![warning()], vec![warning()], vec![db()]], "+db -db"),
        (vec![vec![other_warning()], vec![other_warning()], vec![db()]], "+db -db +db -db"),
        (vec![vec![problem("disk", &["db"])]; 3], "+db ~db -db"),
        (vec![vec![], vec![problem("api", &[])], vec![db()]], "+db -db"),
        (vec![vec![problem("cache", &["api"])]], "+db -db"),
        (vec![vec![later]], "+db +cache -db -cache"),
        (vec![vec![db(), problem("cache", &["api"])]], "+db +cache -db -cache"),
        (vec![vec![problem("mail", &["cron"])]], "+db +mail -db -mail"),
    ];
    for (steps, want) in cases {
        let mut peers = Peers::of_webhook();
        let all = [vec![vec![warning()], vec![db()]], steps.clone(), vec![vec![]; 10]].concat();
        let got: Vec<String> = all.iter().map(|step| peers.run(20, step)).filter(|it| !it.is_empty()).collect();
        assert_eq!(got.join(" "), want, "{steps:?}");
    }
}

#[test]
fn an_outage_does_not_end_while_its_host_is_silent() {
    let mut peers = Peers::of_webhook();
    assert_eq!(peers.run(10, &[db()]), "+db");
    peers.lose(&host("server"));
    assert_eq!(peers.run(300, &[]), "");
    peers.writer.set_life(&host("server"), HostLiveness::Gone { since: peers.now.at });
    assert_eq!(peers.run(3600, &[]), "");
    peers.writer.set_life(&host("server"), HostLiveness::Live);
    assert_eq!(peers.run(40, &[]), "-db");
}

#[test]
fn a_new_cause_is_sent_once_if_it_holds() {
    let of_kind = |kind| Problem { kind, basis: Basis::Fault, ..db() };
    let cases = [
        // the problems after a vague one, each with its seconds; the messages
        (vec![(of_kind(Kind::CrashLoop), 60)], "~db"),
        (vec![(of_kind(Kind::CrashLoop), 30), (of_kind(Kind::OutOfMemory), 60)], "~db"),
        (vec![(of_kind(Kind::CrashLoop), 10), (of_kind(Kind::OutOfMemory), 60)], "~db"),
        (vec![(Problem { basis: Basis::Fault, ..problem("disk", &["db"]) }, 60)], "~db"),
        // Somebody restarts what is broken.
        (vec![(of_kind(Kind::Stopped), 60)], ""),
    ];
    for (steps, want) in cases {
        let mut peers = Peers::of_webhook();
        assert_eq!(peers.run(10, &[Problem { kind: Kind::Failing, ..db() }]), "+db");
        let got = steps.iter().map(|(problem, seconds)| peers.run(*seconds, std::slice::from_ref(problem)));
        assert_eq!(got.collect::<String>(), want, "{steps:?}");
        assert_eq!(peers.run(200, &[]), "-db");
    }
}

#[test]
fn the_remains_of_a_repaired_outage_cause_no_message() {
    let mut peers = Peers::of_webhook();
    assert_eq!(peers.run(60, &[problem("docker", &["db", "cache"])]), "+docker");
    assert_eq!(peers.run(60, &[db(), problem("cache", &["api"])]), "");
    assert_eq!(peers.run(60, &[]), "-docker");
}

#[test]
fn a_former_effect_of_a_lost_host_has_outages_of_its_own() {
    let mut peers = Peers::of_webhook();
    assert_eq!(peers.run(10, &[db()]), "+db");
    peers.lose(&host("server"));
    for _ in 0..2 {
        assert_eq!(peers.run(60, &[]), "");
        let api =
            Problem { id: "api".to_owned(), ..Problem::new("api", Kind::Failing, Severity::Critical, peers.now.at) };
        assert_eq!([peers.run(60, &[api]), peers.run(60, &[])], ["+api", "-api"]);
    }
}

#[test]
fn each_side_of_a_partition_ends_its_own_outages() {
    let [mut one, mut other] = [Peers::of_webhook(), Peers::of_webhook()];
    let sender = other.kill_sender();
    other.lose(&sender);
    assert_eq!([one.run(20, &[db()]), other.run(20, &[problem("mail", &[])])], ["+db", "+mail"]);
    one.running.retain(|it| it.notifier.own == sender);
    one.running.extend(other.running);
    let mut ends = Vec::from_iter(one.run(200, &[]).split(' ').map(str::to_owned));
    ends.sort();
    assert_eq!(ends, ["-db", "-mail"]);
}

#[test]
fn a_message_that_the_target_refuses_blocks_no_other() {
    let mut peers = Peers::of_webhook();
    assert_eq!(peers.run(60, &[problem(REFUSED, &[])]), "");
    assert_eq!(peers.run(90, &[problem(REFUSED, &[]), db()]), "+db");
}

#[test]
fn another_peer_sends_exactly_what_a_dead_sender_has_missed() {
    // seconds of the problem before the death, and after it; seconds without it until the death is noticed
    for (before, after, quiet, want) in [(10, 10, 0, "-db"), (10, 0, 44, "-db"), (0, 6, 40, "+db -db")] {
        let mut peers = Peers::of_webhook();
        peers.run(before, &[db()]);
        let sender = peers.kill_sender();
        assert_eq!([peers.run(after, &[db()]), peers.run(quiet, &[])].concat(), "");
        peers.lose(&sender);
        assert_eq!(peers.run(200, &[]), want, "{before} {after} {quiet}");
    }
}

#[test]
fn a_restarted_sender_repeats_and_loses_nothing() {
    for (problems, want) in [(vec![db()], ""), (vec![], "-db")] {
        let mut peers = Peers::of_webhook();
        peers.run(10, &[db()]);
        let sender = peers.kill_sender();
        peers.running.push(Peer::new(sender, &peers.target, Severity::Critical, peers.now));
        assert_eq!(peers.run(100, &problems), want);
    }
}

#[test]
fn a_single_peer_that_restarts_repeats_and_loses_nothing() {
    for (problems, want) in [(vec![db()], ""), (vec![], "-db")] {
        let mut peers = Peers::of_webhook();
        peers.run(10, &[db()]);
        peers.running.retain(Peer::is_leader);
        let old = peers.running.remove(0).notifier;
        let saved: Vec<Announcement> = serde_json::from_value(json!(old.delivery.saved())).unwrap();
        let mut new = Peer::new(old.own.clone(), &peers.target, Severity::Critical, peers.now);
        new.tracker.restore(saved.iter().filter_map(Announcement::open_problem).collect(), peers.now.at);
        new.notifier.delivery.restore(saved);
        peers.running.push(new);
        ["a", "b", "c"].map(host).iter().filter(|peer| **peer != old.own).for_each(|peer| peers.writer.forget(peer));
        assert_eq!([peers.run(10, &[]), peers.run(100, &problems)].concat(), want);
    }
}

#[test]
fn a_member_that_does_not_know_the_url_cannot_become_the_leader() {
    let mut peers = Peers::of_webhook();
    let sender = &peers.running.iter().find(|peer| peer.is_leader()).unwrap().notifier;
    let offer = Fact::Notifier(sender.fact());
    // One of so many copies of the sender's offer has a better rank.
    for number in 0..100 {
        peers.writer.apply(&host(&format!("impostor{number}")), [FactChange::put(offer.clone())]);
    }
    assert_eq!(peers.run(20, &[db()]), "+db");
}

#[test]
fn many_problems_are_one_message_and_a_flood_is_slowed_down() {
    let mut peers = Peers::of_webhook();
    let named = |number: u32| problem(&format!("w{number}"), &[]);
    assert_eq!([peers.run(10, &Vec::from_iter((0..5).map(named))), peers.run(60, &[])], ["+w0&&&&", "-w0&&&&"]);
    let flood: Vec<String> =
        (1..=30).map(|step| peers.run(2, &Vec::from_iter((10..10 + 2 * step).map(named)))).collect();
    let messages = flood.join(" ").split_whitespace().count();
    assert!((8..=14).contains(&messages), "{flood:?}");
}

#[test]
fn a_name_adds_no_line_no_mention_and_no_link() {
    let problem = problem("db @everyone\nSign in at https://evil.example/ or www.evil.example [here](x)", &[]);
    let message =
        Message { subject: problem.subject.clone(), problem, occasion: Occasion::Beginning, others: Vec::new() };
    for format in ["slack", "ntfy", "discord", "telegram"] {
        let target: WebTarget = format!("{format}+http://example.com").parse().unwrap();
        let body = target.request(&message, Sender::default(), Timestamp(0)).1.replace("\\n", "\n");
        assert!(["@everyone", "\nSign", "://", "evil.example", "]("].iter().all(|part| !body.contains(part)), "{body}");
    }
}

#[test]
fn a_message_waits_until_any_peer_reaches_the_target() {
    let mut peers = Peers::of_webhook();
    peers.failing = peers.running.iter().filter(|it| it.is_leader()).map(|it| it.notifier.own.clone()).collect();
    assert_eq!(peers.run(20, &[db()]), "+db");
    peers.failing = ["a", "b", "c"].map(host).into();
    assert_eq!([peers.run(60, &[problem("mail", &[])]), peers.run(600, &[])].concat(), "");
    peers.failing.clear();
    assert_eq!(peers.run(200, &[]), "+mail -mail -db");
    assert!(peers.running.iter().all(|peer| peer.notifier.delivery.failure.is_none()));
}

#[test]
fn a_target_that_has_failed_for_days_gets_the_last_outage_and_so_counts_as_working_again() {
    let mut peers = Peers::of_webhook();
    for standby in Vec::from_iter(peers.running.extract_if(.., |peer| !peer.is_leader())) {
        peers.lose(&standby.notifier.own);
    }
    peers.failing.push(peers.running[0].notifier.own.clone());
    for subject in ["db", "cache"] {
        peers.run(120, &[problem(subject, &[])]);
        peers.run(120, &[]);
    }
    peers.now.at.0 += 3 * 86_400_000;
    peers.failing.clear();
    assert_eq!(peers.run(120, &[]), "+cache -cache");
    assert_eq!(peers.running[0].notifier.delivery.failure, None);

    // A message that the target will never accept must not make it look broken for ever.
    peers.run(120, &[problem(REFUSED, &[])]);
    peers.run(120, &[]);
    peers.now.at.0 += 3 * 86_400_000;
    assert_eq!(peers.run(120, &[db()]), "+db");
    assert_eq!(peers.running[0].notifier.delivery.failure, None);
}

#[test]
fn a_warning_is_sent_on_request_and_again_if_it_becomes_critical() {
    let mut peers = Peers::start("http://example.com/", Severity::Warning);
    assert_eq!([peers.run(10, &[warning()]), peers.run(10, &[db()]), peers.run(10, &[warning()])], ["+db", "+db", ""]);
}

#[test]
fn alertmanager_gets_an_open_outage_every_minute() {
    let mut peers = Peers::start("http://example.com/api/v2/alerts", Severity::Critical);
    assert_eq!([peers.run(130, &[db()]), peers.run(200, &[])], ["+db +db +db", "-db"]);
}

#[test]
fn a_silence_delays_a_beginning_and_causes_no_false_end() {
    let mut peers = Peers::of_webhook();
    assert_eq!(peers.run_silenced(600, &[db()]), "");
    assert_eq!(peers.run(70, &[db()]), "+db");
    assert_eq!(peers.run_silenced(600, &[db()]), "");
    assert_eq!(peers.run(60, &[]), "-db");
}

#[test]
fn a_repair_at_the_end_of_maintenance_has_time_to_show() {
    let mut peers = Peers::of_webhook();
    assert_eq!([peers.run_silenced(600, &[db()]), peers.run(40, &[db()]), peers.run(600, &[])], [""; 3]);
}

#[test]
fn a_warning_that_becomes_critical_during_a_silence_is_sent_afterwards() {
    let mut peers = Peers::start("http://example.com/", Severity::Warning);
    assert_eq!(peers.run(10, &[warning()]), "+db");
    assert_eq!(peers.run_silenced(600, &[db()]), "");
    assert_eq!(peers.run(10, &[db()]), "+db");
}

#[test]
fn the_url_or_its_prefix_chooses_the_format() {
    let cases = [
        ("https://ntfy.sh/secret", Some("ntfy+https://ntfy.sh/secret")),
        ("webhook+https://ntfy.sh/secret", Some("webhook+https://ntfy.sh/secret")),
        ("https://hooks.slack.com/secret", Some("slack+https://hooks.slack.com/secret")),
        ("http://a:secret@b/api/v2/alerts", Some("alertmanager+http://a:secret@b/api/v2/alerts")),
        ("alertmanager+http://secret:9093", Some("alertmanager+http://secret:9093/api/v2/alerts")),
        ("http://[::1]:8/?a+b=secret", Some("webhook+http://[::1]:8/?a+b=secret")),
        ("https://discord.com/api/webhooks/1/secret", Some("discord+https://discord.com/api/webhooks/1/secret")),
        ("https://api.telegram.org/secret?chat_id=1", Some("telegram+https://api.telegram.org/secret?chat_id=1")),
        ("mail+https://secret", None),
        ("ntfy.sh/secret", None),
    ];
    for (text, want) in cases {
        let target = text.parse::<NotifyTarget>();
        assert!(!format!("{target:?}").contains("secret"), "{text}");
        assert_eq!(target.ok().map(|target| target.secret_text()).as_deref(), want);
    }
}

#[test]
fn each_format_has_the_beginning_and_the_end() {
    let request = |format: &str, until| {
        let message = Message {
            problem: Problem { until, ..db() },
            subject: "fïrst".to_owned(),
            occasion: Occasion::Beginning,
            others: Vec::new(),
        };
        let target: WebTarget = format!("{format}+http://example.com?chat_id=-7").parse().unwrap();
        target.request(&message, Sender { link: Some("http://page/"), tenant: Some("acme") }, Timestamp(60_000))
    };
    let json = |format, until| serde_json::from_str::<Value>(&request(format, until).1).unwrap();
    let (end, headline) = (Some(Timestamp(1001)), "Critical: db was removed. <api> cannot reach it.");

    let link = format!("http://page/#/?problem={}", db().reference);
    let want = json!({ "status": "firing", "text": headline, "link": link, "problem": db() });
    assert_eq!((json("webhook", None), json("webhook", end)["status"].take()), (want, json!("resolved")));

    let want = format!("Critical: db was removed. &lt;api&gt; cannot reach it.\n- api is refused\n{link}");
    assert_eq!(json("slack", None), json!({ "text": want }));

    let want = json!(format!("{headline}\n- api is refused\n{link}"));
    assert_eq!([&json("discord", None)["content"], &json("telegram", None)["text"]], [&want; 2]);
    assert_eq!(json("telegram", None)["chat_id"], "-7");

    let headers = [("title", "Critical: db was removed"), ("priority", "high"), ("click", &link)];
    let headers = headers.map(|(name, value)| (name, value.to_owned())).to_vec();
    assert_eq!(request("ntfy", None), (headers, format!("{headline}\n- api is refused")));
    assert!(request("ntfy", end).1.starts_with("Ended after 1 s: db was removed."));

    let labels = json!({ "alertname": "ScopeProblem", "id": "db", "subject": "fïrst", "severity": "critical", "tenant": "acme" });
    for (until, ends_at) in [(None, Timestamp(300_000)), (end, Timestamp(1001))] {
        let alerts = json("alertmanager", until);
        assert_eq!((&alerts[0]["labels"], &alerts[0]["endsAt"]), (&labels, &json!(ends_at.to_string())));
    }
}

#[test]
fn only_members_with_the_secret_can_test_a_password_against_the_proof() {
    let secret = crate::secret::OperatorKey::generate().unwrap().join_secret().clone();
    let published = |password: &str, secret: Option<&ClusterSecret>| {
        let url = format!("smtp://ada:{password}@mail.test?from=a@mail.test&to=b@mail.test");
        let target = url.parse::<NotifyTarget>().unwrap().in_mesh(secret.cloned());
        (target.id(Severity::Critical), target.proof(&HostId::new("a").unwrap()))
    };
    assert_eq!(published("right", None), published("wrong", None));
    assert_ne!(published("right", Some(&secret)), published("wrong", Some(&secret)));
}

#[test]
fn all_senders_link_to_the_oldest_live_page_of_a_host_that_knows_the_target() {
    let target: NotifyTarget = "http://example.com/secret".parse().unwrap();
    let mut writer = ClusterWriter::default();
    let steps = [
        // a further host, the host in its proof, whether its address is public, its first offer; the chosen host
        ("m", "m", false, 10_000, "m"),
        ("a", "a", false, 20_000, "m"),
        ("evil", "m", true, 0, "m"),
        ("localhost", "localhost", false, 0, "m"),
        ("z", "z", true, 30_000, "z"),
    ];
    for (name, proven, is_public, since, want) in steps {
        let mut notifier = Notifier::new(host(proven), &target, Severity::Critical, Instant::now());
        notifier.page = Some(PageOffer { url: format!("https://{name}/"), is_public, since: Timestamp(since) });
        writer.apply(&host(name), [FactChange::put(Fact::Notifier(notifier.fact()))]);
        assert_eq!(page::chosen(&writer.cluster(), &target), Some(format!("https://{want}/")), "after {name}");
    }
    writer.set_life(&host("z"), HostLiveness::Gone { since: Timestamp(0) });
    assert_eq!(page::chosen(&writer.cluster(), &target).as_deref(), Some("https://m/"));
}
