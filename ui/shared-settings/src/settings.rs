//! The copy of the settings that one peer has.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::ops::Range;
use std::time::Duration;

use access::TokenClaims;
use crdts::LWWReg;
use diagnosis::{Silence, SilenceKind};
use serde::{Deserialize, Serialize};
use topology::model::fact::Monitoring;
use topology::{HostId, Timestamp};

use crate::entry::{Entry, EntryError, Signer, Trust, Verified};
use crate::write::{Decision, Key, Write};
use crate::{Scoped, Watched};

/// An entry is kept for this time after the last time that it names. A peer that was away for longer discards its copy. This does not hold
/// for entries about checks and alerts: an addition stays valid, so its removal must stay too.
pub const KEPT_FOR: Duration = Duration::from_hours(90 * 24);

/// Maximum number of entries for all hosts, of those of one host, and of those of all single hosts together. Members can invent hosts, so
/// these must not displace the entries of the operator.
const FOR_ALL_MAX: usize = 1024;
const PER_HOST_MAX: usize = 512;
const OF_HOSTS_MAX: usize = 2048;

/// Maximum number of checks, and of choices about found sites. Each scope has this limit: all hosts, and each single one.
const CHECKS_MAX: usize = 200;

/// The time decides between two writes, and then their bytes. So all peers choose the same one.
type Register = LWWReg<Verified, (Timestamp, Entry)>;

/// The verified entries. Each host has its own register of a setting, besides the one for all hosts.
#[derive(Debug, Default)]
pub struct Settings {
    registers: BTreeMap<(Option<HostId>, Key), Register>,
    trust: Trust,
    /// The time between the last run of this peer in this mesh and this one.
    away: Range<Timestamp>,
    is_member: bool,
    discarded: usize,
}

/// The form in which the settings outlast a restart.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct StoredSettings {
    /// When the peer last ran.
    saved_at: Timestamp,
    /// The mesh whose settings the peer had learnt by then.
    #[serde(default)]
    member_of: Option<[u8; 16]>,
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
    #[error("{0} settings last or are planned, which is the limit; end a silence with `scope silence --end NAME`")]
    Full(usize),
    /// This number of entries of its kind exist.
    #[error("there are {0} {1}, which is the limit; remove one first")]
    TooMany(usize, &'static str),
}

impl Settings {
    /// Continues with the entries of an earlier run. If that is too long ago, only the checks and the alerts stay. Entries of another mesh
    /// are left out.
    #[must_use]
    pub fn restore(trust: Trust, mut stored: StoredSettings, now: Timestamp) -> Self {
        let is_current = stored.saved_at.seconds_until(now) < KEPT_FOR.as_secs();
        let is_member = stored.member_of == Some(trust.mesh);
        let away = if is_member { stored.saved_at } else { Timestamp(0) }..now;
        let write_of = |entry: &Entry| Write::parse(&entry.request).ok().map(|(_, write)| write);
        let is_permanent = |entry: &&Entry| write_of(entry).is_some_and(|write| write.is_permanent());
        let permanent = stored.entries.iter().filter(is_permanent).count();
        stored.entries.retain(|entry| is_current || write_of(entry).is_some_and(|write| write.is_about_monitoring()));
        let mut settings = Self { registers: BTreeMap::new(), trust, away, is_member, discarded: 0 };
        settings.add_stored(stored, now);
        settings.discarded = permanent - settings.entries().filter(is_permanent).count();
        settings
    }

    /// The number of checks, choices about sites and alerts that [`Self::restore`] has left out.
    #[must_use]
    pub fn discarded(&self) -> usize {
        self.discarded
    }

    /// Notes that this peer has been in touch with its mesh for long enough to know all settings. Until then, each restart counts as
    /// joining: see [`Self::learn`].
    pub fn note_membership(&mut self) {
        self.is_member = true;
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
        let member_of = self.is_member.then_some(self.trust.mesh);
        StoredSettings { saved_at: now, member_of, entries: self.entries().cloned().collect() }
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
        self.check_count(&verified)?;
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

    /// Drops the checks and the alerts of other single hosts that are not present. Returns whether there were any.
    pub fn forget_absent(&mut self, is_present: impl Fn(&HostId) -> bool) -> bool {
        let is_absent = |setting: &Verified| self.trust.other_owner(setting).is_some_and(|host| !is_present(host));
        self.registers.extract_if(.., |_, register| is_absent(&register.val)).count() > 0
    }

    /// The entries that this peer passes on. A host passes on its own checks and alerts itself, so they disappear with it.
    pub fn relayed(&self) -> impl Iterator<Item = &Entry> {
        let all = self.registers.values().map(|register| &register.val);
        all.filter(|setting| self.trust.other_owner(setting).is_none()).map(|setting| &setting.entry)
    }

    /// All entries, also those that remove a setting.
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.registers.values().map(|register| &register.val.entry)
    }

    /// The silences, periods of maintenance and dismissals, also past ones.
    #[must_use]
    pub fn silences(&self) -> Vec<Silence> {
        self.registers.values().filter_map(|register| silence(&register.val)).collect()
    }

