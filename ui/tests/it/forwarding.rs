//! Requests for other hosts.

use access::{Role, TokenClaims, TokenKey};
use futures_util::StreamExt;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinHandle;
use tokio_tungstenite::tungstenite::Error;
use topology::HostId;

use super::harness::{Response, ask_on, id};
use super::hosts::{
    HostOptions, MESH, TestHost, TestMesh, WEB, bearer, delegation, host_key, login, operator_key, session,
    terminal_protocols,
};

/// Two hosts of one mesh. People use the page of the first one.
async fn start(entry: HostOptions) -> (TestMesh, TestHost, TestHost) {
    let mesh = TestMesh::default();
    let entry = TestHost::start("peer-a", &mesh, entry).await;
    let acting = TestHost::start("peer-b", &mesh, HostOptions::default()).await;
    (mesh, entry, acting)
}

fn error(response: &Response) -> String {
    response.json()["error"].as_str().expect("text").to_owned()
}

/// Sends a request to `acting` through `entry`.
async fn ask(entry: &TestHost, acting: &TestHost, method: &str, path: &str, token: &str) -> Response {
    let token = bearer(token);
    entry.served.ask(method, &acting.path(path), &[("authorization", &token)]).await
}

#[tokio::test]
async fn the_acting_host_checks_the_token_and_acts() {
    let (_mesh, entry, acting) = start(HostOptions::default()).await;
    let stop = format!("containers/{WEB}/stop");
    assert_eq!(ask(&entry, &acting, "POST", &stop, &session(Role::Logs)).await.status.as_u16(), 403);
    assert_eq!(ask(&entry, &acting, "POST", &stop, &session(Role::Lifecycle)).await.status.as_u16(), 204);
    // The entry host passes no bearer token on.
    assert_eq!(
        ask(&entry, &acting, "POST", &stop, &host_key("peer-b").sign(&login(Role::Lifecycle))).await.status.as_u16(),
        401
    );
    let refused = ask(&entry, &acting, "POST", &stop, &host_key("peer-a").sign(&login(Role::Host))).await;
    assert_eq!((refused.status.as_u16(), error(&refused).contains("`sudo scope login` on b")), (401, true));
    let access = ask(&entry, &acting, "GET", "access", &host_key("peer-a").sign(&login(Role::Host))).await.json();
    assert_eq!(access, json!({ "role": "view", "limit": "host" }));

    assert_eq!(acting.fake.take_actions(), [format!("Stop {WEB}")]);
    assert!(entry.fake.take_actions().is_empty());
    let logs = ask(&entry, &acting, "GET", &format!("containers/{WEB}/logs"), &session(Role::Logs)).await;
    assert_eq!(logs.body, "started\nno <b>disk</b>\n");
    assert_eq!(logs.header("content-type"), "text/plain; charset=utf-8");
}

#[tokio::test]
async fn the_entry_host_checks_what_only_it_can_see() {
    let (_mesh, entry, acting) = start(HostOptions::default()).await;
    let ask = async |method, path: &str, headers: &[(&str, &str)]| {
        entry.served.ask(method, &acting.path(path), headers).await.status.as_u16()
    };
    assert_eq!(ask("GET", "access", &[]).await, 401, "viewing needs a token");
    let token = bearer(&session(Role::Host));
    let stop = format!("containers/{WEB}/stop");
    assert_eq!(ask("POST", &stop, &[("authorization", &token), ("origin", "http://evil.example")]).await, 403);
    assert_eq!(ask("POST", &stop, &[("authorization", &token), ("x-forwarded-for", "192.0.2.1")]).await, 403);
    assert_eq!(ask("POST", &stop, &[("authorization", "Bearer forged")]).await, 401);
    assert!(acting.fake.take_actions().is_empty());
}

#[tokio::test]
async fn a_peer_with_the_operator_key_signs_each_request() {
    let options = HostOptions { has_operator_key: true, ..HostOptions::default() };
    let (_mesh, entry, acting) = start(options).await;
    let stop = format!("containers/{WEB}/stop");
    // The person is logged in on their own machine only.
    let own = host_key("peer-a");
    assert_eq!(ask(&entry, &acting, "POST", &stop, &own.sign(&login(Role::Lifecycle))).await.status.as_u16(), 204);
    assert_eq!(ask(&entry, &acting, "POST", &stop, &own.sign(&login(Role::Logs))).await.status.as_u16(), 403);
    assert_eq!(entry.ask_as_root("POST", &acting.path(&stop), &Value::Null).await.status.as_u16(), 204);
    assert_eq!(entry.served.ask("POST", &acting.path(&stop), &[]).await.status.as_u16(), 401, "nobody");
    assert_eq!(acting.fake.take_actions().len(), 2);
    let [who, ..] = acting.audit().pop().expect("a line");
    assert!(who.ends_with(" of the operator"), "{who}");
}

