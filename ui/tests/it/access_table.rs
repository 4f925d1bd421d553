//! Sends each request with each kind of token, and writes the responses into `docs/reference/access.md`.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;

use access::{Role, SignedRequest, TokenClaims, TokenKey};
use axum::body::{Body, to_bytes};
use futures_util::StreamExt;
use jiff::Timestamp;
use serde_json::json;
use tokio_tungstenite::tungstenite::Error;

use super::harness::id;
use super::hosts::{
    CONTAINED_PID, HostOptions, MESH, STARTED, TestHost, TestMesh, WEB, bearer, delegation, docs, host_key, login,
    operator_key, session, terminal_protocols,
};
use super::past::Stores;

/// The table is between these two lines. The rest of the file is written by hand.
const BEGIN: &str = "<!-- This table is generated from the tests: run `make generate`. -->\n";
const END: &str = "<!-- End of the generated table. -->\n";

/// Environment variable. If it is set, the test updates the file instead of comparing it.
const ACCEPT: &str = "SCOPE_ACCEPT";

/// A request of the table.
struct Row {
    method: &'static str,
    /// The path with placeholders.
    path: &'static str,
    kind: Kind,
}

/// The requirements of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Plain,
    /// A new one-time code in the body.
    Code,
    /// The ID of a token in the body.
    AccessTokenId,
    /// A WebSocket with the map or a log.
    Socket,
    /// Server-sent events, which have no end.
    Events,
    /// A WebSocket with a terminal.
    Terminal,
    /// The start time of a process in the query.
    Signal,
    /// A shared setting in the query.
    Setting,
    /// A number of replicas in the query.
    Scale,
}

const fn row(method: &'static str, path: &'static str, kind: Kind) -> Row {
    Row { method, path, kind }
}

const fn get(path: &'static str) -> Row {
    row("GET", path, Kind::Plain)
}

const fn post(path: &'static str) -> Row {
    row("POST", path, Kind::Plain)
}

const ROWS: [Row; 86] = [
    get("/"),
    get("/healthz"),
    get("/metrics"),
    get("/api"),
    get("/api/openapi.json"),
    get("/api/topology"),
    get("/api/topology/{t}"),
    get("/api/topology/{t}/edges"),
    get("/api/topology/{t}/{id}"),
    row("GET", "/api/topology/{t}/ws", Kind::Socket),
    row("GET", "/api/live", Kind::Socket),
    get("/api/edge/{source}/{target}"),
    get("/api/search/{t}"),
    get("/api/search/{t}/fields"),
    get("/api/containers"),
    get("/api/problems"),
    get("/api/screen"),
    get("/api/report"),
    get("/api/unwatched"),
    get("/api/probes"),
    get("/api/peers"),
    get("/api/history"),
    get("/api/history/map"),
    get("/api/history/metrics/{t}/{id}"),
    get("/api/history/trends"),
    get("/api/changes"),
    row("GET", "/api/events", Kind::Events),
    get("/api/clock"),
    post("/api/assignment"),
    get("/api/host-metrics"),
    get("/api/host-metrics/top"),
    get("/api/login"),
    row("POST", "/api/login", Kind::Code),
    post("/api/login/read-only"),
    post("/api/login/device"),
    post("/api/login/device/request"),
    post("/api/login/device/confirmation"),
    post("/api/sign-in"),
    post("/api/sign-in/code"),
    post("/api/sign-in/renewal"),
    post("/api/logins"),
    post("/api/notify/test"),
    post("/api/leave"),
    row("POST", "/api/logins/revoked", Kind::AccessTokenId),
    post("/api/logins/revoked/{host}"),
    get("/api/hosts/{host}/logins"),
    get("/api/hosts/{host}/access"),
    get("/api/hosts/{host}/nonce"),
    get("/api/hosts/{host}/summed-addresses"),
    get("/api/hosts/{host}/checks"),
    get("/api/sites"),
    get("/api/alerts"),
    post("/api/hosts/{host}/notify/test"),
    get("/api/hosts/{host}/history/metrics"),
    get("/api/hosts/{host}/history/trends"),
    get("/api/hosts/{host}/history/changes"),
    get("/api/hosts/{host}/history/events"),
    get("/api/hosts/{host}/actions"),
    get("/api/hosts/{host}/containers/{id}/actions"),
    get("/api/hosts/{host}/processes/{pid}/actions"),
    get("/api/hosts/{host}/containers/{id}/environment"),
    get("/api/hosts/{host}/containers/{id}/quotes/{quote}"),
    get("/api/hosts/{host}/containers/{id}/logs"),
    row("GET", "/api/hosts/{host}/containers/{id}/logs", Kind::Socket),
    post("/api/hosts/{host}/containers/{id}/start"),
    post("/api/hosts/{host}/containers/{id}/stop"),
    post("/api/hosts/{host}/containers/{id}/restart"),
    post("/api/hosts/{host}/containers/{id}/pause"),
    post("/api/hosts/{host}/containers/{id}/unpause"),
    post("/api/hosts/{host}/containers/{id}/kill"),
    post("/api/hosts/{host}/containers/{id}/remove"),
    get("/api/hosts/{host}/objects/{object}/actions"),
    row("POST", "/api/hosts/{host}/objects/{object}/scale", Kind::Scale),
    post("/api/hosts/{host}/objects/{object}/delete"),
    row("POST", "/api/hosts/{host}/settings", Kind::Setting),
    get("/api/hosts/{host}/containers/{id}"),
    row("GET", "/api/hosts/{host}/containers/{id}/exec", Kind::Terminal),
    row("GET", "/api/hosts/{host}/containers/{id}/attach", Kind::Terminal),
    row("POST", "/api/hosts/{host}/processes/{pid}/signal", Kind::Signal),
    row("POST", "/api/hosts/{host}/processes/{pid outside of containers}/signal", Kind::Signal),
    row("GET", "/api/hosts/{host}/shell", Kind::Terminal),
    post("/"),
    post("/healthz"),
    post("/api/report"),
    get("/api/unknown"),
    post("/api/hosts/{host}/containers/{id}/unknown"),
];

