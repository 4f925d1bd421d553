//! The metrics of the own host, its workloads and its sites for a year, as in a round-robin database.
//!
//! Each [`TrendPeriod`] has a step, and keeps a fixed number of buckets of that length. A bucket has the mean and the peak of each
//! metric. Every reading is added to one bucket of each period, so the size of the file depends only on the number of metrics.

mod bucket;
mod readings;

use std::collections::BTreeMap;
use std::path::PathBuf;

use parking_lot::Mutex;
use rusqlite::{Connection, OptionalExtension as _, Transaction};
use serde::{Deserialize, Serialize};
use topology::Timestamp;
use topology::cluster::HostEntry;
use topology::model::fact::Site;
pub use topology::model::trend::TrendLine;
use utoipa::ToSchema;

use crate::database::{Database, DatabaseError, Schema};
use bucket::Bucket;
pub use readings::TrendSubject;

/// The shortest and the usual longest time between two readings, in milliseconds.
const READING_INTERVAL_MS: u64 = 10_000;
const READING_DELAY_MS: u64 = 15_000;

/// Number of short buckets that are written together. A crash loses their two minutes.
const WRITTEN_TOGETHER: usize = 4;

/// Maximum number of buckets that wait while the disk fails. The oldest ones are dropped.
const PENDING_MAX: usize = 32;

/// Maximum number of lines of one metric. The smallest workloads of a host become one line, and further disks are left out.
const LINES_MAX: usize = 10;

static SCHEMA: Schema = Schema {
    application_id: i32::from_be_bytes(*b"ScTr"),
    oldest_version: 1,
    migrations: &[|file| file.execute_batch(VERSION_1)],
    delete_oldest,
};

const VERSION_1: &str = "
CREATE TABLE buckets (
    id INTEGER PRIMARY KEY,  -- the order of writing, which a wrong clock cannot disturb
    step INTEGER NOT NULL,   -- seconds
    number INTEGER NOT NULL, -- steps since 1970
    figures BLOB NOT NULL,
    UNIQUE (step, number)
) STRICT;";

/// The time that a chart covers. It ends now.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[expect(missing_docs, reason = "the names say it all")]
pub enum TrendPeriod {
    #[default]
    Hour,
    Day,
    Week,
    Month,
    Year,
}

impl TrendPeriod {
    /// The shortest is first.
    pub const ALL: [Self; 5] = [Self::Hour, Self::Day, Self::Week, Self::Month, Self::Year];

    /// The length of a bucket in seconds, and the number of buckets.
    #[must_use]
    pub fn steps(self) -> (u32, u32) {
        match self {
            Self::Hour => (30, 120),
            Self::Day => (300, 288),
            Self::Week => (1800, 336),
            Self::Month => (7200, 372),
            Self::Year => (86_400, 366),
        }
    }

    /// The beginning of the first bucket. The last one is the newest that usually has a reading.
    #[must_use]
    pub fn start(self, now: Timestamp) -> Timestamp {
        let (step, count) = self.steps();
        let last = self.bucket_at(Timestamp(now.0.saturating_sub(READING_DELAY_MS)));
        Timestamp(u64::from(last.saturating_sub(count - 1)) * u64::from(step) * 1000)
    }

    fn bucket_at(self, at: Timestamp) -> u32 {
        (at.0 / 1000 / u64::from(self.steps().0)) as u32
    }
}

/// Writes its name in the API.
impl std::fmt::Display for TrendPeriod {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.serialize(f)
    }
}

/// The file with the trends, and the readings that are not in it yet.
#[derive(Debug)]
pub struct Trends(Mutex<Store>);

#[derive(Debug)]
struct Store {
    database: Database,
    /// Buckets of the shortest step, each with the time of its first reading. The oldest is first.
    pending: Vec<(Timestamp, Bucket)>,
    read_at: Timestamp,
}

impl Trends {
    /// The file is opened on first use.
    #[must_use]
    pub fn new(path: PathBuf, bytes_max: u64) -> Self {
        Self(Mutex::new(Store {
            database: Database::new(path, bytes_max, &SCHEMA),
            pending: Vec::new(),
            read_at: Timestamp(0),
        }))
    }

    /// Takes a reading if one is due, and writes every few minutes. `response_micros` gives the duration of the last check of a site.
    pub fn observe(&self, now: Timestamp, host: &HostEntry, response_micros: impl Fn(&Site) -> Option<u64>) {
        let mut store = self.0.lock();
        if store.read_at.0.abs_diff(now.0) < READING_INTERVAL_MS {
            return;
        }
        let Some(reading) = readings::of(host, response_micros) else { return };
        store.read_at = now;
        match store.pending.last_mut() {
            Some((at, bucket)) if TrendPeriod::Hour.bucket_at(*at) == TrendPeriod::Hour.bucket_at(now) => {
                bucket.merge(&reading);
            }
            _ => {
                if store.pending.len() >= WRITTEN_TOGETHER {
                    store.write();
                }
                store.pending.push((now, reading));
            }
        }
    }

