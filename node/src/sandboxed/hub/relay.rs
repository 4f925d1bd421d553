//! Spreads the shared settings and the lost hosts over the mesh.
//!
//! The mesh carries only the entries of live peers, but these two must outlive their writers. Each peer stores them all, and publishes
//! those that no other live peer publishes. If two peers publish the same one, the peer with the higher ID withdraws it.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use gossip::mesh::{Mesh, PeerLiveness, PeerStatus, Time};
use gossip::{EntryChange, EntryKey, PeerId, Priority};
use sha2::{Digest as _, Sha256};
use shared_settings::{Entry, EntryError, Settings, SettingsError};
use tokio::sync::watch;
use tracing::debug;
use ui::SharedSettings;

use super::Hub;
use crate::sandboxed::roster::SharedRoster;
use crate::shared::host_id;
use crate::shared::state_files::json;

/// The rest of such a key is a hash of the value, which is an [`Entry`] in JSON.
const SETTING: &str = "setting/";

/// The rest of such a key is the ID of the host. The value is its record in JSON.
const LOST_HOST: &str = "lost-host/";

/// All peers notice at once that an entry is missing. So they wait this long for each doubling of the peers with a lower ID.
const TURN: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(super) struct Relay {
    roster: SharedRoster,
    settings: watch::Receiver<Settings>,
    /// The version of the roster that `entries` has.
    roster_version: Option<u64>,
    entries: BTreeMap<EntryKey, Relayed>,
}

#[derive(Debug)]
struct Relayed {
    value: Bytes,
    source: Source,
}

/// Where the other peers get an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Source {
    ThisPeer,
    Other(PeerId),
    MissingSince(Time),
}

impl Relay {
    pub(super) fn new(roster: &SharedRoster) -> Self {
        let mut settings = roster.settings.changes();
        settings.mark_changed();
        Self { roster: roster.clone(), settings, roster_version: None, entries: BTreeMap::new() }
    }

    /// Waits until [`Hub::relay_entries`] has new settings. Cancel safe.
    pub(super) async fn settings_changed(&mut self) {
        // The roster holds the sender, so the channel does not close.
        let _ = self.settings.changed().await;
        self.settings.mark_changed();
    }

    /// Takes the new entries of another peer. A record of a loss can be outdated, also one about this peer, so the mesh counts more.
    pub(super) fn learn(&self, mesh: &Mesh, changes: &[EntryChange]) {
        learn_settings(&self.roster.settings, changes);
        for (id, value) in with_prefix(LOST_HOST, changes) {
            let silent = id.parse().ok().filter(|peer| mesh.life(*peer) != PeerLiveness::Live);
            if let (Some(peer), Ok(record)) = (silent, serde_json::from_slice(value)) {
                self.roster.lock().learn_loss(&host_id(peer), record, self.roster.now().at);
            }
        }
    }

    /// Follows the settings and the roster. Returns the changes of the entries that this peer publishes.
    fn refresh(&mut self, now: Time) -> Vec<(EntryKey, Option<Bytes>)> {
        let version = self.roster.lock().version();
        if self.roster_version.replace(version) == Some(version) && !self.settings.has_changed().unwrap_or_default() {
            return Vec::new();
        }
        let mut wanted = Vec::from_iter(self.settings.borrow_and_update().relayed().map(setting_entry));
        wanted.extend(self.roster.lock().lost().map(|(host, record)| (key(LOST_HOST, host), json(record).into())));
        let mut old = std::mem::take(&mut self.entries);
        let mut changes = Vec::new();
        for (key, value) in wanted {
            // A new setting can come from a person on this host, so it must not wait.
            let missing_since = if is_setting(&key) { Time::ZERO } else { now };
            let known = old.remove(&key);
            if known.as_ref().is_some_and(|known| known.source == Source::ThisPeer && known.value != value) {
                changes.push((key.clone(), Some(value.clone())));
            }
            let source = known.map_or(Source::MissingSince(missing_since), |known| known.source);
            self.entries.insert(key, Relayed { value, source });
        }
        changes.extend(old.into_iter().filter(|(_, it)| it.source == Source::ThisPeer).map(|(key, _)| (key, None)));
        changes
    }

