//! Finds out whether the other end of a connection is this peer itself, or another run with the same key. libp2p refuses both
//! connections with the same error. So the two ends exchange a random id and their age before Yamux starts. Noise has already
//! authenticated the connection, so only an owner of the key can send these bytes.

use std::time::Instant;

use futures::future::BoxFuture;
use futures::io::{AsyncRead, AsyncWrite};
use futures::{AsyncReadExt as _, AsyncWriteExt as _, FutureExt as _};
use gossip::identity::key_conflict::{KeyConflict, RunAge};
use libp2p::core::upgrade::{InboundConnectionUpgrade, OutboundConnectionUpgrade, UpgradeInfo};
use libp2p_identity::Keypair;

use super::mux::{Muxer, Yamux};

/// The key, the random id and the start of the local run.
#[derive(Clone, Copy)]
pub(super) struct LocalRun {
    peer: libp2p::PeerId,
    id: u64,
    started: Instant,
}

impl LocalRun {
    pub(super) fn start(keypair: &Keypair) -> LocalRun {
        LocalRun { peer: keypair.public().to_peer_id(), id: rand::random(), started: Instant::now() }
    }

    /// The last step of a connection with `remote`.
    pub(super) fn multiplexer(self, remote: &libp2p::PeerId) -> SameKeyCheck {
        SameKeyCheck((*remote == self.peer).then_some(self))
    }
}

/// Starts Yamux, or fails with a [`KeyConflict`]. The local run is set only if the other end has the same key.
#[derive(Clone)]
pub(super) struct SameKeyCheck(Option<LocalRun>);

impl SameKeyCheck {
    async fn check(self, socket: &mut (impl AsyncRead + AsyncWrite + Unpin)) -> Result<(), KeyConflict> {
        let Some(run) = self.0 else { return Ok(()) };
        let own = RunAge::new(run.id, run.started.elapsed());
        let mut other = [0; RunAge::BYTES];
        let exchange = async {
            socket.write_all(&own.to_bytes()).await?;
            socket.flush().await?;
            socket.read_exact(&mut other).await
        };
        match exchange.await.map(|()| RunAge::from_bytes(other)) {
            Ok(other) if other.id != own.id => Err(KeyConflict { own, other }),
            _ => Ok(()), // libp2p refuses the connection
        }
    }
}

impl UpgradeInfo for SameKeyCheck {
    type Info = <Yamux as UpgradeInfo>::Info;
    type InfoIter = <Yamux as UpgradeInfo>::InfoIter;

    fn protocol_info(&self) -> Self::InfoIter {
        Yamux.protocol_info()
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> InboundConnectionUpgrade<C> for SameKeyCheck {
    type Output = Muxer<C>;
    type Error = KeyConflict;
    type Future = BoxFuture<'static, Result<Muxer<C>, KeyConflict>>;

    fn upgrade_inbound(self, mut socket: C, _: Self::Info) -> Self::Future {
        async move { self.check(&mut socket).await.map(|()| Yamux::over(socket, yamux::Mode::Server)) }.boxed()
    }
}

impl<C: AsyncRead + AsyncWrite + Send + Unpin + 'static> OutboundConnectionUpgrade<C> for SameKeyCheck {
    type Output = Muxer<C>;
    type Error = KeyConflict;
    type Future = BoxFuture<'static, Result<Muxer<C>, KeyConflict>>;

    fn upgrade_outbound(self, mut socket: C, _: Self::Info) -> Self::Future {
        async move { self.check(&mut socket).await.map(|()| Yamux::over(socket, yamux::Mode::Client)) }.boxed()
    }
}
