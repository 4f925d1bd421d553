//! A batch is one row of the log. It consists of records. A record has the entries of one host that changed at one moment.

use std::ops::Range;

use super::pending::{PendingRun, Row};
use super::schema::Offset;
use crate::bytes::{self, Reader, put_bytes, put_signed};

/// A batch ends when it has this size. This limits the memory of zstd.
const BATCH_BYTES: usize = 128 * 1024;

/// Collects the records of the next batch.
#[derive(Default)]
pub(super) struct BatchWriter {
    records: Vec<u8>,
    first: Offset,
    last: Offset,
    /// The lowest offset that the next row can have.
    next_row: Offset,
}

impl BatchWriter {
    /// Adds a record at the current time of the run.
    pub(super) fn add(&mut self, run: &mut PendingRun, session: i64, entries: &[u8]) {
        if self.is_empty() {
            self.first = run.last;
        }
        self.last = run.last;
        put_record(&mut self.records, session, self.last - self.first, entries);
        if self.records.len() >= BATCH_BYTES {
            self.finish(run);
        }
    }

    fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Passes the records to the run as a row.
    pub(super) fn finish(&mut self, run: &mut PendingRun) {
        if !self.is_empty() {
            let offset = self.last.max(self.next_row);
            let records = bytes::pack(&std::mem::take(&mut self.records));
            run.push(Row::Batch { offset, first: self.first, records });
            self.next_row = offset + 1;
        }
    }
}

/// A record in a decompressed batch.
pub(super) struct Record {
    /// The number of the host's session.
    pub(super) session: i64,
    /// Milliseconds since the first record of the batch.
    pub(super) delay: i64,
    /// Where its entries are in the batch.
    pub(super) entries: Range<usize>,
}

/// The records of a batch, up to the first malformed one.
pub(super) fn read(batch: &[u8]) -> impl Iterator<Item = Record> {
    let mut reader = Reader(batch);
    std::iter::from_fn(move || {
        let session = reader.signed()?;
        let delay = reader.signed()?;
        let length = reader.bytes()?.len();
        let end = batch.len() - reader.0.len();
        Some(Record { session, delay, entries: end - length..end })
    })
}

fn put_record(batch: &mut Vec<u8>, session: i64, delay: i64, entries: &[u8]) {
    put_signed(batch, session);
    put_signed(batch, delay);
    put_bytes(batch, entries);
}