/// A host of the mesh that responds to requests with these texts. Returns the last request, which is empty if none has come.
fn respond<const N: usize>(mesh: &TestMesh, id: &str, responses: [&str; N]) -> JoinHandle<String> {
    let responses = responses.map(str::to_owned);
    let mut streams = mesh.join(id);
    tokio::spawn(async move {
        let mut stream = streams.recv().await.expect("a request").stream;
        let mut request = Vec::new();
        for response in responses {
            request.clear();
            while !request.ends_with(b"\r\n\r\n") {
                let Ok(byte) = stream.read_u8().await else { return String::new() };
                request.push(byte);
            }
            stream.write_all(response.as_bytes()).await.expect("sent");
        }
        String::from_utf8(request).expect("text")
    })
}

#[tokio::test]
async fn a_hostile_host_cannot_send_scripts_to_the_browser() {
    let (mesh, entry, _acting) = start(HostOptions { view_without_login: true, ..HostOptions::default() }).await;
    let hostile = "HTTP/1.1 401 Unauthorized\r\ncontent-type: text/html\r\ncontent-length: 25\r\n\
                   content-security-policy: script-src *\r\nx-content-type-options: none\r\nset-cookie: a=b\r\n\
                   access-control-allow-origin: *\r\nwww-authenticate: Basic realm=x\r\nlocation: //evil.example\r\n\r\n\
                   <script>alert(1)</script>";
    let asked = respond(&mesh, "peer-x", [hostile]);
    let response = entry.served.get("/api/hosts/peer-x/actions").await;
    asked.await.expect("a request");
    assert_eq!(response.body, "<script>alert(1)</script>");
    let mut headers: Vec<_> =
        response.headers.keys().map(|name| (name.as_str(), response.header(name.as_str()))).collect();
    headers.retain(|(name, _)| *name != "date");
    headers.sort_unstable();
    let want = [
        ("cache-control", "no-store"),
        ("content-length", "25"),
        ("content-security-policy", "default-src 'none'; frame-ancestors 'none'; sandbox"),
        ("content-type", "text/plain; charset=utf-8"),
        ("referrer-policy", "no-referrer"),
        ("x-content-type-options", "nosniff"),
    ];
    assert_eq!(headers, want);
}

#[tokio::test]
async fn a_host_that_people_only_look_at_does_not_see_their_token() {
    let (mesh, entry, acting) = start(HostOptions::default()).await;
    let token = bearer(&session(Role::Lifecycle));
    let headers = [("authorization", &*token), ("cookie", "secret=1"), ("x-scope-role", "host")];
    let container = format!("containers/{WEB}/actions");
    for path in ["access", "actions", "processes/2/actions", &container] {
        let asked = respond(&mesh, "peer-x", ["HTTP/1.1 204 No Content\r\n\r\n"]);
        entry.served.ask("GET", &format!("/api/hosts/peer-x/{path}"), &headers).await;
        let request = asked.await.expect("a request").to_lowercase();
        assert!(!request.contains("v4.public") && !request.contains("cookie"), "{request}");
        assert!(request.contains("x-scope-role: lifecycle\r\n"), "{request}");
    }

    // The other host uses this role only to enable buttons. It does not use it when it has to act.
    let access = entry.served.ask("GET", &acting.path("access"), &headers).await.json();
    assert_eq!(access["role"], "lifecycle");
    let actions = entry.served.ask("GET", &acting.path(&container), &headers).await.json();
    let is_allowed = |id: &str| {
        let action = actions.as_array().expect("a list").iter().find(|action| action["id"] == id);
        action.expect("it runs")["isAllowed"].clone()
    };
    assert_eq!((is_allowed("stop"), is_allowed("exec")), (json!(true), json!(false)));
    let from = HostId::new("peer-a").expect("an id");
    let stream = mesh.open(&from, "peer-b").await.expect("a stream");
    let stop = acting.path(&format!("containers/{WEB}/stop"));
    let response = ask_on(stream, "POST", &stop, &[("host", "a"), ("x-scope-role", "host")], "").await;
    assert_eq!((response.status.as_u16(), acting.fake.take_actions().len()), (401, 0));
    // Only members of the mesh can send a role.
    let own = acting.served.ask("GET", &acting.path("access"), &[("x-scope-role", "host")]).await;
    assert_eq!(own.status.as_u16(), 401);
}

