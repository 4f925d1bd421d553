//! Limits on the list of problems. Also re-exports its types, which are defined in `topology` because the API uses them too.

pub use topology::problem::{Basis, Difference, DifferenceKind, PathStep, Problem, ProblemEdge, QuotedLog, Severity};
pub(crate) use topology::problem::{id_of, reference};

/// Maximum number of problems. The worst ones of each host are kept.
pub const PROBLEMS_MAX: usize = 200;

/// Maximum number of entries in each list of a problem.
pub(crate) const LIST_MAX: usize = 32;
