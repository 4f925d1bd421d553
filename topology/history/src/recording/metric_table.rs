//! A block of metrics as a table of numbers, and its encoding as the difference to an earlier table.
//!
//! Most values of a host do not change for minutes. Their differences are runs of zeros, which zstd reduces to a few bytes.

use crate::bytes::{Reader, put_number, put_signed};

/// No block has more columns.
const COLUMNS_MAX: u64 = 16;

/// Rows of numbers. A column is empty, or it has one value for each key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct MetricTable {
    /// When the values were read. Zero if there is no block.
    pub(super) at: u64,
    /// Ascending.
    pub(super) keys: Vec<u64>,
    columns: Vec<Vec<u64>>,
}

impl MetricTable {
    /// Sorts the rows. A column that is too short is filled with zeros.
    pub(super) fn new(at: u64, keys: &[u64], columns: &[Vec<u64>]) -> Self {
        debug_assert!(columns.len() as u64 <= COLUMNS_MAX, "nobody could read this table");
        let mut order: Vec<usize> = (0..keys.len()).collect();
        order.sort_by_key(|row| keys[*row]);
        order.dedup_by_key(|row| keys[*row]);
        let sorted = |column: &[u64]| match column {
            [] => Vec::new(),
            _ => order.iter().map(|row| column.get(*row).copied().unwrap_or(0)).collect(),
        };
        Self { at, keys: sorted(keys), columns: columns.iter().map(|column| sorted(column)).collect() }
    }

    /// The values of a column. Empty if it does not exist.
    pub(super) fn column(&self, index: usize) -> &[u64] {
        self.columns.get(index).map_or(&[], Vec::as_slice)
    }

    /// Appends the differences to `base`: which of its keys remain, the new keys, and the difference of each value.
    pub(super) fn encode(&self, base: &Self, bytes: &mut Vec<u8>) {
        put_difference(bytes, self.at, base.at);
        bytes.extend(base.rows_in(self).iter().map(|row| u8::from(row.is_none())));
        let base_rows = self.rows_in(base);
        put_number(bytes, base_rows.iter().filter(|row| row.is_none()).count() as u64);
        let mut last = 0;
        for (key, _) in self.keys.iter().zip(&base_rows).filter(|(_, row)| row.is_none()) {
            put_difference(bytes, *key, std::mem::replace(&mut last, *key));
        }
        put_number(bytes, self.columns.len() as u64);
        for (index, column) in self.columns.iter().enumerate() {
            put_number(bytes, column.len() as u64);
            column
                .iter()
                .zip(&base_rows)
                .for_each(|(value, row)| put_difference(bytes, *value, base.value(index, *row)));
        }
    }

    /// Reverses [`Self::encode`].
    pub(super) fn decode(base: &Self, reader: &mut Reader<'_>) -> Option<Self> {
        let at = read_difference(reader, base.at)?;
        let removed = reader.0.split_off(..base.keys.len())?;
        let mut keys: Vec<u64> =
            base.keys.iter().zip(removed).filter(|(_, is_removed)| **is_removed == 0).map(|(key, _)| *key).collect();
        let mut last = 0;
        for _ in 0..reader.number()? {
            last = read_difference(reader, last)?;
            keys.push(last);
        }
        keys.sort();
        let mut table = Self { at, keys, columns: Vec::new() };
        let base_rows = table.rows_in(base);
        for index in 0..reader.number().filter(|columns| *columns <= COLUMNS_MAX)? as usize {
            let rows = if reader.number()? == 0 { &[][..] } else { &base_rows };
            let column = rows.iter().map(|row| read_difference(reader, base.value(index, *row)));
            table.columns.push(column.collect::<Option<_>>()?);
        }
        Some(table)
    }

    /// For each key, its row in the other table.
    fn rows_in(&self, other: &Self) -> Vec<Option<usize>> {
        let mut rows = other.keys.iter().enumerate().peekable();
        let find = |key| {
            while rows.next_if(|(_, other)| *other < key).is_some() {}
            rows.next_if(|(_, other)| *other == key).map(|(row, _)| row)
        };
        self.keys.iter().map(find).collect()
    }

    /// Zero if the value is missing.
    pub(super) fn value(&self, column: usize, row: Option<usize>) -> u64 {
        row.and_then(|row| self.column(column).get(row)).copied().unwrap_or(0)
    }
}

fn put_difference(bytes: &mut Vec<u8>, value: u64, base: u64) {
    put_signed(bytes, value.wrapping_sub(base).cast_signed());
}

fn read_difference(reader: &mut Reader<'_>, base: u64) -> Option<u64> {
    reader.signed().map(|difference| base.wrapping_add_signed(difference))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn table() -> impl Strategy<Value = MetricTable> {
        let numbers = || prop::collection::vec(prop_oneof![0..8_u64, any::<u64>()], 0..8);
        (any::<u64>(), numbers(), prop::collection::vec(numbers(), 0..3))
            .prop_map(|(at, keys, columns)| MetricTable::new(at, &keys, &columns))
    }

    proptest! {
        #[test]
        fn a_table_is_the_same_after_encoding_and_decoding(base in table(), table in table()) {
            let mut bytes = Vec::new();
            table.encode(&base, &mut bytes);
            let mut reader = Reader(&bytes);
            prop_assert_eq!(MetricTable::decode(&base, &mut reader), Some(table));
            prop_assert!(reader.0.is_empty());
        }

        #[test]
        fn no_bytes_cause_a_panic(base in table(), bytes in prop::collection::vec(prop_oneof![0..3_u8, any::<u8>()], 0..40)) {
            let _ = MetricTable::decode(&base, &mut Reader(&bytes));
        }
    }
}
