//! Leaves out a warning or an error if the log got the same line less than a minute ago. A lasting problem, such as a lack of file
//! descriptors, would otherwise fill the log.

use std::collections::HashMap;
use std::fmt;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

/// Minimum time between two equal lines.
const PAUSE: Duration = Duration::from_secs(60);

/// Maximum number of remembered lines. Further lines are always written.
const LINES_MAX: usize = 256;

/// The time of each recent warning, by its module and the hash of its fields.
#[derive(Debug, Default)]
pub(super) struct RepeatedWarnings(Mutex<HashMap<(&'static str, u64), Instant>>);

impl RepeatedWarnings {
    /// Whether to write a line. `hash` stands for its message and its fields.
    fn admit(&self, level: Level, module: &'static str, hash: u64, now: Instant) -> bool {
        let mut lines = self.0.lock();
        if level == Level::INFO {
            // This line may say that the problem has ended. Then the log must show if the problem returns.
            lines.retain(|(other, _), _| *other != module);
            return true;
        }
        lines.retain(|_, at| now.saturating_duration_since(*at) < PAUSE);
        let is_new = !lines.contains_key(&(module, hash));
        if is_new && lines.len() < LINES_MAX {
            lines.insert((module, hash), now);
        }
        is_new
    }
}

impl<S: Subscriber> Layer<S> for RepeatedWarnings {
    fn event_enabled(&self, event: &Event<'_>, _: Context<'_, S>) -> bool {
        let level = *event.metadata().level();
        let module = event.metadata().target();
        if matches!(level, Level::DEBUG | Level::TRACE) {
            return true;
        }
        let mut hasher = DefaultHasher::new();
        event.record(&mut |_: &Field, value: &dyn fmt::Debug| format!("{value:?}").hash(&mut hasher));
        self.admit(level, module, hasher.finish(), Instant::now())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tracing_subscriber::layer::SubscriberExt as _;

    use super::*;

    #[test]
    fn an_equal_warning_is_written_once_a_minute() {
        let filter = RepeatedWarnings::default();
        let start = Instant::now();
        let cases = [
            // columns: second, level, module, hash, whether the line is written
            (0, Level::WARN, "server", 1, true),
            (1, Level::WARN, "server", 2, true),
            (2, Level::INFO, "docker", 3, true),
            (59, Level::WARN, "server", 1, false),
            (60, Level::WARN, "server", 1, true),
            (61, Level::INFO, "server", 3, true),
            (62, Level::WARN, "server", 1, true),
        ];
        for (second, level, module, hash, want) in cases {
            assert_eq!(filter.admit(level, module, hash, start + Duration::from_secs(second)), want, "second {second}");
        }
    }

    #[test]
    fn warnings_with_other_fields_are_not_equal() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        let log = tracing_subscriber::fmt().with_writer(Arc::new(file.reopen().expect("it exists"))).finish();
        tracing::subscriber::with_default(log.with(RepeatedWarnings::default()), || {
            for error in ["no files", "no files", "no memory", "no files"] {
                tracing::warn!(error, "cannot accept a connection");
            }
        });
        assert_eq!(std::fs::read_to_string(file.path()).expect("readable").lines().count(), 2);
    }
}
