//! Values by port, in one sorted list. The claims of a host are built again after each change, and most ports have only one
//! value. A map of lists would need one allocation for each port.

use std::cmp::Ordering;

/// A port can have several values. They keep the order in which they were added. [`PortTable::sort`] must be called between the
/// last [`PortTable::push`] and the first lookup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PortTable<P, V>(Vec<(P, V)>);

impl<P, V> Default for PortTable<P, V> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<P: Ord + Copy, V: PartialEq> PortTable<P, V> {
    pub(super) fn reserve(&mut self, values: usize) {
        self.0.reserve_exact(values);
    }

    pub(super) fn push(&mut self, port: P, value: V) {
        self.0.push((port, value));
    }

    pub(super) fn sort(&mut self) {
        self.0.sort_by_cached_key(|(port, _)| *port);
        self.0.shrink_to_fit();
    }

    pub(super) fn get(&self, port: P) -> impl Iterator<Item = &V> + Clone {
        let rest = &self.0[self.0.partition_point(|(other, _)| *other < port)..];
        rest.iter().take_while(move |(other, _)| *other == port).map(|(_, value)| value)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &(P, V)> {
        self.0.iter()
    }

    /// The ports that have other values in the two tables.
    pub(super) fn differences<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = P> {
        let [mut ours, mut theirs] = [self, other].map(|table| table.0.chunk_by(|a, b| a.0 == b.0).peekable());
        std::iter::from_fn(move || {
            loop {
                let order = match (ours.peek(), theirs.peek()) {
                    (Some(a), Some(b)) => a[0].0.cmp(&b[0].0),
                    (Some(_), None) => Ordering::Less,
                    (None, _) => Ordering::Greater,
                };
                let (a, b) = (ours.next_if(|_| order.is_le()), theirs.next_if(|_| order.is_ge()));
                let port = a.or(b)?[0].0;
                if a != b {
                    return Some(port);
                }
            }
        })
    }
}

impl<P: Ord + Copy, V: Ord> PortTable<P, V> {
    /// Like [`PortTable::sort`], but also sorts the values of each port and removes duplicates.
    pub(super) fn sort_as_sets(&mut self) {
        self.0.sort_unstable();
        self.0.dedup();
        self.0.shrink_to_fit();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(entries: &[(u16, char)]) -> PortTable<u16, char> {
        let mut table = PortTable(entries.to_vec());
        table.sort();
        table
    }

    #[test]
    fn the_values_of_a_port_keep_their_order() {
        let table = table(&[(80, 'z'), (22, 'b'), (80, 'a'), (443, 'c')]);
        assert_eq!([21, 22, 80, 444].map(|port| table.get(port).collect::<String>()), ["", "b", "za", ""]);
    }

    #[test]
    fn ports_differ_if_they_are_new_or_gone_or_have_other_values() {
        let old = table(&[(1, 'a'), (2, 'a'), (3, 'a'), (3, 'b'), (4, 'a'), (6, 'a')]);
        let new = table(&[(2, 'a'), (3, 'b'), (3, 'a'), (4, 'a'), (5, 'a'), (6, 'a'), (7, 'a')]);
        for (a, b) in [(&old, &new), (&new, &old)] {
            assert_eq!(a.differences(b).collect::<Vec<_>>(), [1, 3, 5, 7]);
        }
    }
}
