//! Terminal sessions, directly and through another host.

use std::time::Duration;

use access::Role;
use axum::body::Bytes;
use futures_util::{SinkExt, StreamExt};
use serde_json::{Value, json};
use tokio::time::{Instant, pause, sleep, timeout};
use tokio_tungstenite::tungstenite::{Error, Message};

use super::harness::Socket;
use super::hosts::{HostOptions, MESH, TestHost, TestMesh, WEB, bearer, login, operator_key, terminal_protocols};

async fn start() -> (TestHost, TestHost) {
    let mesh = TestMesh::default();
    let entry = TestHost::start("peer-a", &mesh, HostOptions::default()).await;
    let acting = TestHost::start("peer-b", &mesh, HostOptions::default()).await;
    (entry, acting)
}

async fn open(host: &TestHost, path: &str) -> Result<Socket, Error> {
    let protocols = terminal_protocols(&host.session(Role::Host));
    host.served.open(path, &[("sec-websocket-protocol", &protocols)]).await
}

fn exec(host: &TestHost, query: &str) -> String {
    host.path(&format!("containers/{WEB}/exec?{query}"))
}

async fn send(socket: &mut Socket, message: &[u8]) {
    socket.0.send(Message::binary(message.to_vec())).await.expect("sent");
}

/// The next binary message. `None` if the socket is closed.
async fn next(socket: &mut Socket) -> Option<Bytes> {
    loop {
        match socket.0.next().await? {
            Ok(Message::Binary(message)) => return Some(message),
            Ok(Message::Close(_)) | Err(_) => return None,
            Ok(_) => {}
        }
    }
}

/// The result of a session, from its last message.
fn result(message: &Bytes) -> Value {
    assert_eq!(message[0], 3, "{message:?}");
    serde_json::from_slice(&message[1..]).expect("JSON")
}

#[tokio::test]
async fn people_type_into_a_program_and_see_its_output() {
    let (entry, acting) = start().await;
    for (resizes, through) in [(1, &acting), (2, &entry)] {
        let mut socket = open(through, &exec(&acting, "tty=1&columns=80&rows=24")).await.expect("a terminal");
        send(&mut socket, b"\0hello").await;
        assert_eq!(next(&mut socket).await.expect("the echo"), &b"\x01hello"[..]);
        send(&mut socket, b"\x04{\"Width\":100,\"Height\":30}").await;
        // Sizes and input take different ways, so the end could overtake the size.
        acting.fake.wait_for_resizes(resizes).await;
        send(&mut socket, b"\xff\0").await;
        let end = result(&next(&mut socket).await.expect("the result"));
        // The program returns the width of its terminal.
        assert_eq!(end["details"]["causes"], json!([{ "reason": "ExitCode", "message": "100" }]));
        assert_eq!(next(&mut socket).await, None);
        acting.fake.wait_for_programs(0).await;
    }
    let [who, action, target, result] = acting.audit().pop().expect("a line");
    assert_eq!(
        [&*who, &*action, &*target, &*result],
        ["login 0000000000000005 of the operator", "exec", "web0 (shell)", "ok"]
    );
}

#[tokio::test]
async fn the_exit_code_and_the_reason_of_a_failure_reach_the_client() {
    let (entry, acting) = start().await;
    let mut socket = open(&entry, &exec(&acting, "command=exit&command=3")).await.expect("a terminal");
    let end = result(&next(&mut socket).await.expect("the result"));
    assert_eq!((&end["reason"], &end["details"]["causes"][0]["message"]), (&json!("NonZeroExitCode"), &json!("3")));
    let path = acting.path("containers/none/exec");
    let mut socket = open(&entry, &path).await.expect("a WebSocket");
    let end = result(&next(&mut socket).await.expect("the result"));
    assert_eq!(end, json!({ "status": "Failure", "message": "there is no container none" }));
}

