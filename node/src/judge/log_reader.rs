//! Reads the logs that the judge asks for, in the background. A runtime that hangs must not stop the judge.

use std::sync::Arc;
use std::time::Duration;

use diagnosis::{LogReading, LogRequest};
use jiff::{SignedDuration, Timestamp};
use logs::{Line, cleaned};
use probe::secrets::masked;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::debug;
use ui::control::{ControlError, HostControls, LastLines, last_lines};

/// The limits of each of the three parts of a reading.
const PART: LastLines = LastLines { until: Timestamp::MAX, count: 400, bytes_max: 256 << 10, may_read_all: false };

/// The first errors are within this time after the beginning of a request.
const FIRST_ERRORS_WITHIN: SignedDuration = SignedDuration::from_secs(25);

/// Time limit of a reading.
const DEADLINE: Duration = Duration::from_secs(10);

pub(super) struct LogReader {
    controls: Arc<dyn HostControls>,
    /// The judge asks for a few logs in each round, so the deadline limits their number.
    running: JoinSet<LogReading>,
}

impl LogReader {
    pub(super) fn new(controls: Arc<dyn HostControls>) -> Self {
        Self { controls, running: JoinSet::new() }
    }

    pub(super) fn start(&mut self, LogRequest { container, beginning }: LogRequest) {
        let controls = self.controls.clone();
        self.running.spawn(async move {
            let mut lines = Vec::new();
            let result = timeout(DEADLINE, read(&*controls, container.as_str(), beginning.exact(), &mut lines)).await;
            if !matches!(result, Ok(Ok(_))) {
                debug!(%container, ?result, "cannot read the whole log of a suspect");
            }
            LogReading {
                container,
                lines: lines.iter().filter(|line| !line.is_rest).map(harmless).collect(),
                has_start: matches!(result, Ok(Ok(true))),
            }
        });
    }

    /// The readings that have ended since the last call.
    pub(super) fn take_finished(&mut self) -> Vec<LogReading> {
        std::iter::from_fn(|| self.running.try_join_next()).flatten().collect()
    }
}

/// Reads the newest lines, the first ones of the problem, and those before it. So a flood hides neither the first error nor what is usual.
/// Returns whether it has reached the start of the log.
async fn read(
    host: &dyn HostControls,
    id: &str,
    beginning: Timestamp,
    all: &mut Vec<Line>,
) -> Result<bool, ControlError> {
    let first_errors = beginning.saturating_add(FIRST_ERRORS_WITHIN).unwrap_or(beginning);
    let mut has_start = false;
    for end in [Timestamp::MAX, first_errors, beginning] {
        let oldest = all.first().map_or(Timestamp::MAX, |line| line.time);
        let mut lines = last_lines(host, id, LastLines { until: end.min(oldest), ..PART }).await?;
        has_start = lines.len() < PART.count as usize;
        lines.retain(|line| line.time < oldest);
        all.splice(..0, lines);
    }
    Ok(has_start)
}

fn harmless(line: &Line) -> Line {
    Line { text: cleaned(&line.text, masked), ..*line }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_do_not_hide_a_secret() {
        let cases = [
            "ERROR \x1b[2mpassword\x1b[0m=hunter2",
            r#"{"level":"error","msg":"login failed: password\u003dhunter2"}"#,
            r#"level=error msg="\u001b[2mpassword\u001b[0m=hunter2""#,
            r#"{"msg":"first\npassword: hunter2","token":"hunter2"}"#,
            "login failed (using password: hunter2)",
            "login failed (using password: YES), password=hunter2",
            "password: NO)hunter2",
        ];
        for text in cases {
            let line = harmless(&Line { text: text.to_owned(), ..Line::default() });
            assert!(!line.text.contains("hunter2") && line.text.contains("***"), "{line:?}");
        }
    }

    #[test]
    fn common_errors_about_logins_stay_readable() {
        let cases = [
            r#"FATAL:  password authentication failed for user "app""#,
            "Access denied for user 'wp'@'10.0.0.7' (using password: YES)",
            "[1045] Access denied for user 'wp'@'10.0.0.7' (using password: NO) in /srv/db.php on line 7",
            "KeyError: 'STRIPE_API_KEY'",
            "Failed to write to cookie file '/var/lib/rabbitmq/.erlang.cookie': enospc",
            r#"{"level":"error","msg":"invalid token","error":"token is expired"}"#,
        ];
        for text in cases {
            assert_eq!(harmless(&Line { text: text.to_owned(), ..Line::default() }).text, text);
        }
    }
}
