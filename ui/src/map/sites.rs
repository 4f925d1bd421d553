//! `GET /api/sites`: one row for each URL. The states are facts, and the metrics are fetched from the hosts that check the URL.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use api::sites::{Availability, CheckHistory, CheckResults, FoundSite, SiteDay, SiteOptions, SiteRow, Sites};
use diagnosis::{Silences, qualified};
use shared_settings::{Scoped, SharedCheck, SiteChoice, Watched};
use topology::cluster::HostEntry;
use topology::model::fact::{NotChecked, Site, SiteSource, SiteState};
use topology::{Cluster, HostId, Timestamp};

use crate::http::encoding::shared_json::SharedJson;
use crate::http::shared_params::At;
use crate::map::origins;
use crate::map::shown::Shown;

const DAY_MS: u64 = 86_400_000;

/// Maximum number of sentences of [`unknowns`].
const UNKNOWNS_MAX: usize = 8;

/// What the shared settings say about the sites.
pub(crate) struct SiteSettings {
    pub(crate) silences: Silences,
    pub(crate) watched: Watched,
}

/// A site, as one host sees it.
struct Checked<'a> {
    host: &'a HostEntry,
    site: &'a Site,
    history: Option<&'a CheckHistory>,
}

/// The sites of all hosts, the worst first. A past moment has no uptimes and response times.
#[utoipa::path(get, path = "/api/sites", params(At), responses((status = 200, body = Sites)))]
pub(crate) async fn sites(shown: Shown) -> SharedJson {
    let cluster = shown.cluster();
    let checking = cluster.hosts().filter(|(_, host)| host.life.is_live() && !host.graph.sites.is_empty());
    let hosts = checking.map(|(peer, _)| peer.clone()).collect();
    let results = shown.fetch_check_results(hosts).await;
    let settings = SiteSettings { silences: shown.silences(), watched: shown.watched() };
    let render = || SharedJson::new(&Sites { sites: rows(&cluster, &results, &settings, shown.now()) });
    shown.server().renders.run(render).await
}

/// A shared check has its row before a host has taken it.
pub(crate) fn rows(
    cluster: &Cluster,
    results: &BTreeMap<HostId, Arc<CheckResults>>,
    settings: &SiteSettings,
    now: Timestamp,
) -> Vec<SiteRow> {
    let mut by_url = BTreeMap::<String, (Vec<Checked<'_>>, Vec<&Scoped<SharedCheck>>)>::new();
    for (url, all) in cluster.sites() {
        let checked = all.into_iter().map(|(host, site)| {
            let history = results.get(&host.graph.peer).and_then(|results| results.get(&site.key()));
            Checked { host, site, history }
        });
        by_url.entry(url.to_owned()).or_default().0.extend(checked);
    }
    for check in present_checks(cluster, &settings.watched) {
        by_url.entry(check.value.site_url()).or_default().1.push(check);
    }
    let mut rows = Vec::new();
    for (url, (mut all, shared)) in by_url {
        // A lost host still has the fact of a check that was removed since.
        all.retain(|it| it.site.source != SiteSource::Shared || it.host.life.is_live() || !shared.is_empty());
        if !all.is_empty() || !shared.is_empty() {
            rows.push(row(cluster, url, all, &shared, settings, now));
        }
    }
    rows.sort_by_key(|row| row.state);
    rows
}

/// One sentence without a final dot for each shared check about which no live host has a verdict. The page must not be green then.
pub(super) fn unknowns(cluster: &Cluster, watched: &Watched) -> Vec<String> {
    let sites = cluster.sites();
    let unknown = |check: &Scoped<SharedCheck>| {
        let url = check.value.site_url();
        let all = sites.get(url.as_str()).into_iter().flatten();
        let mut live = all.filter(|(host, site)| host.life.is_live() && site.is_given()).peekable();
        match live.peek() {
            None => Some(format!("No host runs the check of {url}")),
            Some(_) => {
                live.all(|(_, site)| site.state == SiteState::Unknown).then(|| format!("{url} has no result yet"))
            }
        }
    };
    present_checks(cluster, watched).filter_map(unknown).take(UNKNOWNS_MAX).collect()
}

/// The shared checks, without those of hosts that have left.
fn present_checks<'a>(cluster: &Cluster, watched: &'a Watched) -> impl Iterator<Item = &'a Scoped<SharedCheck>> {
    watched.checks.iter().filter(|check| origins::of_setting(cluster, check).is_some())
}

