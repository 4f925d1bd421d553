//! Shutdown, and timeouts of slow or silent clients.

use std::time::Duration;

use axum::http::StatusCode;
use futures_util::StreamExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::{Instant, advance, pause, sleep, timeout};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;

use super::harness::{LARGE_BYTES, Served, extra};

/// Waits in virtual time. The server gives its clients half a second, and their own timeouts would end them after ten.
async fn assert_ends_promptly(served: &mut Served) {
    pause();
    timeout(Duration::from_secs(5), &mut served.task).await.expect("in time").expect("no panic").expect("no error");
}

#[tokio::test]
async fn shutdown_closes_websockets_and_idle_connections() {
    let mut served = Served::start().await;
    let mut socket = served.open("/api/topology/hosts/ws", &[]).await.expect("a socket");
    socket.next().await.expect("the view");
    let mut idle = TcpStream::connect(served.address).await.expect("the server listens");
    idle.write_all(b"GET /healthz HTTP/1.1\r\nhost: a\r\n\r\n").await.expect("sent");
    let mut first = [0; 12];
    idle.read_exact(&mut first).await.expect("a response");
    assert_eq!(&first, b"HTTP/1.1 200");

    served.stop.cancel();
    let frame = match socket.0.next().await {
        Some(Ok(Message::Close(frame))) => frame.expect("a reason"),
        other => panic!("{other:?} is no close frame"),
    };
    assert_eq!((frame.code, frame.reason.as_str()), (CloseCode::Away, "the peer is shutting down"));
    assert_ends_promptly(&mut served).await;
    idle.read_to_end(&mut Vec::new()).await.expect("closed without a reset");
    assert!(TcpStream::connect(served.address).await.is_err(), "nobody listens");
}

#[tokio::test(start_paused = true)]
async fn a_client_that_never_finishes_its_headers_is_disconnected() {
    let served = Served::start().await;
    let mut stream = TcpStream::connect(served.address).await.expect("the server listens");
    stream.write_all(b"GET /api HTTP/1.1\r\nhost: a\r\nx-slow: ").await.expect("sent");
    let started = Instant::now();
    stream.read_to_end(&mut Vec::new()).await.expect("closed");
    let took = started.elapsed().as_secs();
    assert!((10..=30).contains(&took), "closed after {took} s");
    assert_eq!(served.get("/healthz").await.status, StatusCode::OK);
}

#[tokio::test]
async fn an_unread_response_does_not_delay_the_shutdown() {
    let mut served = Served::start().await;
    let _stream = served.ask_without_reading().await;
    served.stop.cancel();
    assert_ends_promptly(&mut served).await;
}

#[tokio::test(start_paused = true)]
async fn a_client_that_does_not_read_its_response_is_disconnected() {
    let mut served = Served::start().await;
    let mut stream = served.ask_without_reading().await;
    sleep(Duration::from_secs(31)).await;
    assert_eq!(served.connections().await, 1, "only the connection of this request");
    let mut response = Vec::new();
    // After some time, the kernel gives up on the unread data of a closed socket.
    if let Err(error) = stream.read_to_end(&mut response).await {
        assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
    }
    assert!(response.len() < LARGE_BYTES, "the response was complete: {}", response.len());
}

#[tokio::test(start_paused = true)]
async fn a_client_that_responds_to_no_ping_is_disconnected() {
    let served = Served::start().await;
    let mut socket = served.open("/api/topology/hosts/ws", &[]).await.expect("a socket");
    socket.next().await.expect("the view");
    // The client does not read in the meantime, so it does not respond to pings.
    for _ in 0..13 {
        advance(Duration::from_secs(5)).await;
        tokio::task::yield_now().await;
    }
    // Reads plain bytes. A WebSocket client would send a pong, which could reset the closed connection before all data is
    // read.
    let mut frames = Vec::new();
    socket.0.get_mut().read_to_end(&mut frames).await.expect("closed");
    assert!(frames.starts_with(&[0x89, 0]), "a ping comes first: {frames:x?}");
    assert!(frames.ends_with(b"the client is silent"), "{frames:x?}");
}

#[tokio::test(start_paused = true)]
async fn unread_responses_are_limited_by_their_bytes_and_monitoring_still_works() {
    // The clock stands still while a blocking task runs. Otherwise, on a slow machine, the first client is disconnected before the last asks.
    let (_running, ended) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || ended.recv());
    let mut served = Served::start().await;
    // This name cannot be compressed, so the stored document has several megabytes.
    let digits = |number: u64| format!("{:016x}", number.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    served.put(extra(&(0..).take(LARGE_BYTES / 16).map(digits).collect::<String>()));
    let mut responses = Vec::new();
    for _ in 0..4 {
        responses.push(served.begin("/api/topology/containers", &[]).await);
    }
    let statuses: Vec<_> = responses.iter().map(|response| response.status().as_u16()).collect();
    assert_eq!(statuses, [200, 200, 200, 503]);
    assert!(responses[3].headers().contains_key("retry-after"));
    for path in ["/api", "/healthz", "/metrics"] {
        assert_eq!(served.get(path).await.status, StatusCode::OK, "{path}");
    }
}
