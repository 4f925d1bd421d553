//! Finds the loss and the return of other hosts. A lost host cannot report this itself, so each peer records it.

use std::collections::BTreeMap;
use std::time::Duration;

use rusqlite::Connection;
use topology::{Cluster, HostId, Moment, Timestamp};

use crate::changes::change_log::ChangeLog;
use crate::changes::stored_map::StoredMap;
use crate::changes::{Change, ChangeKind, End};

/// A host is lost if it has not been live for this time. A restart or an upgrade of its peer takes less.
const LOST_AFTER: Duration = Duration::from_secs(15);

/// Maximum number of lost hosts whose return is a change. The oldest ones are forgotten first.
const LOST_MAX: usize = 1024;

#[derive(Debug)]
pub(super) struct KnownHosts {
    /// The hosts that were live in the last [`LOST_AFTER`], each with its name and the time since which it is not live.
    recent: BTreeMap<HostId, (String, Option<Moment>)>,
    /// The time of the loss. The key is the name, because a host can return with another peer ID.
    pub(super) lost: StoredMap<String, Timestamp>,
}

impl KnownHosts {
    pub(super) fn load(connection: &Connection) -> rusqlite::Result<Self> {
        Ok(Self { recent: BTreeMap::new(), lost: StoredMap::load(connection, "lost hosts")? })
    }

    pub(super) fn compare(&mut self, cluster: &Cluster, time: Moment, log: &mut ChangeLog) {
        let mut add = |kind, name: &str, detail, at| {
            log.add(Change { at, kind, subject: End::of_host(name), detail, connection: None }, Duration::ZERO, time);
        };
        let live = || cluster.hosts().filter(|(_, host)| host.life.is_live() && !host.graph.host.name.is_empty());
        for (id, host) in live() {
            let name = &host.graph.host.name;
            if self.recent.get(id).is_none_or(|(known, silent_since)| known != name || silent_since.is_some()) {
                self.recent.insert(id.clone(), (name.clone(), None));
            }
            if self.lost.remove(name).is_some() {
                add(ChangeKind::HostBack, name, format!("{name} responds again"), time.at);
            }
        }
        let is_lost = |id: &HostId, (_, silent_since): &mut (String, Option<Moment>)| {
            !cluster.host(id).is_some_and(|host| host.life.is_live())
                && time.since(silent_since.get_or_insert(time).uptime) >= LOST_AFTER
        };
        for (id, (name, silent_since)) in self.recent.extract_if(.., is_lost) {
            if self.lost.contains_key(&name) || live().any(|(_, host)| host.graph.host.name == name) {
                continue;
            }
            // A silent host stays on the map, unless its peer has announced a leave.
            let state = if cluster.host(&id).is_some() { "does not respond" } else { "has left the mesh" };
            let at = silent_since.unwrap_or(time).at;
            add(ChangeKind::HostLost, &name, format!("{name} {state}"), at);
            self.lost.insert(name, at);
            if self.lost.len() > LOST_MAX
                && let Some(oldest) = self.lost.iter().min_by_key(|(_, at)| **at).map(|(name, _)| name.clone())
            {
                self.lost.remove(&oldest);
            }
        }
    }
}
