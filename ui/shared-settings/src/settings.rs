//! The copy of the settings that one peer has.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use access::TokenClaims;
use crdts::LWWReg;
use diagnosis::{Silence, SilenceKind};
use serde::{Deserialize, Serialize};
use topology::{HostId, Timestamp};

use crate::entry::{Entry, EntryError, Signer, Trust, Verified};
use crate::write::{Decision, Key};

/// An entry is kept for this time after the last time that it names. A peer that was away for longer discards its copy.
pub const KEPT_FOR: Duration = Duration::from_hours(90 * 24);

/// Maximum number of entries for all hosts, of those of one host, and of those of all single hosts together. Members can invent hosts, so
/// these must not displace the entries of the operator.
const FOR_ALL_MAX: usize = 1024;
const PER_HOST_MAX: usize = 64;
const OF_HOSTS_MAX: usize = 2048;

/// The time decides between two writes, and then their bytes. So all peers choose the same one.
type Register = LWWReg<Verified, (Timestamp, Entry)>;

/// The verified entries. Each host has its own register of a setting, besides the one for all hosts.
#[derive(Debug, Default)]
pub struct Settings {
    registers: BTreeMap<(Option<HostId>, Key), Register>,
    trust: Trust,
    /// The time between the last run of this peer and this one.
    away: Range<Timestamp>,
}

/// The form in which the settings outlast a restart.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct StoredSettings {
    /// When the peer last ran.
    saved_at: Timestamp,
    entries: Vec<Entry>,
}

/// Why an entry has not become a setting.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    /// The entry itself is wrong.
    #[error(transparent)]
    Entry(#[from] EntryError),
    /// Its token was revoked, or its key was replaced.
    #[error("the token was revoked, or its operator key was replaced")]
    Revoked,
    /// A later write exists, or it is too old to be kept.
    #[error("a newer setting of this subject exists; try again, or correct the clock of your machine")]
    Outdated,
    /// No entry can give way.
    #[error("{0} silences last or are planned, which is the limit; end one with `scope silence --end NAME`")]
    Full(usize),
}

impl Settings {
    /// Continues with the entries of an earlier run, unless that is too long ago. Entries of another mesh are left out.
    #[must_use]
    pub fn restore(trust: Trust, stored: StoredSettings, now: Timestamp) -> Self {
        let is_current = stored.saved_at.seconds_until(now) < KEPT_FOR.as_secs();
        let away = if is_current { stored.saved_at } else { Timestamp(0) }..now;
        let mut settings = Self { registers: BTreeMap::new(), trust, away };
        if is_current {
            settings.add_stored(stored, now);
        }
        settings
    }

    /// Adds entries that this peer has accepted before.
    pub fn add_stored(&mut self, stored: StoredSettings, now: Timestamp) {
        for entry in stored.entries {
            let _ = self.trust.verify(entry).map(|verified| self.insert(verified, now));
        }
    }

    /// The state for [`Self::restore`].
    #[must_use]
    pub fn stored(&self, now: Timestamp) -> StoredSettings {
        StoredSettings { saved_at: now, entries: self.entries().cloned().collect() }
    }

    /// Takes the entry of a request to this peer. Returns whether it is for all hosts.
    ///
    /// # Errors
    /// [`SettingsError`]. Nothing has changed.
    pub fn write(&mut self, entry: Entry, now: Timestamp) -> Result<bool, SettingsError> {
        let verified = self.trust.verify(entry)?;
        if verified.signer == Signer::FormerOperator {
            return Err(SettingsError::Revoked);
        }
        let is_for_all_hosts = verified.host.is_none();
        self.insert(verified, now).map(|()| is_for_all_hosts)
    }

    /// Whether [`Self::write`] would take an entry as one for all hosts.
    ///
    /// # Errors
    /// If the entry itself is wrong.
    pub fn is_for_all_hosts(&self, entry: &Entry) -> Result<bool, EntryError> {
        Ok(self.trust.verify(entry.clone())?.host.is_none())
    }