/// The token of a request, or what is wrong with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Column {
    NoToken,
    Role(Role),
    SeveralHosts,
    Expired,
    OtherHost,
    OtherMesh,
    Modified,
    UsedAgain,
    ForeignOrigin,
    ForeignHost,
}

const COLUMNS: [Column; 14] = [
    Column::NoToken,
    Column::Role(Role::View),
    Column::Role(Role::Logs),
    Column::Role(Role::Lifecycle),
    Column::Role(Role::Exec),
    Column::Role(Role::Host),
    Column::SeveralHosts,
    Column::Expired,
    Column::OtherHost,
    Column::OtherMesh,
    Column::Modified,
    Column::UsedAgain,
    Column::ForeignOrigin,
    Column::ForeignHost,
];

impl Column {
    fn title(self) -> &'static str {
        match self {
            Self::NoToken => "no token",
            Self::Role(role) => role.name(),
            Self::SeveralHosts => "bearer for several hosts",
            Self::Expired => "expired",
            Self::OtherHost => "of another host",
            Self::OtherMesh => "of another mesh",
            Self::Modified => "modified",
            Self::UsedAgain => "used again",
            Self::ForeignOrigin => "foreign `Origin`",
            Self::ForeignHost => "foreign `Host`",
        }
    }

    /// The token of the request. `path` contains no placeholders.
    async fn token(self, host: &TestHost, method: &str, path: &str) -> Option<String> {
        let sign = |key: &TokenKey, login: &TokenClaims| Some(key.sign(login));
        let all = login(Role::Host);
        match self {
            Self::NoToken => None,
            Self::Role(role) => Some(session(role)),
            Self::SeveralHosts => sign(&operator_key(MESH), &all),
            Self::Expired => sign(&operator_key(MESH), &TokenClaims { expires: Timestamp::UNIX_EPOCH, ..all }),
            Self::OtherHost => sign(&host_key("peer-b"), &all),
            Self::OtherMesh => sign(&operator_key([8; 16]), &all),
            Self::Modified => {
                // A token with the role `view`, whose role was changed after the signature.
                let token = operator_key(MESH).sign(&login(Role::View));
                let parts: Vec<_> = token.split('.').collect();
                let changed = operator_key(MESH).sign(&all);
                let message = changed.split('.').nth(2).expect("a token has four parts");
                let signature = &parts[2][parts[2].len() - 80..];
                Some(format!("v4.public.{}{signature}.{}", &message[..message.len() - 80], parts[3]))
            }
            Self::UsedAgain => {
                let viewer = bearer(&operator_key(MESH).sign(&login(Role::View)));
                let nonce = host.served.ask("GET", &host.path("nonce"), &[("authorization", &viewer)]).await.json();
                let request = SignedRequest::new(nonce["nonce"].as_str().expect("a number"), method, path);
                sign(&operator_key(MESH), &TokenClaims { request: Some(request), ..all })
            }
            Self::ForeignOrigin | Self::ForeignHost => Some(session(Role::Host)),
        }
    }
}