    /// Writes all readings. After a failure, they wait for the next attempt, and [`Self::problem`] has the reason.
    pub fn flush(&self) {
        self.0.lock().write();
    }

    /// Why new readings are not stored. A text for people.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        self.0.lock().database.problem()
    }

    /// The lines of a subject, from the [start](TrendPeriod::start) of a period. Those of one metric are sorted by their objects.
    ///
    /// # Errors
    /// If the file cannot be read.
    pub fn lines(
        &self,
        subject: TrendSubject,
        period: TrendPeriod,
        now: Timestamp,
    ) -> Result<Vec<TrendLine>, DatabaseError> {
        let (step, count) = period.steps();
        let mut lines = BTreeMap::<String, BTreeMap<String, Vec<_>>>::new();
        for (index, number) in (period.bucket_at(period.start(now))..).take(count as usize).enumerate() {
            // The thread of the history can take the lock between two buckets.
            let mut store = self.0.lock();
            let mut bucket = store.database.read(|file| read(file, step, number, Some(subject)))?;
            for (_, pending) in store.pending.iter().filter(|(at, _)| period.bucket_at(*at) == number) {
                bucket.merge(pending);
            }
            for (metric, object, point) in bucket.into_points(subject) {
                lines.entry(metric).or_default().entry(object).or_default().push((index, point));
            }
        }
        Ok(lines.into_iter().flat_map(|(metric, objects)| largest_lines(&metric, objects, count as usize)).collect())
    }
}

impl Store {
    fn write(&mut self) {
        let Self { database, pending, .. } = self;
        // A repeated transaction gives its readings more weight, which hardly changes a mean.
        let written =
            database.write(|file| TrendPeriod::ALL.into_iter().try_for_each(|period| add(file, period, pending)));
        pending.drain(..pending.len().saturating_sub(if written.is_ok() { 0 } else { PENDING_MAX }));
    }
}

/// Adds readings to the buckets of a period, and deletes the buckets that it no longer needs.
fn add(file: &Connection, period: TrendPeriod, pending: &[(Timestamp, Bucket)]) -> rusqlite::Result<()> {
    let (step, count) = period.steps();
    for together in pending.chunk_by(|(one, _), (next, _)| period.bucket_at(*one) == period.bucket_at(*next)) {
        let number = period.bucket_at(together[0].0);
        let mut bucket = read(file, step, number, None)?;
        together.iter().for_each(|(_, readings)| bucket.merge(readings));
        file.execute("REPLACE INTO buckets (step, number, figures) VALUES (?, ?, ?)", (step, number, bucket.encode()))?;
    }
    let old = "SELECT id FROM buckets WHERE step = ? ORDER BY id DESC LIMIT -1 OFFSET ?";
    file.execute(&format!("DELETE FROM buckets WHERE id IN ({old})"), [step, count + 1]).map(drop)
}

/// A missing or malformed bucket is empty.
fn read(file: &Connection, step: u32, number: u32, only: Option<TrendSubject>) -> rusqlite::Result<Bucket> {
    let mut statement = file.prepare_cached("SELECT figures FROM buckets WHERE step = ? AND number = ?")?;
    let packed: Option<Vec<u8>> = statement.query_row([step, number], |row| row.get(0)).optional()?;
    Ok(packed.and_then(|packed| Bucket::decode(&packed, only)).unwrap_or_default())
}

/// Shortens the period with the most buckets. The year counts less, because no other period has its days.
fn delete_oldest(file: &Transaction<'_>) -> rusqlite::Result<bool> {
    let oldest = "SELECT min(id) FROM buckets GROUP BY step ORDER BY count(*) / iif(step = ?, 4, 1) DESC LIMIT 1";
    Ok(file.execute(&format!("DELETE FROM buckets WHERE id = ({oldest})"), [TrendPeriod::Year.steps().0])? > 0)
}

/// See [`LINES_MAX`]. Each object has its points, with their places among the `count` steps.
fn largest_lines(metric: &str, objects: BTreeMap<String, Vec<(usize, [f32; 2])>>, count: usize) -> Vec<TrendLine> {
    let empty = |object| TrendLine { metric: metric.to_owned(), object, points: vec![None; count] };
    let mut lines = Vec::new();
    let mut rest = None;
    for (object, points) in objects {
        let mut line = empty(object);
        points.into_iter().for_each(|(index, point)| line.points[index] = Some(point));
        lines.push((line.highest_mean(), line));
        lines.sort_by(|(one, _), (other, _)| other.total_cmp(one));
        for (_, smallest) in lines.drain(lines.len().min(LINES_MAX)..) {
            rest.get_or_insert_with(|| empty(String::new())).combine(&smallest);
        }
    }
    lines.sort_by(|(_, one), (_, other)| one.object.cmp(&other.object));
    lines.into_iter().map(|(_, line)| line).chain(rest.filter(|_| bucket::is_usage(metric))).collect()
}
