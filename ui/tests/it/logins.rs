//! Logging in, revoking tokens, and what happens on connections that others can read.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use access::{AccessTokenId, Role, SignedRequest, TokenClaims};
use axum::body::{Body, to_bytes};
use futures_util::StreamExt;
use futures_util::future::join_all;
use jiff::Timestamp;
use rustls::pki_types::ServerName;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use ui::{RevokedTokens, Tls};

use super::harness::{Response, ask_on, extra};
use super::hosts::{
    HostOptions, MESH, OLD, SLOW, STUBBORN, TestHost, TestMesh, WEB, bearer, host_key, localhost, login, operator_key,
    session, terminal_protocols,
};

const JSON: (&str, &str) = ("content-type", "application/json");

/// Headers of a client on another machine, behind a proxy.
fn remote(protocol: &'static str) -> [(&'static str, &'static str); 2] {
    [("x-forwarded-for", "192.0.2.1"), ("x-forwarded-proto", protocol)]
}

async fn start(options: HostOptions) -> TestHost {
    TestHost::start("peer-a", &TestMesh::default(), options).await
}

/// Sends a one-time code.
async fn redeem(host: &TestHost, code: &str, headers: &[(&str, &str)]) -> Response {
    let headers: Vec<_> = headers.iter().copied().chain([JSON]).collect();
    host.served.send("POST", "/api/login", &headers, &json!({ "code": code }).to_string()).await
}

fn error(response: &Response) -> String {
    response.json()["error"].as_str().expect("text").to_owned()
}

#[tokio::test]
async fn a_login_link_works_once_and_gives_a_token_of_its_role() {
    let host = start(HostOptions::default()).await;
    let link = host.ask_as_root("POST", "/api/logins", &json!({ "role": "lifecycle" })).await.json();
    let code = link["code"].as_str().expect("a code");
    let token = redeem(&host, code, &[]).await.json()["token"].as_str().expect("a token").to_owned();
    let again = redeem(&host, code, &[]).await;
    assert_eq!((again.status.as_u16(), error(&again).contains("was used before")), (401, true));

    let authorization = bearer(&token);
    let status = host.served.ask("GET", "/api/login", &[("authorization", &authorization)]).await.json();
    let want = json!({
        "role": "lifecycle", "id": link["id"], "expires": link["expires"], "isEncrypted": true, "httpsPort": null,
        "hasOperator": true,
    });
    assert_eq!(status, want);
    let ask = async |method, path: &str| {
        host.served.ask(method, &host.path(path), &[("authorization", &authorization)]).await.status.as_u16()
    };
    assert_eq!(ask("POST", &format!("containers/{WEB}/stop")).await, 204);
    assert_eq!(ask("POST", &format!("containers/{OLD}/stop")).await, 409);
    assert_eq!(ask("POST", "containers/none/stop").await, 404);
    assert_eq!(ask("GET", &format!("containers/{WEB}")).await, 403, "inspecting needs a higher role");
    assert_eq!(host.fake.take_actions(), [format!("Stop {WEB}")]);
    let who = format!("login {}", link["id"].as_str().expect("an ID"));
    let audited: Vec<_> = host.audit().into_iter().filter(|[by, ..]| *by == who).collect();
    let line = |target: &str, result: &str| [who.as_str(), "stop", target, result].map(str::to_owned);
    assert_eq!(audited, [line(WEB, "ok")]);
    let failures = host.audit_in("audit.failures.log");
    assert_eq!(failures[1..3], [line(OLD, "the container does not run"), line("none", "there is no container none")]);
    assert_eq!(failures[0][..3], ["nobody", "refuse", "POST /api/login"]);
    assert_eq!(failures[3][..3], [&who, "refuse", "GET /api/hosts/peer-a/containers/web0"]);
}