/// Sends requests, each from another address, so that they do not share limits.
struct Sender {
    host: TestHost,
    clients: u32,
}

/// Status and body of a response.
type Reply = (u16, String);

impl Sender {
    async fn respond(&mut self, row: &Row, column: Column) -> Reply {
        let mut path = self.path(row.path);
        let mut body = String::new();
        match row.kind {
            Kind::Code => body = json!({ "code": self.host.code(Role::Host).await }).to_string(),
            Kind::AccessTokenId => body = json!({ "id": "00000000000000ff" }).to_string(),
            Kind::Scale => path.push_str("?replicas=2"),
            Kind::Signal => path.push_str(&format!("?started={STARTED}")),
            Kind::Setting => {
                // Of two writes in the same millisecond, one would be outdated.
                write!(path, "?kind=end-silence&subject=db{}&at={}", self.clients, Timestamp::now()).expect("a string");
            }
            _ => {}
        }
        let token = column.token(&self.host, row.method, &path).await;
        if column == Column::UsedAgain {
            self.send(row, column, &path, &body, token.as_deref()).await;
        }
        self.send(row, column, &path, &body, token.as_deref()).await
    }

    /// Replaces all placeholders.
    fn path(&self, pattern: &str) -> String {
        let [client, web] = ['a', 'b'].map(|digit| format!("{}%3B%3Ccontainer%3E", id(digit)));
        let node = if pattern.contains("{t}") { client.as_str() } else { WEB };
        let values = [
            ("{t}", "containers"),
            ("{source}", &client),
            ("{target}", &web),
            ("{host}", "peer-a"),
            ("{id}", node),
            ("{object}", if pattern.ends_with("scale") { "one:Deployment:shop:web" } else { "one:Pod:shop:web-0" }),
            ("{pid}", &CONTAINED_PID.to_string()),
            ("{quote}", "1"),
            ("{pid outside of containers}", "30"),
        ];
        values.iter().fold(pattern.to_owned(), |path, (name, value)| path.replace(name, value))
    }

    async fn send(&mut self, row: &Row, column: Column, path: &str, body: &str, token: Option<&str>) -> Reply {
        self.clients += 1;
        let client = std::net::Ipv4Addr::from_bits((10 << 24) + self.clients).to_string();
        let token = token.unwrap_or_default();
        let authorization = bearer(token);
        let protocols = terminal_protocols(token);
        // These headers look like those of a browser that uses HTTPS through a proxy on this machine.
        let mut headers = vec![
            ("x-forwarded-for", client.as_str()),
            ("x-forwarded-proto", "https"),
            ("content-type", "application/json"),
        ];
        match row.kind {
            Kind::Terminal if !token.is_empty() => headers.push(("sec-websocket-protocol", &protocols)),
            Kind::Terminal => headers.push(("sec-websocket-protocol", "v5.channel.k8s.io")),
            _ if !token.is_empty() => headers.push(("authorization", &authorization)),
            _ => {}
        }
        match column {
            Column::ForeignOrigin => headers.push(("origin", "https://evil.example")),
            Column::ForeignHost => headers.push(("host", "evil.example")),
            _ => {}
        }
        if row.kind == Kind::Events {
            let (response, body) = self.host.served.begin(path, &headers).await.into_parts();
            let body = if response.status.is_success() { Body::empty() } else { Body::new(body) };
            let body = to_bytes(body, usize::MAX).await.expect("a body");
            return (response.status.as_u16(), String::from_utf8_lossy(&body).into_owned());
        }
        if !matches!(row.kind, Kind::Socket | Kind::Terminal) {
            let response = self.host.served.send(row.method, path, &headers, body).await;
            return (response.status.as_u16(), String::from_utf8_lossy(&response.body).into_owned());
        }
        match self.host.served.open(path, &headers).await {
            Ok(mut socket) => {
                socket.0.close(None).await.expect("closed");
                // The server closes the connection after the session has given its place back.
                while let Some(Ok(_)) = socket.0.next().await {}
                (101, String::new())
            }
            Err(Error::Http(response)) => {
                let body = response.body().clone().unwrap_or_default();
                (response.status().as_u16(), String::from_utf8(body).expect("text"))
            }
            Err(error) => panic!("{error}"),
        }
    }
}

