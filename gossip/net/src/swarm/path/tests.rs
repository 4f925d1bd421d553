//! Tests of the path MTU probe and the check over loopback. The listeners act as if the network lost packets.

use futures::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::mtu_probe::{Header, connect_and_test};
use super::*;
use crate::swarm::DialError;

/// Runs `serve` for each connection, with the number of that connection.
async fn listener<F: Future<Output = io::Result<()>> + Send + 'static>(
    serve: impl Fn(usize, MeshSocket) -> F + Send + Sync + 'static,
) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        for number in 0..usize::MAX {
            tokio::spawn(serve(number, listener.accept().await.unwrap().0.into()));
        }
    });
    address
}

/// Responds to a path MTU probe. The padding is lost unless `arrives` accepts its length.
async fn respond_if(mut socket: MeshSocket, arrives: impl FnOnce(u16) -> bool) -> io::Result<()> {
    let header = Header::read(&mut socket).await?;
    header.write(&socket).await?;
    if arrives(header.padding_bytes) {
        socket.write_all(&vec![0; usize::from(header.padding_bytes) + 1]).await?;
    }
    socket.read_to_end(&mut Vec::new()).await.map(drop)
}

#[tokio::test]
async fn both_sides_apply_the_limit_and_then_exchange_data() {
    let address = listener(|_, mut socket| async move {
        mtu_probe::respond(&mut socket).await?;
        let mut bytes = vec![0; 100_000];
        socket.read_exact(&mut bytes).await?;
        bytes.extend(socket.full_segment_bytes()?.to_le_bytes());
        socket.write_all(&bytes).await
    })
    .await;
    let mut socket = connect_and_test(address, Some(512)).await.unwrap();
    let sent = (0..100_000_u32).map(|n| (n % 251) as u8).collect::<Vec<_>>();
    let mut received = Vec::new();
    socket.write_all(&sent).await.unwrap();
    socket.read_to_end(&mut received).await.unwrap();
    let (echo, listener_bytes) = received.split_last_chunk().unwrap();
    assert!(echo == sent);
    assert!(u16::from_le_bytes(*listener_bytes) <= 512 && socket.full_segment_bytes().unwrap() <= 512);
}

#[tokio::test]
async fn a_path_that_loses_large_packets_is_reported_with_a_size_that_arrives() {
    let address = listener(|_, socket| respond_if(socket, |bytes| bytes < 700)).await;
    let loss = check_path(address).await.unwrap().unwrap();
    assert!(loss.hosts == [address.ip()] && loss.packet_bytes < 700, "{loss:?}");
}

#[tokio::test]
async fn large_packets_that_are_lost_only_sometimes_are_not_reported() {
    // The dial and the first round of the check need four connections.
    let address = listener(|number, socket| respond_if(socket, move |bytes| bytes <= 1200 || number > 3)).await;
    assert_eq!(check_path(address).await, Ok(None));
}

#[tokio::test]
async fn a_peer_that_hangs_is_not_reported() {
    let address = listener(|_, socket| respond_if(socket, |_| false)).await;
    let path = LimitedPath { address, segment_bytes_max: 1200 };
    assert_eq!(check::check(path, 1).await, Err(DialError::Timeout));
}

#[tokio::test]
async fn other_responses_show_that_the_program_is_not_a_scope() {
    for response in [&b"HTTP/1.1 400 Bad Request\r\n"[..], b"size test 1\n\xff\xff\0\0"] {
        let address = listener(move |_, mut socket| async move {
            socket.write_all(response).await?;
            socket.read_to_end(&mut Vec::new()).await.map(drop)
        })
        .await;
        assert_eq!(check_path(address).await, Err(DialError::NotScope));
    }
}