#[tokio::test]
async fn the_program_ends_when_the_client_or_the_entry_host_disappears() {
    let (entry, acting) = start().await;
    let socket = open(&entry, &exec(&acting, "")).await.expect("a terminal");
    acting.fake.wait_for_programs(1).await;
    drop(socket);
    acting.fake.wait_for_programs(0).await;
    let _socket = open(&entry, &exec(&acting, "")).await.expect("a terminal");
    acting.fake.wait_for_programs(1).await;
    entry.served.task.abort();
    entry.served.stop.cancel();
    acting.fake.wait_for_programs(0).await;
}

/// Reads output until this number of bytes has arrived.
async fn read(socket: &mut Socket, bytes: usize) {
    let mut read = 0;
    while read < bytes {
        read += next(socket).await.expect("more output").len() - 1;
    }
}

#[tokio::test]
async fn a_client_that_acknowledges_no_output_stops_the_program() {
    let (entry, acting) = start().await;
    let mut socket = open(&entry, &exec(&acting, "command=yes&window=50000")).await.expect("a terminal");
    // The program writes 10,000 bytes at once.
    read(&mut socket, 50_000).await;
    let written = *acting.fake.written.borrow();
    assert!(written <= 60_000, "{written} bytes");
    send(&mut socket, b"\x0520000").await;
    read(&mut socket, 20_000).await;
    let written = *acting.fake.written.borrow();
    assert!(written <= 80_000, "{written} bytes");
}

#[tokio::test]
async fn input_that_waits_for_the_program_does_not_block_its_output() {
    let (_entry, acting) = start().await;
    let mut socket = open(&acting, &exec(&acting, "window=1000")).await.expect("a terminal");
    // The program echoes everything. The acknowledgements come after the input.
    echo_a_megabyte(&mut socket).await;
}

/// Types a million bytes, and waits until the program has echoed them.
async fn echo_a_megabyte(socket: &mut Socket) {
    let (mut to_server, mut from_server) = (&mut socket.0).split();
    let typed = async {
        for _ in 0..100 {
            to_server.send(Message::binary(vec![0; 10_001])).await.expect("sent");
        }
        to_server.send(Message::binary(b"\x051000000".to_vec())).await.expect("sent");
    };
    let echoed = async {
        let mut echoed = 0;
        while echoed < 1_000_000 {
            if let Message::Binary(message) = from_server.next().await.expect("more output").expect("a message") {
                echoed += message.len() - 1;
            }
        }
    };
    tokio::join!(typed, echoed);
}

#[tokio::test]
async fn a_program_can_let_its_input_wait_for_hours() {
    let (_entry, acting) = start().await;
    let mut socket = open(&acting, &exec(&acting, "command=sleep")).await.expect("a terminal");
    acting.fake.wait_for_programs(1).await;
    pause(); // so the test does not have to wait
    let woken = async {
        sleep(Duration::from_secs(2 * 60 * 60)).await;
        acting.fake.awake.send_replace(true);
    };
    tokio::join!(echo_a_megabyte(&mut socket), woken);
}

#[tokio::test]
async fn a_program_that_does_not_read_its_input_ends_soon_after_the_client_has_left() {
    let (entry, acting) = start().await;
    for through in [&acting, &entry] {
        let mut socket = open(through, &exec(&acting, "command=sleep")).await.expect("a terminal");
        acting.fake.wait_for_programs(1).await;
        for _ in 0..30 {
            send(&mut socket, &[0; 10_000]).await;
        }
        drop(socket);
        let before_a_regular_ping = Duration::from_secs(25);
        timeout(before_a_regular_ping, acting.fake.wait_for_programs(0)).await.expect("the program ends");
    }
}

