//! Follows one site: evaluates the outcomes of its checks, and decides when the next one is due.
//!
//! ```text
//! up ── a check fails ──▶ pending ─── checks fail for longer than a restart takes ──▶ down ── two succeed ──▶ up
//! ```

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use api::sites::{CheckHistory, CheckedPeriod};
use diagnosis::Moment;
use serde::{Deserialize, Serialize};
use topology::model::fact::{CheckFailure, NotChecked, Site, SiteSource, SiteState};
use topology::model::text::stable_hash;
use topology::{Timestamp, Timing};

use crate::GivenCheck;
use crate::assignment::FirstFailures;
use crate::call::{Attempt, Outcome};
use crate::discovery::Route;

/// Number of checks in a row that begin an outage, and that end one.
const FAILURES_MIN: u32 = 3;
const SUCCESSES_MIN: u32 = 2;

/// The first retry comes after this part of the interval, and the backoff doubles it: 3, 6, 12 and 24 seconds.
const FIRST_RETRY_DIVISOR: u32 = 20;

/// A site that rejects its checks, or has never responded, is asked once in this many intervals.
pub(crate) const RARE_INTERVALS: u32 = 10;

/// Cap of the majority counter, so that a new status can win.
const LEAD_MAX: u32 = 120;

/// Maximum number of periods of a site. The time before the oldest one is unknown.
const PERIODS_MAX: usize = 256;

/// The statuses that fail2ban and `CrowdSec` count against a client.
pub(crate) fn is_rejection(status: u16) -> bool {
    matches!(status, 401 | 403 | 429)
}

/// One site. A restart keeps what it has learnt, but not its schedule.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Monitor {
    pub(crate) site: Site,
    pub(crate) history: CheckHistory,
    /// The route that is known to lead to the site.
    pub(crate) route: Option<Route>,
    /// Whether a discovery has allowed the calls of this found site. Only then do they go on while its workload or its proxy is missing.
    #[serde(default)]
    pub(crate) is_allowed: bool,
    /// The address in the status of its Ingress, when its routes were last known.
    #[serde(default)]
    pub(crate) ingress_address: Option<String>,
    /// The status of most successful checks.
    usual_status: Option<StatusVote>,
    /// The time of the last successful check.
    worked_at: Option<Timestamp>,
    /// Whether it is pending only because the peer did not run. One failed check then continues its outage.
    #[serde(default)]
    was_down: bool,
    /// When its proxy has last called each workload. Without labels, nothing says which of them serves this site.
    #[serde(default)]
    backends: BTreeMap<String, Timestamp>,
    #[serde(skip)]
    pub(crate) given: Option<GivenCheck>,
    #[serde(skip)]
    first_failures: FirstFailures,
    /// The first check of a given site waits for its address.
    #[serde(skip)]
    pub(crate) look_up: LookUpStage,
    /// Whether the other host of a shared check may have periods that this one lacks.
    #[serde(skip)]
    pub(crate) lacks_history: bool,
    /// The last address of a given site.
    #[serde(skip)]
    pub(crate) address: Option<SocketAddr>,
    /// The routes that the next check tries.
    #[serde(skip)]
    pub(crate) routes: Vec<Route>,
    /// Whether the container with its labels has crashed.
    #[serde(skip)]
    pub(crate) has_crashed: bool,
    /// Whether the next check fails without a request, because that would reach another workload.
    #[serde(skip)]
    pub(crate) has_lost_route: bool,
    /// The last start of its workload or its proxy.
    #[serde(skip)]
    pub(crate) started_at: Option<Timestamp>,
    /// `None` while it is not checked.
    #[serde(skip)]
    schedule: Option<Schedule>,
}

/// The most frequent status, and its lead over all others (the majority vote of Boyer and Moore).
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct StatusVote(u16, u32);

