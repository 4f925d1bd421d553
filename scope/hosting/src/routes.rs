//! Finds the tenant of each request, checks its token, and passes the request to the process that owns the tenant.

use std::ops::ControlFlow;
use std::sync::Arc;

use accounts::{Directory, Tenant};
use axum::extract::{Path, Request, State};
use axum::http::header::{CONNECTION, SEC_WEBSOCKET_ACCEPT, UPGRADE};
use axum::http::uri::PathAndQuery;
use axum::http::{HeaderValue, StatusCode, Uri};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::{IntoResponse as _, Redirect, Response};
use axum::routing::{any, get};
use axum::{Json, Router};
use gossip_net::service::{ServiceUrl, TenantId, TokenId, websocket_accept};
use serde_json::{Value, json};
use ui::hosted::{Gateway, RequestPermit};

use crate::forward::ForwardedRequest;
use crate::processes::{NoResponse, Processes};
use crate::refusal::Refusal;
use crate::running_tenant::NewPeer;
use crate::tenants::Tenants;

/// The route for load balancers. The processes of the service also use it to check each other.
pub(crate) const HEALTH: &str = "/healthz";

/// The address to which the identity provider sends browsers back.
pub(crate) const SIGNED_IN: &str = "/signed-in";

/// Names the process that owns the tenant, in responses to people who have logged in.
const PROCESS_HEADER: &str = "x-scope-process";

const WELCOME: &str =
    "This is a hosted service of scope. Your map is at /t/NAME/: open the link that you were given.\n";

/// Everything that the routes need.
pub(crate) struct Routes {
    pub(crate) gateway: Arc<Gateway>,
    pub(crate) directory: Directory,
    pub(crate) processes: Processes,
    pub(crate) tenants: Tenants,
    /// The address of the service, if it has a certificate.
    pub(crate) https_url: Option<ServiceUrl>,
}

impl Routes {
    pub(crate) fn into_router(self: Arc<Self>) -> Router {
        Router::new()
            .route("/", get(WELCOME))
            .route("/mesh/{tenant}/{token}", get(connect_peer))
            .route(SIGNED_IN, get(return_to_tenant))
            .route("/t/{name}", get(add_slash))
            .route("/t/{name}/", any(show_tenant))
            .route("/t/{name}/{*path}", any(show_tenant))
            .route_layer(from_fn_with_state(self.clone(), require_https))
            .route(HEALTH, get(health))
            .fallback(async || Refusal::NoRoute)
            .with_state(self)
    }

    /// Searches the copy of the accounts. After a miss it reads the database, because the account may be a moment old.
    async fn find<T>(&self, search: impl Fn(&Directory) -> Option<T>) -> Option<T> {
        if let Some(found) = search(&self.directory) {
            return Some(found);
        }
        self.directory.refresh().await;
        search(&self.directory)
    }

    /// Passes a request to the owner of the tenant. `None` if this process is the owner. `uri` replaces that of the request.
    async fn forward(&self, tenant: TenantId, request: &mut Request, uri: Uri) -> Option<Result<Response, Refusal>> {
        let owners = self.processes.before_this(tenant);
        if owners.is_empty() {
            return None;
        }
        let forwarded = match ForwardedRequest::new(request, uri, self.gateway.sender(request)) {
            Ok(forwarded) => forwarded,
            Err(refusal) => return Some(Err(refusal)),
        };
        for owner in owners {
            match forwarded.send_to(&owner, request).await {
                Ok(response) => return Some(Ok(response)),
                Err(NoResponse::Gone) => {}
                Err(NoResponse::Failed) => return Some(Err(Refusal::NoResponse)),
            }
        }
        None
    }

    async fn connect_peer(&self, tenant: &str, token: &str, mut request: Request) -> Result<Response, Refusal> {
        let (Ok(tenant), Ok(token)) = (tenant.parse::<TenantId>(), token.parse::<TokenId>()) else {
            return Err(Refusal::UnknownToken);
        };
        let with_token = |tenant: Arc<Tenant>| {
            let record = tenant.tokens.iter().find(|known| known.id == token)?.clone();
            Some((tenant, record))
        };
        let found = self.find(|directory| directory.by_id(tenant).and_then(with_token)).await;
        let (tenant, accounts::TokenRecord { secret, role, .. }) = found.ok_or(Refusal::UnknownToken)?;
        let secret = secret.ok_or(Refusal::RevokedToken)?;
        let accept = websocket_accept(request.headers()).ok_or(Refusal::NeedsWebSocket)?;
        let uri = request.uri().clone();
        if let Some(response) = self.forward(tenant.id, &mut request, uri).await {
            return response;
        }
        let address = self.gateway.sender(&request).address;
        let permit = request.extensions_mut().remove::<RequestPermit>().expect("the gateway adds it to each request");
        let peer = NewPeer { upgrade: hyper::upgrade::on(request), permit, address, token, secret, role };
        tokio::spawn(self.tenants.get(&tenant).serve_peer(peer));
        let upgrade = [(CONNECTION, "upgrade"), (UPGRADE, "websocket")];
        Ok((StatusCode::SWITCHING_PROTOCOLS, upgrade, [(SEC_WEBSOCKET_ACCEPT, accept)]).into_response())
    }
}

