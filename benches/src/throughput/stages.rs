//! Splits the time of a merge into stages. `gossip` marks its stages with spans of the level `trace`, and the subscriber of this
//! module adds up their times. So the stages are measured where they run, and their sum is the whole time.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

/// A part of the way from received bytes to the published cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// zstd.
    Decompress,
    /// Splits a payload into keys and values, and decodes the facts that have changed.
    Decode,
    /// Checks the origin's signature.
    Verify,
    /// Hashes the new entries and the origin's state.
    Hash,
    /// The rest of the mesh: reads frames, stores entries, writes responses.
    Apply,
    /// Stores the facts, resolves flows into edges, and publishes the cluster.
    Cluster,
}

impl Stage {
    /// All stages, in the order of [`StageTimes`].
    pub const ALL: [Stage; 6] =
        [Stage::Decompress, Stage::Decode, Stage::Verify, Stage::Hash, Stage::Apply, Stage::Cluster];

    /// The name of the stage and of its spans.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["decompress", "decode", "verify", "hash", "apply", "cluster"][self as usize]
    }

    fn of(span: &Metadata<'_>) -> Option<Stage> {
        Stage::ALL.into_iter().find(|stage| span.is_span() && stage.name() == span.name())
    }
}

/// The time of each stage, in the order of [`Stage::ALL`].
pub type StageTimes = [Duration; Stage::ALL.len()];

/// Runs `work` and returns the times of its stages. Time outside all spans counts as [`Stage::Apply`].
pub fn time_stages(work: impl FnOnce()) -> StageTimes {
    tracing::subscriber::with_default(StageSubscriber, || {
        STOPWATCH.set(Stopwatch::start());
        work();
        STOPWATCH.with_borrow_mut(Stopwatch::lap)
    })
}

thread_local! {
    static STOPWATCH: RefCell<Stopwatch> = RefCell::new(Stopwatch::start());
}

struct Stopwatch {
    /// The stages that have begun and not ended. The time counts for the last one.
    open: Vec<Stage>,
    since: Instant,
    times: StageTimes,
}

impl Stopwatch {
    fn start() -> Stopwatch {
        Stopwatch { open: Vec::with_capacity(Stage::ALL.len()), since: Instant::now(), times: StageTimes::default() }
    }

    /// Adds the time since the last call to the current stage.
    fn lap(&mut self) -> StageTimes {
        let now = Instant::now();
        let stage = self.open.last().copied().unwrap_or(Stage::Apply);
        self.times[stage as usize] += now - std::mem::replace(&mut self.since, now);
        self.times
    }
}

/// The id of a span is the position of its stage, plus 1.
struct StageSubscriber;

impl Subscriber for StageSubscriber {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        Stage::of(metadata).is_some()
    }

    fn new_span(&self, span: &Attributes<'_>) -> Id {
        Id::from_u64(Stage::of(span.metadata()).expect("only the spans of stages are enabled") as u64 + 1)
    }

    fn enter(&self, span: &Id) {
        STOPWATCH.with_borrow_mut(|stopwatch| {
            stopwatch.lap();
            stopwatch.open.push(Stage::ALL[span.into_u64() as usize - 1]);
        });
    }

    fn exit(&self, _: &Id) {
        STOPWATCH.with_borrow_mut(|stopwatch| {
            stopwatch.lap();
            stopwatch.open.pop();
        });
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, _: &Event<'_>) {}
}
