//! The scenarios in which all hosts share a few cores. They follow `scripts/mesh-cost.sh large`.

use super::{MINUTE, MS, PUBLISH_EVERY, SECOND, ScenarioRun};
use crate::cpu::SharedCpu;
use crate::workload::PublishSchedule;

impl ScenarioRun {
    /// Runs `fault` on shared cores, and measures how the mesh recovers.
    pub(super) fn overloaded(&mut self, fault: fn(&mut ScenarioRun)) {
        self.world.set_pace(PublishSchedule::LinkChanges(PUBLISH_EVERY));
        // In this time, the hosts regain the link budget that they have used to join.
        self.world.run_for(5 * MINUTE);
        self.world.cpu = Some(SharedCpu::default());
        let links_before = self.world.links.len();
        fault(self);
        let recovered = self.world.run_until_equal(MINUTE);
        self.duration("until all hold all", recovered, None);
        self.world.run_for(30 * SECOND);
        let backlog = self.world.stop_sharing_cpu();
        self.figure("backlog of events", "", backlog as f64, None, 100.0);
        self.figure("new links", "", (self.world.links.len() - links_before) as f64, None, 10.0);
        self.duration("longest false alarm", Some(self.world.witness.longest_false_alarm(self.world.now)), None);
        self.demand(self.world.witness.accusations.is_empty(), || "an honest host was banned".to_owned());
    }

    pub(super) fn short_partition(&mut self) {
        let half: Vec<u32> = (0..self.world.settings.hosts / 2).collect();
        let split_at = self.world.now;
        self.world.part(&half, 1);
        self.world.run_for(40 * SECOND);
        self.duration("noticed, last", self.world.witness.last_true_alarm.checked_sub(split_at), None);
        self.world.heal();
    }

    pub(super) fn rolling_restart(&mut self) {
        for host in self.world.live() {
            self.world.kill(host);
            self.world.restart(host);
            self.world.run_for(850 * MS);
        }
    }
}
