//! Controls that refuse every request, for a peer that cannot control its host.

use std::future::ready;

use rpc::streams::{PeerStreamFuture, PeerStreams, PeerUnreachable};
use topology::{HostId, ProcessId};

use crate::control::{
    ContainerChange, ContainerState, ControlError, ControlFuture, Environment, HostAccess, HostControls, LogOptions,
    OutputStream, ProcessState, Signal, Terminal, TerminalRequest,
};

/// Controls of a peer that does not act on its host, and that reaches no other peers.
#[derive(Clone, Copy, Debug, Default)]
pub struct NoControls;

fn refuse<'a, T: Send + 'a>() -> ControlFuture<'a, T> {
    let reason = "this peer does not observe its host, so it cannot control it; start it without --no-probe";
    Box::pin(ready(Err(ControlError::Unavailable(reason.to_owned()))))
}

impl HostControls for NoControls {
    fn container(&self, _: &str) -> ControlFuture<'_, ContainerState> {
        refuse()
    }

    fn change(&self, _: &str, _: ContainerChange) -> ControlFuture<'_, ()> {
        refuse()
    }

    fn inspect(&self, _: &str) -> ControlFuture<'_, serde_json::Value> {
        refuse()
    }

    fn environment(&self, _: &str) -> ControlFuture<'_, Environment> {
        refuse()
    }

    fn logs(&self, _: &str, _: LogOptions) -> ControlFuture<'_, OutputStream> {
        refuse()
    }

    fn terminal(&self, _: TerminalRequest, _: HostAccess) -> ControlFuture<'_, Terminal> {
        refuse()
    }

    fn process(&self, _: u32) -> ControlFuture<'_, ProcessState> {
        refuse()
    }

    fn signal(&self, _: ProcessId, _: Signal, _: HostAccess) -> ControlFuture<'_, ()> {
        refuse()
    }
}

impl PeerStreams for NoControls {
    fn open(&self, peer: &HostId) -> PeerStreamFuture<'_> {
        let reason = format!("this peer has no connection to {peer}, because it is not part of a mesh");
        Box::pin(ready(Err(PeerUnreachable(reason))))
    }
}
