//! A difference between two periods: one line of the evidence for a problem, or for "something feels wrong since ten".

use std::time::Duration;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::model::rfc3339;
use crate::model::units::age;
use crate::{ContainerId, HostId, Timestamp};

/// Something about a workload or a host that is not as it was before.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Difference {
    /// The name of the workload, the host, or the server outside the cluster.
    pub subject: String,
    /// The source of the difference, such as a log or a change.
    pub kind: DifferenceKind,
    /// When it was first seen.
    #[serde(with = "rfc3339")]
    pub since: Timestamp,
    /// One sentence without a final dot, with the values before and after: `shop/db was updated: memory limit 256 MB → 48 MB`. It has no
    /// text from a log.
    pub text: String,
    /// How telling it is, in comparison with the other differences of its list.
    pub weight: u16,
    /// The message that it is about. Its host gives it to callers with the role `logs`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log: Option<QuotedLog>,
}

impl Difference {
    /// Its text for a list without times. If it is at least a minute older than the beginning of its problem, the text says so.
    #[must_use]
    pub fn dated_text(&self, beginning: Timestamp) -> String {
        match self.since.seconds_until(beginning) {
            ..60 => self.text.clone(),
            seconds => format!("{} ({} earlier)", self.text, age(Duration::from_secs(seconds))),
        }
    }
}

/// The kinds of a [`Difference`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "kebab-case")]
pub enum DifferenceKind {
    /// A deployment, new settings, an edited file, or a container or a job that has started or ended.
    Change,
    /// A log message that is new or much more frequent.
    Log,
    /// Connections or requests that appear, end, fail, or have other status codes.
    Traffic,
    /// CPU, memory or disk IO that has left its range.
    Usage,
    /// A state such as a crash, or a limit that is reached. Also stands for the kinds of later versions.
    #[serde(other)]
    State,
}

/// A message of a log. It is at `/api/hosts/{host}/containers/{container}/quotes/{quote}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct QuotedLog {
    /// The peer ID of its host.
    pub host: HostId,
    /// The container, which can have been removed since.
    pub container: ContainerId,
    /// Identifies the message.
    pub quote: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_difference_from_well_before_its_problem_has_its_age() {
        let change = Difference {
            subject: "db".to_owned(),
            kind: DifferenceKind::Change,
            since: Timestamp(100_000),
            text: "db was replaced".to_owned(),
            weight: 1,
            log: None,
        };
        let texts = [0, 150_000, 520_000].map(|beginning| change.dated_text(Timestamp(beginning)));
        assert_eq!(texts, ["db was replaced", "db was replaced", "db was replaced (7 min earlier)"]);
    }
}
