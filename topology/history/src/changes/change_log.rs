//! The list of changes: its rows in the file, and the newest ones in memory for event streams.
//!
//! A change is stored at once, and can be *retracted* if a later one describes the event better. For example, "stopped" and "gone"
//! become "replaced". Streams get such a change after a delay, so that they usually see only the final one.
//!
//! Each subject has a budget for each kind of change. Beyond it, one row shows the newest change and counts the others.
//! If the detail of a change names a cause, each detail has its own budget. So this row never hides another cause of its subject.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use foldhash::HashMap;
use limits::{Rate, TokenBucket};
use rusqlite::{Connection, params};
use topology::changes::{ChangeId, Event, EventLog};
use topology::{Moment, Timestamp};

use super::schema::{decode, encode, next_change_id, sql_time};
use super::stored_map::Stored;
use super::{Change, ChangeKind, End};

/// Number of changes that streams can fetch.
const RECENT_MAX: usize = 512;

/// Maximum number of changes that wait for the disk. If there are more, the oldest ones are lost.
const UNSAVED_MAX: usize = 2048;

/// Maximum number of budgets of single subjects. Further subjects have only the budget of the host.
const BUDGETS_MAX: usize = 1024;

/// The budget of a subject grows by one change in this time.
const REFILL_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// The budget of all subjects together is so many times the budget of one.
const SUBJECTS_PER_HOST: u32 = 20;

/// Streams get a row that counts changes at most once in this time.
const SUMMARY_DELAY: Duration = Duration::from_secs(60);

/// The changes after a position. See [`ChangeStore::changes_after`](super::ChangeStore::changes_after).
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct RecentChanges {
    /// The oldest one comes first.
    pub changes: Vec<Change>,
    /// The position for the next call.
    pub position: u64,
    /// Number of earlier changes that are not in memory any more.
    pub missed: u64,
}

/// Selects the changes of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeFilter {
    /// All changes.
    All,
    /// See [`Change::is_new_destination`].
    NewDestinations,
}

impl ChangeFilter {
    /// Whether the change is selected.
    #[must_use]
    pub fn matches(self, change: &Change) -> bool {
        self == Self::All || change.is_new_destination()
    }
}

/// Refused changes take tokens too, so the bucket stays empty while a flood lasts.
#[derive(Debug, Default)]
struct Budget {
    bucket: TokenBucket,
    /// The uptime at which the bucket will be full.
    full_at: Duration,
    summary: Option<Summary>,
}

/// The row for the changes that a budget has refused.
#[derive(Clone, Copy, Debug)]
struct Summary {
    id: ChangeId,
    since: Timestamp,
    count: u64,
}

impl Budget {
    /// Counts a change, and returns whether it is within the budget.
    fn take(&mut self, time: Moment, burst: u32, interval: Duration) -> bool {
        let rate = Rate { burst: burst.into(), tokens: 1, per: interval };
        let is_within = self.bucket.borrow(time.uptime, 1, 1, rate).is_zero();
        self.full_at = self.bucket.full_at(rate);
        self.summary.take_if(|_| is_within);
        is_within
    }
}

/// Number of changes of this kind that one subject can have at once.
fn burst(kind: ChangeKind) -> u32 {
    match kind {
        ChangeKind::ConnectionNew => 50,
        ChangeKind::ContainerRestarted => 5,
        _ => 10,
    }
}

/// The part of a change's detail that must not be folded into another change.
fn cause(change: &Change) -> &str {
    match change.kind {
        ChangeKind::ContainerStopped | ChangeKind::ContainerReplaced | ChangeKind::ContainerUpdated => &change.detail,
        ChangeKind::ContainerRestarted => change.detail.split_once("after ").map_or("", |(_, exit)| exit),
        _ => "",
    }
}

