//! Sends dial-back requests through the mesh. A peer that cannot dial another one publishes an entry whose key names that
//! peer. The entry is signed and reaches all peers like a fact, so the two need not be neighbours. The map does not use it.

use std::time::Duration;

use bytes::Bytes;
use gossip::mesh::{PeerLiveness, Time};
use gossip::{EntryChange, EntryKey, PeerId, Priority};
use gossip_net::swarm::{DialBackCall, DialBackCalls};
use tokio::sync::{mpsc, watch};

use super::Hub;
use super::publish::HOST;

/// Start of the keys of these entries. The rest of a key is the id of the called peer. The value is the number of the call.
const KEY_PREFIX: &str = "dial-back/";

/// After a quiet time, this many calls may go before the facts of this host. This is enough for all hosts that a page shows.
const BURST: u32 = 64;

/// Repeated calls get only this part of the burst. So peers that never respond leave the rest to the others.
const BURST_OF_REPEATED: u32 = 16;

/// After the burst, one call in this time goes before the facts. A call costs about 500 bytes, which is a third of the budget of a
/// host in a mesh of 1,000. Further calls are lazy, so they cannot delay new containers.
const CALL_INTERVAL: Duration = Duration::from_secs(10);

/// The calls of this peer, and the calls of other peers to this one.
#[derive(Debug)]
pub(crate) struct DialBackSync {
    calls: watch::Receiver<DialBackCalls>,
    published: DialBackCalls,
    /// The time at which the whole [`BURST`] is available again.
    rested_at: Time,
    /// The key with which other peers call this one.
    own_key: EntryKey,
    /// Takes the peers that have called. If it is full, a call gets no response.
    callers: mpsc::Sender<PeerId>,
}

impl DialBackSync {
    pub(crate) fn new(us: PeerId, calls: watch::Receiver<DialBackCalls>, callers: mpsc::Sender<PeerId>) -> Self {
        Self { calls, published: DialBackCalls::new(), rested_at: Time::ZERO, own_key: entry_key(us), callers }
    }

    /// Waits until the calls of this peer change. Waits for ever if the network has ended. Cancel safe.
    pub(super) async fn changed(&mut self) {
        if self.calls.changed().await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    /// Looks for a call to this peer in the new entries of `origin`.
    pub(super) fn learn(&self, origin: PeerId, changes: &[EntryChange]) {
        if changes.iter().any(|change| change.key == self.own_key && change.value.is_some()) {
            let _ = self.callers.try_send(origin);
        }
    }

    /// The changes to publish. The value `None` removes an entry.
    fn take_changes(
        &mut self,
        now: Time,
        can_response: impl Fn(PeerId) -> bool,
    ) -> Vec<(EntryKey, Option<Bytes>, Priority)> {
        let mut calls = self.calls.borrow_and_update().clone();
        calls.retain(|peer, _| can_response(*peer));
        let ended = self.published.keys().filter(|peer| !calls.contains_key(peer));
        let mut changes: Vec<_> = ended.map(|peer| (entry_key(*peer), None, Priority::Lazy)).collect();
        for (peer, call) in calls.iter().filter(|(peer, call)| self.published.get(peer) != Some(call)) {
            let priority = take_priority(&mut self.rested_at, now, *call);
            changes.push((entry_key(*peer), Some(call.number.to_string().into()), priority));
        }
        self.published = calls;
        changes
    }
}

/// The priority of a new call. A call that is not lazy uses a part of the burst, so it makes `rested_at` later.
fn take_priority(rested_at: &mut Time, now: Time, call: DialBackCall) -> Priority {
    let (burst, priority) = if call.is_repeated { (BURST_OF_REPEATED, Priority::Correction) } else { (BURST, HOST) };
    let later = now.max(*rested_at) + CALL_INTERVAL;
    if later > now + CALL_INTERVAL * burst {
        return Priority::Lazy;
    }
    *rested_at = later;
    priority
}

fn entry_key(called: PeerId) -> EntryKey {
    EntryKey::new(format!("{KEY_PREFIX}{called}").as_bytes()).expect("the key is short")
}

impl Hub {
    /// Publishes the new calls of this peer, and removes those that have ended.
    pub(super) fn publish_dial_back_calls(&mut self) {
        let now = self.now();
        let Some(member) = &mut self.member else { return };
        for (key, value, priority) in
            member.dial_back.take_changes(now, |peer| self.mesh.life(peer) != PeerLiveness::Gone)
        {
            self.publisher.put_entry(now, &self.mesh, (key, value), priority);
        }
        self.publish(now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_call_is_published_once_and_removed_when_it_ends() {
        let [us, hidden, gone] = [1, 2, 3].map(|byte| PeerId::from_bytes([byte; 32]));
        let (calls, receiver) = watch::channel(DialBackCalls::new());
        let mut sync = DialBackSync::new(us, receiver, mpsc::channel(1).0);
        let call = |number, is_repeated| DialBackCall { number, is_repeated };
        // Columns: the open calls; the value and the priority of the change for `hidden`.
        let steps = [
            (vec![(hidden, call(1, false))], Some((Some("1"), HOST))),
            (vec![(hidden, call(1, false)), (gone, call(2, false))], None),
            (vec![(hidden, call(3, true))], Some((Some("3"), Priority::Correction))),
            (vec![], Some((None, Priority::Lazy))),
        ];
        for (open, want) in steps {
            calls.send_replace(open.iter().copied().collect());
            let want = want.map(|(value, priority)| (entry_key(hidden), value.map(Bytes::from), priority));
            assert_eq!(sync.take_changes(Time::ZERO, |peer| peer != gone), Vec::from_iter(want), "{open:?}");
        }
    }

    #[test]
    fn only_a_few_of_many_calls_go_before_the_facts() {
        let mut rested_at = Time::ZERO;
        // Columns: the second; whether 100 calls are repeated ones; how many of them are not lazy.
        let steps = [(0, true, 16), (0, false, 48), (30, true, 0), (30, false, 3), (3600, false, 64)];
        for (second, is_repeated, want) in steps {
            let calls = (0..100).map(|number| DialBackCall { number, is_repeated });
            let priorities = calls.map(|call| take_priority(&mut rested_at, Time::from_secs(second), call));
            assert_eq!(
                priorities.filter(|priority| *priority != Priority::Lazy).count(),
                want,
                "{second} s, {is_repeated}"
            );
        }
    }
}
