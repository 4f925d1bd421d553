//! The silences that this peer has set or verified. They are in a file, so they survive restarts.
//!
//! A person asks one host for a silence. If the operator has signed this request, the host publishes it together with its proof. Each other
//! peer verifies the proof, stores the silence and publishes it too. So it also reaches peers that start later.
//!
//! ```text
//! POST /api/hosts/{host}/silences ─┬─▶ SilenceStore ─ changes ─▶ facts of this host ══ mesh ══ facts of others ─ verify ─▶ SilenceStore
//!            labels of containers ─┘
//! ```

use std::collections::{BTreeMap, HashMap};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use access::{Role, TokenError};
use api::ErrorCode;
use axum::http::Uri;
use diagnosis::{ActiveSilence, Problem, Silences};
use parking_lot::Mutex;
use tokio::sync::watch;
use topology::model::fact::{Container, Silence, SilenceProof, SymptomEndpoint};
use topology::model::graph::{FactMap, HostGraph};
use topology::model::text::TEXT_BYTES_MAX;
use topology::{Cluster, HostId, Timestamp};
use tracing::warn;

use crate::auth::stored_list::StoredList;
use crate::auth::{AccessError, Auth};
use crate::http::error::{ApiError, bad_parameter};
use crate::http::params::query_of;
use crate::server::clock::{now, token_time};

/// Longest silence. A silence for all hosts is kept for this time even if it has ended, so that an older one cannot return.
const DURATION_MAX: Duration = Duration::from_hours(30 * 24);

/// A silence can begin at most this much after the time of this host. No other one could replace it before.
const FUTURE_MAX: Duration = Duration::from_mins(5);

/// Maximum number of silences for all hosts, and also of timed ones for this host. The oldest ended one gives way.
const TIMED_MAX: usize = 64;

/// The silence of a label lasts this much longer than its last container, because the removal can cause a problem.
const LABEL_KEPT: Duration = Duration::from_mins(2);

/// Maximum number of silences of hosts that have left the map.
const DEPARTED_MAX: usize = 1024;

type Entries = BTreeMap<u64, Silence>;

/// All clones share the silences. The default is only in memory.
#[derive(Clone, Debug, Default)]
pub struct SilenceStore {
    entries: Arc<watch::Sender<Entries>>,
    file: StoredList,
    /// The timed silences of hosts that have left the map. A person silences a host in order to shut it down.
    of_departed: Arc<Mutex<Vec<ActiveSilence>>>,
}

/// Why a silence cannot be set or ended.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SilenceError {
    #[error("{TIMED_MAX} silences last, which is the limit; end one with `scope silence --end NAME`")]
    Full,
    #[error("a newer silence of this subject exists; try again, or correct the clock of your machine")]
    Outdated,
    #[error("this needs the operator key, because {0}: use `--key operator.key` with `scope silence` or `scope login`")]
    NeedsOperator(&'static str),
    #[error("this peer observes no host; ask one that does")]
    NoHost,
    #[error("the change lasts only until the peer restarts, because it cannot be stored: {0}")]
    NotStored(io::Error),
}

impl From<SilenceError> for ApiError {
    fn from(error: SilenceError) -> Self {
        let is_failure = matches!(error, SilenceError::NotStored(_));
        Self::new(if is_failure { ErrorCode::Failed } else { ErrorCode::NotPossible }, &error)
    }
}

impl SilenceStore {
    /// The silences in a file. If it cannot be read, it stays unchanged, and the silences are only in memory.
    #[must_use]
    pub fn open(path: &Path) -> Self {
        let file = StoredList::at(path.to_owned());
        match file.read::<Silence>() {
            Ok(list) => Self {
                entries: Arc::new(watch::Sender::new(list.into_iter().map(|it| (it.key(), it)).collect())),
                file,
                ..Self::default()
            },
            Err(error) => {
                warn!(%error, file = %path.display(), "cannot read the silences, so new ones are not stored: remove the file");
                Self::default()
            }
        }
    }

    /// Reports each change, so that the peer can publish the silences.
    #[must_use]
    pub fn changes(&self) -> watch::Receiver<BTreeMap<u64, Silence>> {
        self.entries.subscribe()
    }

    /// Marks the silenced problems of a cluster, and returns all silences that last.
    pub fn mark(&self, cluster: &Cluster, problems: &mut [Problem], now: Timestamp) -> Vec<ActiveSilence> {
        let is_verified = |it: &&Silence| it.proof.is_some() && now.seconds_until(it.from) <= FUTURE_MAX.as_secs();
        let verified: Vec<Silence> = self.entries.borrow().values().filter(is_verified).cloned().collect();
        let mut silences = Silences::of(cluster, &verified, now);
        silences.0.extend(
            self.of_departed.lock().iter().filter(|it| it.from <= now && is_departed(it, cluster, now)).cloned(),
        );
        // A silence for all hosts also replaces that of a host that has not received it.
        let is_replaced =
            |old: &ActiveSilence| verified.iter().any(|it| it.subject == old.subject && it.from >= old.from);
        silences.0.retain(|it| it.host.is_none() || it.until.is_none() || !is_replaced(it));
        silences.mark(cluster, problems);
        silences.0
    }