#[tokio::test]
async fn without_a_token_the_role_depends_on_the_mesh() {
    for (view_without_login, role) in [(false, Value::Null), (true, json!("view"))] {
        let host = start(HostOptions { view_without_login, ..HostOptions::default() }).await;
        let status = host.served.get("/api/login").await.json();
        assert_eq!(status["role"], role);
        let status = host.served.get("/api/topology/hosts").await.status;
        assert_eq!(status.as_u16(), if view_without_login { 200 } else { 401 });
    }
}

#[tokio::test]
async fn the_limit_of_a_host_does_not_hide_what_a_token_allows_on_others() {
    let cases = [
        // Columns: whether the peer signs the requests to other hosts; the token; the shown role.
        (false, host_key("peer-a").sign(&login(Role::Exec)), "view"),
        (false, session(Role::Exec), "exec"),
        (true, host_key("peer-a").sign(&login(Role::Exec)), "exec"),
    ];
    for (has_operator_key, token, role) in cases {
        let host = start(HostOptions { limit: Role::View, has_operator_key, ..HostOptions::default() }).await;
        let token = bearer(&token);
        let status = host.served.ask("GET", "/api/login", &[("authorization", &token)]).await.json();
        assert_eq!(status["role"], role, "{has_operator_key}");
    }
}

#[tokio::test]
async fn passwords_and_tokens_for_a_proxy_are_ignored() {
    let host = start(HostOptions { view_without_login: true, ..HostOptions::default() }).await;
    let client = remote("https")[0];
    for authorization in ["Basic dXNlcjp3b3Jk", "Bearer eyJhbGciOiJub25lIn0.e30."] {
        // More than the number of failed logins after which a client has to wait.
        for _ in 0..12 {
            let response = host.served.ask("GET", "/api", &[client, ("authorization", authorization)]).await;
            assert_eq!(response.status.as_u16(), 200, "{authorization}");
        }
    }
    let response = host.served.ask("GET", "/api", &[client, ("authorization", "Bearer v4.public.forged")]).await;
    assert_eq!(response.status.as_u16(), 401);
}

#[tokio::test]
async fn tokens_above_view_are_refused_on_readable_connections() {
    let tls = Tls::create(&["a".to_owned()], Timestamp::now()).expect("a certificate");
    let host = start(HostOptions { tls: Some(tls), ..HostOptions::default() }).await;
    let ask = async |protocol, role| {
        let token = bearer(&session(role));
        let [client, protocol] = remote(protocol);
        host.served.ask("GET", "/api", &[client, protocol, ("authorization", &token)]).await
    };
    assert_eq!(ask("https", Role::Logs).await.status.as_u16(), 200);
    assert_eq!(ask("http", Role::View).await.status.as_u16(), 200);
    let refused = ask("http", Role::Logs).await;
    assert_eq!(refused.status.as_u16(), 403);
    let address = format!("use it at https://{}/", localhost(&host.served));
    assert!(error(&refused).ends_with(&address), "{}", error(&refused));

    // A code that others may have read can no longer be used.
    let code = host.code(Role::Exec).await;
    assert_eq!(redeem(&host, &code, &remote("http")).await.status.as_u16(), 403);
    assert_eq!(redeem(&host, &code, &remote("https")).await.status.as_u16(), 401);
    let harmless = host.code(Role::View).await;
    assert_eq!(redeem(&host, &harmless, &remote("http")).await.status.as_u16(), 200);
}