#[derive(Debug)]
pub(super) struct ChangeLog {
    next_id: i64,
    /// `None` deletes a row.
    unsaved: BTreeMap<ChangeId, Option<Change>>,
    /// Changes that streams get at an uptime. The budgets limit their number.
    delayed: BTreeMap<ChangeId, (Duration, Change)>,
    recent: VecDeque<Change>,
    /// The positions of this run. They start at a number that depends on the time, so that those of other runs differ.
    first_position: u64,
    position: u64,
    /// By subject and [`cause`], and by kind. The budget of the host has only a kind.
    budgets: HashMap<(Option<(End, String)>, ChangeKind), Budget>,
    /// When a change was last lost.
    pub(super) lost_at: Option<Moment>,
}

impl ChangeLog {
    pub(super) fn load(connection: &Connection) -> rusqlite::Result<Self> {
        Ok(Self {
            next_id: next_change_id(connection)?,
            unsaved: BTreeMap::new(),
            delayed: BTreeMap::new(),
            recent: VecDeque::new(),
            first_position: 0,
            position: 0,
            budgets: HashMap::default(),
            lost_at: None,
        })
    }

    /// Adds a change, which streams get after `delay`. Returns `None` if it is beyond the budget, and is only counted.
    pub(super) fn add(&mut self, mut change: Change, delay: Duration, time: Moment) -> Option<ChangeId> {
        let id = ChangeId(self.next_id);
        self.next_id += 1;
        let Some(budget) = self.exceeded_budget(&change, time) else {
            self.put(id, change, delay, time);
            return Some(id);
        };
        let summary = budget.summary.get_or_insert(Summary { id, since: change.at, count: 0 });
        let Summary { id, since, count } = *summary;
        summary.count += 1;
        if count > 0 {
            let separator = if change.detail.is_empty() { "" } else { "; " };
            let since = Timestamp(since.0 / 1000 * 1000);
            change.detail = format!("{}{separator}{count} more of this kind since {since}", change.detail);
        }
        self.put(id, change, if count > 0 { SUMMARY_DELAY } else { delay }, time);
        None
    }

    /// Removes a change from the list. Streams may already have it.
    pub(super) fn retract(&mut self, id: ChangeId) {
        self.delayed.remove(&id);
        self.unsaved.insert(id, None);
    }

    /// Gives streams the changes whose delay is over.
    pub(super) fn release(&mut self, time: Moment) {
        for (_, (_, change)) in self.delayed.extract_if(.., |_, (due, _)| *due <= time.uptime) {
            if self.position == 0 {
                self.first_position = time.at.0.saturating_mul(1000) % (1 << 52);
                self.position = self.first_position;
            }
            if self.recent.len() == RECENT_MAX {
                self.recent.pop_front();
            }
            self.recent.push_back(change);
            self.position += 1;
        }
    }

    /// A position of another run counts as the beginning of this run.
    pub(super) fn after(&self, after: Option<u64>) -> RecentChanges {
        let after = after.unwrap_or(self.position);
        let after = if after <= self.position { after.max(self.first_position) } else { self.first_position };
        let present = (self.position - after).min(self.recent.len() as u64);
        let changes = self.recent.range(self.recent.len() - present as usize..).cloned().collect();
        RecentChanges { changes, position: self.position, missed: self.position - after - present }
    }