fn row(
    cluster: &Cluster,
    url: String,
    mut all: Vec<Checked<'_>>,
    shared: &[&Scoped<SharedCheck>],
    SiteSettings { silences, watched }: &SiteSettings,
    now: Timestamp,
) -> SiteRow {
    let of_flags = all.iter().filter(|it| it.site.source == SiteSource::Given).map(|it| origins::of_flag(it.host));
    let origins = shared.iter().filter_map(|check| origins::of_setting(cluster, check)).chain(of_flags).collect();
    let found = found(&all, watched);
    all.sort_by_key(|checked| (checked.site.is_given(), checked.host.graph.name()));
    let workload = all.iter().find_map(|checked| checked.site.workload.clone());
    let maintenance = all.iter().flat_map(|checked| silences.maintenance_of(cluster, checked.host, checked.site));
    let maintenance = Vec::from_iter(maintenance.map(|period| period.start.0..period.end.0));
    // A check with DNS sees what visitors see, and one through the local proxy only a part of it.
    if all.iter().any(|checked| checked.site.is_given() && checked.host.life.is_live()) {
        all.retain(|checked| checked.site.is_given());
    }
    // A host that has passed a check on is none of those that run it.
    let has_passed_on =
        |it: &Checked<'_>| it.site.source == SiteSource::Shared && !it.site.has_worked && !it.site.is_failing();
    if !all.iter().all(has_passed_on) {
        all.retain(|checked| !has_passed_on(checked));
    }
    let check = shared.first().map(|check| &check.value);
    let (state, reason) = match shared.first() {
        Some(check) if !all.iter().any(|it| it.site.is_given()) => (Availability::Unknown, why_idle(cluster, check)),
        _ => verdict(&all),
    };
    let responses = all.iter().filter_map(|checked| Some((checked.history?.response_micros?, checked.history?.status)));
    let (response_micros, status) = responses.min().unzip();
    let days = days(&all, &maintenance, now);
    SiteRow {
        url,
        name: match check {
            Some(shared) => shared.check.options().name.clone(),
            None => all.iter().find_map(|checked| checked.site.name.clone()),
        },
        state,
        reason,
        status: status.flatten(),
        response_micros,
        uptime_day: uptime(&days[days.len() - 1..]),
        uptime_month: uptime(&days),
        days,
        certificate_end: all.iter().filter_map(|checked| Some(checked.site.certificate.as_ref()?.not_after)).min(),
        workload: workload.map(|workload| qualified(cluster, workload)),
        hosts: all.iter().map(|checked| checked.host.graph.name().to_owned()).collect(),
        origins,
        options: check.map(options),
        found,
    }
}

fn options(SharedCheck { check, host }: &SharedCheck) -> SiteOptions {
    let options = check.options();
    SiteOptions {
        status: options.status,
        text: options.text.clone(),
        max_time_ms: options.max_time.and_then(|time| time.as_millis().try_into().ok()),
        checked_by: host.clone(),
    }
}

