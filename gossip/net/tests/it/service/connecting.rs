//! TLS, proxies, and the texts of failed attempts.

use std::sync::Arc;

use gossip_net::service::UplinkRole::Publisher;
use gossip_net::service::{TokenSecret, UplinkConfig, UplinkStartError, UplinkStatus, check_uplink, start_uplink};
use hyper::Response;
use hyper::header::{LOCATION, PROXY_AUTHORIZATION};
use hyper_util::rt::TokioIo;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use rustls::ServerConfig;
use rustls::pki_types::PrivateKeyDer;
use tokio::net::{TcpSocket, TcpStream};
use tokio_rustls::TlsAcceptor;

use super::harness::{Service, assert_contains, config, failure, http_server, limits, pattern, received, send, token};

/// A server with a certificate for `name` that is valid between two years, and the PEM text that makes a host trust it.
fn tls(name: &str, years: (i32, i32), is_self_signed: bool) -> (TlsAcceptor, String) {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new([name.to_owned()]).unwrap();
    (params.not_before, params.not_after) = (date_time_ymd(years.0, 1, 1), date_time_ymd(years.1, 1, 1));
    let (certificate, trusted) = if is_self_signed {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained); // as `openssl req -x509` does
        let certificate = params.self_signed(&key).unwrap();
        (certificate.der().clone(), certificate.pem())
    } else {
        let mut authority = CertificateParams::default();
        authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        authority.distinguished_name.push(DnType::CommonName, "authority");
        let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
        (params.signed_by(&key, &authority).unwrap().der().clone(), authority.pem())
    };
    let config = ServerConfig::builder_with_provider(outbound::crypto_provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], PrivateKeyDer::Pkcs8(key.serialize_der().into()));
    (Arc::new(config.unwrap()).into(), trusted)
}

const VALID: (i32, i32) = (2000, 3000);

/// A proxy for the user `me` with the password `secret`. It allows only the host `service.invalid`, which is on this machine.
async fn proxy() -> String {
    let address = http_server(None, |request, _| {
        let status = match request.headers().get(PROXY_AUTHORIZATION) {
            Some(login) if login == "Basic bWU6c2VjcmV0" && request.uri().host() == Some("service.invalid") => 200,
            Some(login) if login == "Basic bWU6c2VjcmV0" => 403,
            _ => 407,
        };
        if status == 200 {
            tokio::spawn(async move {
                let mut server = TcpStream::connect(("127.0.0.1", request.uri().port_u16().unwrap())).await.unwrap();
                let mut client = TokioIo::new(hyper::upgrade::on(request).await.unwrap());
                let _ = tokio::io::copy_bidirectional(&mut client, &mut server).await;
            });
        }
        Response::builder().status(status).body("".into()).unwrap()
    });
    address.await.to_string()
}

async fn why_not(config: UplinkConfig) -> String {
    failure(check_uplink(config).await)
}

#[tokio::test]
async fn a_host_connects_through_a_proxy_with_tls() {
    let (acceptor, ca) = tls("service.invalid", VALID, false);
    let mut service = Service::start(limits(), Some(acceptor)).await;
    let proxy = Some(format!("http://me:secret@{}", proxy().await).parse().unwrap());
    let url = service.url.replace("localhost", "service.invalid");
    let host = service.join_with(UplinkConfig { ca: Some(ca), proxy, ..config(&url, Publisher) }).await;
    send(&host.uplink.commands, service.id, pattern(100_000)).await;
    assert_eq!(received(&mut service.network.events).await.1, pattern(100_000));
}

#[tokio::test]
async fn a_certificate_must_be_trusted_valid_and_for_the_right_name() {
    // Columns: the name and the years of the certificate; whether the host trusts it; the failure.
    let cases = [
        ("localhost", VALID, true, None),
        ("localhost", VALID, false, Some("not trusted")),
        ("other.example", VALID, true, Some("for another name")),
        ("localhost", (2000, 2001), true, Some("has expired. Renew it, or correct this host's clock, which says 2")),
        ("localhost", (2999, 3000), true, Some("not valid yet. Check this host's clock, which says 2")),
    ];
    for is_self_signed in [false, true] {
        for (name, years, is_trusted, want) in cases {
            let (acceptor, ca) = tls(name, years, is_self_signed);
            let ca = Some(if is_trusted { ca } else { tls(name, years, is_self_signed).1 });
            let service = Service::start(limits(), Some(acceptor)).await;
            let status = check_uplink(UplinkConfig { ca, ..config(&service.url, Publisher) }).await;
            match want {
                None => assert_eq!(status, UplinkStatus::Connected { clock_ahead: None }),
                Some(want) => assert_contains(&failure(status), want),
            }
        }
    }
}

#[tokio::test]
async fn a_ca_without_a_certificate_is_refused_at_the_start() {
    let config = UplinkConfig { ca: Some("hello".to_owned()), ..config("https://localhost", Publisher) };
    assert!(matches!(start_uplink(config), Err(UplinkStartError::Ca(_))));
}

#[tokio::test]
async fn a_wrong_scheme_is_named() {
    let plain = Service::start(limits(), None).await;
    let secure = Service::start(limits(), Some(tls("localhost", VALID, true).0)).await;
    assert_contains(&why_not(config(&plain.url.replace("http", "https"), Publisher)).await, "does not use TLS");
    assert_contains(&why_not(config(&secure.url.replace("https", "http"), Publisher)).await, "must say https");
}

#[tokio::test]
async fn a_revoked_or_forged_token_is_named() {
    let service = Service::start(limits(), None).await;
    let revoked = UplinkConfig { token: token(&service.url, 3), ..config(&service.url, Publisher) };
    let want = format!("cannot connect to the service at {}: the token was  [2Jrevoked", service.url);
    assert_eq!(why_not(revoked).await, want);
    let mut forged = config(&service.url, Publisher);
    forged.token.secret = TokenSecret([2; 32]); // the secret of the other token
    assert_contains(&why_not(forged).await, "the secret in the token is wrong");
}

#[tokio::test]
async fn the_response_of_a_reverse_proxy_is_explained() {
    let cases = [
        (200, "responds with 200 OK instead of opening a WebSocket"),
        (403, "must pass /mesh/ with the headers Upgrade and Connection"),
        (301, "redirects to \"https://new.example/\""),
        (502, "load balancer responds with 502 Bad Gateway"),
    ];
    for (status, want) in cases {
        let response = move |_, _| {
            Response::builder().status(status).header(LOCATION, "https://new.example/").body("".into()).unwrap()
        };
        let url = format!("http://{}", http_server(None, response).await);
        assert_contains(&why_not(config(&url, Publisher)).await, want);
    }
}

#[tokio::test]
async fn an_unreachable_service_or_a_refusing_proxy_is_named() {
    let unused = TcpSocket::new_v4().unwrap();
    unused.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let closed = unused.local_addr().unwrap().to_string();
    let proxy = proxy().await;
    let cases = [
        (None, ": the connection was refused"),
        (Some(closed.clone()), "the proxy cannot be reached: the connection was refused"),
        (Some(format!("me:wrong@{proxy}")), "needs a valid user and password"),
        (Some(format!("me:secret@{proxy}")), "does not allow the connection (403 Forbidden)"),
    ];
    for (proxy, want) in cases {
        let proxy = proxy.map(|proxy| proxy.parse().unwrap());
        let text = why_not(UplinkConfig { proxy, ..config(&format!("http://{closed}"), Publisher) }).await;
        assert_contains(&text, want);
        assert!(!text.contains("secret"), "{text}");
    }
}
