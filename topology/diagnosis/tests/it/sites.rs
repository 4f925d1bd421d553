//! Sites that are down, and the alerts of the operator. `web` is the proxy of `api` and `admin`.

use diagnosis::{Silence, Silences};
use topology::model::fact::{CheckFailure, ExitCause, Fact, Limit, Site, SiteSource, SiteState, SymptomEndpoint};
use topology::model::metrics::MetricSummary;
use topology::model::signal::{Holder, Signal};

use crate::shop::{ADMIN, API, DB, Incident, PAYMENT, Service, Shop, WEB, peer};

const BAD_GATEWAY: Option<CheckFailure> = Some(CheckFailure::Status(502));
const REFUSED: Option<CheckFailure> = Some(CheckFailure::Refused);

impl Shop {
    fn site(&self, name: &str, source: SiteSource, failure: Option<CheckFailure>) -> Site {
        let state = if failure.is_some() { SiteState::Down } else { SiteState::Up };
        Site { state, failure, has_worked: true, ..Site::new(format!("https://{name}.test"), source, self.now.at) }
    }

    fn find(&mut self, service: Service, failure: Option<CheckFailure>) {
        let [workload, proxy] = [service, WEB].map(|it| {
            let container = Some(it.container().id);
            Some(SymptomEndpoint { name: format!("shop/{}", it.1), host: Some(peer(it.0)), container })
        });
        self.put(service.0, Fact::Site(Site { workload, proxy, ..self.site(service.1, SiteSource::Label, failure) }));
    }

    fn check_from(&mut self, host: &str, failure: Option<CheckFailure>) {
        self.put(host, Fact::Site(self.site("api", SiteSource::Given, failure)));
    }

    pub(crate) fn with_alert(rule: &str) -> Self {
        let mut shop = Self::new();
        shop.detectors.get_mut("a").unwrap().set_alerts(vec![rule.parse().unwrap()]);
        shop
    }

    fn report_cpu(&mut self, host: &str, percent: u32) {
        self.put(host, Fact::Summary(MetricSummary { at: self.now.at, cpu: 100 * percent, memory_kib: 0, load1: 0 }));
    }
}

#[test]
fn a_site_that_is_down_belongs_to_the_problem_of_its_cause() {
    let cases: [(Incident, &str); 6] = [
        (|_| {}, "shop/api"),
        (|shop| shop.exit(DB, 137, ExitCause::OutOfMemory), "shop/db"),
        (|shop| shop.check_from("b", BAD_GATEWAY), "shop/api"),
        (|shop| shop.find(API, REFUSED), "shop/web"),
        (|shop| shop.find(ADMIN, BAD_GATEWAY), "shop/web"),
        (|shop| shop.deploy(WEB), "shop/web"),
    ];
    for (incident, want) in cases {
        let mut shop = Shop::new();
        shop.find(ADMIN, None);
        shop.find(API, BAD_GATEWAY);
        incident(&mut shop);
        shop.pass(20);
        let problem = shop.problem();
        assert!(shop.was_critical && problem.subject == want, "{want}: {problem:#?}");
        let impact = &problem.impact;
        assert!(
            impact.starts_with("The site") && impact.contains("https://api.test") && !impact.ends_with(" it"),
            "{impact}"
        );
    }
}

#[test]
fn a_site_that_works_on_its_host_fails_on_the_way_there() {
    let mut shop = Shop::new();
    shop.find(API, None);
    shop.check_from("b", Some(CheckFailure::Dns));
    assert_eq!(shop.problem().summary, "api.test fails the check of https://api.test (the DNS look-up fails)");
}

#[test]
fn a_check_that_has_never_passed_hides_no_outage() {
    let mut shop = Shop::new();
    let wrong = shop.site("api", SiteSource::Given, Some(CheckFailure::MissingText));
    shop.put("b", Fact::Site(Site { has_worked: false, ..wrong }));
    shop.find(API, BAD_GATEWAY);
    assert_eq!(shop.lines(), ["Critical https://api.test site-down []", "Critical api site-down [web]"]);
}

#[test]
fn a_check_has_passed_if_it_has_passed_on_any_host() {
    let mut shop = Shop::new();
    shop.check_from("a", REFUSED);
    let begun_during_the_outage = Site { has_worked: false, ..shop.site("api", SiteSource::Given, REFUSED) };
    shop.put("b", Fact::Site(begun_during_the_outage));
    assert_eq!(shop.lines(), ["Critical api.test site-down []"]);
}