    /// The checks, the choices about found sites, and the alerts.
    #[must_use]
    pub fn watched(&self) -> Watched {
        let mut watched = Watched::default();
        for Verified { write, host, .. } in self.registers.values().map(|register| &register.val) {
            let only_on = host.clone();
            match &write.decision {
                Decision::AddCheck(check) => watched.checks.push(Scoped { value: check.clone(), only_on }),
                Decision::ChooseSite(Some(choice)) => {
                    watched.sites.push(Scoped { value: (write.subject.clone(), choice.clone()), only_on });
                }
                Decision::AddAlert(rule) => watched.alerts.push(Scoped { value: rule.clone(), only_on }),
                _ => {}
            }
        }
        watched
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

    /// A write for all hosts replaces the earlier ones of single hosts.
    fn insert(&mut self, new: Verified, now: Timestamp) -> Result<(), SettingsError> {
        let (host, key, at) = (new.host.clone(), new.write.key(), new.write.at);
        let marker = (at, new.entry.clone());
        let for_all_hosts = self.registers.get(&(None, key.clone()));
        if is_expired(&new, now) || (host.is_some() && for_all_hosts.is_some_and(|register| register.marker.0 >= at)) {
            return Err(SettingsError::Outdated);
        }
        match self.registers.get_mut(&(host.clone(), key.clone())) {
            Some(register) if register.marker >= marker => return Err(SettingsError::Outdated),
            Some(register) => register.update(new, marker),
            None => {
                self.make_room_for(&new, now)?;
                self.registers.insert((host.clone(), key.clone()), LWWReg { val: new, marker });
            }
        }
        if host.is_none() {
            self.registers.retain(|(writer, other), old| writer.is_none() || *other != key || old.marker.0 > at);
        }
        Ok(())
    }

    /// Only a new write has this limit. After a partition, each peer must take the entries of both sides.
    fn check_count(&self, new: &Verified) -> Result<(), SettingsError> {
        let key = new.write.key();
        let (max, kind) = match key {
            _ if !new.write.is_permanent() => return Ok(()),
            Key::Alert(_) => (Monitoring::ALERTS_MAX, "alerts"),
            Key::Site(_) => (CHECKS_MAX, "choices about found sites"),
            _ => (CHECKS_MAX, "checks"),
        };
        let alike = self.registers.iter().filter(|((host, other), register)| {
            let is_other_of_kind = discriminant(other) == discriminant(&key) && *other != key;
            *host == new.host && is_other_of_kind && register.val.write.is_permanent()
        });
        if alike.count() < max { Ok(()) } else { Err(SettingsError::TooMany(max, kind)) }
    }

    /// At a limit, the oldest entry gives way, unless it lasts, is planned, or is newer than `new`. At the limit of all single hosts, the one
    /// that ends last gives way otherwise. So invented hosts cannot keep the room for longer than their inventor goes on writing.
    /// The entries of this peer's own host are outside of that limit. The removal of a check or an alert gives way last.
    fn make_room_for(&mut self, new: &Verified, now: Timestamp) -> Result<(), SettingsError> {
        type Writers<'a> = &'a dyn Fn(&Option<HostId>) -> bool;
        let count = |is_alike: Writers<'_>| self.registers.keys().filter(|key| is_alike(&key.0)).count();
        let is_of_same_writer = |host: &Option<HostId>| *host == new.host;
        let is_other_host = |host: &Option<HostId>| host.is_some() && *host != self.trust.own;
        let own_max = if new.host.is_some() { PER_HOST_MAX } else { FOR_ALL_MAX };
        let is_at_own_limit = count(&is_of_same_writer) >= own_max;
        let (is_alike, max): (Writers<'_>, _) = if is_at_own_limit {
            (&is_of_same_writer, own_max)
        } else if is_other_host(&new.host) && count(&is_other_host) >= OF_HOSTS_MAX {
            (&is_other_host, OF_HOSTS_MAX)
        } else {
            return Ok(());
        };
        let alike = self.registers.iter().filter(|((host, _), _)| is_alike(host));
        let ends = alike.map(|(key, register)| (register.val.write.last_time(), key));
        let past = ends.clone().filter(|(time, _)| *time <= now.min(new.write.last_time()));
        let oldest = past.min_by_key(|(time, key)| (self.registers[*key].val.write.is_about_monitoring(), *time));
        let latest = || ends.max().filter(|(time, _)| !is_at_own_limit && *time > now.max(new.write.last_time()));
        let key = oldest.or_else(latest).ok_or(SettingsError::Full(max))?.1.clone();
        self.registers.remove(&key);
        Ok(())
    }
}

fn is_expired(setting: &Verified, now: Timestamp) -> bool {
    !setting.write.is_about_monitoring() && setting.write.last_time().seconds_until(now) >= KEPT_FOR.as_secs()
}

fn silence(Verified { write, host, person, .. }: &Verified) -> Option<Silence> {
    let common = || Silence {
        subject: write.subject.clone(),
        host: host.clone(),
        from: write.at,
        person: person.clone(),
        ..Silence::default()
    };
    Some(match write.decision {
        Decision::Silence { cause, until } => {
            Silence { kind: SilenceKind::Problem, cause: Some(cause), until, ..common() }
        }
        Decision::Dismiss(cause) => Silence { kind: SilenceKind::Dismissal, cause: Some(cause), ..common() },
        Decision::Maintenance { from, until, ref reason } => {
            Silence { kind: SilenceKind::Maintenance, from, until: Some(until), reason: reason.clone(), ..common() }
        }
        _ => return None,
    })
}
