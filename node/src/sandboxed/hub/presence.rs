//! What a peer announces about its own lifecycle: that it is still starting, that it is expected to stay, and why it shuts down.

use std::time::Duration;

use bytes::Bytes;
use gossip::EntryKey;
use gossip::mesh::Input;
use shared_settings::{Decision, Write};
use topology::model::codec;
use topology::model::fact::{Expected, Fact};
use topology::model::graph::FactChange;
use topology::{FactKey, Timing};
use tracing::debug;

use super::relay::setting_entry;
use super::{Hub, wall_clock};
use crate::sandboxed::roster::LEAVE_KEY;
use crate::shared::identity::MESH_TIME_AT_START;

/// A source that never finishes its first attempt delays the verdicts of its host for at most this time.
const STARTING_MAX: Duration = Duration::from_mins(1);

/// Time for which a stopped peer stays connected, so that its neighbours get its last message.
const FAREWELL_FOR: Duration = Duration::from_millis(300);

/// Why a peer ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Farewell {
    /// Somebody has stopped it for good, so its host leaves the map.
    Leave,
    /// It ends for an upgrade, a restart or a reboot, so the others wait for its return.
    Restart,
}

/// The default is that of a peer without a host.
#[derive(Debug, Default)]
pub(crate) struct Presence {
    timing: Timing,
    is_starting: bool,
    pub(super) has_read_sources: bool,
    /// The uptime from which the host is expected to stay. `None` if it never is.
    expected_from: Option<Duration>,
    is_expected: bool,
}

impl Presence {
    /// For a peer that observes a host. One that has run before is expected at once, because the others still expect it.
    pub(crate) fn of_host(timing: Timing, is_ephemeral: bool, has_run_before: bool) -> Self {
        let delay = if has_run_before { Duration::ZERO } else { timing.expected_after };
        Self { timing, is_starting: true, expected_from: (!is_ephemeral).then_some(delay), ..Self::default() }
    }
}

impl Hub {
    /// Publishes that this host is expected, and whether it is starting.
    pub(super) fn follow_presence(&mut self) {
        let now = self.now();
        let uptime = now.saturating_sub(MESH_TIME_AT_START);
        let presence = &mut self.presence;
        let mut changes = Vec::new();
        if !presence.is_expected && presence.expected_from.is_some_and(|from| uptime >= from) {
            presence.is_expected = true;
            changes.push(FactChange::put(Fact::Expected(Expected::default())));
        }
        if presence.is_starting {
            let awaits_hosts = uptime < presence.timing.burst && self.roster.roster.lock().silent().next().is_some();
            presence.is_starting = uptime < STARTING_MAX && (awaits_hosts || !presence.has_read_sources);
        }
        if self.local_facts.set_starting(presence.is_starting) || !changes.is_empty() {
            self.publish_with(now, changes);
        }
    }

    /// Tells the other peers why this peer ends.
    pub(super) async fn announce(&mut self, farewell: Farewell) {
        let entry = |key: &[u8], value| (EntryKey::new(key).expect("the key is short"), Some(value));
        let entries = match (farewell, self.presence.is_expected) {
            (Farewell::Restart, true) => {
                let fact = Fact::Expected(Expected { is_restarting: true });
                vec![entry(fact.key().to_string().as_bytes(), codec::encode(&fact).into())]
            }
            (Farewell::Leave, true) => {
                let (expected, _) = entry(FactKey::Expected.to_string().as_bytes(), Bytes::new());
                vec![(expected, None), entry(LEAVE_KEY, Bytes::new()), self.own_removal()]
            }
            (_, false) => vec![entry(LEAVE_KEY, Bytes::new())],
        };
        if self.mesh.live_peers() < 2 {
            return;
        }
        if let Err(error) = self.mesh.publish(self.now(), entries) {
            return debug!(%error, "cannot publish why this peer ends");
        }
        // A neighbour that is not a child first has to request the entries.
        let _ = tokio::time::timeout(FAREWELL_FOR, async {
            loop {
                self.perform().await;
                let _ = tokio::time::timeout(FAREWELL_FOR / 10, self.links.readable()).await;
                self.take_events();
                self.mesh.handle(self.now(), Input::Tick);
            }
        })
        .await;
    }

    /// The setting from which a peer that is away now learns that this host has left.
    fn own_removal(&mut self) -> (EntryKey, Option<Bytes>) {
        let own = self.map.host_id(self.mesh.origin().peer);
        let write = Write { at: wall_clock(), subject: own.to_string(), decision: Decision::RemoveHost };
        let (key, value) = setting_entry(&self.roster.roster.settings.sign(write.request(&own), String::new()));
        (key, Some(value))
    }
}