#[tokio::test]
async fn one_port_speaks_http_and_https() {
    let tls = Tls::create(&["localhost".to_owned()], Timestamp::now()).expect("a certificate");
    let mut roots = RootCertStore::empty();
    let certificate = rustls::pki_types::CertificateDer::from_pem_slice(tls.certificate.as_bytes());
    roots.add(certificate.expect("PEM")).expect("a certificate");
    let fingerprint = tls.fingerprint().expect("a certificate");
    let host = start(HostOptions { tls: Some(tls), ..HostOptions::default() }).await;
    assert_eq!(host.served.get("/healthz").await.status.as_u16(), 200);

    let provider = outbound::crypto_provider();
    let config = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions().expect("versions");
    let config = config.with_root_certificates(roots).with_no_client_auth();
    let stream = TcpStream::connect(host.served.address).await.expect("the server listens");
    let name = ServerName::try_from("localhost").expect("a name");
    let stream = TlsConnector::from(Arc::new(config)).connect(name, stream).await.expect("a handshake");
    let status = ask_on(stream, "GET", "/api/login", &[("host", "localhost")], "").await.json();
    assert_eq!((&status["isEncrypted"], &status["httpsPort"]), (&json!(true), &json!(host.served.address.port())));
    let link = host.ask_as_root("POST", "/api/logins", &json!({ "role": "exec" })).await.json();
    assert_eq!(link["fingerprint"], fingerprint);
}

#[tokio::test]
async fn a_client_has_to_wait_after_ten_wrong_codes() {
    let host = start(HostOptions::default()).await;
    let client = remote("https");
    for _ in 0..10 {
        assert_eq!(redeem(&host, "wrong", &client).await.status.as_u16(), 401);
    }
    let code = host.code(Role::Exec).await;
    assert_eq!(redeem(&host, &code, &client).await.status.as_u16(), 429);
    assert_eq!(redeem(&host, &code, &[]).await.status.as_u16(), 200, "others do not wait");
}

#[tokio::test]
async fn a_signed_request_can_be_sent_once() {
    let host = start(HostOptions::default()).await;
    let path = host.path(&format!("containers/{WEB}/stop"));
    let viewer = bearer(&operator_key(MESH).sign(&login(Role::View)));
    let nonce = host.served.ask("GET", &host.path("nonce"), &[("authorization", &viewer)]).await.json();
    let request = SignedRequest::new(nonce["nonce"].as_str().expect("a number"), "POST", &path);
    let signed = TokenClaims { request: Some(request), expires: Timestamp::MAX, ..login(Role::Host) };
    let token = bearer(&operator_key(MESH).sign(&signed));
    let ask = async |path: &str| host.served.ask("POST", path, &[("authorization", &token)]).await.status.as_u16();
    assert_eq!(ask(&path.replace("stop", "kill")).await, 401, "another request");
    assert_eq!(ask(&path).await, 204);
    assert_eq!(ask(&path).await, 401, "the same request again");
    assert_eq!(host.fake.take_actions(), [format!("Stop {WEB}")]);
}

#[tokio::test]
async fn a_revoked_token_is_refused_on_all_hosts() {
    let mesh = TestMesh::default();
    let [a, b] = ["peer-a", "peer-b"].map(|id| TestHost::start(id, &mesh, HostOptions::default()));
    let (a, b) = tokio::join!(a, b);
    let token = bearer(&operator_key(MESH).sign(&login(Role::Exec)));
    let ask =
        async |host: &TestHost| host.served.ask("GET", "/api", &[("authorization", &token)]).await.status.as_u16();
    assert_eq!((ask(&a).await, ask(&b).await), (200, 200));

    // The operator signs the revocation, and sends it to one host.
    let id = login(Role::Exec).id;
    let statement = operator_key(MESH).sign(&RevokedTokens::statement(id, Timestamp::MAX));
    for _ in 0..2 {
        let headers = [("authorization", &*bearer(&statement)), JSON];
        let response = a.served.send("POST", "/api/logins/revoked", &headers, "{}").await;
        assert_eq!(response.status.as_u16(), 204);
    }
    assert_eq!((ask(&a).await, ask(&b).await), (401, 200));
    assert_eq!(a.audit().iter().filter(|[_, action, ..]| action == "withdraw login").count(), 1);
    // Outside of tests, the mesh passes the statement on to the other host.
    let known: Vec<_> = a.revoked.changes().borrow().values().filter_map(|entry| entry.statement.clone()).collect();
    let key = super::hosts::host_key("peer-b");
    let verifier = access::TokenVerifier::new(&key, Some((MESH, operator_key(MESH).public())), Vec::new());
    b.revoked.learn(known.iter().map(String::as_str), &verifier.expect("a key"));
    assert_eq!((ask(&a).await, ask(&b).await), (401, 401));

    // Root revokes a token on this host only.
    let id = AccessTokenId(7);
    let mine = bearer(&b.key.sign(&TokenClaims { id, ..login(Role::Exec) }));
    let ask = async || b.served.ask("GET", "/api", &[("authorization", &mine)]).await.status.as_u16();
    assert_eq!(ask().await, 200);
    assert_eq!(b.ask_as_root("POST", "/api/logins/revoked", &json!({ "id": id })).await.status.as_u16(), 204);
    assert_eq!(ask().await, 401);
}