    /// Stores a timed silence. One for all hosts also replaces an older one for this host.
    pub(crate) fn set(&self, new: Silence, now: Timestamp) -> Result<(), SilenceError> {
        self.change(|entries| {
            let is_for_all = new.proof.is_some();
            let other = |it: &Silence| it.subject == new.subject && it.until.is_some() && it.key() != new.key();
            if !is_for_all && !new.lasts_at(now) && entries.values().any(|it| other(it) && it.lasts_at(now)) {
                return Err(SilenceError::NeedsOperator("the silence covers all hosts"));
            }
            if entries.get(&new.key()).is_some_and(|old| !replaces(&new, old)) {
                return Err(SilenceError::Outdated);
            }
            entries.retain(|key, it| *key != new.key() && !(is_for_all && other(it) && it.from <= new.from));
            let alike = entries.values().filter(|it| it.until.is_some() && it.proof.is_some() == is_for_all);
            if alike.clone().count() >= TIMED_MAX {
                let oldest = alike.filter(|it| !it.lasts_at(now)).min_by_key(|it| it.from);
                let key = oldest.ok_or(SilenceError::Full)?.key();
                entries.remove(&key);
            }
            entries.insert(new.key(), new);
            Ok(())
        })
    }

    /// Changes a copy of the silences, and keeps it if the change succeeds.
    fn change(&self, change: impl FnOnce(&mut Entries) -> Result<(), SilenceError>) -> Result<(), SilenceError> {
        let mut result = Ok(());
        let has_changed = self.entries.send_if_modified(|entries| {
            let mut changed = entries.clone();
            result = change(&mut changed);
            result.is_ok() && std::mem::replace(entries, changed) != *entries
        });
        if has_changed {
            self.file.write(|| self.entries.borrow().values().cloned().collect()).map_err(SilenceError::NotStored)?;
        }
        result
    }
}

/// Whether a timed silence lasts, and belongs to a host that is not in the cluster.
fn is_departed(silence: &ActiveSilence, cluster: &Cluster, now: Timestamp) -> bool {
    silence.until > Some(now) && silence.host.as_ref().is_some_and(|host| cluster.host(host).is_none())
}

/// All peers must choose the same one of two silences.
fn replaces(new: &Silence, old: &Silence) -> bool {
    (new.from, new.until) > (old.from, old.until)
}

/// Keeps a [`SilenceStore`] up to date with the cluster.
#[derive(Default)]
pub(crate) struct SilenceFollower {
    /// The silences of each host that were verified last. Hosts without silences are missing.
    read: HashMap<HostId, FactMap<u64, Silence>>,
    /// The silences for single hosts in the last cluster.
    of_hosts: Vec<ActiveSilence>,
    /// When each workload with the label last had a container or a problem.
    labelled: HashMap<String, Timestamp>,
}

impl SilenceFollower {
    pub(crate) fn follow(&mut self, auth: &Auth, cluster: &Cluster, problems: &[Problem]) {
        let (now, mut read) = (now(), HashMap::new());
        let report = |result: Result<(), SilenceError>| match result {
            Ok(()) | Err(SilenceError::Outdated) => {}
            Err(error) => warn!(%error, "a silence is missing on this host"),
        };
        for (peer, host) in cluster.hosts() {
            let silences = &host.graph.silences;
            if peer.as_str() == auth.server.about.id {
                report(auth.silences.change(|entries| {
                    self.follow_labels(entries, &host.graph, problems, now);
                    Ok(())
                }));
            } else if !silences.is_empty() {
                if !self.read.get(peer).is_some_and(|old| old.is_shared_with(silences)) {
                    learn(auth, &host.graph).for_each(|silence| report(auth.silences.set(silence, now)));
                }
                read.insert(peer.clone(), silences.clone());
            }
        }
        self.read = read;
        let before = std::mem::replace(&mut self.of_hosts, Silences::of(cluster, &[], now).0);
        let mut of_departed = auth.silences.of_departed.lock();
        of_departed.extend(before);
        of_departed.retain(|it| is_departed(it, cluster, now));
        of_departed.truncate(DEPARTED_MAX);
        drop(of_departed);
        report(auth.silences.change(|entries| {
            entries.retain(|_, it| it.lasts_at(now) || (it.proof.is_some() && is_recent(it, now)));
            Ok(())
        }));
    }

