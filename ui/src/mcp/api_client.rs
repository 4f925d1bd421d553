//! Reads the API of this peer with the rights of an agent.

use access::Role;
use api::client::encoded;
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, IF_NONE_MATCH, UPGRADE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, Request};
use hyper::service::Service as _;
use hyper_util::service::TowerToHyperService;
use serde::de::DeserializeOwned;
use topology::describe::names::{NameMatch, NamedContainer};

use crate::http::source::RequestConnection;
use crate::server::render_limiter::blocking;

/// Maximum size of a document of this peer. About 10,000 containers fit.
const DOCUMENT_BYTES_MAX: usize = 16 << 20;

/// Maximum size of a document or an error that another host can have written.
const FOREIGN_BYTES_MAX: usize = 64 << 10;

/// Why a tool has no result. The agent reads the text.
#[derive(Debug, thiserror::Error)]
pub(super) enum ToolError {
    #[error("invalid arguments: {0}")]
    Arguments(serde_json::Error),
    #[error("an argument is too long")]
    TooLong,
    #[error("{0}")]
    Refused(String),
    #[error("the response has broken off, or is too large: try a narrower search")]
    Incomplete(#[from] axum::Error),
    #[error("a host has not responded in time")]
    TimedOut(#[from] tokio::time::error::Elapsed),
    #[error("logs need a token with the role `logs`")]
    NeedsLogs,
    #[error("no outage has this reference; call `problems` without it, or with `since`")]
    NoOutage,
    #[error("cannot read the response of the host: {0}")]
    Malformed(#[from] serde_json::Error),
    #[error("nothing has this name; `search` finds names and IDs")]
    UnknownName,
    #[error("the name is ambiguous; use one of these: {}", .0.join(", "))]
    Ambiguous(Vec<String>),
}

/// Sends requests with the headers and over the connection of the agent's own request.
#[derive(Clone)]
pub(super) struct ApiClient {
    router: TowerToHyperService<Router>,
    headers: HeaderMap,
    connection: RequestConnection,
    role: Option<Role>,
}

impl ApiClient {
    pub(super) fn new(router: Router, request: &Parts, role: Option<Role>) -> Self {
        let mut headers = request.headers.clone();
        for name in [ACCEPT, ACCEPT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, IF_NONE_MATCH, UPGRADE] {
            headers.remove(name);
        }
        let connection = RequestConnection::of(&request.extensions).clone();
        Self { router: TowerToHyperService::new(router), headers, connection, role }
    }

    /// Avoids requests that the host of a log would refuse.
    pub(super) fn check_role_for_logs(&self) -> Result<(), ToolError> {
        if self.role >= Some(Role::Logs) { Ok(()) } else { Err(ToolError::NeedsLogs) }
    }

    /// Reads a JSON document. Parameters without a value are left out.
    pub(super) async fn get<T: DeserializeOwned>(
        &self,
        path: &str,
        parameters: &[(&str, Option<&str>)],
    ) -> Result<T, ToolError> {
        let bytes_max = if path.starts_with("/api/hosts/") { FOREIGN_BYTES_MAX } else { DOCUMENT_BYTES_MAX };
        let document = to_bytes(self.open(path, parameters).await?, bytes_max).await?;
        Ok(blocking(|| serde_json::from_slice::<T>(&document))?)
    }

    /// Like [`Self::get`], for a body that the caller reads.
    pub(super) async fn open(&self, path: &str, parameters: &[(&str, Option<&str>)]) -> Result<Body, ToolError> {
        let pairs = parameters.iter().filter_map(|(name, value)| Some(format!("{name}={}", encoded((*value)?))));
        let query = Vec::from_iter(pairs).join("&");
        let uri = if query.is_empty() { path.to_owned() } else { format!("{path}?{query}") };
        let request = Request::get(uri).extension(self.connection.clone()).body(Body::empty());
        let mut request = request.map_err(|_| ToolError::TooLong)?;
        request.headers_mut().clone_from(&self.headers);
        let Ok(response) = self.router.call(request).await;
        if response.status().is_success() {
            return Ok(response.into_body());
        }
        let body = to_bytes(response.into_body(), FOREIGN_BYTES_MAX).await?;
        Err(ToolError::Refused(serde_json::from_slice::<api::Error>(&body)?.message))
    }

    /// The container with this name or ID, or the replicas of the workload. There is at least one.
    pub(super) async fn containers(&self, name: &str) -> Result<Vec<NamedContainer>, ToolError> {
        let name = name.trim_end_matches(";<container>");
        let mut meanings: Vec<NameMatch> = self.get("/api/containers", &[("name", Some(name))]).await?;
        if meanings.len() > 1 {
            return Err(ToolError::Ambiguous(meanings.into_iter().map(|meaning| meaning.name).collect()));
        }
        let containers = meanings.pop().map(|meaning| meaning.containers);
        containers.filter(|containers| !containers.is_empty()).ok_or(ToolError::UnknownName)
    }
}
