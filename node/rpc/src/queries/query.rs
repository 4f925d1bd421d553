//! A history query, and its encoding in a URL.

use history::changes::ChangeFilter;
use topology::{ClockOffset, Timestamp};

use super::{Query, TableError};
use crate::quoted;

/// The value of the parameter `only` for [`ChangeFilter::NewDestinations`].
const NEW_OUTSIDE: &str = "new-outside";

/// A query for the changes of one host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryQuery {
    /// The beginning of the period.
    pub since: Timestamp,
    /// Its end. `None` includes the newest changes, whatever the clock of the host shows.
    pub until: Option<Timestamp>,
    /// Selects the changes.
    pub filter: ChangeFilter,
}

impl HistoryQuery {
    /// The parameters for a host with this clock. Times are milliseconds since 1970.
    pub(super) fn query(self, clock: ClockOffset) -> String {
        let mut query = format!("since={}", clock.theirs(self.since).0);
        if let Some(until) = self.until {
            query += &format!("&until={}", clock.theirs(until).0);
        }
        if self.filter == ChangeFilter::NewDestinations {
            query += &format!("&only={NEW_OUTSIDE}");
        }
        query
    }

    /// Reads what [`HistoryQuery::query`] has written.
    pub(super) fn parse(query: &Query) -> Result<Self, TableError> {
        let since = Timestamp(number(query, "since")?.unwrap_or_default());
        let until = number(query, "until")?.map(Timestamp);
        Ok(Self { since, until, filter: Self::parse_filter(query)? })
    }

    /// Reads the parameter `only`.
    pub fn parse_filter(query: &Query) -> Result<ChangeFilter, TableError> {
        match query.get("only").map(String::as_str) {
            None => Ok(ChangeFilter::All),
            Some(NEW_OUTSIDE) => Ok(ChangeFilter::NewDestinations),
            Some(other) => Err(bad_parameter("only", other, "it is new-outside")),
        }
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
            [
                HistoryQuery { since, until: None, filter: ChangeFilter::All },
                HistoryQuery { since, until: Some(until), filter: ChangeFilter::NewDestinations },
            ]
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
