//! Requests and circuits.

use std::io::ErrorKind;

use gossip_net::service::UplinkRole::{Publisher, Viewer};
use gossip_net::service::{
    HandshakeError, OpenError, ServiceStream, StreamOpener, TenantNetworkConfig, TokenSecret, secure_incoming,
    secure_outgoing,
};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use super::harness::{Peer, Service, assert_contains, limits, next, pattern, received, send, soon};

async fn star(config: TenantNetworkConfig) -> (Service, Peer, Peer) {
    let mut service = Service::start(config, None).await;
    let host = service.join(Publisher).await;
    let viewer = service.join(Viewer).await;
    (service, host, viewer)
}

/// Both ends of a new stream.
async fn open(opener: &StreamOpener, host: &mut Peer) -> (ServiceStream, ServiceStream) {
    (opener.open(host.id).await.unwrap(), next(&mut host.uplink.incoming).await.stream)
}

/// Sends more than a receive window and shuts down. The other end responds after that.
async fn assert_carries_request_and_response(mut near: ServiceStream, mut far: ServiceStream) {
    let request = pattern(600_000);
    let ask = async {
        near.write_all(&request).await.unwrap();
        near.shutdown().await.unwrap();
        let mut response = String::new();
        near.read_to_string(&mut response).await.unwrap();
        assert_eq!(response, "done");
    };
    let response = async {
        let mut got = Vec::new();
        far.read_to_end(&mut got).await.unwrap();
        assert!(got == request);
        far.write_all(b"done").await.unwrap();
        far.shutdown().await.unwrap();
    };
    soon(async { tokio::join!(ask, response) }).await;
}

#[tokio::test]
async fn the_service_and_a_viewer_with_another_token_reach_a_host() {
    let (service, mut host, viewer) = star(limits()).await;
    for (opener, id) in [(&service.network.opener, service.id), (&viewer.uplink.opener, viewer.id)] {
        let near = opener.open(host.id).await.unwrap();
        let far = next(&mut host.uplink.incoming).await;
        assert_eq!(far.peer, id);
        assert_carries_request_and_response(near, far.stream).await;
    }
}

#[tokio::test]
async fn a_dropped_stream_is_reset_after_its_last_bytes() {
    let (service, mut host, viewer) = star(limits()).await;
    for opener in [&service.network.opener, &viewer.uplink.opener] {
        for host_drops in [true, false] {
            let (near, far) = open(opener, &mut host).await;
            let (mut dropped, mut other) = if host_drops { (far, near) } else { (near, far) };
            dropped.write_all(b"last").await.unwrap();
            drop(dropped);
            let mut got = Vec::new();
            assert_eq!(soon(other.read_to_end(&mut got)).await.unwrap_err().kind(), ErrorKind::ConnectionReset);
            assert_eq!(got, b"last");
            assert_eq!(other.write_all(b"more").await.unwrap_err().kind(), ErrorKind::BrokenPipe);
        }
    }
}

#[tokio::test]
async fn a_circuit_is_reset_when_its_viewer_ends() {
    let (_service, mut host, viewer) = star(limits()).await;
    let (_near, mut far) = open(&viewer.uplink.opener, &mut host).await;
    drop(viewer);
    assert_eq!(soon(far.read_u8()).await.unwrap_err().kind(), ErrorKind::ConnectionReset);
}

#[tokio::test]
async fn streams_lead_only_from_the_service_or_a_viewer_to_a_host() {
    let (mut service, host, viewer) = star(limits()).await;
    let other_host = service.join(Publisher).await;
    let other_viewer = service.join(Viewer).await;
    let cases = [
        (&host.uplink.opener, other_host.id, OpenError::NotViewer),
        (&viewer.uplink.opener, other_viewer.id, OpenError::NotConnected),
        (&viewer.uplink.opener, service.id, OpenError::NotConnected),
        (&service.network.opener, viewer.id, OpenError::NotConnected),
    ];
    for (opener, to, want) in cases {
        assert_eq!(opener.open(to).await.unwrap_err(), want);
    }
}

#[tokio::test]
async fn requests_and_circuits_have_separate_limits() {
    let (mut service, mut host, viewer) = star(limits()).await;
    let other_viewer = service.join(Viewer).await;
    let mut streams = Vec::new();
    for (opener, limit) in [(&service.network.opener, 64), (&viewer.uplink.opener, 128)] {
        for _ in 0..limit {
            streams.push(open(opener, &mut host).await);
        }
        assert_eq!(opener.open(host.id).await.unwrap_err(), OpenError::Busy);
    }
    assert_eq!(other_viewer.uplink.opener.open(host.id).await.unwrap_err(), OpenError::Busy);
    let (mut near, far) = streams.pop().unwrap();
    drop(far);
    soon(near.read_u8()).await.unwrap_err();
    drop(near);
    open(&viewer.uplink.opener, &mut host).await;
}

#[tokio::test]
async fn a_log_at_full_speed_is_throttled_and_blocks_neither_frames_nor_a_terminal() {
    let bytes_per_second_max = 50_000;
    let (mut service, mut host, viewer) = star(TenantNetworkConfig { bytes_per_second_max, ..limits() }).await;
    let (mut log, mut writer) = open(&viewer.uplink.opener, &mut host).await;
    tokio::spawn(async move { tokio::io::copy(&mut tokio::io::repeat(b'x'), &mut writer).await });
    soon(async {
        while service.network.acceptor.problem().is_none() {
            log.read_exact(&mut [0; 10_000]).await.unwrap();
        }
    })
    .await;
    assert_contains(&service.network.acceptor.problem().unwrap(), "50000 bytes per second");
    tokio::spawn(async move { tokio::io::copy(&mut log, &mut tokio::io::sink()).await });

    let (mut terminal, mut shell) = open(&viewer.uplink.opener, &mut host).await;
    shell.write_u8(b'$').await.unwrap();
    assert_eq!(soon(terminal.read_u8()).await.unwrap(), b'$');
    send(&host.uplink.commands, service.id, pattern(15_000)).await;
    assert_eq!(received(&mut service.network.events).await.1, pattern(15_000));
}

#[tokio::test]
async fn two_processes_connect_only_with_the_same_secret() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let connect = async |own, other| {
        let outgoing = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (incoming, _) = listener.accept().await.unwrap();
        tokio::join!(secure_outgoing(outgoing, &own), secure_incoming(incoming, &other))
    };
    let (near, far) = connect(TokenSecret([1; 32]), TokenSecret([1; 32])).await;
    assert_carries_request_and_response(near.unwrap(), far.unwrap()).await;
    let (near, far) = connect(TokenSecret([1; 32]), TokenSecret([2; 32])).await;
    assert_eq!((near.unwrap_err(), far.unwrap_err()), (HandshakeError::Secret, HandshakeError::Secret));
}
