//! Slows down the dials of a peer that has opened many links.
//!
//! A link is a connection, so it changes the facts of both hosts, and all peers must merge these. In an overloaded mesh, live peers
//! look silent. Others dial them and replace them as neighbours, and these links cause more load. Without a limit, the overload
//! continues after its cause has ended.

use std::time::Duration;

use limits::{Rate, TokenBucket};

use crate::mesh::Time;
use crate::mesh::state::context::Context;

/// Number of links that a peer can open without a pause. It is enough to join, and to replace all neighbours once.
const BURST: u64 = 16;

/// The pause between two dials is this time multiplied by the number of known peers. So all throttled peers together dial four times
/// per second, until the pause reaches [`PAUSE_MAX`].
const PAUSE_PER_PEER: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// Dials that are under way can overdraw the budget. With this limit, it returns after five pauses without a new link.
const DEBT_MAX: u64 = 4;

/// The budget of the local peer for new links. Failed dials are cheap, so they do not use it.
#[derive(Debug, Default)]
pub(super) struct Churn {
    links: TokenBucket,
    last_dial: Time,
}

impl Churn {
    /// A dial has opened a link.
    pub(super) fn on_link(&mut self, cx: &Context) {
        self.links.borrow(cx.now, 1, DEBT_MAX, rate(cx));
    }

    pub(super) fn on_dial(&mut self, now: Time) {
        self.last_dial = now;
    }

    /// Whether the budget is used up. Then one dial follows each pause.
    pub(super) fn is_high(&self, cx: &Context) -> bool {
        self.links.tokens(cx.now, rate(cx)) == 0
    }

    pub(super) fn is_pause_over(&self, cx: &Context) -> bool {
        self.last_dial + rate(cx).per <= cx.now
    }
}

fn rate(cx: &Context) -> Rate {
    let peers = u32::try_from(cx.peers.others().count() + 1).unwrap_or(u32::MAX);
    Rate { burst: BURST, tokens: 1, per: PAUSE_PER_PEER.saturating_mul(peers).min(PAUSE_MAX) }
}
