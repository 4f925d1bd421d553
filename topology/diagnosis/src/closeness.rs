//! Decides whether two events are close enough in time to be cause and effect.

use topology::Timestamp;

/// Harm follows a change at most this many milliseconds later. After that, the workload has been healthy for a while.
pub(crate) const AFTER_CHANGE_MS: u64 = 30_000;

/// The impact of a replacement can begin this many milliseconds before it, when the old container stops.
pub(crate) const BEFORE_CHANGE_MS: u64 = 15_000;

/// Two things begin at about the same time if they are at most this many milliseconds apart. Hosts sample at intervals, and clients wait.
pub(crate) const TOGETHER_MS: u64 = 60_000;

/// An effect begins at most this many milliseconds after its cause. A later impact is a problem of its own.
pub(crate) const EFFECT_LATER_MS: u64 = 300_000;

/// Whether a change is so close to the beginning of some impact that it can explain it.
pub(crate) fn is_just_before(change: Timestamp, impact: Timestamp) -> bool {
    is_within(impact, change, [BEFORE_CHANGE_MS, AFTER_CHANGE_MS])
}

/// Whether `time` is at most these numbers of milliseconds before or after `other`.
pub(crate) fn is_within(time: Timestamp, other: Timestamp, [before_ms, after_ms]: [u64; 2]) -> bool {
    (other.0.saturating_sub(before_ms)..=other.0.saturating_add(after_ms)).contains(&time.0)
}
