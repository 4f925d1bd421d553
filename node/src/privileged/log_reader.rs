//! Reads the logs that the detector asks for, in the background. A runtime that hangs must not stop the detector.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use diagnosis::{LogReading, LogRequest};
use host_controls::{ControlError, HostControls, LastLines, last_lines};
use jiff::Timestamp;
use logs::{Line, cleaned};
use secrets::masked;
use serde_json::Value;
use tokio::task::JoinSet;
use tokio::time::timeout;
use topology::ContainerId;
use topology::model::graph::HostGraph;
use topology::model::workload::has_log;
use tracing::debug;

/// The limits of each part of a reading.
const PART: LastLines = LastLines {
    since: Timestamp::UNIX_EPOCH,
    until: Timestamp::MAX,
    count: LogRequest::PART_LINES_MAX,
    bytes_max: 256 << 10,
    may_read_all: false,
};

/// Time limit of a reading.
const DEADLINE: Duration = Duration::from_secs(10);

pub(super) struct LogReader {
    controls: Arc<dyn HostControls>,
    /// The detector asks for a few logs in each round, so the deadline limits their number.
    running: JoinSet<LogReading>,
}

impl LogReader {
    pub(super) fn new(controls: Arc<dyn HostControls>) -> Self {
        Self { controls, running: JoinSet::new() }
    }

    pub(super) fn start(&mut self, request: LogRequest) {
        let controls = self.controls.clone();
        self.running.spawn(async move {
            let mut reading = LogReading::empty(request.container.clone());
            let result = timeout(DEADLINE, read(&*controls, &request, &mut reading)).await;
            if !matches!(result, Ok(Ok(()))) {
                debug!(container = %request.container, ?result, "cannot read the whole log for the diagnosis");
            }
            let is_fault = matches!(result, Err(_) | Ok(Err(ControlError::Unavailable(_) | ControlError::Failed(_))));
            reading.has_failed = is_fault && reading.lines.is_empty();
            reading
        });
    }

    /// The readings that have ended since the last call.
    pub(super) fn take_finished(&mut self) -> Vec<LogReading> {
        std::iter::from_fn(|| self.running.try_join_next()).flatten().collect()
    }
}

/// Reads the new lines of all logs in turns, for `--record-diagnosis`. A later version of the detector can ask for other logs than this one.
pub(super) struct AllLogs {
    reader: LogReader,
    /// The time of the last recorded line of each container.
    recorded_until: BTreeMap<ContainerId, Timestamp>,
    rounds: usize,
}

impl AllLogs {
    pub(super) fn new(controls: Arc<dyn HostControls>) -> Self {
        Self { reader: LogReader::new(controls), recorded_until: BTreeMap::new(), rounds: 0 }
    }

    /// Starts to read the next log, and returns the new lines of the readings that have ended.
    pub(super) fn round(&mut self, graph: &HostGraph) -> Option<Vec<LogReading>> {
        let reader = &mut self.reader;
        let containers = &graph.containers;
        let with_log = Vec::from_iter(containers.values().filter(|it| has_log(it) && !it.is_system_unit()));
        self.rounds += 1;
        reader.start(LogRequest::newest_lines(with_log[self.rounds.checked_rem(with_log.len())?].id.clone()));

        let mut readings = reader.take_finished();
        for reading in &mut readings {
            let until = self.recorded_until.entry(reading.container.clone()).or_default();
            reading.lines.retain(|line| line.time > *until);
            *until = reading.lines.last().map_or(*until, |line| line.time);
        }
        self.recorded_until.retain(|id, _| containers.contains_key(id));
        readings.retain(|reading| !reading.lines.is_empty());
        Some(readings)
    }
}

/// After an error, `reading` has what was read before it.
async fn read(host: &dyn HostControls, request: &LogRequest, reading: &mut LogReading) -> Result<(), ControlError> {
    let id = request.container.as_str();
    if request.is_unhealthy
        && let Ok(inspection) = host.inspect(id).await
    {
        reading.health_check = failed_check(&inspection).unwrap_or_default();
    }
    for end in [Timestamp::MAX].into_iter().chain(request.ends_of_parts().map(topology::Timestamp::exact)) {
        let oldest = reading.lines.first().map_or(Timestamp::MAX, |line| line.time);
        let lines =
            last_lines(host, id, LastLines { since: request.since.exact(), until: end.min(oldest), ..PART }).await?;
        // Long lines reach the limit of the bytes first.
        let bytes: usize = lines.iter().map(|line| line.text.len()).sum();
        reading.has_start = lines.len() < PART.count as usize && bytes < PART.bytes_max / 2;
        reading.lines.splice(..0, lines.iter().filter(|line| line.time < oldest && !line.is_rest).map(harmless));
        if reading.has_start {
            break;
        }
    }
    Ok(())
}

/// The exit code and the output of the last failed health check, from the response of Docker or Podman. They keep at most 4 KB of it.
fn failed_check(inspection: &Value) -> Option<Vec<Line>> {
    let check = inspection["State"]["Health"]["Log"].as_array()?.iter().rfind(|check| check["ExitCode"] != 0)?;
    let time = check["Start"].as_str()?.parse().ok()?;
    let text = format!("exit code {}\n{}", check["ExitCode"], check["Output"].as_str()?);
    let lines = text.split(['\r', '\n']).take(PART.count as usize);
    Some(lines.map(|text| Line { time, text: cleaned(text, masked), ..Line::default() }).collect())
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
    fn the_output_of_a_health_check_is_masked() {
        let check = serde_json::json!({"Start": "2027-01-02T06:00:00.5+01:00", "ExitCode": 1, "Output": "0%\rpassword=hunter2"});
        let lines = failed_check(&serde_json::json!({"State": {"Health": {"Log": [check]}}})).unwrap();
        assert_eq!(Vec::from_iter(lines.iter().map(|line| &line.text)), ["exit code 1", "0%", "password=***"]);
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