fn found(all: &[Checked<'_>], watched: &Watched) -> Option<FoundSite> {
    let finders = all.iter().filter(|it| !it.site.is_given() && it.site.not_checked != Some(NotChecked::NoUrl));
    let Checked { host, site, .. } = finders.clone().next()?;
    let choice = watched.sites_on(&host.graph.peer).remove(site.route());
    Some(FoundSite {
        route: site.route().to_owned(),
        hosts: finders.map(|checked| checked.host.graph.peer.clone()).collect(),
        is_off: choice == Some(SiteChoice::Off),
        path: if let Some(SiteChoice::Path(path)) = choice { Some(path) } else { None },
    })
}

/// Why no host has a fact about a shared check.
fn why_idle(cluster: &Cluster, check: &Scoped<SharedCheck>) -> String {
    crate::settings::why_no_host_runs(cluster, check).unwrap_or_else(|| "not checked yet".to_owned())
}

fn verdict(all: &[Checked<'_>]) -> (Availability, String) {
    let with = |state| all.iter().find(|checked| checked.host.life.is_live() && checked.site.state == state);
    let failure =
        |checked: &Checked<'_>| checked.site.failure.map_or("not checked yet".to_owned(), |it| it.to_string());
    match (with(SiteState::Down), with(SiteState::Up)) {
        (Some(down), Some(_)) => (Availability::Partial, format!("from {}: {}", down.host.graph.name(), failure(down))),
        (Some(down), None) => (Availability::Down, failure(down)),
        (None, Some(_)) => (Availability::Up, String::new()),
        _ if let Some(it) = with(SiteState::Pending) => (Availability::Unknown, failure(it) + "; checking again"),
        _ if let Some(it) = with(SiteState::Unknown) => match it.site.why_not_checked() {
            Some(reason) => (Availability::NotChecked, reason),
            None => (Availability::Unknown, failure(it)),
        },
        _ if with(SiteState::Paused).is_some() => (Availability::Paused, "stopped or removed".to_owned()),
        _ => (Availability::Unknown, "the host that checks it does not respond".to_owned()),
    }
}

/// A site that is down during `maintenance` counts as not checked. Those periods are in milliseconds.
fn days(all: &[Checked<'_>], maintenance: &[Range<u64>], now: Timestamp) -> Vec<SiteDay> {
    let mut up = Vec::new();
    let mut checked = maintenance.to_vec();
    for Checked { host, history, .. } in all {
        for period in history.iter().flat_map(|history| &history.periods) {
            let range = host.clock.ours(period.from).0..host.clock.ours(period.until).0;
            up.extend(period.is_up.then(|| range.clone()));
            checked.push(range);
        }
    }
    let mut excused = [&up[..], maintenance].concat();
    for periods in [&mut up, &mut excused, &mut checked] {
        periods.sort_by_key(|period| period.start);
    }
    let day = |age: u64| {
        let day = now.0.saturating_sub((age + 1) * DAY_MS)..now.0.saturating_sub(age * DAY_MS);
        let [up_seconds, excused, checked] = [&up, &excused, &checked].map(|periods| covered_seconds(&day, periods));
        SiteDay { up_seconds, down_seconds: checked - excused }
    };
    (0..CheckHistory::DAYS).rev().map(day).collect()
}

/// The part of `window` that is in at least one of the periods. They are in milliseconds, and ordered by their beginning.
fn covered_seconds(window: &Range<u64>, periods: &[Range<u64>]) -> u64 {
    let mut counted_until = window.start;
    let mut sum = 0;
    for period in periods {
        let end = period.end.min(window.end);
        sum += end.saturating_sub(period.start.max(counted_until));
        counted_until = counted_until.max(end);
    }
    sum / 1000
}

fn uptime(days: &[SiteDay]) -> Option<f64> {
    let up: u64 = days.iter().map(|day| day.up_seconds).sum();
    let checked: u64 = days.iter().map(|day| day.up_seconds + day.down_seconds).sum();
    (checked > 0).then(|| up as f64 / checked as f64)
}

#[cfg(test)]
mod tests {
    use api::sites::CheckedPeriod;
    use topology::cluster::ClusterWriter;
    use topology::model::fact::{Fact, SiteSource};
    use topology::model::graph::FactChange;

    use super::*;

    #[test]
    fn a_site_is_up_while_any_host_reaches_it_and_unknown_while_none_checks_it() {
        let hour = |number: u64| Timestamp(number * 3_600_000);
        let mut writer = ClusterWriter::default();
        let mut results = BTreeMap::new();
        for (name, state, hours) in [
            ("a", SiteState::Down, [(20, 26, true), (26, 32, false)]),
            ("b", SiteState::Up, [(25, 28, true), (29, 30, false)]),
        ] {
            let peer = HostId::new(name).expect("a short name");
            let site = Site { state, ..Site::new("tcp://db:1".to_owned(), SiteSource::Given, hour(0)) };
            let periods =
                hours.map(|(from, until, is_up)| CheckedPeriod { from: hour(from), until: hour(until), is_up });
            let history = CheckHistory { periods: periods.into(), ..CheckHistory::default() };
            results.insert(peer.clone(), Arc::new([(site.key(), history)].into()));
            writer.apply(&peer, [FactChange::put(Fact::Site(site))]);
        }
        let cluster = writer.cluster();
        let settings =
            |silences| SiteSettings { silences: Silences::new(&cluster, silences), watched: Watched::default() };
        let row_with = |silences| rows(&cluster, &results, &settings(silences), hour(48)).remove(0);
        let subject = "tcp://db:1".to_owned();
        let maintenance = diagnosis::Silence { subject, from: hour(27), until: Some(hour(31)), ..Default::default() };
        assert_eq!(row_with(vec![maintenance]).uptime_day, Some(4.0 / 5.0), "only its last bad hour counts");
        let row = row_with(Vec::new());
        let hours = Vec::from_iter(row.days[27..].iter().map(|day| (day.up_seconds / 3600, day.down_seconds / 3600)));
        assert_eq!(hours, [(0, 0), (4, 0), (4, 4)]);
        assert_eq!((row.state, row.uptime_day, row.uptime_month), (Availability::Partial, Some(0.5), Some(8.0 / 12.0)));
    }
}
