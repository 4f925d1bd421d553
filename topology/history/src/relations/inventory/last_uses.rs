//! The time of the last connection, for the containers of each stable name. These times are kept apart from the relations, so that a
//! container never seems unused because the file has deleted its rows.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rusqlite::Connection;
use serde::{Deserialize, Serialize};
use topology::Timestamp;

use crate::relations::stored_map::StoredMap;
use crate::relations::usage::latest;
use crate::relations::watch::Time;
use crate::relations::{End, RelationKey};

/// A name without a running container is forgotten after this time. A container that was stopped could not be used.
const STOPPED_MAX: Duration = Duration::from_secs(3600);

/// Maximum number of names without a running container.
const STOPPED_NAMES_MAX: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::relations) struct LastUse {
    /// Since when the peer has seen containers with this name run.
    pub(in crate::relations) running_since: Timestamp,
    pub(in crate::relations) incoming: Option<Timestamp>,
    pub(in crate::relations) outgoing: Option<Timestamp>,
}

#[derive(Debug)]
pub(in crate::relations) struct LastUses {
    pub(super) known: StoredMap<End, LastUse>,
    /// The names without a running container, each with the uptime at which this began.
    stopped: BTreeMap<End, Duration>,
}

impl LastUses {
    pub(super) fn load(connection: &Connection) -> rusqlite::Result<Self> {
        Ok(Self { known: StoredMap::load(connection, "last uses")?, stopped: BTreeMap::new() })
    }

    pub(in crate::relations) fn get(&self, subject: &End) -> Option<&LastUse> {
        self.known.get(subject)
    }

    /// Notes that a relation had a connection. Connections of a container with itself, such as health checks, do not count.
    pub(in crate::relations) fn add(&mut self, relation: &RelationKey, at: Timestamp) {
        if relation.client == relation.server {
            return;
        }
        let update = |time: &mut Option<Timestamp>| *time = Some(time.map_or(at, |old| latest(old, at)));
        // After a crash, the journal restores these times.
        self.known.get_deferred(&relation.server).into_iter().for_each(|uses| update(&mut uses.incoming));
        self.known.get_deferred(&relation.client).into_iter().for_each(|uses| update(&mut uses.outgoing));
    }

    pub(super) fn set_running(&mut self, running: BTreeSet<End>, time: Time) {
        let is_full = self.stopped.len() > STOPPED_NAMES_MAX;
        let is_expired =
            |name: &End, since: &mut Duration| time.since(*since) > STOPPED_MAX || (is_full && !running.contains(name));
        for (name, _) in self.stopped.extract_if(.., is_expired) {
            self.known.remove(&name);
        }
        self.stopped.retain(|name, _| !running.contains(name));
        for name in self.known.keys().filter(|name| !running.contains(name)) {
            self.stopped.entry(name.clone()).or_insert(time.uptime);
        }
        for name in running {
            if !self.known.contains_key(&name) {
                self.known.insert(name, LastUse { running_since: time.now, incoming: None, outgoing: None });
            }
        }
    }
}
