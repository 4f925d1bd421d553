//! Asks peers to dial back. A peer behind NAT or a one-way firewall cannot be dialled, but it can dial.
//!
//! This module only lists the calls and waits for the connections. The user of this crate carries each call through the mesh, and
//! the called peer then runs [`RequestOpener::dial_back`](super::RequestOpener::dial_back).

use std::collections::{BTreeMap, HashMap};

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::{oneshot, watch};
use tracing::debug;

use super::handshake::AuthenticatedConnection;
use gossip::PeerId;

/// Maximum number of peers whose last response is remembered. If there are more, all responses are forgotten.
const REMEMBERED_MAX: usize = 4096;

/// Asks another peer to dial this one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DialBackCall {
    /// Each call has a new number.
    pub number: u64,
    /// Whether the peer has not responded to the previous call. It probably cannot reach this peer, so the call is not urgent.
    pub is_repeated: bool,
}

/// The calls that wait for a connection, by the called peer.
pub type DialBackCalls = BTreeMap<PeerId, DialBackCall>;

/// The calls of this peer.
#[derive(Default)]
pub(super) struct DialBacks {
    calls: watch::Sender<DialBackCalls>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    last_number: u64,
    /// Takes the connection for each entry of [`DialBacks::calls`].
    waiting: HashMap<PeerId, oneshot::Sender<AuthenticatedConnection>>,
    /// Whether a peer has responded to its last call. A peer that was dialled successfully afterwards has no entry.
    has_responded: HashMap<PeerId, bool>,
}

/// Withdraws a call when it is dropped.
struct OpenCall<'a> {
    of: &'a DialBacks,
    peer: PeerId,
    call: DialBackCall,
}

impl DialBacks {
    pub(super) fn subscribe(&self) -> watch::Receiver<DialBackCalls> {
        self.calls.subscribe()
    }

    /// Whether somebody carries the calls to the other peers.
    pub(super) fn are_carried(&self) -> bool {
        !self.calls.is_closed()
    }

    /// Whether the last connection to a peer was one that the peer has dialled.
    pub(super) fn has_dialled_back(&self, peer: PeerId) -> bool {
        self.state().has_responded.get(&peer) == Some(&true)
    }

    /// Notes that this peer has dialled another one successfully.
    pub(super) fn forget(&self, peer: PeerId) {
        self.state().has_responded.remove(&peer);
    }

    /// Calls a peer, and waits for its connection without a time limit. Dropping the future withdraws the call.
    pub(super) async fn call(&self, peer: PeerId) -> AuthenticatedConnection {
        let (sender, connection) = oneshot::channel();
        let _call = self.open_call(peer, sender);
        match connection.await {
            Ok(connection) => connection,
            Err(_) => std::future::pending().await, // a newer call has replaced this one
        }
    }

    /// Takes a connection with which a peer responds to a call. Closes it if no call waits.
    pub(super) fn respond(&self, connection: AuthenticatedConnection) {
        let peer = connection.peer;
        let mut state = self.state();
        let Some(waiting) = state.waiting.remove(&peer) else {
            return debug!(%peer, "connection for requests closed: no request waits for it");
        };
        state.has_responded.insert(peer, true);
        // Fails only if the caller no longer waits.
        let _ = waiting.send(connection);
    }

    fn open_call(&self, peer: PeerId, sender: oneshot::Sender<AuthenticatedConnection>) -> OpenCall<'_> {
        let mut state = self.state();
        if state.has_responded.len() >= REMEMBERED_MAX {
            state.has_responded.clear();
        }
        state.last_number += 1;
        let is_repeated = state.has_responded.insert(peer, false) == Some(false);
        let call = DialBackCall { number: state.last_number, is_repeated };
        state.waiting.insert(peer, sender);
        self.calls.send_modify(|calls| _ = calls.insert(peer, call));
        OpenCall { of: self, peer, call }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl Drop for OpenCall<'_> {
    fn drop(&mut self) {
        let mut state = self.of.state();
        self.of.calls.send_if_modified(|calls| {
            let is_newest = calls.get(&self.peer) == Some(&self.call);
            if is_newest {
                calls.remove(&self.peer);
                state.waiting.remove(&self.peer);
            }
            is_newest
        });
    }
}