/// The table, and the texts of all errors in it.
async fn table() -> String {
    let stores = Stores::new("peer-a");
    let options = HostOptions { history: stores.history(), ..HostOptions::default() };
    let host = TestHost::start("peer-a", &TestMesh::default(), options).await;
    stores.record(0, &host.served);
    let mut sender = Sender { host, clients: 0 };
    let mut errors = BTreeSet::new();
    let titles = COLUMNS.map(Column::title).join(" | ");
    let mut text = format!("| request | {titles} |\n| --- |{}\n", " --- |".repeat(COLUMNS.len()));
    for row in &ROWS {
        let is_socket = matches!(row.kind, Kind::Socket | Kind::Terminal);
        let _ = write!(text, "| `{} {}` |", if is_socket { "WebSocket" } else { row.method }, row.path);
        for column in COLUMNS {
            let (status, body) = sender.respond(row, column).await;
            let _ = write!(text, " {status} |");
            let error = serde_json::from_str::<serde_json::Value>(&body).ok();
            let error = error.and_then(|body| Some(body.get("error")?.as_str()?.to_owned()));
            errors.extend(error.filter(|_| [401, 403, 421].contains(&status)).map(|error| (status, general(error))));
        }
        text.push('\n');
    }
    text.push_str("\n| status | reason in the response |\n| --- | --- |\n");
    for (status, error) in errors {
        let _ = writeln!(text, "| {status} | {error} |");
    }
    text
}

/// The text of an error without the names of roles and the port.
fn general(mut error: String) -> String {
    for role in Role::ALL {
        for before in ["role ", "--role ", "--controls "] {
            error = error.replace(&format!("{before}{role}"), &format!("{before}…"));
        }
    }
    match error.split_once("https://127.0.0.1:") {
        Some((start, rest)) => {
            format!("{start}https://127.0.0.1:…{}", rest.trim_start_matches(|digit: char| digit.is_ascii_digit()))
        }
        None => error,
    }
}

#[tokio::test]
async fn generated_table_of_access_is_current() {
    let file = docs("reference/access.md");
    let page = fs::read_to_string(&file).expect("docs/reference/access.md exists");
    let (before, rest) = page.split_once(BEGIN).expect("docs/reference/access.md contains the line before the table");
    let (_, after) = rest.split_once(END).expect("docs/reference/access.md contains the line after the table");
    let wanted = format!("{before}{BEGIN}\n{}\n{END}{after}", table().await);
    if std::env::var_os(ACCEPT).is_some() {
        fs::write(file, wanted).expect("docs/reference/access.md is writable");
    } else {
        assert!(page == wanted, "docs/reference/access.md is outdated: run `make generate`; the new page is\n{wanted}");
    }
}

#[test]
fn the_table_of_access_contains_all_routes() {
    let document: serde_json::Value = serde_json::from_str(api::OPENAPI).expect("JSON");
    let routes = document["paths"].as_object().expect("the document has paths").keys();
    let matches = |route: &str, path: &str| {
        let [route, path] = [route, path].map(|text| text.split('/').collect::<Vec<_>>());
        let fits = |(one, other): (&&str, &&str)| one == other || one.starts_with('{');
        route.len() == path.len() && route.iter().zip(&path).all(fits)
    };
    let missing: Vec<_> = routes.filter(|route| !ROWS.iter().any(|row| matches(route, row.path))).collect();
    assert!(missing.is_empty(), "{missing:?} need a row");
    // The catch-all routes have rows too.
    assert!(ROWS.iter().any(|row| row.path == "/api/unknown"));
}

#[tokio::test]
async fn only_a_token_for_all_hosts_changes_an_object_of_kubernetes() {
    let host = TestHost::start("peer-a", &TestMesh::default(), HostOptions::default()).await;
    let for_this_host = || TokenClaims { hosts: vec!["peer-a".to_owned()], ..login(Role::Host) };
    let cases = [
        ("a login on this host", host_key("peer-a").sign(&login(Role::Host)), 403),
        ("a bearer token for this host", operator_key(MESH).sign(&for_this_host()), 403),
        ("a link for this host", delegation(for_this_host()).session(&host_key("peer-a")), 403),
        ("a link for all hosts", session(Role::Lifecycle), 204),
    ];
    let post = async |object: &str, token: &str| {
        let path = host.path(&format!("objects/{object}/scale?replicas=2"));
        host.served.ask("POST", &path, &[("authorization", &bearer(token))]).await.status
    };
    for (case, token, status) in cases {
        assert_eq!(post("one:Deployment:shop:web", &token).await, status, "{case}");
    }
    assert_eq!(post("one:Deployment:shop:..%2Fsecrets", &session(Role::Host)).await, 400);
    assert_eq!(host.fake.take_actions(), [r#"Scale { resource: "deployments", replicas: 2 } ["one", "shop", "web"]"#]);
}
