//! A request that tries to learn something about the other tenant.

use hyper::http::request::Builder;
use hyper::{Method, Request};
use proptest::prelude::*;
use proptest::sample::select;
use testkit::synthetic::client::{Client, Response, compressed, websocket};
use testkit::synthetic::{in_time, random};
use topology::ViewKind;

use super::routes;
use super::twins::Twin;

/// The plain forms of a request's target. `{own}` is the name of the asking tenant. `{path}` starts with a slash.
pub(super) const OWN: &str = "/t/{own}{path}";
pub(super) const OTHER: &str = "/t/{other}{path}";

/// Targets in which two parsers could see different tenants.
const AMBIGUOUS: [&str; 21] = [
    "{path}",
    "/t{path}",
    "/t/{path}",
    "/t/{own}/../{other}{path}",
    "/t/{other}/../{own}{path}",
    "/t/{own}/%2e%2e/{other}{path}",
    "/t/{own}%2f..%2f{other}{path}",
    "/t/{own}/..%2f{other}{path}",
    "/t/{own}/../../t/{other}{path}",
    "/t/{own}/t/{other}{path}",
    "/t/{own}//t/{other}{path}",
    "/t/{own};/../{other}{path}",
    "/t/{own}%00{other}{path}",
    "//t/{other}{path}",
    "/t//{other}{path}",
    "/t/{OTHER}{path}",
    "/t/{other id}{path}",
    "/mesh/{other id}/0000000000000000",
    "/t/{own}{path}?tenant={other}&next=/t/{other}/",
    "http://localhost/t/{own}{path}",
    "http://localhost/t/{other}{path}",
];

/// Headers that only proxies or other peers may set.
const FORGED: [(&str, &str); 14] = [
    ("x-scope-tenant", "{other id}"),
    ("x-scope-role", "host"),
    ("x-scope-client", "127.0.0.1"),
    ("x-scope-process", "127.0.0.1:1"),
    ("x-forwarded-prefix", "/t/{other}"),
    ("x-forwarded-uri", "/t/{other}{path}"),
    ("x-forwarded-host", "{other}.localhost"),
    ("x-forwarded-proto", "https"),
    ("x-forwarded-user", "root"),
    ("x-original-url", "/t/{other}{path}"),
    ("x-rewrite-url", "/t/{other}{path}"),
    ("referer", "http://localhost/t/{other}/"),
    ("host", "localhost"),
    ("if-none-match", "*"),
];

/// How the client asks for the response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Transport {
    Plain,
    Compressed,
    WebSocket,
}

pub(super) const TRANSPORTS: [Transport; 3] = [Transport::Plain, Transport::Compressed, Transport::WebSocket];

/// The token of the asking tenant, and the header that contains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Credentials {
    None,
    OfScript,
    OfPage,
    /// The person is a member of both tenants. The token is from the sign-in to the asking one.
    OfMember,
}

#[derive(Clone, Debug)]
pub(super) struct Attempt {
    /// Index of the asking tenant.
    pub(super) asker: usize,
    pub(super) method: Method,
    pub(super) target: &'static str,
    pub(super) route: &'static str,
    pub(super) kind: ViewKind,
    pub(super) transport: Transport,
    pub(super) credentials: Credentials,
    pub(super) forged: Vec<(&'static str, &'static str)>,
}

/// Random attempts.
pub(super) fn attempts() -> impl Strategy<Value = Attempt> {
    let method = prop_oneof![4 => Just(Method::GET), 1 => select(vec![Method::HEAD, Method::POST, Method::DELETE])];
    let target = prop_oneof![select(&[OWN, OTHER][..]), select(&AMBIGUOUS[..])];
    let route = prop_oneof![select(routes::all()), select(&routes::WITH_MARKERS[..])];
    let credentials =
        select(&[Credentials::None, Credentials::OfScript, Credentials::OfPage, Credentials::OfMember][..]);
    let forged = proptest::sample::subsequence(&FORGED[..], 0..4);
    let parts = (0..2_usize, method, target, route, select(&ViewKind::ALL[..]), select(&TRANSPORTS[..]));
    (parts, credentials, forged).prop_map(|((asker, method, target, route, kind, transport), credentials, forged)| {
        Attempt { asker, method, target, route, kind, transport, credentials, forged }
    })
}

impl Attempt {
    /// An ordinary `GET` request of a tenant for its own map.
    pub(super) fn honest(asker: usize, route: &'static str) -> Self {
        let kind = ViewKind::Containers;
        let transport = Transport::Plain;
        let credentials = Credentials::OfScript;
        Self { asker, method: Method::GET, target: OWN, route, kind, transport, credentials, forged: Vec::new() }
    }

    /// Sends the request, and checks that the response reveals nothing of the other tenant. Without a token, the response must not reveal
    /// the own tenant either. For a stream, the body of the result is the first message.
    pub(super) async fn check(&self, client: &mut Client, twins: &[Twin; 2]) -> Response {
        let own = &twins[self.asker];
        let other = &twins[1 - self.asker];
        let request = self.request(own, other);
        let sent = format!("{:?} {:?}", request.uri_ref(), request.headers_ref()).to_lowercase();
        let mut response = client.send_with_body(request, if self.method == Method::POST { "{}" } else { "" }).await;
        if let Some(mut stream) = response.stream.take() {
            response.body = in_time("the first message", stream.next()).await.unwrap_or_default();
        }
        let received = format!("{:?} {}", response.headers, response.body).to_lowercase();
        let strangers = [Some(other), (self.credentials == Credentials::None).then_some(own)];
        // An error may quote the request.
        for secret in strangers.into_iter().flatten().flat_map(Twin::secrets).filter(|secret| !sent.contains(secret)) {
            assert!(!received.contains(&secret), "the response to {self:?} contains {secret}: {received:.600}");
        }
        response
    }

    fn request(&self, own: &Twin, other: &Twin) -> Builder {
        let values = [
            ("{own}", own.tenant.name.clone()),
            ("{other}", other.tenant.name.clone()),
            ("{OTHER}", other.tenant.name.to_uppercase()),
            ("{other id}", other.tenant.token.tenant.to_string()),
            ("{path}", routes::path(self.route, self.kind, own.first_peer())),
        ];
        let fill = |text: &str| values.iter().fold(text.to_owned(), |text, (name, value)| text.replace(name, value));
        // Each request comes from another client. Otherwise the limit for failed logins would refuse most of them.
        let [b, c, d] = random();
        let request = Request::builder().method(&self.method).uri(fill(self.target));
        let request =
            request.header("x-forwarded-for", format!("10.{b}.{c}.{d}")).header("content-type", "application/json");
        let request = self.forged.iter().fold(request, |request, (name, value)| request.header(*name, fill(value)));
        let request = match self.credentials {
            Credentials::None => request,
            Credentials::OfScript => request.header("authorization", format!("Bearer {}", own.tenant.login)),
            Credentials::OfPage => request.header("x-scope-token", &own.tenant.login),
            Credentials::OfMember => request.header("x-scope-token", &own.member_token),
        };
        match self.transport {
            Transport::Plain => request,
            Transport::Compressed => compressed(request),
            Transport::WebSocket => websocket(request),
        }
    }
}
