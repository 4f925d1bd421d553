//! Defines for how long a source reports that it has lost events.

use std::time::Duration;

/// Time for which the status of a source mentions a loss of events.
pub(crate) const LOSS_SHOWN: Duration = Duration::from_secs(30);
