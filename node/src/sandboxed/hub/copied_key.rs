//! Handles other runs that use the key of this peer. [`gossip::identity::key_conflict`] explains how they are found.
//!
//! | the other run | this peer |
//! | --- | --- |
//! | may have ended long ago, or has started later | raises its epoch, because other peers accept only the highest one |
//! | has started first, and this run is less than a minute old | takes a new key |
//! | has started first, and this run is older | reports a problem, and leaves the mesh for some minutes |

use std::net::IpAddr;
use std::time::Duration;

use gossip::identity::key_conflict::{KeyConflict, NEW_KEY_AGE_MAX, RUN_STATEMENT_KEY, RunStatements};
use gossip::mesh::Time;
use gossip::{EntryKey, Epoch};
use gossip_net::swarm::NetworkCommand;
use tokio::sync::watch;
use tracing::{debug, error, info};

use super::Hub;
use crate::shared::identity::MESH_TIME_AT_START;

/// Time for which a peer leaves the mesh. Without this pause, the two runs would take each other's links all the time.
const PAUSE: Duration = Duration::from_secs(300);

/// Time for which a conflict is shown. It is longer than [`PAUSE`], because the conflict is found again only after the pause.
const PROBLEM_SHOWN_FOR: Duration = Duration::from_secs(420);

/// During the pause, a peer that connects is refused for this time. Otherwise it would connect every second.
const REFUSED_FOR: Duration = Duration::from_secs(60);

/// The epoch is raised this many times at once, and then once in [`RAISE_INTERVAL`]. Each raise sends all facts again.
const RAISES_BURST: u32 = 16;
const RAISE_INTERVAL: Duration = Duration::from_secs(5);

/// The other runs that use the key of this peer.
pub(crate) struct CopiedKey {
    statements: RunStatements,
    /// The last epoch that this run has had to exceed. The privileged process stores the next one.
    pub(crate) superseded: watch::Sender<Epoch>,
    /// The time at which the whole [`RAISES_BURST`] is available again.
    rested_at: Time,
    paused_until: Time,
    /// The problem, and the time until which it is shown.
    problem: Option<(String, Time)>,
    /// The id of the earlier run that the last published statement has responded.
    responded: Option<u64>,
    pub(super) needs_new_key: bool,
}

impl CopiedKey {
    pub(crate) fn new(statements: RunStatements) -> Self {
        let rested_at = Time::ZERO;
        let paused_until = Time::ZERO;
        Self {
            statements,
            superseded: watch::Sender::default(),
            rested_at,
            paused_until,
            problem: None,
            responded: None,
            needs_new_key: false,
        }
    }

    pub(super) fn problem(&self, now: Time) -> Option<String> {
        self.problem.as_ref().filter(|(_, until)| now < *until).map(|(problem, _)| problem.clone())
    }

    /// During a pause, drops dials and closes each link instead of sending on it.
    pub(super) fn filter(&self, now: Time, command: NetworkCommand) -> Option<NetworkCommand> {
        match command {
            _ if now >= self.paused_until => Some(command),
            NetworkCommand::Send { to, .. } => Some(NetworkCommand::Disconnect { peer: to, ban: Some(REFUSED_FOR) }),
            NetworkCommand::Dial { .. } => None,
            NetworkCommand::Disconnect { .. } => Some(command),
        }
    }

    /// Handles the proof that another run is alive. `address` is known if the two runs have connected to each other.
    pub(super) fn on_conflict(&mut self, now: Time, conflict: KeyConflict, address: Option<IpAddr>) {
        if conflict.keeps_key() && !conflict.is_lasting() {
            self.problem = None; // the other run takes a new key
        } else if !conflict.keeps_key() && age(now) <= NEW_KEY_AGE_MAX {
            self.needs_new_key = true;
        } else {
            let at = address.map_or_default(|address| format!(" ({address})"));
            let which = if conflict.keeps_key() { "the other" } else { "this" };
            let problem = format!(
                "another machine uses this peer's key{at}, because a state directory was copied: restart scope on {which} \
                 machine, and it takes a new key"
            );
            if self.problem(now).is_none() {
                error!("{problem}");
            }
            self.problem = Some((problem, now + PROBLEM_SHOWN_FOR));
        }
    }

    /// The next epoch above `epoch`. `None` if there were too many raises. The neighbours announce the other run again later.
    fn raise(&mut self, now: Time, epoch: Epoch) -> Option<Epoch> {
        if self.rested_at <= now {
            info!(%epoch, "another run has used this peer's key: continuing with a higher epoch");
        }
        let later = now.max(self.rested_at) + RAISE_INTERVAL;
        if later > now + RAISE_INTERVAL * RAISES_BURST {
            return None;
        }
        self.rested_at = later;
        // An epoch that is not stored works too. The next run then has to raise its epoch again.
        self.superseded.send_replace(epoch);
        epoch.0.checked_add(1).map(Epoch)
    }
}

impl Hub {
    /// Handles a signed state of another run, which other peers prefer to the state of this run.
    pub(super) fn superseded(&mut self, now: Time, epoch: Epoch, statement: Option<&[u8]>) {
        let key = &mut self.copied_key;
        if epoch < self.mesh.origin().epoch || now < key.paused_until {
            return;
        }
        let conflict = statement.and_then(|statement| key.statements.read(age(now), statement));
        debug!(%epoch, ?conflict, "superseded");
        let earlier_run = conflict.filter(|conflict| !conflict.keeps_key()).map(|conflict| conflict.other.id);
        // An old run responds once before it pauses. So the other run gets the proof too, and the ages become more exact.
        let responses_first = earlier_run.is_some() && key.responded != earlier_run && age(now) > NEW_KEY_AGE_MAX;
        if let Some(conflict) = conflict.filter(|_| !responses_first) {
            key.on_conflict(now, conflict, None);
        }
        if key.needs_new_key {
            return;
        }
        if earlier_run.is_some() && !responses_first {
            (key.paused_until, key.responded) = (now + PAUSE, None);
            return key.statements.change_id(age(now));
        }
        let Some(raised) = key.raise(now, epoch) else { return };
        key.responded = earlier_run;
        let entry =
            (EntryKey::new(RUN_STATEMENT_KEY).expect("the key is short"), Some(key.statements.statement(age(now))));
        if let Err(error) = self.mesh.publish(now, [entry]) {
            debug!(%error, "cannot publish the run statement");
        }
        self.mesh.restart(now, raised);
    }
}

/// Time since this run has started.
fn age(now: Time) -> Duration {
    now.saturating_sub(MESH_TIME_AT_START)
}

#[cfg(test)]
mod tests;
