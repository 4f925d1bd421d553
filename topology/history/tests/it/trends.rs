//! The trends of a host of the demo.

use history::trends::{TrendLine, TrendPeriod, TrendSubject, Trends};
use topology::Timestamp;
use topology::cluster::HostEntry;
use topology::demo::Demo;
use topology::model::workload::Workload;

const DAY_MS: u64 = 86_400_000;
const START: Timestamp = Timestamp(20_000 * DAY_MS);
const CPU: &str = "docker_cpu_total_usage";

/// The first host of a demo. It has half of these containers.
fn host(containers: u32) -> HostEntry {
    let mut demo = Demo::new(containers, 1, START);
    demo.advance(START);
    demo.advance(Timestamp(START.0 + 2000));
    demo.cluster().hosts().map(|(_, host)| host.clone()).find(|host| host.graph.name().starts_with("vm-1")).unwrap()
}

fn web() -> TrendSubject {
    TrendSubject::workload(Workload::key_of("shop", "web"))
}

fn points(lines: &[TrendLine], metric: &str) -> Vec<[f32; 2]> {
    lines.iter().filter(|line| line.metric == metric).flat_map(|line| &line.points).flatten().copied().collect()
}

#[test]
fn after_more_than_a_year_all_periods_are_full_and_fit_into_a_small_file() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("trends.sqlite");
    let open = || Trends::new(path.clone(), 4 << 20);
    let host = host(20);
    let end = START.0 + 500 * DAY_MS;
    let mut now = START.0;
    // Each period gets one reading for each of its steps, and the peer restarts in between.
    for (period, left_ms) in TrendPeriod::ALL.into_iter().rev().zip([32 * DAY_MS, 8 * DAY_MS, DAY_MS, DAY_MS / 12, 0]) {
        let trends = open();
        while now < end - left_ms {
            trends.observe(Timestamp(now), &host, |_| Some(250_000));
            now += u64::from(period.steps().0) * 1000;
        }
        trends.flush();
    }
    let trends = open();
    let site = TrendSubject::site("https://shop.example.org");
    for period in TrendPeriod::ALL {
        for (subject, metric) in
            [(TrendSubject::HOST, "host_swap_bytes"), (web(), CPU), (site, "site_response_seconds")]
        {
            let lines = trends.lines(subject, period, Timestamp(end)).unwrap();
            assert_eq!(points(&lines, metric).len(), period.steps().1 as usize, "{metric} for a {period}");
        }
    }
    assert!(path.metadata().unwrap().len() < 4 << 20);
}

#[test]
fn a_workload_counts_only_while_it_runs_and_keeps_its_peak() {
    let directory = tempfile::tempdir().unwrap();
    let trends = Trends::new(directory.path().join("trends.sqlite"), 1 << 20);
    let [with_web, without] = [20, 1].map(host);
    for minute in 0..8 {
        trends.observe(Timestamp(START.0 + minute * 60_000), if minute == 0 { &with_web } else { &without }, |_| None);
    }
    // A wrong clock deletes nothing.
    trends.observe(Timestamp(2 * START.0), &without, |_| None);
    trends.flush();
    let lines = trends.lines(web(), TrendPeriod::Year, Timestamp(START.0 + DAY_MS)).unwrap();
    let [[mean, peak]] = points(&lines, CPU)[..] else { panic!("{lines:?}") };
    assert!(peak > 0.0);
    assert_eq!(mean, peak / 8.0);
}