#[tokio::test]
async fn a_read_only_copy_only_views_and_ends_with_its_token_or_its_operator_key() {
    let host = start(HostOptions::default()).await;
    let ask =
        async |method, path, token: &str| host.served.ask(method, path, &[("authorization", &bearer(token))]).await;
    let copy_of = async |token: &str| {
        ask("POST", "/api/login/read-only", token).await.json()["token"].as_str().expect("a token").to_owned()
    };
    let original = session(Role::Exec);
    let copy = copy_of(&original).await;
    let mut want = ask("GET", "/api/login", &original).await.json();
    want["role"] = json!("view");
    assert_eq!(ask("GET", "/api/login", &copy).await.json(), want);
    assert_eq!(copy_of(&copy).await, copy);
    let listed = host.ask_as_root("GET", &host.path("logins"), &Value::Null).await.json();
    assert_eq!(listed[0]["byOperator"], true, "{listed}");

    let rotated = access::TokenVerifier::new(&host.key, Some(([8; 16], operator_key(MESH).public())), Vec::new());
    assert_eq!(rotated.expect("a key").verify(&copy, Timestamp::now()), Err(access::TokenError::OtherMesh));
    host.ask_as_root("POST", "/api/logins/revoked", &json!({ "id": want["id"] })).await;
    assert!(error(&ask("GET", "/api", &copy).await).contains("revoked"));
}

#[tokio::test]
async fn another_device_gets_the_same_login_and_loses_it_with_the_first() {
    let host = start(HostOptions::default()).await;
    let laptop = bearer(&session(Role::Exec));
    let post = async |path: &str, headers: &[(&str, &str)], body: Value| {
        host.served.send("POST", &format!("/api/login/{path}"), &[&[JSON], headers].concat(), &body.to_string()).await
    };
    let status = async |token: &str| host.served.ask("GET", "/api/login", &[("authorization", token)]).await;
    let token_in = |response: Response| bearer(response.json()["token"].as_str().expect("a token"));
    let owner = [("authorization", &*laptop)];
    let link = token_in(post("read-only", &owner, Value::Null).await);
    assert_eq!(post("device", &[("authorization", &link)], Value::Null).await.status.as_u16(), 403);

    let request = json!({ "code": post("device", &owner, Value::Null).await.json()["code"], "key": "phone" });
    assert!(error(&post("device/request", &remote("http"), request.clone()).await).contains("not encrypted"));
    let waiting = post("device/request", &[], request.clone()).await.json();
    post("device/confirmation", &owner, json!({ "number": waiting["number"] })).await;
    let phone = token_in(post("device/request", &[], request).await);
    let login = status(&laptop).await.json();
    assert_eq!(status(&phone).await.json(), login);
    host.ask_as_root("POST", "/api/logins/revoked", &json!({ "id": login["id"] })).await;
    assert!(error(&status(&phone).await).contains("revoked"));
}

