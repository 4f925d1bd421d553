//! Lets tests shorten the waits of a peer.

use std::num::NonZeroU32;

use topology::Timing;

/// In a debug build, `SCOPE_TEST_SPEED=2` halves the times. Other builds ignore the variable, so no real peer can have it by mistake.
pub(crate) fn timing() -> Timing {
    let variable = std::env::var("SCOPE_TEST_SPEED").ok().filter(|_| cfg!(debug_assertions));
    match variable.and_then(|text| text.parse::<NonZeroU32>().ok()) {
        Some(factor) => Timing::REAL.faster(factor.get()),
        None => Timing::REAL,
    }
}