#[test]
fn a_name_that_leads_nowhere_is_no_fault_of_its_workload() {
    let mut shop = Shop::new();
    let workload = Some(SymptomEndpoint { name: "shop/api".to_owned(), host: Some(peer("a")), container: None });
    let site = shop.site("api", SiteSource::Given, Some(CheckFailure::Dns));
    shop.put("b", Fact::Site(Site { workload, name: Some("Orders".to_owned()), ..site }));
    let problem = shop.problem();
    assert_eq!((&*problem.subject, &*problem.impact), ("api.test", "The site Orders (https://api.test) is down"));
}

#[test]
fn several_mistyped_checks_are_no_fault_of_the_host_that_runs_them() {
    let mut shop = Shop::new();
    for name in ["one", "two", "three", "four"] {
        let wrong = shop.site(name, SiteSource::Shared, Some(CheckFailure::Dns));
        shop.put("c", Fact::Site(Site { has_worked: false, ..wrong }));
    }
    let summaries = Vec::from_iter(shop.problems().into_iter().map(|problem| problem.summary));
    assert!(summaries.len() == 4 && summaries.iter().all(|it| it.contains("never passed")), "{summaries:?}");
}

#[test]
fn a_full_disk_of_the_checking_host_does_not_explain_a_response_from_outside() {
    let mut shop = Shop::new();
    let full =
        Signal::Usage { holder: Holder::Host, limit: Limit::Space, object: "/".to_owned(), percent: 100, max: 64 };
    shop.signals.push(("c", full));
    shop.pass(60);
    shop.check_from("c", BAD_GATEWAY);
    assert_eq!(shop.lines(), ["Critical api.test site-down []", "Warning c disk-full []"]);
}

#[test]
fn the_path_of_a_host_is_blamed_only_after_it_had_time_to_notice_a_repair() {
    let mut shop = Shop::new();
    ["a", "b"].into_iter().for_each(|host| shop.check_from(host, REFUSED));
    shop.pass(60);
    shop.check_from("b", None);
    for want in ["api.test", "the network from a"] {
        shop.pass(30);
        shop.report_cpu("a", 0);
        assert_eq!(shop.problem().subject, want);
    }
}

#[test]
fn an_alert_needs_its_whole_duration_and_outlasts_short_gaps_and_a_restart() {
    let mut shop = Shop::with_alert("cpu > 80% for 2m");
    let steps =
        [(90, 100, 0), (70, 20, 0), (90, 100, 0), (90, 40, 1), (70, 100, 1), (90, 20, 1), (70, 130, 0), (90, 140, 1)];
    for (percent, seconds, want) in steps {
        shop.report_cpu("a", percent);
        shop.pass(seconds);
        assert_eq!(shop.problems().len(), want, "at {:?}", shop.now.uptime);
    }
    let restarted = shop.detectors.get_mut("a").unwrap().restarted(shop.now.at..shop.now.at);
    shop.log_detectors.clear();
    shop.detectors = [("a", restarted)].into();
    shop.now.uptime = std::time::Duration::ZERO;
    shop.pass(90);
    assert_eq!(shop.problem().summary, "CPU usage on a is 90% (alert: above 80% for 2 min)");

    shop.detectors.get_mut("a").unwrap().set_alerts(Vec::new());
    shop.pass(2);
    assert_eq!(shop.problems(), []);
}

#[test]
fn an_alert_follows_an_edge_to_another_host() {
    let mut shop = Shop::with_alert("state:running talks-to:payment for 10s");
    shop.pass(30);
    let want = "shop/api has the state running (alert: state:running talks-to:payment for 10s)";
    assert_eq!(shop.problem().summary, want);
}

#[test]
fn an_outage_comes_before_an_older_alert() {
    let mut shop = Shop::with_alert("cpu > 80% for 10s");
    shop.report_cpu("a", 90);
    shop.pass(30);
    shop.find(API, BAD_GATEWAY);
    shop.pass(20);
    let subjects = Vec::from_iter(shop.problems().into_iter().map(|problem| problem.subject));
    assert_eq!(subjects, ["shop/api", "a (cpu > 80% for 10s)"]);
}

#[test]
fn an_alert_covers_only_its_host_and_is_silenced_with_its_workload() {
    let mut shop = Shop::with_alert("-state:running for 10s");
    [ADMIN, PAYMENT].into_iter().for_each(|service| shop.exit(service, 0, ExitCause::Requested));
    shop.pass(30);
    assert_eq!(shop.lines(), ["Critical admin (-state:running for 10s) alert []"]);

    let maintenance = Silence { subject: "shop/admin".to_owned(), ..Silence::default() };
    let cluster = shop.writer.cluster();
    assert!(Silences::new(&cluster, vec![maintenance]).covering(&cluster, &shop.problems()[0], shop.now.at).is_some());
}