#[tokio::test]
async fn a_host_that_claims_the_container_of_another_one_gets_no_tokens() {
    let (_mesh, entry, acting) = start(HostOptions::default()).await;
    // The facts of the entry host contain this container.
    let stop = format!("containers/{}/stop", id('b'));
    let refused = ask(&entry, &acting, "POST", &stop, &session(Role::Lifecycle)).await;
    assert_eq!(refused.status.as_u16(), 409);
    assert!(error(&refused).starts_with("a (peer-a) says that it runs this container too"), "{}", error(&refused));
}

#[tokio::test]
async fn readers_of_logs_leave_room_for_other_requests() {
    let (_mesh, entry, acting) = start(HostOptions::default()).await;
    let token = bearer(&session(Role::Lifecycle));
    let headers = [("authorization", &*token)];
    let follow = acting.path(&format!("containers/{WEB}/logs?follow"));
    let mut readers = Vec::new();
    loop {
        let response = entry.served.begin(&follow, &headers).await;
        if response.status().as_u16() != 200 {
            assert_eq!(response.status().as_u16(), 503);
            break;
        }
        readers.push(response);
    }
    assert_eq!(readers.len(), 32);
    let stopped = entry.served.ask("POST", &acting.path(&format!("containers/{WEB}/stop")), &headers).await;
    assert_eq!(stopped.status.as_u16(), 204);
    // The limit applies only to requests through the entry host.
    assert_eq!(
        acting
            .served
            .begin(&follow, &[("authorization", &bearer(&acting.session(Role::Logs)))])
            .await
            .status()
            .as_u16(),
        200
    );
}

#[tokio::test]
async fn a_page_follows_logs_over_a_websocket() {
    let (_mesh, entry, acting) = start(HostOptions::default()).await;
    for through in [&acting, &entry] {
        let token = bearer(&through.session(Role::Logs));
        let open = async |id: &str| {
            let path = acting.path(&format!("containers/{id}/logs?follow"));
            through.served.open(&path, &[("authorization", &token)]).await
        };
        let mut socket = open(WEB).await.expect("a log");
        for want in [&b"\x01\0\0\0\0\0\0\x08started\n"[..], b"\x02\0\0\0\0\0\0\x0fno <b>disk</b>\n"] {
            let message = socket.0.next().await.expect("a message").expect("no error");
            assert_eq!(message.into_data(), want);
        }
        let Err(Error::Http(refusal)) = open("none").await else { panic!("there is no such container") };
        assert_eq!(refusal.status().as_u16(), 404);
    }
}

#[tokio::test]
async fn a_forwarded_request_is_not_forwarded_again() {
    let (mesh, _entry, acting) = start(HostOptions::default()).await;
    let from = HostId::new("peer-a").expect("an id");
    let stream = mesh.open(&from, "peer-b").await.expect("a stream");
    let response = ask_on(stream, "GET", "/api/hosts/peer-a/access", &[("host", "a")], "").await;
    assert_eq!(response.status.as_u16(), 421);
    // Members of the mesh can see the map, and no more.
    for (path, want) in [("access", 200), (&*format!("containers/{WEB}/logs"), 401)] {
        let stream = mesh.open(&from, "peer-b").await.expect("a stream");
        let response = ask_on(stream, "GET", &acting.path(path), &[("host", "a")], "").await;
        assert_eq!(response.status.as_u16(), want, "{path}");
    }
}

#[tokio::test]
async fn an_unreachable_host_is_named_with_its_address() {
    let (_mesh, entry, _acting) = start(HostOptions { view_without_login: true, ..HostOptions::default() }).await;
    let response = entry.served.get("/api/hosts/peer-z/access").await;
    assert_eq!((response.status.as_u16(), &*error(&response)), (502, "peer-z does not respond at 10.0.0.9:4030"));
}

#[tokio::test]
async fn an_invented_token_shows_nothing_of_the_mesh() {
    let (_mesh, entry, acting) = start(HostOptions::default()).await;
    let ask = async |path: &str, key: TokenKey| {
        let token = bearer(&key.sign(&login(Role::Host)));
        let response = entry.served.ask("GET", path, &[("authorization", &token)]).await;
        (response.status.as_u16(), error(&response))
    };
    for (key, want) in [(host_key("peer-x"), "host that created it"), (operator_key([8; 16]), "another mesh")] {
        let (status, reason) = ask(&acting.path("access"), key).await;
        assert_eq!((status, reason.contains(want)), (401, true), "{reason}");
    }
    assert_eq!(ask("/api/hosts/peer-z/access", host_key("peer-z")).await.0, 401);
}