    fn follow_labels(&mut self, entries: &mut Entries, graph: &HostGraph, problems: &[Problem], now: Timestamp) {
        let containers = || graph.containers.values();
        let has_label = |it: &&Arc<Container>| it.labels.get(Silence::LABEL).is_some_and(|value| value == "true");
        let name = |it: &Arc<Container>| SymptomEndpoint::of_container(graph, it).name;
        let mut current: Vec<String> = containers().filter(has_label).map(name).collect();
        // A container inherits the labels of its image, also those that name a workload. So one alone cannot speak for the others.
        current.retain(|subject| containers().all(|it| has_label(&it) || name(it) != *subject));
        let before = std::mem::take(&mut self.labelled);
        entries.retain(|_, Silence { subject, until, .. }| {
            if until.is_some() {
                return true;
            }
            let is_current = current.contains(subject);
            if !is_current && containers().any(|it| SymptomEndpoint::of_container(graph, it).name == *subject) {
                return false;
            }
            let matters = is_current || problems.iter().any(|it| it.subject == *subject);
            let seen = before.get(subject).filter(|_| !matters).copied().unwrap_or(now);
            self.labelled.insert(subject.clone(), seen);
            seen.seconds_until(now) < LABEL_KEPT.as_secs()
        });
        let room = (Silence::PER_HOST_MAX - 2 * TIMED_MAX).saturating_sub(self.labelled.len());
        for subject in current.into_iter().filter(|subject| !self.labelled.contains_key(subject)).take(room) {
            let silence = Silence { subject, from: now, until: None, person: String::new(), proof: None };
            entries.insert(silence.key(), silence);
        }
    }
}

fn is_recent(silence: &Silence, now: Timestamp) -> bool {
    silence.from.seconds_until(now) <= DURATION_MAX.as_secs()
}

/// The new silences for all hosts in the facts of a host. Stops at a forged one, because a hostile host can send many.
fn learn<'a>(auth: &'a Auth, graph: &'a HostGraph) -> impl Iterator<Item = Silence> + 'a {
    let is_new = |it: &&Arc<Silence>| auth.silences.entries.borrow().get(&it.key()).is_none_or(|old| replaces(it, old));
    let proofs = graph.silences.values().take(Silence::PER_HOST_MAX).filter(is_new).filter_map(|it| it.proof.clone());
    let verified = proofs.map(|proof| verify(auth, proof));
    let honest = verified.take_while(|it| !matches!(it, Err(AccessError::BadToken(TokenError::Invalid))));
    honest.flatten().filter(|it| is_recent(it, now()))
}

/// The silence for all hosts that a proof asks for.
pub(crate) fn verify(auth: &Auth, proof: SilenceProof) -> Result<Silence, AccessError> {
    let invalid = || AccessError::BadToken(TokenError::Invalid);
    let uri: Uri = proof.request.parse().map_err(|_| invalid())?;
    let host = uri.path().strip_prefix("/api/hosts/").and_then(|rest| rest.strip_suffix("/silences"));
    let host = host.ok_or_else(invalid)?;
    let token = auth.verifier.verify_for(&[host], &proof.token, token_time()).map_err(AccessError::BadToken)?;
    let is_bound = token.nonce_for("POST", &proof.request).is_ok_and(|nonce| nonce.is_some());
    if !(is_bound && token.speaks_for_all_hosts() && token.claims.role >= Role::Lifecycle) {
        return Err(invalid());
    }
    if auth.revoked.contains(&token.claims) {
        return Err(AccessError::Revoked);
    }
    let silence = requested(&uri, token.claims.person).map_err(|_| AccessError::BadToken(TokenError::FromFuture))?;
    Ok(Silence { proof: Some(proof), ..silence })
}

/// The silence in the query of a request.
pub(crate) fn requested(uri: &Uri, person: Option<String>) -> Result<Silence, ApiError> {
    let query = query_of(uri);
    let text = |name| query.get(name).map_or("", String::as_str);
    let time = |name| {
        let time = text(name).parse::<Timestamp>();
        time.map_err(|_| bad_parameter(name, text(name), "write a time such as 2026-01-31T14:03:20Z"))
    };
    let (subject, from, until) = (text("subject"), time("from")?, time("until")?);
    if subject.is_empty() || subject.len() > TEXT_BYTES_MAX {
        return Err(bad_parameter("subject", subject, "it is the subject of a problem, such as shop/db"));
    }
    if now().seconds_until(from) > FUTURE_MAX.as_secs() {
        return Err(bad_parameter("from", text("from"), "it is the present time; check the clocks"));
    }
    if from.seconds_until(until) > DURATION_MAX.as_secs() {
        return Err(ApiError::new(ErrorCode::BadParameter, &"a silence lasts at most 30 days"));
    }
    let (subject, person) = (subject.to_owned(), person.unwrap_or_default());
    Ok(Silence { subject, from, until: Some(until), person, proof: None })
}
