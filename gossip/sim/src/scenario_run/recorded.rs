//! The scenarios in which hosts replay the changes of real hosts.

use std::rc::Rc;
use std::time::Duration;

use super::{MINUTE, SECOND, ScenarioRun, percentile_ms};
use crate::recording::{RecordedLoad, Recording};
use crate::scenario::LoadMix;

/// Maximum time in which the queues must become empty after the last change.
const DRAIN_PATIENCE: Duration = Duration::from_secs(3600);

impl ScenarioRun {
    /// Measures what each host receives.
    pub(super) fn recorded(&mut self, mix: LoadMix) {
        self.start_replays(mix);
        let is_large = self.world.settings.hosts > 200;
        // The first version of each origin repairs its tree, which costs extra bytes once. At rest, this takes half a minute.
        self.world.run_for(if is_large && !matches!(mix, LoadMix::Rest) { 15 * SECOND } else { MINUTE });
        let (spread, usage) = self.measure(|stage| stage.world.run_for(if is_large { 30 * SECOND } else { MINUTE }));
        let hosts = f64::from(self.world.settings.hosts);
        // All bytes that one host sends, another one receives.
        let received = usage.sent_bytes as f64 / usage.seconds / hosts;
        let target = match (mix, self.world.settings.hosts) {
            (LoadMix::Rest, 10) => Some(800.0),
            (LoadMix::Rest, 40) => Some(2_500.0),
            (LoadMix::Busy, 10) => Some(8_000.0),
            (LoadMix::Rest, 1000) => Some(20_000.0),
            (LoadMix::TenthBusy, 1000) => Some(60_000.0),
            (LoadMix::Busy, 1000) => Some(200_000.0),
            _ => None,
        };
        self.figure("received, mean", "B/s", received, target, 20.0);
        self.figure("frames received", "1/s", usage.frames as f64 / usage.seconds / hosts, None, 0.5);
        self.figure("publications received", "1/s", spread.delays_us.len() as f64 / usage.seconds / hosts, None, 0.2);
        self.figure("to all, p99", "ms", percentile_ms(&spread.full_us, 99), None, 100.0);
        self.duration("longest wait for the budget", Some(self.world.longest_delay().unwrap_or_default()), None);
        self.drain();
    }

    /// Checks that delayed changes arrive in the end, although links break, the network is split, and programs restart.
    pub(super) fn delayed(&mut self) {
        self.start_replays(LoadMix::Mixed);
        self.world.flap(20 * SECOND, 30 * SECOND);
        let half: Vec<u32> = (0..self.world.settings.hosts).filter(|host| host % 2 == 1).collect();
        self.world.part(&half, 1);
        self.world.run_for(40 * SECOND);
        self.world.heal();
        self.world.churn(4 * SECOND * self.world.settings.hosts, 3 * SECOND, 20 * SECOND);
        let was_delayed = self.world.longest_delay().is_some();
        self.demand(was_delayed, || "no change had to wait, so the scenario proves nothing".to_owned());
        self.drain();
    }

    fn start_replays(&mut self, mix: LoadMix) {
        let recordings: Vec<Rc<Recording>> = RecordedLoad::ALL.map(|load| Rc::new(load.recording())).into();
        for host in self.world.live() {
            let load = match mix {
                LoadMix::Rest => RecordedLoad::Rest,
                LoadMix::TenthBusy if host % 10 != 0 => RecordedLoad::Rest,
                LoadMix::TenthBusy | LoadMix::Busy => RecordedLoad::Restarts,
                LoadMix::Mixed => RecordedLoad::ALL[host as usize % RecordedLoad::ALL.len()],
            };
            self.world.start_replay(host, Rc::clone(&recordings[load as usize]), load == RecordedLoad::Restarts);
        }
    }

    /// Ends the changes. Then all hosts must get the current facts of all others. The [`ScenarioRun::finish`] of each scenario checks
    /// that all hosts hold the same, so this compares only one host with the facts.
    fn drain(&mut self) {
        self.world.stop_replays();
        let end = self.world.now + DRAIN_PATIENCE;
        while self.world.longest_delay().is_some() && self.world.now < end {
            self.world.run_for(SECOND);
        }
        self.world.run_until_equal(super::PATIENCE);
        let outdated = self.world.outdated_facts(0);
        self.demand(outdated == 0, || format!("{outdated} delayed changes never arrived"));
    }
}