    /// Whether the mesh has no operator key.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.trust.is_open
    }

    /// Takes an entry from another peer.
    ///
    /// A setting outlives a revocation of its token and a rotation of its key. But the owner of such a token or key can give a new entry an
    /// old time. So a peer believes it only for the time in which it was away, and has missed what the others have learnt.
    ///
    /// # Errors
    /// [`SettingsError`]. Nothing has changed.
    pub fn learn(
        &mut self,
        entry: Entry,
        is_revoked: impl Fn(&TokenClaims) -> bool,
        now: Timestamp,
    ) -> Result<(), SettingsError> {
        let verified = self.trust.verify(entry)?;
        let is_withdrawn = match &verified.signer {
            Signer::Host => false,
            Signer::Service => return Err(EntryError::Forged.into()),
            Signer::Operator(token) => is_revoked(token),
            Signer::FormerOperator => true,
        };
        if is_withdrawn && !self.away.contains(&verified.write.at) {
            return Err(SettingsError::Revoked);
        }
        self.insert(verified, now)
    }

    /// Drops the entries that no peer needs any more. Returns whether there were any.
    pub fn expire(&mut self, now: Timestamp) -> bool {
        self.registers.extract_if(.., |_, register| is_expired(&register.val, now)).count() > 0
    }

    /// All entries, also those that remove a setting.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.registers.values().map(|register| &register.val.entry)
    }

    /// The silences, periods of maintenance and dismissals, also past ones. A write for all hosts replaces earlier ones of single hosts.
    #[must_use]
    pub fn silences(&self) -> Vec<Silence> {
        let is_replaced = |key: &Key, at| self.registers.get(&(None, key.clone())).is_some_and(|it| it.marker.0 >= at);
        let valid =
            self.registers.iter().filter(|((host, key), own)| host.is_none() || !is_replaced(key, own.marker.0));
        valid.filter_map(|(_, register)| silence(&register.val)).collect()
    }

    /// When a host has last left the mesh, or was removed from it. A removal that is dated in the future does not count yet.
    #[must_use]
    pub fn removed_at(&self, host: &HostId, now: Timestamp) -> Option<Timestamp> {
        let key = Key::RemovedHost(host.as_str().to_owned());
        let time = |writer| Some(self.registers.get(&(writer, key.clone()))?.marker.0);
        let is_due = |at: &Timestamp| now.seconds_until(*at) <= Self::CLOCK_SKEW_MAX.as_secs();
        [None, Some(host.clone())].into_iter().filter_map(time).filter(is_due).max()
    }

    /// By how much the time of a write may be ahead of the clock of a peer.
    pub const CLOCK_SKEW_MAX: Duration = Duration::from_mins(5);

    fn insert(&mut self, new: Verified, now: Timestamp) -> Result<(), SettingsError> {
        let key = (new.host.clone(), new.write.key());
        let marker = (new.write.at, new.entry.clone());
        match self.registers.get_mut(&key) {
            _ if is_expired(&new, now) => return Err(SettingsError::Outdated),
            Some(register) if register.marker >= marker => return Err(SettingsError::Outdated),
            Some(register) => register.update(new, marker),
            None => {
                self.make_room_for(&new, now)?;
                self.registers.insert(key, LWWReg { val: new, marker });
            }
        }
        Ok(())
    }

    /// At a limit, the oldest entry gives way, unless it lasts, is planned, or is newer than `new`. At the limit of all single hosts, the one
    /// that ends last gives way otherwise. So invented hosts cannot keep the room for longer than their inventor goes on writing.
    fn make_room_for(&mut self, new: &Verified, now: Timestamp) -> Result<(), SettingsError> {
        type Writers<'a> = &'a dyn Fn(&Option<HostId>) -> bool;
        let count = |is_alike: Writers<'_>| self.registers.keys().filter(|key| is_alike(&key.0)).count();
        let is_of_same_writer = |host: &Option<HostId>| *host == new.host;
        let own_max = if new.host.is_some() { PER_HOST_MAX } else { FOR_ALL_MAX };
        let is_at_own_limit = count(&is_of_same_writer) >= own_max;
        let (is_alike, max): (Writers<'_>, _) = match new.host {
            _ if is_at_own_limit => (&is_of_same_writer, own_max),
            Some(_) if count(&Option::is_some) >= OF_HOSTS_MAX => (&Option::is_some, OF_HOSTS_MAX),
            _ => return Ok(()),
        };
        let alike = self.registers.iter().filter(|((host, _), _)| is_alike(host));
        let ends = alike.map(|(key, register)| (register.val.write.last_time(), key));
        let oldest = ends.clone().min().filter(|(time, _)| *time <= now.min(new.write.last_time()));
        let latest = || ends.max().filter(|(time, _)| !is_at_own_limit && *time > now.max(new.write.last_time()));
        let key = oldest.or_else(latest).ok_or(SettingsError::Full(max))?.1.clone();
        self.registers.remove(&key);
        Ok(())
    }
}

fn is_expired(setting: &Verified, now: Timestamp) -> bool {
    setting.write.last_time().seconds_until(now) >= KEPT_FOR.as_secs()
}

fn silence(Verified { write, host, person, .. }: &Verified) -> Option<Silence> {
    let common = Silence {
        subject: write.subject.clone(),
        host: host.clone(),
        from: write.at,
        person: person.clone(),
        ..Silence::default()
    };
    Some(match write.decision.clone() {
        Decision::Silence { cause, until } => {
            Silence { kind: SilenceKind::Problem, cause: Some(cause), until, ..common }
        }
        Decision::Dismiss(cause) => Silence { kind: SilenceKind::Dismissal, cause: Some(cause), ..common },
        Decision::Maintenance { from, until, reason } => {
            Silence { kind: SilenceKind::Maintenance, from, until: Some(until), reason, ..common }
        }
        Decision::EndSilence | Decision::RemoveHost => return None,
    })
}