#[tokio::test]
async fn root_learns_that_a_revocation_for_all_hosts_is_not_valid() {
    let host = start(HostOptions::default()).await;
    let id = AccessTokenId(7);
    let statement = bearer(&operator_key([8; 16]).sign(&RevokedTokens::statement(id, Timestamp::MAX)));
    let headers = [("host", "localhost"), ("authorization", &*statement), JSON];
    let body = json!({ "id": id }).to_string();
    let response = ask_on(host.local_socket().await, "POST", "/api/logins/revoked", &headers, &body).await;
    assert_eq!((response.status.as_u16(), error(&response).contains("another mesh")), (401, true));
    assert!(host.revoked.changes().borrow().is_empty());
}

#[tokio::test]
async fn everything_that_a_token_has_opened_ends_with_it() {
    let mut host = start(HostOptions::default()).await;
    let id = login(Role::Exec).id;
    let token = session(Role::Exec);
    let authorization = [("authorization", &*bearer(&token))];
    let mut map = host.served.open("/api/topology/containers/ws", &authorization).await.expect("a socket");
    map.next().await.expect("the view");
    let exec = host.path(&format!("containers/{WEB}/exec"));
    let protocols = terminal_protocols(&token);
    let mut terminal = host.served.open(&exec, &[("sec-websocket-protocol", &protocols)]).await.expect("a terminal");
    host.fake.wait_for_programs(1).await;
    let logs = host.served.begin(&host.path(&format!("containers/{WEB}/logs?follow")), &authorization).await;
    assert_eq!(logs.status().as_u16(), 200);

    let viewer = bearer(&operator_key(MESH).sign(&login(Role::View)));
    let map_of_other = host.served.open("/api/topology/containers/ws", &[("authorization", &viewer)]).await;
    let mut map_of_other = map_of_other.expect("a socket");
    map_of_other.next().await.expect("the view");

    let response = host.ask_as_root("POST", "/api/logins/revoked", &json!({ "id": id })).await;
    assert_eq!(response.status.as_u16(), 204);
    assert_eq!(map.next().await, None);
    host.fake.wait_for_programs(0).await;
    let end = terminal.0.next().await.expect("the result").expect("a message").into_data();
    assert!(String::from_utf8_lossy(&end).contains("this token was revoked"), "{end:?}");
    assert!(to_bytes(Body::new(logs.into_body()), usize::MAX).await.is_err(), "the logs do not end normally");
    host.served.put(extra("redis"));
    assert!(map_of_other.next().await.is_some(), "other tokens are still valid");
}

#[tokio::test]
async fn the_limit_of_a_host_is_also_valid_for_root() {
    let host = start(HostOptions { limit: Role::Logs, ..HostOptions::default() }).await;
    let refused = host.ask_as_root("POST", &host.path(&format!("containers/{WEB}/stop")), &Value::Null).await;
    assert_eq!(refused.status.as_u16(), 403);
    assert!(error(&refused).contains("--controls lifecycle"), "{}", error(&refused));
    let actions = host.ask_as_root("GET", &host.path(&format!("containers/{WEB}/actions")), &Value::Null).await.json();
    let actions = actions.as_array().expect("a list");
    let allowed: Vec<_> =
        actions.iter().filter(|action| action["isAllowed"] == true).map(|action| &action["id"]).collect();
    assert_eq!(allowed, ["logs"]);
    let stop = actions.iter().find(|action| action["id"] == "stop").expect("it runs");
    assert_eq!((stop["reason"].as_str(), &stop["needsConfirmation"]), (Some(&*error(&refused)), &json!(false)));
}

#[tokio::test(start_paused = true)]
async fn a_slow_change_is_served_before_it_is_done() {
    let host = start(HostOptions::default()).await;
    let response = host.ask_as_root("POST", &host.path("containers/slow/restart"), &Value::Null).await;
    assert_eq!(response.status.as_u16(), 202);
    host.fake.wait_for_action("Restart slow").await;
}

