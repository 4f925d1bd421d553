//! The process of the service, and its tenants.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use access::{AccessTokenId, Role, TokenClaims, TokenKey};
use accounts::{Accounts, Database, TenantLimits};
use gossip_net::service::{Keypair, ServiceToken, ServiceUrl, UplinkConfig, UplinkRole};
use hyper::Request;
use hyper::http::request::Builder;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::client::{Client, MessageStream, Response, get, websocket};
use super::host::{HostContent, TestHost};
use super::{in_time, random};
use crate::servers::identity_provider::IdentityProvider;
use crate::servers::postgres::Postgres;

/// The file of SQLite in the state directory.
const DATABASE: &str = "service.db";

/// The file in the state directory that gets the log of the service.
const LOG: &str = "test.log";

/// A running `scope serve`. Dropping it kills the process.
pub struct Service {
    pub address: SocketAddr,
    /// Much faster than `scope tenant`, which counts if there are a thousand tenants.
    pub accounts: Accounts,
    setup: Setup,
    process: Child,
    state_dir: TempDir,
}

/// The program of a service, and the servers that it uses.
pub struct Setup {
    pub program: String,
    /// `None` stands for SQLite.
    pub postgres: Option<Postgres>,
    pub provider: Option<IdentityProvider>,
}

impl Default for Setup {
    /// This build, with SQLite.
    fn default() -> Self {
        Self { program: crate::peers::peer::binary().to_owned(), postgres: None, provider: None }
    }
}

/// A tenant, with everything that its hosts and people need.
pub struct TestTenant {
    pub name: String,
    pub token: ServiceToken,
    pub viewer_token: ServiceToken,
    /// The token of an invitation.
    pub login: String,
    /// The key that signs invitations.
    pub key: TokenKey,
    address: SocketAddr,
}

impl Service {
    /// Starts the default [`Setup`].
    pub async fn start() -> Self {
        Self::start_with(Setup::default()).await
    }

    /// Returns when the service is ready.
    pub async fn start_with(setup: Setup) -> Self {
        let state_dir = tempfile::tempdir().expect("a directory");
        let database = match &setup.postgres {
            Some(server) => Database::Postgres(server.url()),
            None => Database::Sqlite(state_dir.path().join(DATABASE)),
        };
        let accounts = Accounts::open(&database).await.expect("a new database");
        let mut command = setup.command(&["serve", "--http-addr", "127.0.0.1:0"], state_dir.path());
        if let Some(provider) = &setup.provider {
            command.args(["--oidc-issuer", &provider.issuer, "--oidc-client-id", "scope"]);
        }
        let log = File::create(state_dir.path().join(LOG)).expect("a new file");
        let mut process = command.stdout(Stdio::piped()).stderr(log).spawn().expect("the program exists");
        let output = BufReader::new(process.stdout.take().expect("a pipe"));
        let address = SocketAddr::from(([0; 4], 0));
        let mut service = Self { address, accounts, setup, process, state_dir };
        let line = output.lines().next().and_then(Result::ok).expect("the service prints its address");
        service.address = line.rsplit('/').next().and_then(|address| address.parse().ok()).expect("an address");
        let redirect = format!("{}/signed-in", service.url_at(service.address));
        service.setup.provider.iter_mut().for_each(|provider| provider.register(&redirect));
        service
    }

    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    pub fn client(&self) -> Client {
        Client::new(self.address)
    }

    /// The URL of this service, if `address` leads to it.
    pub fn url_at(&self, address: SocketAddr) -> ServiceUrl {
        format!("http://{address}").parse().expect("a valid URL")
    }

    pub async fn add_tenant(&self, name: &str, limits: TenantLimits) -> TestTenant {
        let key = self.accounts.add(name, limits).await.expect("a new name").token_key();
        let token_for = async |role| {
            self.accounts.token(name, role).await.expect("a known name").for_service(self.url_at(self.address))
        };
        let token = token_for(UplinkRole::Publisher).await;
        let viewer_token = token_for(UplinkRole::Viewer).await;
        let login = key.sign(&view_login());
        TestTenant { name: name.to_owned(), token, viewer_token, login, key, address: self.address }
    }