impl StatusVote {
    fn with(vote: Option<Self>, status: u16) -> Self {
        match vote {
            Some(Self(leader, lead)) if leader == status => Self(leader, LEAD_MAX.min(lead + 1)),
            Some(Self(leader, lead @ 1..)) => Self(leader, lead - 1),
            _ => Self(status, 0),
        }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LookUpStage {
    #[default]
    Due,
    Running,
    Done,
}

#[derive(Clone, Copy, Debug, Default)]
struct Schedule {
    due_at: Duration,
    /// The beginning of the check in progress.
    began: Option<Moment>,
    /// The beginning of the last check that has ended.
    last: Option<Timestamp>,
    /// Until then, [`Monitor::recheck`] causes no further check.
    no_recheck_until: Duration,
    /// The first of the failures in a row, and their number.
    failures: Option<(Moment, u32)>,
    successes: u32,
    /// Whether the checks have had no gap since the last period of the history.
    continues_period: bool,
}

impl Monitor {
    pub(crate) fn new(site: Site) -> Self {
        Self {
            site,
            history: CheckHistory::default(),
            route: None,
            is_allowed: false,
            ingress_address: None,
            usual_status: None,
            worked_at: None,
            was_down: false,
            backends: BTreeMap::new(),
            given: None,
            first_failures: FirstFailures::default(),
            look_up: LookUpStage::default(),
            lacks_history: false,
            address: None,
            routes: Vec::new(),
            has_crashed: false,
            has_lost_route: false,
            started_at: None,
            schedule: None,
        }
    }

    /// Forgets the state from before a restart. A site that was down can have been repaired since, so the next check decides.
    pub(crate) fn restart(&mut self, now: Timestamp) {
        match self.site.state {
            SiteState::Down => {
                self.site.state = SiteState::Pending;
                self.was_down = true;
            }
            SiteState::Paused => {}
            _ if self.was_down => {}
            _ => self.suspend(SiteState::Unknown, now),
        }
    }

    /// Takes the URL and the options of a given site. After a change, the next check comes at once.
    pub(crate) fn give(&mut self, given: &GivenCheck, first_failures: FirstFailures) {
        let begins_to_count = first_failures == FirstFailures::Count && self.first_failures != first_failures;
        if let Some(schedule) = &mut self.schedule
            && (self.given.as_ref() != Some(given) || begins_to_count)
        {
            schedule.due_at = Duration::ZERO;
        }
        if first_failures == FirstFailures::PassOn && !self.site.has_worked {
            self.set_state(SiteState::Unknown, self.site.since);
        }
        self.site.name.clone_from(&given.options().name);
        self.given = Some(given.clone());
        self.first_failures = first_failures;
    }

    /// Adds the periods of another host for the times in which this one has not checked. They are by the clock of this host.
    pub(crate) fn inherit(&mut self, theirs: &[CheckedPeriod], now: Timestamp) {
        let own = self.history.periods.clone();
        let gap_starts = [Timestamp(0)].into_iter().chain(own.iter().map(|period| period.until));
        let gap_ends = own.iter().map(|period| period.from).chain([now]);
        let periods = &mut self.history.periods;
        for (start, end) in gap_starts.zip(gap_ends) {
            let newest = theirs.iter().rev().take(PERIODS_MAX);
            let cut = newest.map(|period| CheckedPeriod {
                from: period.from.max(start),
                until: period.until.min(end),
                ..*period
            });
            periods.extend(cut.filter(|period| period.from < period.until));
        }
        periods.sort_by_key(|period| period.from);
        periods.drain(..periods.len().saturating_sub(PERIODS_MAX));
        self.lacks_history = false;
    }

    /// Begins or continues the checks.
    pub(crate) fn resume(&mut self, now: Moment, timing: &Timing) {
        if self.site.state == SiteState::Paused {
            self.suspend(SiteState::Unknown, now.at);
        }
        if self.schedule.is_none() {
            // A given site does not wait for its turn, because somebody has just added it and wants to see that it works. But the probes
            // at both ends first have to learn that these connections are checks, and another host takes longer for that.
            let due_at = match self.given {
                Some(_) if self.site.address.is_none() => now.uptime + timing.burst / 10,
                Some(_) => now.uptime + timing.burst * 2 / 3,
                None if self.was_down => now.uptime + timing.burst,
                None => self.next_turn(now, 1, timing),
            };
            self.schedule = Some(Schedule { due_at, ..Schedule::default() });
        }
    }

    /// Stops the checks.
    pub(crate) fn suspend(&mut self, state: SiteState, now: Timestamp) {
        self.schedule = None;
        self.history.response_micros = None;
        self.site.failure = None;
        self.set_state(state, now);
    }

    /// Lets the checks of a found site use these routes, or only the one that is known to lead to it.
    pub(crate) fn allow(&mut self, routes: &[Route]) {
        self.is_allowed = true;
        self.site.not_checked = None;
        self.routes = routes.to_vec();
        if let Some(usual) = self.route.as_ref().filter(|usual| routes.iter().any(|route| route.is_like(usual))) {
            self.routes.retain(|route| route.is_like(usual));
        }
    }

    /// Stops the checks of a found site until [`Self::allow`]. It keeps its uptime.
    pub(crate) fn forbid(&mut self, reason: NotChecked, now: Timestamp) {
        self.suspend(SiteState::Unknown, now);
        self.is_allowed = false;
        self.site.not_checked = Some(reason);
        self.site.proxy = None;
        self.history.status = None;
        self.route = None;
        self.routes.clear();
    }

    /// Whether its last state is an outage, also from before a restart.
    pub(crate) fn is_down(&self) -> bool {
        self.site.state == SiteState::Down || self.was_down
    }

    /// The routes of its last checks.
    pub(crate) fn old_routes(&self) -> &[Route] {
        self.route.as_ref().map_or(&self.routes, std::slice::from_ref)
    }

    /// Whether it is only listed, and has never been checked. Then nothing is lost with it.
    pub(crate) fn is_only_listed(&self) -> bool {
        self.site.not_checked.is_some() && self.history.periods.is_empty()
    }

    /// Notes the workloads that its proxy calls now. A new one can have replaced a stopped one, so it ends a pause.
    pub(crate) fn add_backends<'a>(&mut self, names: impl Iterator<Item = &'a String>, now: Timestamp) {
        for name in names {
            let is_new = self.backends.len() < Site::PER_HOST_MAX && self.backends.insert(name.clone(), now).is_none();
            if is_new && self.site.state == SiteState::Paused {
                self.history.status = None;
            }
        }
    }

    /// The workloads that can be missing, if the proxy has just begun to report a missing backend. An outage that is certain has
    /// another cause than a later stop.
    pub(crate) fn suspected_backends(&self) -> impl Iterator<Item = &String> {
        let lacks_backend = matches!(self.history.status, Some(502..=504)) && self.site.state != SiteState::Down;
        self.backends.keys().filter(move |_| lacks_backend)
    }

    /// Lets the next check come at once, but at most once in an interval.
    pub(crate) fn recheck(&mut self, now: Duration, timing: &Timing) {
        let is_up = self.site.state == SiteState::Up;
        if let Some(schedule) = self.schedule.as_mut().filter(|schedule| is_up && now >= schedule.no_recheck_until) {
            schedule.due_at = schedule.due_at.min(now);
            schedule.no_recheck_until = now + timing.check_interval;
        }
    }

    /// `None` while it is suspended, or a check is in progress.
    pub(crate) fn due_at(&self) -> Option<Duration> {
        self.schedule.filter(|schedule| schedule.began.is_none()).map(|schedule| schedule.due_at)
    }

    /// Whether the next check can count against this host. The few retries that confirm an outage are worth it.
    pub(crate) fn may_be_rejected(&self) -> bool {
        let is_first = !self.site.has_worked && self.site.failure.is_none();
        self.given.is_none() && self.site.state != SiteState::Pending && (is_first || self.was_rejected())
    }

    /// Begins a check. `place` is the URL of a found site without its scheme.
    pub(crate) fn begin(&mut self, place: &str, now: Moment) -> Vec<Attempt> {
        if let Some(schedule) = &mut self.schedule {
            schedule.began = Some(now);
        }
        if let Some(attempt) = self.given_attempt() {
            return vec![attempt];
        }
        let attempt = |route: &Route| {
            let url = route.url(place).parse().ok()?;
            Some(Attempt { url, route: Some(route.clone()), needs_trust: false, text: None, may_use_loopback: true })
        };
        if self.has_lost_route { Vec::new() } else { self.routes.iter().filter_map(attempt).collect() }
    }

    /// `None` for a found site.
    pub(crate) fn given_attempt(&self) -> Option<Attempt> {
        let given = self.given.as_ref()?;
        Some(Attempt {
            url: given.url().clone(),
            route: self.routes.first().cloned(),
            needs_trust: true,
            text: given.options().text.clone(),
            // Root of this host has written a flag, and a URL on loopback has needed the role `host`.
            may_use_loopback: self.site.source == SiteSource::Given || given.is_on_loopback(),
        })
    }

    /// Takes the outcome of the check in progress.
    pub(crate) fn finish(&mut self, outcome: Outcome, timing: &Timing) {
        let Some(mut schedule) = self.schedule else { return };
        let Some(now) = schedule.began.take() else { return };
        // The machine can have slept, or the limit of rejections can have delayed the check.
        let gap_max = 3 * self.intervals_per_check() * timing.check_interval;
        schedule.continues_period &= schedule.last.is_some_and(|at| at.seconds_until(now.at) <= gap_max.as_secs());
        schedule.last = Some(now.at);
        let grace = self.grace(schedule.failures.map_or(now.at, |(first, _)| first.at), now.at, timing);
        let failure = self.failure_of(&outcome, now.at, grace).or_else(|| self.slowness_of(&outcome));
        self.learn(outcome, failure.is_none(), now.at);
        schedule.due_at = match failure {
            None => self.succeed(&mut schedule, now, timing),
            Some(failure) => now.uptime + self.fail(&mut schedule, failure, grace, now, timing),
        };
        self.record(&mut schedule, now.at);
        self.schedule = Some(schedule);
    }

    /// The time that a workload or proxy which has just started may still need. Further starts do not prolong it.
    fn grace(&self, first_failure: Timestamp, now: Timestamp, timing: &Timing) -> Duration {
        // The pods behind an Ingress run on other hosts, so each failure can be a start.
        let started_at = if self.site.source == SiteSource::Ingress { Some(first_failure) } else { self.started_at };
        let Some(started_at) = started_at.filter(|at| Some(*at) > self.worked_at) else { return Duration::ZERO };
        timing.health_hold.saturating_sub(Duration::from_secs(started_at.min(first_failure).seconds_until(now)))
    }

    fn failure_of(&self, outcome: &Outcome, now: Timestamp, grace: Duration) -> Option<CheckFailure> {
        let Some(status) = outcome.status else {
            return if self.has_lost_route { Some(CheckFailure::NoRoute) } else { outcome.failure };
        };
        let was_valid =
            self.site.certificate.as_ref().is_some_and(|old| self.worked_at.is_some_and(|at| at < old.not_after));
        let is_https = outcome.route.as_ref().is_some_and(|route| route.is_https);
        match &outcome.certificate {
            _ if !self.accepts(status, grace) => Some(CheckFailure::Status(status)),
            Some(certificate) if was_valid && certificate.not_after <= now => Some(CheckFailure::Expired),
            None if was_valid && is_https => Some(CheckFailure::WrongName),
            // The text belongs to the page itself, and a rate limit says nothing about it.
            _ if status == 429 => None,
            _ if status >= 300 && outcome.failure.is_some() => Some(CheckFailure::Status(status)),
            _ => outcome.failure,
        }
    }

    fn slowness_of(&self, outcome: &Outcome) -> Option<CheckFailure> {
        let max_time = self.given.as_ref()?.options().max_time?;
        (outcome.duration? > max_time).then_some(CheckFailure::TooSlow(max_time.as_millis() as u32))
    }

    fn accepts(&self, status: u16, grace: Duration) -> bool {
        match (status, self.usual_status.map(|StatusVote(usual, _)| usual)) {
            _ if let Some(expected) = self.given.as_ref().and_then(|given| given.options().status) => {
                status == expected
            }
            // A login or a rate limit shows that the site works.
            (..=399 | 401 | 429, _) | (403, None | Some(401 | 429)) => true,
            (500.., _) => false,
            // This is the proxy, which has dropped the route.
            (404, _) if self.has_crashed => false,
            (_, Some(usual)) => status == usual,
            // An API has no front page. But a proxy also says 404 until it has the route to a new workload.
            (_, None) => !self.has_named_path() && grace.is_zero(),
        }
    }

    /// Whether a person has chosen what to call, and so expects a page there.
    fn has_named_path(&self) -> bool {
        self.given.is_some() || self.site.url.split('/').nth(3).is_some()
    }

    fn learn(&mut self, outcome: Outcome, has_succeeded: bool, now: Timestamp) {
        self.history.status = outcome.status;
        self.history.response_micros = outcome.duration.map(|duration| duration.as_micros() as u64);
        if has_succeeded || outcome.certificate.is_some() {
            self.site.certificate = outcome.certificate;
        }
        match outcome.route {
            None => self.address = outcome.address.or(self.address),
            Some(route) if self.given.is_none() && (has_succeeded || !self.site.has_worked) => {
                self.describe_by(&route, &outcome.key);
                // A wrong route gives these responses too.
                let may_be_wrong = outcome.status == Some(404) || outcome.is_redirect_to_https;
                self.route = (has_succeeded && !may_be_wrong).then_some(route);
            }
            Some(_) => {}
        }
        if has_succeeded {
            self.site.has_worked = true;
            self.usual_status = outcome.status.map(|status| StatusVote::with(self.usual_status, status));
            self.backends.retain(|_, called_at| Some(*called_at) >= self.worked_at);
            self.worked_at = Some(now);
        }
    }

    /// Takes the URL and the proxy of a found site from the route of its last check.
    fn describe_by(&mut self, route: &Route, place: &str) {
        self.site.url = route.url(place);
        let is_proxy = self.site.workload.as_ref().is_none_or(|workload| workload.name != route.server.name);
        self.site.proxy = is_proxy.then(|| route.server.clone());
    }

    /// Returns the time of the next check.
    fn succeed(&mut self, schedule: &mut Schedule, now: Moment, timing: &Timing) -> Duration {
        schedule.successes += 1;
        if self.site.state == SiteState::Down && schedule.successes < SUCCESSES_MIN && !self.was_rejected() {
            return now.uptime + timing.burst;
        }
        schedule.failures = None;
        self.site.failure = None;
        self.set_state(SiteState::Up, now.at);
        self.next_turn(now, self.intervals_per_check(), timing)
    }

    /// Returns the time until the next check.
    fn fail(
        &mut self,
        schedule: &mut Schedule,
        failure: CheckFailure,
        grace: Duration,
        now: Moment,
        timing: &Timing,
    ) -> Duration {
        schedule.successes = 0;
        let (first, count) = schedule.failures.get_or_insert((now, 0));
        *count += 1;
        self.site.failure = Some(failure);
        let backoff = (timing.check_interval / FIRST_RETRY_DIVISOR).saturating_mul(2_u32.saturating_pow(*count - 1));
        if !self.site.is_failing() {
            if !self.can_begin_outage(failure) {
                return backoff.clamp(timing.check_interval, RARE_INTERVALS * timing.check_interval);
            }
            let since = self.started_at.filter(|_| !grace.is_zero()).unwrap_or(now.at);
            self.set_state(SiteState::Pending, since);
        }
        let has_lasted = *count >= FAILURES_MIN && now.uptime - first.uptime >= timing.requests_hold && grace.is_zero();
        if has_lasted || std::mem::take(&mut self.was_down) {
            self.site.state = SiteState::Down;
        }
        self.retry_delay(backoff, grace, timing)
    }

    /// A failure of a site that has never worked can also mean that this host does not know the way to it.
    fn can_begin_outage(&self, failure: CheckFailure) -> bool {
        match self.given {
            _ if self.site.has_worked => true,
            Some(_) => self.first_failures == FirstFailures::Count,
            None => matches!(failure, CheckFailure::Status(_)),
        }
    }

    /// The time until the next check of a site that is pending or down.
    fn retry_delay(&self, backoff: Duration, grace: Duration, timing: &Timing) -> Duration {
        match self.site.state {
            // Retries during a start would look like affected clients of the workload.
            SiteState::Pending if !grace.is_zero() => grace.min(timing.check_interval),
            SiteState::Pending if !self.was_rejected() => backoff.min(timing.check_interval / 2),
            SiteState::Down if self.was_rejected() => RARE_INTERVALS * timing.check_interval * 2 / 3,
            _ => timing.check_interval / 2,
        }
    }

    /// Whether the last status can count against this host, see [`is_rejection`].
    fn was_rejected(&self) -> bool {
        self.history.status.is_some_and(is_rejection)
    }

    fn intervals_per_check(&self) -> u32 {
        if self.was_rejected() { RARE_INTERVALS } else { 1 }
    }

    /// The first regular time after a short pause, for one check in this many intervals. It depends only on the URL, so the checks are
    /// spread, and all hosts see an outage together.
    fn next_turn(&self, now: Moment, intervals: u32, timing: &Timing) -> Duration {
        let pause = intervals * timing.burst;
        let interval_ms = (intervals * timing.check_interval).as_millis() as u64;
        let phase_ms = (now.at.0 + pause.as_millis() as u64 + stable_hash(&self.site.url) % interval_ms) % interval_ms;
        now.uptime + pause + Duration::from_millis(interval_ms - phase_ms)
    }

    fn set_state(&mut self, state: SiteState, since: Timestamp) {
        self.was_down = false;
        if std::mem::replace(&mut self.site.state, state) != state {
            self.site.since = since;
        }
    }

    fn record(&mut self, schedule: &mut Schedule, now: Timestamp) {
        let (is_up, from) = match self.site.state {
            SiteState::Up => (true, now),
            SiteState::Down if schedule.continues_period => (false, self.site.since),
            SiteState::Down => (false, now),
            _ => return,
        };
        let periods = &mut self.history.periods;
        let continues = std::mem::replace(&mut schedule.continues_period, true);
        match periods.last_mut().filter(|_| continues) {
            Some(last) if last.is_up == is_up => last.until = now,
            last => {
                if let Some(last) = last {
                    last.until = from;
                }
                periods.push(CheckedPeriod { from, until: now, is_up });
            }
        }
        periods.retain(|period| period.until.seconds_until(now) < CheckHistory::DAYS * 86_400);
        periods.drain(..periods.len().saturating_sub(PERIODS_MAX));
    }
}