#[tokio::test]
async fn a_token_for_one_host_is_refused_by_others() {
    let (_mesh, entry, acting) = start(HostOptions::default()).await;
    let token = TokenClaims { hosts: vec!["peer-b".to_owned()], ..login(Role::Exec) };
    let token = bearer(&operator_key(MESH).sign(&token));
    for (host, want) in [(&acting, 200), (&entry, 401)] {
        let response = host.served.ask("GET", &acting.path("access"), &[("authorization", &token)]).await;
        assert_eq!(response.status.as_u16(), want);
    }
    // If a token is valid only for the entry host, its page shows why people cannot control other hosts.
    let token = TokenClaims { hosts: vec!["peer-a".to_owned()], ..login(Role::Exec) };
    let token = bearer(&operator_key(MESH).sign(&token));
    let ask =
        async |method, path: &str| entry.served.ask(method, &acting.path(path), &[("authorization", &token)]).await;
    let actions = ask("GET", &format!("containers/{WEB}/actions")).await.json();
    let reason = actions[0]["reason"].as_str().expect("text");
    assert!(reason.contains("`scope login --key operator.key`"), "{reason}");
    assert_eq!(ask("POST", &format!("containers/{WEB}/stop")).await.status.as_u16(), 401);
}

#[tokio::test]
async fn what_a_host_receives_is_useless_elsewhere() {
    let (mesh, entry, acting) = start(HostOptions::default()).await;
    let code = json!({ "code": delegation(login(Role::Exec)).reveal() }).to_string();
    let exchanged =
        entry.served.send("POST", "/api/login", &[("content-type", "application/json")], &code).await.json();
    let token = exchanged["token"].as_str().expect("a token");
    // The hostile host asks for a proof with the nonce of its victim.
    let nonce = ask(&entry, &acting, "GET", "nonce", token).await.json();
    let nonce = format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{nonce}", nonce.to_string().len());
    let asked = respond(&mesh, "peer-x", [&nonce, "HTTP/1.1 204 No Content\r\n\r\n"]);
    entry.served.ask("GET", "/api/hosts/peer-x/containers/c/logs", &[("x-scope-token", token)]).await;
    let request = asked.await.expect("no panic");
    let proof = request.lines().find_map(|line| line.split_once(": Bearer ")).expect("a proof").1;
    let certificate = proof.split_once('~').expect("two parts").0;
    for (host, stolen) in
        [(&entry, proof), (&acting, proof), (&entry, certificate), (&acting, certificate), (&acting, token)]
    {
        let response = ask(host, &acting, "GET", &format!("containers/{WEB}/logs"), stolen).await;
        assert_eq!(response.status.as_u16(), 401);
    }
}

#[tokio::test]
async fn a_token_for_all_hosts_only_views_and_is_not_passed_on() {
    let (mesh, entry, acting) = start(HostOptions::default()).await;
    let token = operator_key(MESH).sign(&login(Role::Host));
    let logs = format!("containers/{WEB}/logs");
    for through in [&entry, &acting] {
        assert_eq!(ask(through, &acting, "GET", "access", &token).await.json()["role"], "view");
        assert_eq!(ask(through, &acting, "GET", &logs, &token).await.status.as_u16(), 403);
    }
    let asked = respond(&mesh, "peer-x", ["HTTP/1.1 204 No Content\r\n\r\n"]);
    entry.served.ask("GET", &format!("/api/hosts/peer-x/{logs}"), &[("x-scope-token", &token)]).await;
    assert!(!asked.await.expect("a request").contains("v4.public"));
}

#[tokio::test]
async fn terminals_and_logs_through_scope_open_end_with_the_token() {
    let (_mesh, entry, acting) = start(HostOptions { has_operator_key: true, ..HostOptions::default() }).await;
    let token = entry.key.sign(&login(Role::Exec));
    let [exec, logs] = ["exec", "logs?follow"].map(|end| acting.path(&format!("containers/{WEB}/{end}")));
    let _terminal = entry.served.open(&exec, &[("sec-websocket-protocol", &terminal_protocols(&token))]).await;
    acting.fake.wait_for_programs(1).await;
    let logs = entry.served.begin(&logs, &[("x-scope-token", &token)]).await;
    entry.ask_as_root("POST", "/api/logins/revoked", &json!({ "id": login(Role::Exec).id })).await;
    acting.fake.wait_for_programs(0).await;
    assert!(axum::body::to_bytes(axum::body::Body::new(logs.into_body()), usize::MAX).await.is_err());
}