    /// The newest changes of a period, the newest first, and the number of the others. Includes those that wait for the disk.
    pub(super) fn between(
        &self,
        connection: &Connection,
        (since, until): (Timestamp, Timestamp),
        filter: ChangeFilter,
        rows_max: usize,
    ) -> rusqlite::Result<(Vec<Change>, u64)> {
        const SELECTED: &str = "FROM changes WHERE at BETWEEN ? AND ? AND (? OR is_new_destination)";
        let (from, to, wants_all) = (sql_time(since), sql_time(until), filter == ChangeFilter::All);
        let mut count = connection.prepare_cached(&format!("SELECT count(*) {SELECTED}"))?;
        let mut omitted = count.query_row((from, to, wants_all), |row| row.get(0)).map(i64::cast_unsigned)?;
        let limit = (rows_max + self.unsaved.len()) as i64;
        let mut query =
            connection.prepare_cached(&format!("SELECT id, change {SELECTED} ORDER BY at DESC, id DESC LIMIT ?"))?;
        let rows = query.query_map((from, to, wants_all, limit), |row| Ok((ChangeId(row.get(0)?), decode(row, 1)?)))?;
        let mut rows: Vec<(ChangeId, Change)> = rows.collect::<Result<_, _>>()?;
        omitted = omitted.saturating_sub(rows.len() as u64);

        rows.retain(|(id, _)| !self.unsaved.contains_key(id));
        let unsaved = self.unsaved.iter().filter_map(|(id, change)| Some((*id, change.clone()?)));
        rows.extend(unsaved.filter(|(_, change)| (since..=until).contains(&change.at) && filter.matches(change)));
        rows.sort_unstable_by_key(|(id, change)| std::cmp::Reverse((change.at, *id)));
        omitted += rows.len().saturating_sub(rows_max) as u64;
        Ok((rows.into_iter().take(rows_max).map(|(_, change)| change).collect(), omitted))
    }

    /// Counts a change in the budgets of its subject and of the host. Returns the one that refuses it.
    fn exceeded_budget(&mut self, change: &Change, time: Moment) -> Option<&mut Budget> {
        if self.budgets.len() >= BUDGETS_MAX {
            self.budgets.retain(|_, budget| budget.full_at > time.uptime);
        }
        let burst = burst(change.kind);
        let own = (Some((change.subject.clone(), cause(change).to_owned())), change.kind);
        let has_own = self.budgets.len() < BUDGETS_MAX || self.budgets.contains_key(&own);
        if has_own && !self.budgets.entry(own.clone()).or_default().take(time, burst, REFILL_INTERVAL) {
            return self.budgets.get_mut(&own);
        }
        let of_host = self.budgets.entry((None, change.kind)).or_default();
        let is_within = of_host.take(time, burst * SUBJECTS_PER_HOST, REFILL_INTERVAL / SUBJECTS_PER_HOST);
        (!is_within).then_some(of_host)
    }

    fn put(&mut self, id: ChangeId, change: Change, delay: Duration, time: Moment) {
        let due = self.delayed.get(&id).map_or(time.uptime + delay, |(due, _)| *due);
        self.delayed.insert(id, (due, change.clone()));
        self.unsaved.insert(id, Some(change));
        while self.unsaved.len() > UNSAVED_MAX {
            self.unsaved.pop_first();
            self.lost_at = Some(time);
        }
    }
}

/// The log at one time.
pub(super) struct TimedLog<'a>(pub(super) &'a mut ChangeLog, pub(super) Moment);

impl EventLog for TimedLog<'_> {
    fn add(&mut self, Event { at, kind, subject, detail }: Event, delay: Duration) -> Option<ChangeId> {
        self.0.add(Change { at, kind, subject, detail, connection: None }, delay, self.1)
    }

    fn retract(&mut self, id: ChangeId) {
        self.0.retract(id);
    }
}

impl Stored for ChangeLog {
    fn has_unsaved(&self) -> bool {
        !self.unsaved.is_empty()
    }

    fn save(&self, connection: &Connection) -> rusqlite::Result<()> {
        for (ChangeId(id), change) in &self.unsaved {
            match change {
                Some(change) => connection
                    .prepare_cached("INSERT OR REPLACE INTO changes VALUES (?, ?, ?, ?)")?
                    .execute(params![id, sql_time(change.at), change.is_new_destination(), encode(change)])?,
                None => connection.prepare_cached("DELETE FROM changes WHERE id = ?")?.execute([id])?,
            };
        }
        Ok(())
    }

    fn mark_saved(&mut self) {
        self.unsaved.clear();
    }

    /// The saved changes are not in memory, so they are lost.
    fn mark_all_unsaved(&mut self) {}
}
