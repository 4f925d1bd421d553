//! Dispatches expired timers to the parts of the mesh, and runs their periodic maintenance.

use std::time::Duration;

use super::state::keep_alive::KEEP_ALIVE_EVERY;
use super::state::timers::{Timer, next_multiple};
use super::trees::Trees;
use super::{DisconnectReason, Mesh, PeerLiveness, Role, liveness, neighbours};

/// Interval of the maintenance in `Mesh::round`. A mesh at rest does it only together with the keep-alives.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);

impl Mesh {
    pub(super) fn start_timers(&mut self) {
        self.repeat(MAINTENANCE_INTERVAL, Timer::Round);
        self.repeat(KEEP_ALIVE_EVERY, Timer::KeepAlive);
    }

    fn repeat(&mut self, interval: Duration, timer: Timer) {
        self.cx.timers.schedule(next_multiple(self.cx.now, interval), timer);
    }

    pub(super) fn run_timers(&mut self) {
        while let Some((at, timer)) = self.cx.timers.pop_due(self.cx.now) {
            self.liveness.on_timer(self.cx.now, at);
            match timer {
                Timer::Tree(ix) => self.with_trees(|trees, cx| trees.on_timer(cx, at, ix)),
                Timer::Link(ix) if self.cx.links.get(&ix).is_some_and(|link| link.due == Some(at)) => {
                    self.cx.ready.insert(ix);
                }
                Timer::Neighbours if self.neighbours.take_timer(at) => self.look_after_neighbours(),
                Timer::Link(_) | Timer::Neighbours => {}
                Timer::Round => self.round(),
                Timer::KeepAlive => {
                    liveness::send_keep_alives(&mut self.cx);
                    self.repeat(KEEP_ALIVE_EVERY, Timer::KeepAlive);
                }
            }
        }
    }

    /// Applies the time limits of the liveness. They change with each frame, so they have no timers.
    pub(super) fn run_liveness(&mut self) {
        self.liveness.check_deadlines(&mut self.cx);
        self.handle_liveness_events();
        if self.liveness.send_due_heartbeat(&mut self.cx).is_err() {
            self.new_chain();
        }
    }

    /// Maintenance, every one or two seconds. Because it runs rarely, it may loop over all peers.
    fn round(&mut self) {
        let now = self.cx.now;
        self.liveness.round(now);
        self.handle_liveness_events();
        self.replication.drop_old(now);
        self.with_trees(Trees::round);
        self.look_after_neighbours();
        self.add_waiting_peers();
        self.cx.budgets.drop_unused(now);
        self.cx.reached_limits.drop_old(now);
        for link in self.cx.links.values_mut() {
            link.forgive();
        }
        self.replication.round(&mut self.cx);
        self.repeat(if self.is_at_rest() { KEEP_ALIVE_EVERY } else { MAINTENANCE_INTERVAL }, Timer::Round);
    }

    /// Whether the maintenance has nothing to repair. A star has no other parents or neighbours to choose.
    fn is_at_rest(&self) -> bool {
        let cx = &self.cx;
        if cx.role != Role::Member {
            return true;
        }
        self.trees.is_at_rest(cx)
            && self.neighbours.is_at_rest(cx)
            && cx.links.values().all(|link| link.faults == 0 && link.waiting.is_empty())
            && cx.peers.others().all(|(ix, _)| self.liveness.life(ix) == PeerLiveness::Live)
    }

    /// Closes unnecessary links, chooses the monitor, and dials missing neighbours. In a star, only closes links without a
    /// hello.
    fn look_after_neighbours(&mut self) {
        for ix in neighbours::without_hello(&self.cx) {
            // No ban: the neighbour may only be overloaded, or this peer may be.
            tracing::warn!(peer = %self.cx.peers[ix].id, "disconnected a neighbour that sent no hello in time");
            self.hang_up(ix, DisconnectReason::Unwanted);
        }
        if self.cx.role != Role::Member {
            return;
        }
        for ix in self.neighbours.review_links(&mut self.cx) {
            self.hang_up(ix, DisconnectReason::Unwanted);
        }
        liveness::choose_monitors(&mut self.cx, self.neighbours.successor());
        self.neighbours.dial_missing(&mut self.cx, |ix| self.liveness.life(ix));
    }
}
