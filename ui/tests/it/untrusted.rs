//! Clients with public addresses, on a host without a secret.

use limits::UntrustedAddresses;
use ui::{Access, History, Listeners};

use super::harness::Served;

#[tokio::test]
async fn behind_a_proxy_the_full_forwarded_address_decides() {
    let untrusted = UntrustedAddresses::public_except(vec!["2001:db8::7/128".parse().expect("a network")]);
    let access = Access { untrusted, ..Access::default() };
    let served = Served::start_with_access("peer-vault", None, History::default(), Listeners::from, access).await;
    for client in ["10.0.0.1", "::ffff:10.0.0.1", "2001:db8::7", "192.0.2.1, 10.0.0.1"] {
        assert_eq!(served.ask("GET", "/api/report", &[("x-forwarded-for", client)]).await.status, 200, "{client}");
    }
    let refused = [
        ("10.0.0.1, ::ffff:192.0.2.1", "--allow-from 192.0.2.1`"),
        ("2001:db8::8", "--allow-from 2001:db8::8`"),
        ("10.0.0.1, unknown", "X-Forwarded-For"),
        ("", "X-Forwarded-For"),
    ];
    for (client, advice) in refused {
        assert_eq!(served.ask("GET", "/healthz", &[("x-forwarded-for", client)]).await.body, r#"{"status":"ok"}"#);
        for path in ["/api/report", "/metrics", "/api/hosts/peer-b/access", "/api/hosts/peer-vault/containers/a/logs"] {
            let response = served.ask("GET", path, &[("x-forwarded-for", client)]).await;
            let text = response.json().to_string();
            assert!(
                response.status == 401 && text.contains(advice) && !text.contains("vault"),
                "{client} {path} {text}"
            );
        }
    }
}
