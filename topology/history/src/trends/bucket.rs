//! A bucket: the mean and the peak of each metric in one time step, and their encoding.

use std::collections::BTreeMap;

use super::TrendSubject;
use crate::bytes::{PLAIN_BYTES_MAX, Reader, Unpacker, pack, put_bytes, put_number};

/// Maximum number of lines in a bucket, enough for about 800 workloads. Those that appear later in its step are left out.
const LINES_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(super) struct Bucket {
    readings: u64,
    /// By subject, metric and object.
    lines: BTreeMap<(TrendSubject, String, String), Aggregate>,
}

#[derive(Clone, Copy, Debug)]
struct Aggregate {
    readings: u64,
    sum: f32,
    peak: f32,
}

/// Whether a metric is 0 while its workload does not run. Otherwise a job of a minute would seem to use a core all day.
pub(super) fn is_usage(metric: &str) -> bool {
    metric.starts_with("docker_") || metric == "requests_per_second"
}

impl Bucket {
    /// A single reading, still without values.
    pub(super) fn reading() -> Self {
        Self { readings: 1, ..Self::default() }
    }

    /// Sets a value of that reading.
    pub(super) fn set(&mut self, subject: TrendSubject, metric: &str, object: &str, value: f64) {
        let aggregate = Aggregate { readings: 1, sum: value as f32, peak: value as f32 };
        self.lines.insert((subject, metric.to_owned(), object.to_owned()), aggregate);
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.readings += other.readings;
        for (key, more) in &other.lines {
            if let Some(own) = self.lines.get_mut(key) {
                *own = Aggregate {
                    readings: own.readings + more.readings,
                    sum: own.sum + more.sum,
                    peak: own.peak.max(more.peak),
                };
            } else if self.lines.len() < LINES_MAX {
                self.lines.insert(key.clone(), *more);
            }
        }
    }

    /// The metric, the object, the mean and the peak of each line of a subject.
    pub(super) fn into_points(self, wanted: TrendSubject) -> impl Iterator<Item = (String, String, [f32; 2])> {
        let lines = self.lines.into_iter().filter(move |((subject, ..), _)| *subject == wanted);
        lines.map(move |((_, metric, object), aggregate)| {
            let readings = if is_usage(&metric) { self.readings } else { aggregate.readings };
            (metric, object, [aggregate.sum / readings.max(1) as f32, aggregate.peak])
        })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        put_number(&mut bytes, self.readings);
        for ((subject, metric, object), aggregate) in &self.lines {
            put_number(&mut bytes, subject.0);
            put_bytes(&mut bytes, metric.as_bytes());
            put_bytes(&mut bytes, object.as_bytes());
            for number in [aggregate.readings, aggregate.sum.to_bits().into(), aggregate.peak.to_bits().into()] {
                put_number(&mut bytes, number);
            }
        }
        pack(&bytes)
    }

    /// Reverses [`Self::encode`], for all subjects or only for one.
    pub(super) fn decode(packed: &[u8], only: Option<TrendSubject>) -> Option<Self> {
        let plain = Unpacker::new(PLAIN_BYTES_MAX).unpack(packed)?;
        let mut reader = Reader(&plain);
        let mut bucket = Self { readings: reader.number()?, ..Self::default() };
        while let Some(subject) = reader.number().map(TrendSubject) {
            let names = [reader.bytes()?, reader.bytes()?];
            let readings = reader.number()?;
            let [sum, peak] = [reader.number()?, reader.number()?].map(|bits| f32::from_bits(bits as u32));
            if only.is_none_or(|only| only == subject) {
                let [metric, object] = names.map(|name| String::from_utf8_lossy(name).into_owned());
                bucket.lines.insert((subject, metric, object), Aggregate { readings, sum, peak });
            }
        }
        Some(bucket)
    }
}
