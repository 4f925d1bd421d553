//! Shares the requests in progress between the clients of the service.
//!
//! The limit of connections cannot do this behind a load balancer, because all connections have its address. Only a request names its
//! client.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;

use crate::http::client::Client;
use crate::http::error::{ApiError, RequestError};
use crate::http::fair_limit::{FairLimit, Permit};
use crate::http::source::Source;
use crate::server::Server;

/// Requests in progress may use this fraction of the connections. So there are always connections for further clients.
const CONNECTIONS_PER_REQUEST: usize = 4;

/// Maximum number of requests in progress from one address. The hosts of a site may share an address, and connect at the same time.
const PER_CLIENT_MAX: usize = 256;

/// The requests in progress of all tenants.
#[derive(Clone)]
pub(super) struct RequestLimit {
    gateway: Arc<Server>,
    permits: FairLimit,
}

/// The permit of a request in the limit. Each request has one in its extensions. Work that continues after the response keeps a clone.
#[derive(Clone, Debug)]
pub struct RequestPermit(Arc<Permit>);

impl RequestLimit {
    pub(super) fn new(gateway: Arc<Server>) -> Self {
        Self { permits: FairLimit::new(gateway.connections.max() / CONNECTIONS_PER_REQUEST), gateway }
    }

    pub(super) fn take(&self, client: Client) -> Option<RequestPermit> {
        if self.permits.taken_by(client) >= PER_CLIENT_MAX {
            return None;
        }
        self.permits.take(client).map(|permit| RequestPermit(Arc::new(permit)))
    }
}

impl RequestPermit {
    /// Does `work`. `None` if another client needs the permit before the work is done.
    pub async fn hold<T>(self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            result = work => Some(result),
            () = self.0.lost() => None,
        }
    }
}

/// Responds to a request if its client gets a permit.
pub(super) async fn limit_requests(
    State(limit): State<RequestLimit>,
    mut request: Request,
    next: Next,
) -> Result<Response, ApiError> {
    let client = Source::of(request.extensions()).client(&limit.gateway.proxies, request.headers());
    let permit = limit.take(client).ok_or(RequestError::TooManyRequests)?;
    request.extensions_mut().insert(permit.clone());
    permit.hold(next.run(request)).await.ok_or(RequestError::TooManyRequests.into())
}