/// `GET /mesh/{tenant}/{token}`: the WebSocket of a host or of `scope open`. The path contains no secret. The handshake inside of the
/// WebSocket proves that both sides know it.
async fn connect_peer(
    State(routes): State<Arc<Routes>>,
    Path((tenant, token)): Path<(String, String)>,
    request: Request,
) -> Response {
    routes.connect_peer(&tenant, &token, request).await.unwrap_or_else(Refusal::for_host)
}

/// `/t/{name}/…`: the page and the API of a tenant.
async fn show_tenant(State(routes): State<Arc<Routes>>, mut request: Request) -> Result<Response, Refusal> {
    let uri = request.uri().clone();
    let (name, below) = split_tenant(&uri).ok_or(Refusal::NoRoute)?;
    let tenant = routes.find(|directory| directory.by_name(name)).await.ok_or(Refusal::UnknownName)?;
    *request.uri_mut() = below;
    if Gateway::is_sign_in(request.uri().path()) {
        let members = ui::hosted::TenantMembers {
            name: tenant.name.clone(),
            key: tenant.token_key(),
            members: tenant.members.clone(),
        };
        return Ok(routes.gateway.sign_in(request, members).await);
    }
    let is_revoked = |login| tenant.revoked_tokens.iter().any(|(id, _)| *id == login);
    let mut request = match routes.gateway.admit(request, || tenant.token_key(), is_revoked).await {
        ControlFlow::Continue(request) => request,
        ControlFlow::Break(response) => return Ok(response),
    };
    if let Some(response) = routes.forward(tenant.id, &mut request, uri).await {
        return response;
    }
    let mut response = routes.tenants.get(&tenant).respond(request).await?;
    if let Some(address) = routes.processes.own_address() {
        let address = HeaderValue::try_from(address.to_string()).expect("an address is ASCII");
        response.headers_mut().insert(PROCESS_HEADER, address);
    }
    Ok(response)
}

/// The name of the tenant, and the address without `/t/{name}`. Nothing is decoded, so both parts are as the client has sent them.
fn split_tenant(uri: &Uri) -> Option<(&str, Uri)> {
    let rest = uri.path_and_query()?.as_str().strip_prefix("/t/")?;
    let (name, below) = rest.split_at(rest.find('/')?);
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(PathAndQuery::try_from(below).ok()?);
    Some((name, Uri::from_parts(parts).ok()?))
}

/// `GET /signed-in`: leads the browser on to the page of its tenant, which finishes the sign-in. The state ends with the tenant's name.
async fn return_to_tenant(uri: Uri) -> Result<Redirect, Refusal> {
    let query = uri.query().unwrap_or_default();
    let name = query.split('&').find_map(|pair| Some(pair.strip_prefix("state=")?.rsplit_once('.')?.1));
    let name = name.filter(|name| accounts::check_name(name).is_ok()).ok_or(Refusal::NoRoute)?;
    Ok(Redirect::to(&format!("/t/{name}/?{query}")))
}

/// `GET /t/{name}`. The page uses relative addresses, so its own address must end with a slash.
async fn add_slash(uri: Uri) -> Redirect {
    let query = uri.query().map_or_default(|query| format!("?{query}"));
    Redirect::temporary(&format!("{}/{query}", uri.path()))
}

/// `GET /healthz`. The status is 200 even without the database, because the maps still work.
async fn health(State(routes): State<Arc<Routes>>) -> Json<Value> {
    let database = if routes.directory.problem().is_some() { "away" } else { "ok" };
    Json(json!({ "status": "ok", "database": database, "processes": routes.processes.reachable() }))
}

/// If the service has a certificate, leads browsers to HTTPS, and refuses other unencrypted requests.
async fn require_https(State(routes): State<Arc<Routes>>, request: Request, next: Next) -> Response {
    let Some(url) = routes.https_url.as_ref().filter(|_| !routes.gateway.sender(&request).is_private) else {
        return next.run(request).await;
    };
    match request.uri().path_and_query().map_or("/", PathAndQuery::as_str) {
        path if path.starts_with("/mesh/") => Refusal::NeedsHttps(url.clone()).for_host(),
        path if url.is_tls() && !path.contains("/api") => Redirect::temporary(&format!("{url}{path}")).into_response(),
        _ => Refusal::NeedsHttps(url.clone()).into_response(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_segment_after_t_is_the_tenant_whatever_follows() {
        let cases = [
            ("/t/shop/", Some(("shop", "/"))),
            ("/t/shop/api/live?topology=hosts", Some(("shop", "/api/live?topology=hosts"))),
            ("/t/shop/../bank/api", Some(("shop", "/../bank/api"))),
            ("/t/shop%2f..%2fbank/api", Some(("shop%2f..%2fbank", "/api"))),
            ("http://example.org/t/shop/api", Some(("shop", "http://example.org/api"))),
            ("/t/shop", None),
        ];
        for (text, want) in cases {
            let uri: Uri = text.parse().unwrap();
            let got = split_tenant(&uri).map(|(name, below)| (name, below.to_string()));
            assert_eq!(got, want.map(|(name, below)| (name, below.to_owned())), "{text}");
        }
    }
}
