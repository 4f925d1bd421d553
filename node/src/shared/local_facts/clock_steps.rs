//! Notices that the clock of this host was set (a *step*), and moves the earlier times in its facts by the same amount. So all
//! times of a host are by its current clock, and other hosts need only one offset for them.
//!
//! The probes and the container runtimes keep reporting the old values. After a step back, old and new values can lie in the same
//! range. So each old value is remembered.

use std::collections::BTreeMap;
use std::time::Duration;

use probe::schedule::read_clocks;
use rustix::time::{ClockId, clock_gettime};
use topology::model::fact::Fact;
use topology::{ClockOffset, Timestamp};

/// A smaller step, in milliseconds, is ignored. The boot time in `/proc/stat` is up to a second too early.
const STEP_MIN_MS: u64 = 1200;

/// Two clocks that were read more than this many milliseconds apart cannot be compared.
const READING_MAX_MS: u128 = 100;

/// Time since this host has booted.
pub(crate) fn uptime() -> Duration {
    Duration::try_from(clock_gettime(ClockId::Boottime)).unwrap_or_default()
}

/// The time, and the milliseconds since the boot. `None` if this thread was interrupted between the two readings.
pub(super) fn read_time_and_uptime() -> Option<(Timestamp, u64)> {
    let before = uptime();
    let now = read_clocks().at;
    let after = uptime();
    let uptime_ms = u64::try_from(after.as_millis()).ok()?;
    (after.saturating_sub(before).as_millis() <= READING_MAX_MS).then_some((now, uptime_ms))
}

/// The steps of this host's clock.
#[derive(Debug, Default)]
pub(super) struct ClockSteps {
    /// The boot time by the current clock. It changes only by steps. `None` before the first reading.
    booted_at: Option<Timestamp>,
    /// The times that the facts had at the last step, each with its value by the current clock.
    moved: BTreeMap<Timestamp, Timestamp>,
}

impl ClockSteps {
    /// Takes a reading of the clock. If the clock was set, remembers the times in `facts` and returns the step in milliseconds.
    pub(super) fn observe<'a>(
        &mut self,
        now: Timestamp,
        uptime_ms: u64,
        facts: impl Iterator<Item = &'a Fact>,
    ) -> Option<i64> {
        let new = Timestamp(now.0.saturating_sub(uptime_ms));
        let old = *self.booted_at.get_or_insert(new);
        if old.0.abs_diff(new.0) < STEP_MIN_MS {
            return None;
        }
        let old_clock = ClockOffset::between(old, new);
        // Other times come from an earlier boot, whose clock is unknown.
        let since_boot = old.0.saturating_sub(STEP_MIN_MS)..=old.0.saturating_add(uptime_ms);
        let mut moved = BTreeMap::new();
        for mut fact in facts.cloned() {
            for reported in times(&mut fact).map(|time| *time) {
                let time = self.moved(reported);
                moved.insert(reported, if since_boot.contains(&time.0) { old_clock.ours(time) } else { time });
            }
        }
        *self = Self { booted_at: Some(new), moved };
        Some(old_clock.ahead_ms.saturating_neg())
    }

    /// The fact with all times by the current clock.
    pub(super) fn corrected(&self, mut fact: Fact) -> Fact {
        times(&mut fact).for_each(|time| *time = self.moved(*time));
        if let (Fact::Host(host), Some(booted_at)) = (&mut fact, self.booted_at)
            && host.booted_at.0 > 0
            && host.booted_at.0.abs_diff(booted_at.0) >= STEP_MIN_MS
        {
            host.booted_at = booted_at;
        }
        fact
    }

    fn moved(&self, reported: Timestamp) -> Timestamp {
        self.moved.get(&reported).copied().unwrap_or(reported)
    }
}

/// Whether a step can change the fact.
pub(super) fn has_times(fact: &Fact) -> bool {
    matches!(fact, Fact::Host(_) | Fact::Container(_) | Fact::Flow(_))
}

/// The known times of a container or a flow.
fn times(fact: &mut Fact) -> impl Iterator<Item = &mut Timestamp> {
    let times = match fact {
        Fact::Container(container) => [
            Some(&mut container.created_at),
            container.started_at.as_mut(),
            container.last_exit.as_mut().map(|exit| &mut exit.at),
            container.oom_kill_at.as_mut(),
        ],
        Fact::Flow(flow) => [Some(&mut flow.first_seen), None, None, None],
        _ => [None, None, None, None],
    };
    times.into_iter().flatten().filter(|time| time.0 > 0)
}

#[cfg(test)]
mod tests {
    use topology::ContainerId;
    use topology::model::fact::{Container, Host};

    use super::*;

    const BOOT: u64 = 1_800_000_000_000;
    const HOUR: u64 = 3_600_000;

    fn container(created: u64, started: u64) -> Fact {
        let created_at = Timestamp(created);
        let started_at = Some(Timestamp(started));
        Fact::Container(Container { created_at, started_at, ..Container::new(ContainerId::new("c").unwrap()) })
    }

    fn host(booted: u64) -> Fact {
        Fact::Host(Host { booted_at: Timestamp(booted), ..Host::default() })
    }

    #[test]
    fn times_before_a_step_move_with_the_clock_and_later_times_stay() {
        for step in [86_400_000, -86_400_000, 3000, -3000] {
            let mut steps = ClockSteps::default();
            let stepped = |ms: u64| ms.saturating_add_signed(step);
            let old = container(BOOT - HOUR, BOOT + HOUR - 1000);
            assert_eq!(steps.observe(Timestamp(BOOT + 500), 500, [&old].into_iter()), None);
            assert_eq!(steps.observe(Timestamp(BOOT + HOUR + 900), HOUR, [&old].into_iter()), None, "a small step");
            assert_eq!(steps.observe(Timestamp(stepped(BOOT + HOUR)), HOUR, [&old].into_iter()), Some(step));
            let new = container(stepped(BOOT + HOUR + 1), stepped(BOOT + HOUR + 2));
            let facts = [host(BOOT), old, new];
            let want = [host(stepped(BOOT)), container(BOOT - HOUR, stepped(BOOT + HOUR - 1000)), facts[2].clone()];
            assert_eq!(facts.clone().map(|fact| steps.corrected(fact)), want, "step {step}");

            assert_eq!(steps.observe(Timestamp(BOOT + 2 * HOUR), 2 * HOUR, facts.iter()), Some(-step));
            let want = [host(BOOT), facts[1].clone(), container(BOOT + HOUR + 1, BOOT + HOUR + 2)];
            assert_eq!(facts.map(|fact| steps.corrected(fact)), want, "step {step} and back");
        }
    }
}