/// Requests a terminal that is refused, with and without a WebSocket. Returns the status and the reason.
async fn refusal(host: &TestHost, path: &str, role: Role) -> (u16, String) {
    let token = host.session(role);
    let protocols = terminal_protocols(&token);
    let refused = match host.served.open(path, &[("sec-websocket-protocol", &protocols)]).await {
        Err(Error::Http(response)) => {
            (response.status().as_u16(), Bytes::from(response.body().clone().expect("a body")))
        }
        other => panic!("{:?}", other.map(|_| "a terminal")),
    };
    // A page learns the reason only from this response, because browsers do not show why a WebSocket was refused.
    let reply = host.served.ask("GET", path, &[("authorization", &bearer(&token))]).await;
    assert_eq!((reply.status.as_u16(), &reply.body), (refused.0, &refused.1));
    (refused.0, reply.json()["error"].as_str().expect("text").to_owned())
}

#[tokio::test]
async fn the_number_of_terminals_is_limited() {
    let (entry, acting) = start().await;
    let mut sockets = Vec::new();
    for _ in 0..12 {
        sockets.push(open(&acting, &exec(&acting, "")).await.expect("a terminal"));
    }
    for through in [&acting, &entry] {
        let (status, reason) = refusal(through, &exec(&acting, ""), Role::Host).await;
        assert_eq!((status, &*reason), (503, "b has 12 open terminals, which is the limit for one token; close one"));
    }
    drop(sockets);
    acting.fake.wait_for_programs(0).await;
}

#[tokio::test]
async fn a_page_can_find_out_why_a_terminal_was_refused() {
    let (entry, acting) = start().await;
    for through in [&acting, &entry] {
        let ask = async |query, role| refusal(through, &exec(&acting, query), role).await;
        assert_eq!(ask("", Role::Logs).await.0, 403);
        assert_eq!(
            ask("rows=0", Role::Exec).await,
            (400, "rows=\"0\" is not valid; it is a positive number".to_owned())
        );
        // If everything else is right, a proxy may have removed the headers of the WebSocket.
        let token = bearer(&through.session(Role::Exec));
        let response = through.served.ask("GET", &exec(&acting, ""), &[("authorization", &token)]).await;
        assert_eq!(response.status.as_u16(), 426);
        assert!(response.json()["error"].as_str().expect("text").contains("a proxy in between"));
    }
    assert!(acting.fake.take_actions().is_empty(), "nothing has started");
}

#[tokio::test(start_paused = true)]
async fn an_idle_session_ends_after_a_warning() {
    let (_entry, acting) = start().await;
    let mut socket = open(&acting, &exec(&acting, "tty=1")).await.expect("a terminal");
    acting.fake.wait_for_programs(1).await;
    let started = Instant::now();
    let warning = next(&mut socket).await.expect("a warning");
    assert_eq!(warning[0], 2);
    assert!(String::from_utf8_lossy(&warning).contains("ends this idle session in 60 s"), "{warning:?}");
    let end = result(&next(&mut socket).await.expect("the result"));
    assert_eq!(end["message"], "the session was idle for 30 minutes");
    assert_eq!(started.elapsed().as_secs() / 60, 30);
    acting.fake.wait_for_programs(0).await;

    // A program without a terminal may be silent for hours.
    let mut socket = open(&acting, &exec(&acting, "")).await.expect("a session");
    let end = timeout(Duration::from_secs(3 * 3600), next(&mut socket)).await;
    assert!(end.is_err(), "{end:?}");
}

#[tokio::test]
async fn a_terminal_is_not_forwarded_over_an_unencrypted_connection() {
    let (entry, acting) = start().await;
    let viewer = bearer(&operator_key(MESH).sign(&login(Role::View)));
    let headers = [("authorization", &*viewer), ("x-forwarded-for", "192.0.2.1")];
    let Err(Error::Http(response)) = entry.served.open(&exec(&acting, ""), &headers).await else {
        panic!("the request was not refused")
    };
    let error: Value = serde_json::from_slice(response.body().as_deref().expect("a body")).expect("JSON");
    assert_eq!((response.status().as_u16(), &error["code"]), (403, &json!("not_encrypted")));
}
