//! The query of one peer to another one, and its form in a query.

use topology::{ClockOffset, Timestamp};

use super::{Query, TableError};
use crate::quoted;

/// A query to the table of one host. Each variant is a method of [`history::relations::Relations`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the methods explain the variants")]
pub enum HistoryQuery {
    Changes { since: Timestamp, until: Option<Timestamp> },
    NewOutside { since: Timestamp, until: Option<Timestamp> },
}

impl HistoryQuery {
    /// The query for a host with this clock. Times are milliseconds since 1970.
    pub(super) fn query(self, clock: ClockOffset) -> String {
        let (name, since, until) = match self {
            Self::Changes { since, until } => ("changes", since, until),
            Self::NewOutside { since, until } => ("new-outside", since, until),
        };
        let until = until.map(|until| format!("&until={}", clock.theirs(until).0)).unwrap_or_default();
        format!("question={name}&since={}{until}", clock.theirs(since).0)
    }

    /// Reads what [`HistoryQuery::query`] has written.
    pub(super) fn parse(query: &Query) -> Result<Self, TableError> {
        let since = Timestamp(number(query, "since")?.unwrap_or_default());
        let until = number(query, "until")?.map(Timestamp);
        Ok(match query.get("question").map_or("changes", String::as_str) {
            "changes" => Self::Changes { since, until },
            "new-outside" => Self::NewOutside { since, until },
            // Peers of release 0.3 still send these.
            removed @ ("missing" | "ports" | "unused" | "relations") => {
                return Err(bad_parameter("question", removed, "it was removed; use `scope changes`"));
            }
            other => return Err(bad_parameter("question", other, "this version of scope does not know it")),
        })
    }
}

/// An optional parameter.
pub(super) fn number(query: &Query, name: &'static str) -> Result<Option<u64>, TableError> {
    let parse = |text: &String| text.parse().map_err(|_| bad_parameter(name, text, "it is a whole number"));
    query.get(name).map(parse).transpose()
}

fn bad_parameter(name: &'static str, value: &str, expected: &'static str) -> TableError {
    TableError::BadParameter { name, value: quoted(value), expected }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_reads_each_query_with_the_times_of_its_own_clock() {
        let all = |since, until| {
            [HistoryQuery::Changes { since, until: None }, HistoryQuery::NewOutside { since, until: Some(until) }]
        };
        let wanted = all(Timestamp(700), Timestamp(1700));
        for (history_query, want) in all(Timestamp(1000), Timestamp(2000)).into_iter().zip(wanted) {
            let text = history_query.query(ClockOffset { ahead_ms: -300 });
            let pairs = text.split('&').filter_map(|pair| pair.split_once('='));
            let query = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            assert_eq!(HistoryQuery::parse(&query), Ok(want), "{text}");
        }
    }
}
