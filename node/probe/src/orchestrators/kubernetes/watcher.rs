//! The work of the one peer that reads the whole cluster.

use std::collections::BTreeSet;
use std::sync::Arc;

use kube::Client;
use parking_lot::Mutex;
use topology::model::fact::Object;
use topology::model::signal::Signal;
use topology::{ClusterId, Timestamp};

use super::past::{self, Backends, Name};
use super::watch::{self, Journal, Resource, Watch};

pub(super) struct Watcher {
    cluster: ClusterId,
    watches: Vec<Watch>,
    journal: Arc<Mutex<Journal>>,
    backends: Backends,
    /// The workloads without a ready replica.
    down: BTreeSet<Name>,
    /// When the objects change by themselves, because a trouble has lasted long enough.
    due: Option<Timestamp>,
}

impl Watcher {
    pub(super) fn start(client: &Client, cluster: &ClusterId) -> Self {
        let journal = Arc::<Mutex<Journal>>::default();
        let start = |resource| Watch::start(client.clone(), cluster.clone(), resource, journal.clone());
        let watches = Resource::of_cluster().map(start).into();
        Self {
            cluster: cluster.clone(),
            watches,
            journal,
            backends: Backends::default(),
            down: BTreeSet::new(),
            due: None,
        }
    }

    /// All objects, if they are complete and may have changed since the last call.
    pub(super) fn objects(&mut self, now: Timestamp) -> Option<Vec<Object>> {
        if !self.watches.iter().all(Watch::has_result) {
            return None;
        }
        let has_new_events = self.journal.lock().events.publish(now, |name| self.down.contains(name));
        let has_changed = self.watches.iter().filter(|watch| watch.take_changed()).count() > 0;
        if !has_new_events && !has_changed && self.due.is_none_or(|due| now < due) {
            return None;
        }
        let (mut objects, due) = watch::objects(&self.watches, now);
        self.due = self.backends.apply(&mut objects, now).into_iter().chain(due).min();
        self.down = past::workloads(&objects, |ready| ready == 0);
        objects.extend(self.journal.lock().events.objects(&self.cluster));
        Some(objects)
    }

    /// The changes since the last call.
    pub(super) fn changes(&self, now: Timestamp) -> Vec<Signal> {
        self.journal.lock().changes.take(now)
    }

    /// Why something is missing, for people.
    pub(super) fn problems(&self) -> Vec<String> {
        let mut all = Vec::from_iter(self.watches.iter().filter_map(Watch::problem));
        let journal = self.journal.lock();
        all.extend(
            journal
                .changes
                .is_overloaded()
                .then(|| "too many objects or changes: some changes are not noticed".to_owned()),
        );
        all.extend(
            journal.events.is_full().then(|| "too many workloads with events: the oldest are not shown".to_owned()),
        );
        all
    }
}
