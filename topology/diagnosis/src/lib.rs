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

pub use blame::diagnose;
pub use detector::{
    Baselines, Destinations, Detector, LogBaselines, LogDetector, LogFindings, LogInterest, LogReading, LogRequest,
    Quote,
};
pub use endpoint::{is_use, qualified};
pub use problem::{Basis, PROBLEMS_MAX, PathStep, Problem, ProblemChange, ProblemEdge, QuotedLog, Severity};
pub use silences::{Cause, Silence, SilenceKind, Silences};
pub use topology::Moment;
pub use topology::model::kind::{Kind, KindClass};
pub use tracker::{Outage, Phase, Tracker};
pub use unknowns::unknowns;
pub use wording::listed;
