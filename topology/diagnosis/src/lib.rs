//! The diagnosis: from the signals of the hosts to one problem for each cause. It does no IO and reads no clock, so recordings of real
//! outages can be replayed in virtual time. `docs/design/diagnosis.md` explains the model.
//!
//! ```text
//!            on each host                             on each peer, from the facts of all hosts
//! signals ─▶ Detector ─▶ symptoms and reports ═ mesh ═▶ diagnose ─▶ problems ─▶ Tracker ─▶ list, notifications
//! ```
//!
//! - The [`Detector`] remembers what is usual on its host, and publishes a symptom while a signal stays bad.
//! - [`diagnose`] is a function of the cluster alone, so all peers and all past moments agree. It finds the cause of each symptom.
//! - [`differences`] compares any period with the time before it. The same comparison gives each problem its evidence and its suspects.
//! - The [`Tracker`] follows the problems through time, so that an outage remains one entry while its diagnosis changes.
#![forbid(unsafe_code)]

mod blame;
mod closeness;
mod detector;
mod endpoint;
mod problem;
pub mod recording;
mod silences;
mod statement;
mod tracker;
mod unknowns;
mod wording;

pub use blame::{diagnose, differences, new_errors};
pub use detector::{
    Baselines, Destinations, Detector, FollowedLogs, LogDetector, LogFindings, LogInterest, LogReading, LogRequest,
    Quote,
};
pub use endpoint::{is_use, qualified};
pub use problem::{
    Basis, Difference, DifferenceKind, PROBLEMS_MAX, PathStep, Problem, ProblemEdge, QuotedLog, Severity,
};
pub use silences::{Cause, Silence, SilenceKind, Silences};
pub use topology::Moment;
pub use topology::model::kind::{Kind, KindClass};
pub use tracker::{Outage, Phase, Tracker};
pub use unknowns::unknowns;
pub use wording::listed;
