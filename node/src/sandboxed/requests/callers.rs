//! Decides when this peer dials back. Each caller chooses the addresses that are dialled, so the rate of dials has limits.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use gossip::PeerId;
use tokio::sync::mpsc;
use tokio::time::sleep;

/// Maximum number of peers that this one dials back at the same time. As many further peers wait.
pub(crate) const DIAL_BACKS_MAX: usize = 64;

/// Time for which a caller keeps its place after a successful dial.
const PAUSE: Duration = Duration::from_secs(1);

/// The same time after a failed dial. The addresses may belong to somebody else.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(10);

/// Runs `dial_back` for the callers, which returns whether it has reached the peer. A peer has at most one place, and waits at most
/// once. So its calls cannot displace those of other peers. Returns when the channel is closed.
pub(super) async fn respond<F: Future<Output = bool>>(
    mut callers: mpsc::Receiver<PeerId>,
    dial_back: impl Fn(PeerId) -> F,
) {
    let mut waiting = VecDeque::new();
    let mut with_place = BTreeSet::new();
    let mut dials = FuturesUnordered::new();
    loop {
        tokio::select! {
            caller = callers.recv() => {
                let Some(peer) = caller else { return };
                if waiting.len() < DIAL_BACKS_MAX && !waiting.contains(&peer) {
                    waiting.push_back(peer);
                }
            }
            Some(peer) = dials.next() => {
                with_place.remove(&peer);
            }
        }
        waiting.retain(|&peer| {
            let starts = with_place.len() < DIAL_BACKS_MAX && with_place.insert(peer);
            if starts {
                let dial = dial_back(peer);
                dials.push(async move {
                    sleep(if dial.await { PAUSE } else { PAUSE_AFTER_FAILURE }).await;
                    peer
                });
            }
            !starts
        });
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::future::ready;

    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_flood_of_calls_causes_few_dials_and_does_not_delay_other_peers() {
        let [hostile, honest] = [1, 2].map(|byte| PeerId::from_bytes([byte; 32]));
        let (calls, callers) = mpsc::channel(1);
        let started = Instant::now();
        let dials = RefCell::new(Vec::new());
        let call = async move {
            for peer in [hostile; 1000].into_iter().chain([honest; 2]) {
                calls.send(peer).await.unwrap();
            }
            sleep(Duration::from_secs(60)).await;
        };
        let dial_back = |peer| {
            dials.borrow_mut().push((started.elapsed().as_secs(), peer));
            ready(peer == honest)
        };
        tokio::join!(call, respond(callers, dial_back));
        assert_eq!(*dials.borrow(), [(0, hostile), (0, honest), (1, honest), (10, hostile)]);
    }
}
