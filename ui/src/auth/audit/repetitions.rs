//! Combines lines that one person causes again and again: the first ones of a minute are written, and then one line for the rest.

use std::collections::{HashMap, HashSet};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use super::AuditLine;

/// Number of similar lines within [`WINDOW`] that are written. Scripts rarely repeat an action that often.
const WRITTEN_MAX: u32 = 20;

/// Time in which similar lines are combined, from the first one.
const WINDOW: Duration = Duration::from_secs(60);

/// Maximum number of kinds of lines to remember. If there are more, all counts start again.
const KINDS_MAX: usize = 1024;

/// Similar lines have the same person, action and target. All refused requests of one person are similar, because people could invent any
/// number of targets for them.
type Kind = (String, Option<String>, Option<(String, String)>);

/// The similar lines of the last minute.
#[derive(Debug, Default)]
pub(super) struct Repetitions(HashMap<Kind, SimilarLines>);

#[derive(Debug)]
struct SimilarLines {
    since: Instant,
    number: u32,
    /// The first line of each address is always written, for up to [`WRITTEN_MAX`] addresses. All callers without a token have one name.
    addresses: HashSet<IpAddr>,
    last: AuditLine,
}

impl Repetitions {
    /// Counts a line. Returns the lines to write now.
    pub(super) fn combine(&mut self, line: AuditLine) -> Vec<AuditLine> {
        let mut lines = if self.0.len() >= KINDS_MAX { self.end_all() } else { self.end_expired() };
        let kind = (
            line.who.clone(),
            line.person.clone(),
            (!line.has_failed).then(|| (line.action.to_string(), line.target.clone())),
        );
        let similar = self.0.entry(kind);
        let similar = similar.or_insert_with(|| SimilarLines {
            since: Instant::now(),
            number: 0,
            addresses: HashSet::new(),
            last: line.clone(),
        });
        let is_new = similar.addresses.len() < WRITTEN_MAX as usize && similar.addresses.insert(line.address);
        if similar.number < WRITTEN_MAX || !is_new {
            similar.number += 1;
        }
        if similar.number <= WRITTEN_MAX || is_new {
            lines.push(line);
        } else {
            similar.last = line;
        }
        lines
    }

    /// Forgets the similar lines whose minute is over. Returns one line for each kind of which some lines were not written.
    pub(super) fn end_expired(&mut self) -> Vec<AuditLine> {
        self.end_older_than(WINDOW)
    }

    /// Like [`Self::end_expired`], but forgets all lines.
    pub(super) fn end_all(&mut self) -> Vec<AuditLine> {
        self.end_older_than(Duration::ZERO)
    }

    fn end_older_than(&mut self, age: Duration) -> Vec<AuditLine> {
        let ended = self.0.extract_if(|_, similar| similar.since.elapsed() >= age);
        let unwritten = ended.filter(|(_, similar)| similar.number > WRITTEN_MAX);
        unwritten.map(|(_, similar)| AuditLine { times: Some(similar.number - WRITTEN_MAX), ..similar.last }).collect()
    }
}
