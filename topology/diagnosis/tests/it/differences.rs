//! The comparison of a period with the time before it, with and without a problem.

use diagnosis::differences;
use topology::model::fact::{Direction, ExitCause, Fact, Host};
use topology::model::graph::FactChange;
use topology::model::metrics::RequestProtocol::{Http, Postgres};
use topology::model::metrics::{
    ContainerMetrics, ContainerSample, ErrorCode, HostMetrics, MetricBlock, RequestCounts, RequestDetails,
};
use topology::{ContainerId, FactKey};

use crate::shop::{ADMIN, API, DB, DB_AT, Incident, PAYMENT, Service, Shop, WEB, WORKER, after, fast, peer, texts};

const JOB: Service = Service("a", "migrate", 9);

impl Shop {
    fn start_job(&mut self) {
        let at = self.now.at;
        self.add(JOB);
        self.change(JOB, |job| (job.created_at, job.started_at) = (at, Some(at)));
    }

    /// For some seconds, `api` uses this part of the only CPU of its host.
    fn use_cpu(&mut self, seconds: u64, percent: u32) {
        for _ in 0..seconds / 10 {
            let at = self.now.at;
            let rows = [(API.container().id.prefix(), ContainerSample { cpu: 100 * percent, ..Default::default() })];
            let of_host = MetricBlock::Host(HostMetrics { at, ..Default::default() });
            self.writer
                .add_metrics(&peer("a"), [of_host, MetricBlock::Containers(ContainerMetrics::of_rows(at, rows))]);
            self.pass(10);
        }
    }
}

/// The differences of the minutes in which something happens.
fn differences_of(event: Incident) -> Vec<String> {
    let mut shop = Shop::new();
    let own = shop.writer.cluster().host(&peer("a")).unwrap().graph.host.clone();
    shop.put("a", Fact::Host(Host { cpus: 1, ..Host::clone(&own) }));
    shop.call(WEB, crate::shop::API_AT, Http, fast(8, 0));
    shop.deploy(PAYMENT);
    shop.use_cpu(400, 10);
    let since = shop.now.at;
    event(&mut shop);
    shop.pass(40);
    assert_eq!(shop.lines(), [""; 0]);
    let found = differences(&shop.writer.cluster(), since..=shop.now.at, None);
    assert_eq!(differences(&shop.writer.cluster(), since..=shop.now.at, Some(&[peer("c")])), []);
    found.into_iter().map(|difference| difference.text).collect()
}

#[test]
fn each_kind_of_difference_is_found_without_a_problem() {
    let cases: [(Incident, &[&str]); 9] = [
        (|_| {}, &[]),
        (|shop| shop.deploy(ADMIN), &["shop/admin was replaced: image admin:1 → admin:2"]),
        (
            |shop| shop.repeat(2, DB, "WARN checkpoints are frequent"),
            &["shop/db keeps logging a new warning, at least 3 times"],
        ),
        (Shop::start_job, &["shop/migrate has started, with the image migrate:1"]),
        (
            |shop| shop.exit(ADMIN, 0, ExitCause::Requested),
            &["shop/admin has ended with exit code 0, stopped on request"],
        ),
        (
            |shop| shop.apply("a", FactChange::Remove(FactKey::Container(ADMIN.container().id))),
            &["shop/admin has ended, and was removed"],
        ),
        (
            |shop| shop.open(WORKER, Direction::Outgoing, "203.0.113.9:443"),
            &["shop/worker has a new server: 203.0.113.9 on port 443"],
        ),
        (
            |shop| {
                let details = RequestDetails {
                    errors: vec![(ErrorCode { protocol: Http, number: 403 }, 1)],
                    ..Default::default()
                };
                shop.serve_outside(WEB, RequestCounts { client_errors: 1, details, ..fast(8, 0) });
            },
            &["shop/web has a new kind of response: status 403"],
        ),
        (|shop| shop.use_cpu(60, 80), &["shop/api began to use 80 % of a CPU core, instead of at most 10 %"]),
    ];
    for (event, want) in cases {
        assert_eq!(differences_of(event), want);
    }
}