#[tokio::test]
async fn many_pages_with_the_same_container_ask_its_runtime_once_a_second() {
    let host = start(HostOptions::default()).await;
    let token = bearer(&session(Role::Lifecycle));
    let headers = [("authorization", &*token)];
    let [actions, stop] = ["actions", "stop"].map(|last| host.path(&format!("containers/{WEB}/{last}")));
    let asked = || host.fake.queries.load(Ordering::Relaxed);
    let started = Instant::now();
    let responses = join_all((0..30).map(|_| host.served.ask("GET", &actions, &headers))).await;
    assert!(responses.iter().all(|response| response.status.as_u16() == 200));
    let asked_first = asked();
    let seconds = started.elapsed().as_secs() as usize;
    assert!(asked_first <= seconds + 1, "{asked_first} requests in {seconds} s");

    // A change makes other actions possible, so the page must not get the old state.
    assert_eq!(host.served.ask("POST", &stop, &headers).await.status.as_u16(), 204);
    host.served.ask("GET", &actions, &headers).await;
    assert_eq!(asked(), asked_first + 1);
}

#[tokio::test]
async fn a_container_has_one_change_at_a_time() {
    let host = start(HostOptions::default()).await;
    let ask = async |change: &str| {
        host.ask_as_root("POST", &host.path(&format!("containers/{STUBBORN}/{change}")), &Value::Null).await
    };
    let others = async {
        host.fake.wait_for_action(&format!("Stop {STUBBORN}")).await;
        let again = ask("stop").await;
        assert_eq!((again.status.as_u16(), error(&again).contains("still works on this: stop")), (409, true));
        assert_eq!(ask("kill").await.status.as_u16(), 204);
    };
    tokio::select! {
        response = ask("stop") => panic!("it does not stop: {response:?}"),
        () = others => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_can_wait_for_the_result_of_a_slow_change() {
    let host = start(HostOptions::default()).await;
    let response = host.ask_as_root("POST", &host.path(&format!("containers/{SLOW}/stop?wait=1")), &Value::Null).await;
    assert_eq!((response.status.as_u16(), &response.json()["succeeded"]), (202, &json!(true)));
}

#[tokio::test]
async fn no_token_lasts_longer_than_a_year() {
    let host = start(HostOptions::default()).await;
    let expires = Timestamp::now() + jiff::SignedDuration::from_hours(368 * 24);
    let link = host.ask_as_root("POST", "/api/logins", &json!({ "role": "host", "expires": expires })).await;
    assert_eq!(link.status.as_u16(), 400);
    for key in [&host.key, &operator_key(MESH)] {
        let token = bearer(&key.sign(&TokenClaims { expires, ..login(Role::View) }));
        assert!(error(&host.served.ask("GET", "/api", &[("authorization", &token)]).await).contains("366 days"));
    }
}

#[tokio::test]
async fn failures_stay_out_of_the_audit_file_and_successes_have_a_rate_limit() {
    let host = start(HostOptions::default()).await;
    let protocols = terminal_protocols(&session(Role::Exec));
    for command in 0..30 {
        let path = host.path(&format!("containers/none/exec?command={command}"));
        let mut terminal = host.served.open(&path, &[("sec-websocket-protocol", &protocols)]).await.expect("a socket");
        while let Some(Ok(_)) = terminal.0.next().await {}
    }
    assert_eq!(host.audit().len(), 0);

    let stop = async |role| {
        let path = host.path(&format!("containers/{WEB}/stop"));
        host.served.ask("POST", &path, &[("authorization", &bearer(&session(role)))]).await.status.as_u16()
    };
    let mut done = 0;
    while done < 1000 && stop(Role::Exec).await != 429 {
        done += 1;
    }
    assert!((300..1000).contains(&done), "{done}");
    assert_eq!(stop(Role::Lifecycle).await, 204, "another token");
}
