//! Passes a request to the process that owns its tenant, and the response back. After an upgrade, it copies the bytes in both directions.
//!
//! No route of the service reads a body or changes anything. So only the head of a request is sent, and it can be sent again if a
//! process fails.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::header::{CONNECTION, CONTENT_LENGTH, EXPECT, FORWARDED, TRANSFER_ENCODING, UPGRADE};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use axum::response::Response;
use hyper::upgrade::{self, OnUpgrade};
use hyper_util::rt::TokioIo;
use tokio::io::split;
use ui::hosted::Sender;

use crate::processes::{NoResponse, OtherProcess};
use crate::refusal::Refusal;

/// Counts the processes that have passed a request on. It ends a circle, which is possible if two addresses lead to one process.
const HOPS_HEADER: &str = "x-scope-hops";
const HOPS_MAX: u8 = 8;

/// The head of a request, as another process gets it.
pub(crate) struct ForwardedRequest {
    method: Method,
    uri: Uri,
    headers: HeaderMap,
}

impl ForwardedRequest {
    /// The other process trusts the headers about the sender. So they are replaced by what this process has verified.
    pub(crate) fn new(request: &Request, uri: Uri, sender: Sender) -> Result<Self, Refusal> {
        let mut headers = request.headers().clone();
        let hops = headers.get(HOPS_HEADER).and_then(|hops| hops.to_str().ok()?.parse::<u8>().ok()).unwrap_or(0);
        if hops >= HOPS_MAX {
            return Err(Refusal::Loop);
        }
        for name in [CONTENT_LENGTH, EXPECT, FORWARDED, TRANSFER_ENCODING] {
            headers.remove(name);
        }
        if !headers.contains_key(UPGRADE) {
            headers.remove(CONNECTION);
        }
        headers.insert(HOPS_HEADER, u16::from(hops + 1).into());
        headers
            .insert("x-forwarded-for", HeaderValue::try_from(sender.address.to_string()).expect("an address is ASCII"));
        headers.insert("x-forwarded-proto", HeaderValue::from_static(if sender.is_https { "https" } else { "http" }));
        Ok(Self { method: request.method().clone(), uri, headers })
    }

    /// The response of `owner`. If the response is an upgrade, it takes over the connection of `original`.
    pub(crate) async fn send_to(
        &self,
        owner: &Arc<OtherProcess>,
        original: &mut Request,
    ) -> Result<Response, NoResponse> {
        let reachable = owner.while_reachable().ok_or(NoResponse::Gone)?;
        let mut response = owner.send(|| self.request()).await?;
        if response.status() == StatusCode::SWITCHING_PROTOCOLS {
            // The task ends when the owner closes the connection. So the limits of the owner apply to these tasks too.
            tokio::spawn(reachable.run_until_cancelled_owned(copy(upgrade::on(original), upgrade::on(&mut response))));
        } else {
            response.headers_mut().remove(CONNECTION);
        }
        Ok(response)
    }

    fn request(&self) -> Request {
        let mut request = Request::new(Body::empty());
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = self.uri.clone();
        *request.headers_mut() = self.headers.clone();
        request
    }
}

/// Copies bytes until one side has closed its connection. A WebSocket never uses only one direction, so the other one ends too.
async fn copy(client: OnUpgrade, owner: OnUpgrade) {
    let Ok((client, owner)) = tokio::try_join!(client, owner) else { return };
    let (mut from_client, mut to_client) = split(TokioIo::new(client));
    let (mut from_owner, mut to_owner) = split(TokioIo::new(owner));
    tokio::select! {
        _ = tokio::io::copy(&mut from_client, &mut to_owner) => {}
        _ = tokio::io::copy(&mut from_owner, &mut to_client) => {}
    }
}
