//! The [shared settings](shared_settings) of this peer, for its web server and its hub.

use std::sync::Arc;

use diagnosis::Silences;
use shared_settings::{
    Entry, Keypair, Scoped, Settings, SettingsError, SharedCheck, Signature, StoredSettings, Watched,
};
use tokio::sync::watch;
use topology::Cluster;

use crate::auth::revoked::RevokedTokens;
use crate::server::clock::now;

/// All clones share the settings. The default has none, and signs as a hosted service does.
#[derive(Clone, Debug, Default)]
pub struct SharedSettings {
    settings: Arc<watch::Sender<Settings>>,
    /// The key of the peer of this host.
    key: Option<Keypair>,
    revoked: RevokedTokens,
}

impl SharedSettings {
    /// The settings of the peer with this key.
    #[must_use]
    pub fn new(settings: Settings, key: Keypair, revoked: RevokedTokens) -> Self {
        Self { settings: Arc::new(watch::Sender::new(settings)), key: Some(key), revoked }
    }

    /// Has the current settings, and reports each change.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<Settings> {
        self.settings.subscribe()
    }

    /// The silences of people, and those from the labels in a cluster.
    #[must_use]
    pub fn silences(&self, cluster: &Cluster) -> Silences {
        let written = self.settings.borrow().silences();
        Silences::new(cluster, written)
    }

    /// See [`Settings::watched`].
    #[must_use]
    pub fn watched(&self) -> Watched {
        self.settings.borrow().watched()
    }

    /// The entry with which this peer vouches for a request of a person.
    #[must_use]
    pub fn sign(&self, request: String, person: String) -> Entry {
        match &self.key {
            Some(key) => Entry::signed_by_host(request, person, key),
            None => Entry { request, signature: Signature::Service(person) },
        }
    }

    /// See [`Settings::write`].
    ///
    /// # Errors
    /// [`SettingsError`]
    pub fn write(&self, entry: Entry) -> Result<bool, SettingsError> {
        self.change(|settings| settings.write(entry, now()))
    }

    /// See [`Settings::learn`].
    ///
    /// # Errors
    /// [`SettingsError`]
    pub fn learn(&self, entry: Entry) -> Result<(), SettingsError> {
        self.change(|settings| settings.learn(entry, |token| self.revoked.contains(token), now()))
    }

    /// See [`Settings::add_stored`].
    pub fn add_stored(&self, stored: StoredSettings) {
        self.settings.send_modify(|settings| settings.add_stored(stored, now()));
    }

    /// Changes the settings. The readers learn of it only if it succeeds.
    fn change<T, E>(&self, change: impl FnOnce(&mut Settings) -> Result<T, E>) -> Result<T, E> {
        let mut result = None;
        self.settings.send_if_modified(|settings| result.insert(change(settings)).is_ok());
        result.expect("the closure has run")
    }

    /// Draws the conclusions from a cluster that this peer has watched for some minutes. See [`Settings::note_membership`] and
    /// [`Settings::forget_absent`].
    pub fn follow_hosts(&self, cluster: &Cluster) {
        self.settings.send_if_modified(|settings| {
            if cluster.hosts().filter(|(_, host)| host.has_complete_facts()).count() > 1 {
                settings.note_membership();
            }
            settings.forget_absent(|host| cluster.host(host).is_some())
        });
    }

    /// See [`Settings::expire`].
    pub fn expire(&self) {
        self.settings.send_if_modified(|settings| settings.expire(now()));
    }
}

/// `None` if a live host is willing to run a check.
pub(crate) fn why_no_host_runs(cluster: &Cluster, check: &Scoped<SharedCheck>) -> Option<String> {
    let mut reasons = Vec::new();
    for (_, host) in cluster.hosts().filter(|(_, host)| check.is_for(&host.graph)) {
        let reason = if host.life.is_live() { check.refusal_of(&host.graph)? } else { "does not respond" };
        reasons.push(format!("{} {reason}", host.graph.name()));
    }
    Some(match (&reasons[..], &check.value.host) {
        ([], Some(name)) => format!("no host is called {name}"),
        ([], None) => "no host reports".to_owned(),
        ([only], _) => only.clone(),
        ([first, ..], _) => format!("no host takes it: for example, {first}"),
    })
}