#[test]
fn a_short_peak_and_a_restart_are_no_shifts() {
    let restart: Incident = |shop| {
        shop.exit(ADMIN, 0, ExitCause::Requested);
        shop.pass(10);
        let at = shop.now.at;
        shop.change(ADMIN, |admin| admin.started_at = Some(at));
    };
    assert_eq!(differences_of(restart), ["shop/admin was restarted"]);
    let peak: Incident = |shop| [80, 10].into_iter().for_each(|percent| shop.use_cpu(10, percent));
    assert_eq!(differences_of(peak), [""; 0]);
}

#[test]
fn a_job_that_has_just_started_comes_before_old_deployments() {
    let mut shop = Shop::new();
    shop.deploy(WEB);
    shop.deploy(WORKER);
    shop.call(API, DB_AT, Postgres, fast(4, 0));
    shop.pass(200);
    shop.start_job();
    shop.write(JOB, "INFO locking the table orders");
    shop.call(API, DB_AT, Postgres, after(4, 3000));
    shop.pass(60);
    let problem = shop.problem();
    assert_eq!(problem.summary, "shop/db responds slowly: 3.1 s instead of 2.0 ms (p95)");
    assert_eq!(problem.suspects, ["shop/db", "shop/migrate"]);
    assert_eq!(texts(&problem.differences)[0], "shop/migrate has started, with the image migrate:1");
    assert!(shop.quotes().contains(&"INFO locking the table orders"));
}

#[test]
fn the_change_that_is_in_effect_comes_before_the_one_that_it_has_undone() {
    let deploy_and_roll_back: Incident = |shop| {
        shop.deploy(ADMIN);
        shop.pass(60);
        let id = ContainerId::new("new-admin").unwrap();
        shop.apply("a", FactChange::Remove(FactKey::Container(id)));
        let at = shop.now.at;
        shop.add(ADMIN);
        shop.change(ADMIN, |admin| (admin.created_at, admin.started_at) = (at, Some(at)));
    };
    assert_eq!(differences_of(deploy_and_roll_back)[0], "shop/admin was replaced: image admin:2 → admin:1");
}

#[test]
fn a_replacement_after_a_pause_is_not_also_listed_as_a_start() {
    let stop_and_deploy: Incident = |shop| {
        shop.exit(ADMIN, 0, ExitCause::Requested);
        shop.pass(120);
        shop.deploy(ADMIN);
    };
    let want = [
        "shop/admin was replaced: image admin:1 → admin:2",
        "shop/admin has ended with exit code 0, stopped on request",
    ];
    assert_eq!(differences_of(stop_and_deploy), want);
}

#[test]
fn the_second_frequent_message_of_a_log_is_called_another_one() {
    let messages = ["INFO the mail is rendered", "INFO sending a reminder now"];
    let mut shop = Shop::with_known_logs();
    let start = shop.now.at;
    for pause in [[100; 4], [6; 4], [6; 4], [6; 4]].concat() {
        for text in messages {
            shop.write(DB, text);
            shop.pass(pause);
        }
    }
    let found = differences(&shop.writer.cluster(), start..=shop.now.at, None);
    let is_it = |text: &&str| text.starts_with("shop/db logged another message") && text.contains(" an hour");
    assert!(texts(&found).iter().any(is_it), "{found:#?}");
}

#[test]
fn a_long_log_that_is_read_again_is_not_counted_twice() {
    let mut shop = Shop::with_known_logs();
    shop.call(API, DB_AT, Postgres, fast(4, 0));
    for _ in 0..30 {
        (0..30).for_each(|_| shop.write(DB, "INFO row stored"));
        shop.pass(2);
    }
    shop.call(API, DB_AT, Postgres, fast(4, 4));
    shop.pass(120);
    let [note] = &shop.report("shop/db").logs[..] else { panic!("one message is new") };
    assert!(note.count <= 900, "{note:?}");
}
