//! Controls that refuse every request, for a peer that cannot control its host.

use std::future::ready;

use host_controls::HostControls;
use rpc::streams::{PeerStreamFuture, PeerStreams, PeerUnreachable};
use topology::HostId;

/// Controls of a peer that does not act on its host, and that reaches no other peers.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoControls;

impl HostControls for NoControls {}

impl PeerStreams for NoControls {
    fn open(&self, peer: &HostId) -> PeerStreamFuture<'_> {
        let reason = format!("this peer has no connection to {peer}, because it is not part of a mesh");
        Box::pin(ready(Err(PeerUnreachable(reason))))
    }
}
