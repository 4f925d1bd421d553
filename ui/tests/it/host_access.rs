//! Controls that can reach the whole host, and therefore need the role `host`.

use access::Role;
use futures_util::StreamExt as _;
use serde_json::json;
use tokio_tungstenite::tungstenite::Message;

use super::harness::Response;
use super::hosts::{
    CONTAINED_PID, HostOptions, PRIVILEGED, STARTED, TestHost, TestMesh, bearer, session, terminal_protocols,
};

/// Sends a request with a token of this role.
async fn ask(host: &TestHost, role: Role, method: &str, path: &str) -> Response {
    let token = bearer(&session(role));
    host.served.ask(method, &host.path(path), &[("authorization", &token)]).await
}

#[tokio::test]
async fn a_signal_needs_the_start_time_of_the_process_and_outside_of_containers_the_role_host() {
    let host = TestHost::start("peer-a", &TestMesh::default(), HostOptions::default()).await;
    for (pid, role, want) in [(CONTAINED_PID, Role::Exec, 204), (30, Role::Exec, 403), (30, Role::Host, 204)] {
        let actions = ask(&host, role, "GET", &format!("processes/{pid}/actions")).await.json();
        let signal = &actions[0];
        assert_eq!((&signal["started"], &signal["isAllowed"]), (&json!(STARTED), &json!(want == 204)), "{signal}");
        let path = format!("processes/{pid}/signal?signal=HUP");
        assert_eq!(ask(&host, role, "POST", &path).await.status.as_u16(), 400, "without the start time");
        let sent = ask(&host, role, "POST", &format!("{path}&started={STARTED}")).await;
        assert_eq!(sent.status.as_u16(), want, "{pid} {role}");
    }
    let sent = |pid: u32| format!("Signal(1) ProcessId {{ pid: {pid}, start: {STARTED} }}");
    assert_eq!(host.fake.take_actions(), [sent(CONTAINED_PID), sent(30)]);
}

#[tokio::test]
async fn a_terminal_in_a_container_that_controls_the_host_needs_the_role_host() {
    let host = TestHost::start("peer-a", &TestMesh::default(), HostOptions::default()).await;
    let path = format!("containers/{PRIVILEGED}");
    for (role, is_allowed) in [(Role::Exec, false), (Role::Host, true)] {
        let actions = ask(&host, role, "GET", &format!("{path}/actions")).await.json();
        let exec = actions.as_array().expect("a list").iter().find(|action| action["id"] == "exec").expect("it runs");
        let reason = exec["reason"].as_str().expect("text");
        assert_eq!(exec["isAllowed"], is_allowed);
        assert_eq!(
            reason.starts_with("it is privileged: this needs a token") && reason.contains("--role host"),
            !is_allowed,
            "{reason}"
        );

        let protocols = terminal_protocols(&session(role));
        let headers = [("sec-websocket-protocol", &*protocols)];
        let command = host.path(&format!("{path}/exec?command=exit&command=0"));
        let mut socket = host.served.open(&command, &headers).await.expect("a terminal");
        let Some(Ok(Message::Binary(end))) = socket.0.next().await else { panic!("no result") };
        let end = String::from_utf8_lossy(&end).into_owned();
        assert_eq!(end.contains("this needs a token with the role host"), !is_allowed, "{end}");
        assert_eq!(end.contains("Success"), is_allowed, "{end}");
    }
}
