//! Finds the last exit of a container and its cause. This module has no IO and no clock: all times are those of the daemon.
//!
//! An inspection shows an exit only until the container starts again, which takes 100 ms with a restart policy. Events show each exit,
//! but not those before the subscription. So both are used, and each can come first.

use topology::Timestamp;
use topology::model::fact::{Container, ContainerExit, ExitCause};

/// Two reports of one exit are at most this many milliseconds apart.
const SAME_EXIT_MS: u64 = 5_000;

/// One OOM kill can cause several events within this time.
const SAME_OOM_KILL_MS: u64 = 2_000;

/// A container that fails within this time after an OOM kill is out of memory. Its first process needs time to notice the loss of a child.
const AFTER_OOM_KILL_MS: u64 = 30_000;

/// A container can ignore a signal. A later exit than this has another cause.
const AFTER_SIGNAL_MS: u64 = 120_000;

/// An event in the run of a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RunEvent {
    Started,
    /// The daemon stops it, or has sent a signal that usually ends a program.
    Signalled,
    /// The daemon has sent `SIGKILL`.
    Killed,
    /// The kernel has killed one of its processes for lack of memory.
    OomKill,
    /// The first process has ended with this code.
    Died(i64),
}

/// The last exit of one container, and the events that can explain the next one.
#[derive(Debug, Default)]
pub(super) struct Exits {
    last: Option<ContainerExit>,
    /// Whether only an inspection has shown `last`.
    awaits_event: bool,
    /// The time of the newest event of a start.
    started_at: Option<Timestamp>,
    /// The time of the newest event of an exit.
    died_at: Option<Timestamp>,
    /// In the current run.
    signalled_at: Option<Timestamp>,
    /// Whether the request at `signalled_at` has begun with `SIGKILL`. A stop that times out only ends with it.
    is_killed: bool,
    /// In the current run.
    oom_kill_at: Option<Timestamp>,
}

impl Exits {
    pub(super) fn take_event(&mut self, at: Timestamp, event: RunEvent) {
        // A new subscription repeats the events of a second. Much older events follow a step of the clock.
        let newest = if matches!(event, RunEvent::Died(_)) { self.died_at } else { self.started_at };
        if newest >= Some(at) && is_within(newest, at, SAME_EXIT_MS) {
            return;
        }
        match event {
            RunEvent::Started => (self.started_at, self.signalled_at, self.oom_kill_at) = (Some(at), None, None),
            RunEvent::Signalled | RunEvent::Killed => {
                if !is_within(self.signalled_at, at, AFTER_SIGNAL_MS) {
                    self.is_killed = event == RunEvent::Killed;
                }
                self.signalled_at = Some(at);
            }
            RunEvent::OomKill if self.died_at > self.started_at => self.blame_memory(),
            RunEvent::OomKill if is_within(self.oom_kill_at, at, SAME_OOM_KILL_MS) => {}
            RunEvent::OomKill => self.oom_kill_at = Some(at),
            RunEvent::Died(code) => {
                let is_same = |last: &ContainerExit| last.code == code && is_within(Some(last.at), at, SAME_EXIT_MS);
                let inspected = self.last.filter(|last| self.awaits_event && is_same(last));
                self.set(inspected.unwrap_or(ContainerExit { at, code, cause: ExitCause::Unknown }));
                (self.awaits_event, self.died_at) = (false, Some(at));
            }
        }
    }

    /// Takes the exit that an inspection shows.
    pub(super) fn take_inspected(&mut self, container: &Container) {
        let Some(exit) = container.last_exit else { return };
        if self.last.is_none_or(|last| last.at < exit.at) {
            self.set(exit);
            self.awaits_event = true;
        }
        // The daemon also sets this flag for a process that was killed long before the exit.
        if container.oom_killed && self.oom_kill_at.is_none() {
            self.blame_memory();
        }
    }

    /// Writes the results into the fact of the container.
    pub(super) fn describe(&self, container: &mut Container) {
        (container.last_exit, container.oom_kill_at) = (self.last, self.oom_kill_at);
    }