    /// Decides again who publishes each entry. `live` has the other live peers, ordered by ID. Returns the changes for this peer.
    fn assign(&mut self, now: Time, mesh: &Mesh, live: &[PeerId]) -> Vec<(EntryKey, Option<Bytes>)> {
        let lower = &live[..live.partition_point(|peer| *peer < mesh.origin().peer)];
        let delay = TURN * (lower.len() + 1).ilog2();
        let mut changes = Vec::new();
        for (key, Relayed { value, source }) in &mut self.entries {
            // Each peer has its own record of a lost host. But another value must not displace a setting.
            let publishes = |peer: &&PeerId| {
                mesh.entry(**peer, key.as_bytes()).is_some_and(|theirs| !is_setting(key) || theirs == *value)
            };
            let first_of = |peers: &[PeerId]| peers.iter().find(publishes).copied().map(Source::Other);
            let next = match *source {
                Source::Other(peer) if live.binary_search(&peer).is_ok() && publishes(&&peer) => continue,
                Source::Other(_) => first_of(live).unwrap_or(Source::MissingSince(now)),
                Source::MissingSince(since) if now < since + delay => continue,
                Source::MissingSince(_) => first_of(live).unwrap_or(Source::ThisPeer),
                Source::ThisPeer => first_of(lower).unwrap_or(Source::ThisPeer),
            };
            let is_own = next == Source::ThisPeer;
            if is_own != (std::mem::replace(source, next) == Source::ThisPeer) {
                changes.push((key.clone(), is_own.then(|| value.clone())));
            }
        }
        changes
    }
}

impl Hub {
    /// Publishes and withdraws settings and lost hosts. `peers` is the result of [`Mesh::peers`].
    pub(super) fn relay_entries(&mut self, peers: &[PeerStatus]) {
        let now = self.now();
        let mut changes = self.relay.refresh(now);
        // The viewer of a service learns from the hosts, but nobody reads its entries.
        if self.mesh.role() == gossip::mesh::Role::Viewer {
            return;
        }
        let others = peers.iter().skip(1).filter(|peer| peer.life == PeerLiveness::Live);
        let mut live = Vec::from_iter(others.map(|peer| peer.origin.peer));
        live.sort_unstable();
        changes.extend(self.relay.assign(now, &self.mesh, &live));
        if !changes.is_empty() {
            for change in changes {
                // The records of many lost hosts must not use up the budget for symptoms.
                let is_record = change.1.is_some() && !is_setting(&change.0);
                let priority = if is_record { Priority::Lazy } else { Priority::Urgent(1) };
                self.publisher.put_entry(now, &self.mesh, change, priority);
            }
            self.publish(now);
        }
    }
}

/// Takes the settings among the new entries of a peer. Stops at a forged one, because a hostile peer can send many.
pub(crate) fn learn_settings(settings: &SharedSettings, changes: &[EntryChange]) {
    for entry in with_prefix(SETTING, changes).filter_map(|(_, value)| serde_json::from_slice(value).ok()) {
        match settings.learn(entry) {
            Ok(()) | Err(SettingsError::Outdated) => {}
            Err(SettingsError::Entry(EntryError::Forged | EntryError::Token(access::TokenError::Invalid))) => return,
            Err(error) => debug!(%error, "setting skipped"),
        }
    }
}

/// The key and the value of a setting in the mesh.
pub(super) fn setting_entry(entry: &Entry) -> (EntryKey, Bytes) {
    let value = json(entry);
    (key(SETTING, data_encoding::HEXLOWER.encode(&Sha256::digest(&value)[..16])), value.into())
}

fn key(prefix: &str, rest: impl std::fmt::Display) -> EntryKey {
    EntryKey::new(format!("{prefix}{rest}").as_bytes()).expect("the key is short")
}

fn is_setting(key: &EntryKey) -> bool {
    key.as_bytes().starts_with(SETTING.as_bytes())
}

/// The rest of the key and the value of each new entry with a prefix.
fn with_prefix<'a>(prefix: &'a str, changes: &'a [EntryChange]) -> impl Iterator<Item = (&'a str, &'a [u8])> {
    changes.iter().filter_map(move |change| {
        let rest = change.key.as_bytes().strip_prefix(prefix.as_bytes())?;
        Some((str::from_utf8(rest).ok()?, change.value.as_deref()?))
    })
}