    /// Signs in to a tenant as `{person}@example.org`, as the page does. The response has a token, or a refusal.
    pub async fn sign_in(&self, tenant: &str, person: &str) -> Response {
        let post = async |path: &str, body: Value| {
            let request = Request::post(format!("/t/{tenant}/api/{path}"))
                .header("origin", self.url_at(self.address).to_string())
                .header("content-type", "application/json");
            self.client().send_with_body(request, &body.to_string()).await
        };
        let start = post("sign-in", json!({})).await.json().expect("a sign-in begins");
        let provider = self.setup.provider.as_ref().expect("the setup has a provider");
        let back = provider.authorize(start["url"].as_str().expect("an authorization URL"), person).await;
        let parameter = |name| back.split(['?', '&']).find_map(|pair| pair.strip_prefix(name)).expect(&back);
        post("sign-in/code", json!({ "code": parameter("code="), "state": parameter("state="), "key": start["key"] }))
            .await
    }

    /// Runs `scope tenant`, and returns its standard output.
    pub async fn tenant_command(&self, arguments: &[&str]) -> String {
        let mut command = self.setup.command(&[&["tenant"], arguments].concat(), self.state_dir.path());
        let output = tokio::task::spawn_blocking(move || command.output().expect("the program exists"));
        let output = output.await.expect("no panic");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // Both fail only if the process has ended already.
        _ = (self.process.kill(), self.process.wait());
        if std::thread::panicking() {
            let log = fs::read_to_string(self.state_dir.path().join(LOG)).unwrap_or_default();
            eprintln!("The log of the service:\n{log}");
        }
    }
}

impl Setup {
    fn command(&self, arguments: &[&str], state_dir: &Path) -> Command {
        let mut command = Command::new(&self.program);
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("SCOPE_")) {
            command.env_remove(name);
        }
        command.envs(self.postgres.as_ref().map(|server| ("SCOPE_DATABASE", server.url())));
        command.args(arguments).arg("--state-dir").arg(state_dir).stdin(Stdio::null());
        command
    }
}

/// The content of a new invitation.
pub fn view_login() -> TokenClaims {
    let id = AccessTokenId(u64::from_le_bytes(random()));
    let expires = Timestamp::now() + SignedDuration::from_hours(24);
    TokenClaims::new(id, Role::View, expires)
}

impl TestTenant {
    /// A request with the invitation. `path` is relative to the tenant.
    pub fn get(&self, path: &str) -> Builder {
        get(&format!("/t/{}{path}", self.name), &self.login)
    }

    pub fn uplink(&self, keypair: Keypair, role: UplinkRole) -> UplinkConfig {
        let token = if role == UplinkRole::Viewer { &self.viewer_token } else { &self.token };
        UplinkConfig { token: token.clone(), keypair, role, ca: None, proxy: None }
    }

    /// Starts a host with a new key.
    pub fn start_host(&self, content: impl Into<HostContent>) -> TestHost {
        TestHost::start(self.uplink(Keypair::generate_ed25519(), UplinkRole::Publisher), content.into())
    }

    /// Opens the live stream of the page on a new connection. The error has the status and the text of a refusal.
    pub async fn open_live(&self, topology: &str) -> Result<MessageStream, String> {
        let request = websocket(self.get(&format!("/api/live?topology={topology}")));
        Client::new(self.address).send(request).await.into_stream()
    }

    /// Opens the live stream of the containers, and reads it until it has shown `count` of them.
    pub async fn watch_containers(&self, count: usize) -> MessageStream {
        let mut stream = self.open_live("containers").await.expect("a live stream");
        let mut shown = BTreeSet::new();
        while shown.len() < count {
            let message = in_time(&format!("{count} containers, after {}", shown.len()), stream.next()).await;
            let message: Value = serde_json::from_str(&message.expect("the stream stays open")).expect("JSON");
            let ids = message["nodes"].as_array().into_iter().flatten().filter_map(|node| node["id"].as_str());
            shown.extend(ids.filter(|id| id.ends_with(";<container>")).map(str::to_owned));
        }
        stream
    }
}