    fn set(&mut self, exit: ContainerExit) {
        let is_requested = is_within(self.signalled_at, exit.at, AFTER_SIGNAL_MS);
        let follows_oom_kill = exit.code != 0 && is_within(self.oom_kill_at, exit.at, AFTER_OOM_KILL_MS);
        let cause = if follows_oom_kill && self.oom_kill_at >= self.signalled_at {
            ExitCause::OutOfMemory
        } else if is_requested && self.is_killed {
            ExitCause::Killed
        } else if is_requested {
            ExitCause::Requested
        } else {
            exit.cause
        };
        self.last = Some(ContainerExit { cause, ..exit });
    }

    /// Takes a report of an OOM kill that has arrived after the exit.
    fn blame_memory(&mut self) {
        let is_unexplained =
            |exit: &&mut ContainerExit| (exit.code, exit.cause) == (ContainerExit::KILLED, ExitCause::Unknown);
        if let Some(exit) = self.last.as_mut().filter(is_unexplained) {
            exit.cause = ExitCause::OutOfMemory;
        }
    }
}

fn is_within(one: Option<Timestamp>, other: Timestamp, distance_ms: u64) -> bool {
    one.is_some_and(|one| one.0.abs_diff(other.0) <= distance_ms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::docker::convert::id;

    #[test]
    fn events_and_inspections_give_each_exit_one_time_and_its_cause() {
        // A report is `SECOND:WHAT:CODE`. `flagged` is an inspection with the flag `OOMKilled`.
        let cases = [
            ("1:die:3 2:start", "1: exit code 3"),
            ("1:die:3 2:start 3:die:3", "3: exit code 3"),
            ("1:die:3 2:start 1:die:3 2:start", "1: exit code 3"),
            ("1:inspected:3 2:die:3", "1: exit code 3"),
            ("2:die:3 1:inspected:3", "2: exit code 3"),
            ("1:inspected:3 60:die:3", "60: exit code 3"),
            ("1:oom 2:die:137 3:start", "2: exit code 137, out of memory"),
            ("1:die:137 2:oom", "1: exit code 137, out of memory"),
            ("1:flagged:137", "1: exit code 137, out of memory"),
            ("2:die:137 1:flagged:137", "2: exit code 137, out of memory"),
            ("1:oom 2:die:1", "2: exit code 1, out of memory"),
            ("1:oom 9:die:137", "9: exit code 137, out of memory"),
            ("1:oom 9:die:1", "9: exit code 1, out of memory"),
            ("1:oom 5:term 9:die:143", "9: exit code 143, stopped on request"),
            ("1:oom 60:die:137 59:flagged:137", "60: exit code 137 (SIGKILL)"),
            ("1:die:137 2:start 3:oom", "1: exit code 137 (SIGKILL)"),
            ("1:kill 2:die:137", "2: exit code 137, killed on request"),
            ("1:term 11:kill 11:die:137 10:flagged:137", "11: exit code 137, stopped on request"),
            ("1:term 2:die:0 3:start 4:die:1", "4: exit code 1"),
            ("1:term 600:die:1", "600: exit code 1"),
        ];
        for (reports, want) in cases {
            let mut exits = Exits::default();
            for report in reports.split(' ') {
                let parts: Vec<&str> = report.split(':').collect();
                let at = Timestamp(parts[0].parse::<u64>().unwrap() * 1000);
                let code = parts.get(2).map_or(0, |code| code.parse().unwrap());
                match parts[1] {
                    "start" => exits.take_event(at, RunEvent::Started),
                    "term" => exits.take_event(at, RunEvent::Signalled),
                    "kill" => exits.take_event(at, RunEvent::Killed),
                    "oom" => exits.take_event(at, RunEvent::OomKill),
                    "die" => exits.take_event(at, RunEvent::Died(code)),
                    kind => exits.take_inspected(&Container {
                        last_exit: Some(ContainerExit { at, code, cause: ExitCause::Unknown }),
                        oom_killed: kind == "flagged",
                        ..Container::new(id("a"))
                    }),
                }
            }
            let exit = exits.last.unwrap();
            assert_eq!(format!("{}: {exit}", exit.at.0 / 1000), want, "{reports}");
        }
    }
}
