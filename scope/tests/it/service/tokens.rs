//! Forged, expired, revoked and swapped tokens get an error that names the cause.

use access::{Issuer, Role, TokenClaims, TokenKey};
use accounts::TenantLimits;
use gossip_net::service::{Keypair, ServiceToken, TokenId, TokenSecret, UplinkConfig, UplinkRole};
use hyper::Request;
use jiff::{SignedDuration, Timestamp};
use testkit::synthetic::client::{MessageStream, get, websocket};
use testkit::synthetic::host::TestHost;
use testkit::synthetic::process::{Service, TestTenant, view_login};
use testkit::synthetic::{in_time, random, wait_for};
use topology::demo::synthetic::SyntheticHost;

async fn start() -> (Service, TestTenant, TestTenant) {
    let service = Service::start().await;
    let shop = service.add_tenant("shop", TenantLimits::default()).await;
    let bank = service.add_tenant("bank", TenantLimits::default()).await;
    (service, shop, bank)
}

/// Whether both a plain request and a WebSocket of the tenant `shop` are refused with this reason.
async fn is_refused(service: &Service, login: &str, reason: &str) -> Result<(), String> {
    // The service delays its responses to a client whose tokens keep failing.
    let [b, c, d] = random();
    for request in [get("/t/shop/api/topology", login), websocket(get("/t/shop/api/live", login))] {
        let response = service.client().send(request.header("x-forwarded-for", format!("10.{b}.{c}.{d}"))).await;
        if response.status != 401 || !response.body.contains(reason) {
            return Err(format!("{} {:.300}", response.status, response.body));
        }
    }
    Ok(())
}

fn host_with(tenant: &TestTenant, token: ServiceToken) -> TestHost {
    let uplink = UplinkConfig { token, ..tenant.uplink(Keypair::generate_ed25519(), UplinkRole::Publisher) };
    TestHost::start(uplink, SyntheticHost::new(0, 1).into())
}

async fn until_closed(mut stream: MessageStream) {
    in_time("the service closes the stream", async { while stream.next().await.is_some() {} }).await;
}

#[tokio::test]
async fn only_a_valid_invitation_of_the_tenant_is_accepted() {
    let (service, shop, bank) = start().await;
    let issuer = Issuer::Host(format!("tenant {}", shop.token.tenant));
    let operator = Issuer::Operator { mesh: shop.token.tenant.operator_label() };
    let with_footer_of_shop = |login: &str| {
        let parts = login.rsplit_once('.').zip(shop.login.rsplit_once('.')).expect("tokens have a footer");
        format!("{}.{}", parts.0.0, parts.1.1)
    };
    let expired = TokenClaims { expires: Timestamp::now() - SignedDuration::from_secs(1), ..view_login() };
    let mut cases = vec![
        ("signed with another key", TokenKey::new(&random(), issuer).sign(&view_login()), "invitation is invalid"),
        ("cut off", shop.login[..shop.login.len() / 2].to_owned(), "invitation is invalid"),
        ("expired", shop.key.sign(&expired), "invitation or sign-in expired at"),
        ("of another tenant", bank.login.clone(), "belongs to another tenant"),
        ("of another tenant, relabelled", with_footer_of_shop(&bank.login), "invitation is invalid"),
        ("of an operator", TokenKey::new(&random(), operator).sign(&view_login()), "only an invitation"),
        ("a service token", shop.token.reveal(), "needs an invitation"),
    ];
    for role in Role::ALL.into_iter().filter(|role| *role > Role::Lifecycle) {
        cases.push((role.name(), shop.key.sign(&TokenClaims { role, ..view_login() }), "only an invitation"));
    }
    for (case, login, reason) in cases {
        assert_eq!(is_refused(&service, &login, reason).await, Ok(()), "{case}");
    }
    let anonymous = service.client().send(Request::get("/t/shop/api/topology")).await;
    assert!(anonymous.status == 401 && anonymous.body.contains("needs an invitation"), "{}", anonymous.body);
    assert_eq!(service.client().send(shop.get("/api/topology")).await.status, 200);
}

#[tokio::test]
async fn revoking_an_invitation_closes_its_streams_and_no_others() {
    let (service, mut shop, mut bank) = start().await;
    let of_colleague = shop.login.clone();
    shop.login = service.tenant_command(&["invite", "shop", "--token"]).await;
    let id = service.client().send(shop.get("/api/login")).await.json().expect("a valid token")["id"].take();
    bank.login = bank.key.sign(&TokenClaims { id: serde_json::from_value(id).expect("an ID"), ..view_login() });
    let socket = shop.open_live("containers").await.expect("a stream");
    let events = service.client().send(shop.get("/api/live")).await.into_stream().expect("a stream");
    let others = [get("/t/shop/api/live", &of_colleague), bank.get("/api/live")];
    let mut other_streams = Vec::new();
    for request in others {
        other_streams.push(service.client().send(request).await.into_stream().expect("a stream"));
    }

    service.tenant_command(&["revoke", "shop", &shop.login]).await;

    tokio::join!(until_closed(socket), until_closed(events));
    assert_eq!(is_refused(&service, &shop.login, "invitation was revoked").await, Ok(()));
    let _hosts = [&shop, &bank].map(|tenant| tenant.start_host(SyntheticHost::new(0, 1)));
    for mut stream in other_streams {
        while !in_time("a container", stream.next()).await.expect("the stream stays open").contains("service-0") {}
    }
}

#[tokio::test]
async fn a_stream_ends_when_its_invitation_expires() {
    let (service, mut shop, _) = start().await;
    // On a slow machine, the invitation can expire before the stream opens.
    let stream = wait_for("a stream", async || {
        shop.login =
            shop.key.sign(&TokenClaims { expires: Timestamp::now() + SignedDuration::from_secs(2), ..view_login() });
        shop.open_live("containers").await
    });
    until_closed(stream.await).await;
    let is_expired = async || is_refused(&service, &shop.login, "invitation or sign-in expired at").await;
    wait_for("the invitation is refused", is_expired).await;
}

#[tokio::test]
async fn a_host_with_a_forged_or_swapped_token_is_refused() {
    let (service, shop, bank) = start().await;
    let own = || shop.token.clone();
    let other = || bank.token.clone();
    let cases = [
        (ServiceToken { secret: TokenSecret(random()), ..own() }, "the token was forged or changed"),
        (ServiceToken { secret: other().secret, ..own() }, "the token was forged or changed"),
        (ServiceToken { id: TokenId(random()), ..own() }, "does not know this token"),
        (ServiceToken { tenant: own().tenant, ..other() }, "does not know this token"),
    ];
    for (token, reason) in cases {
        host_with(&shop, token).failed_with(reason).await;
    }
    for tenant in [&shop, &bank] {
        assert_eq!(service.client().send(tenant.get("/api/probes")).await.json(), Ok(serde_json::json!([])));
    }
}

#[tokio::test]
async fn revoking_a_service_token_disconnects_its_hosts_and_no_others() {
    let (service, shop, _) = start().await;
    let new_token = service.tenant_command(&["token", "shop", "--new"]).await.parse().expect("a token");
    let old_host = host_with(&shop, shop.token.clone());
    let new_host = host_with(&shop, new_token);
    tokio::join!(old_host.connected(), new_host.connected());

    service.tenant_command(&["revoke", "shop", &shop.token.reveal()]).await;

    old_host.failed_with("this token was revoked").await;
    new_host.connected().await;
}

#[tokio::test]
async fn a_new_tenant_inherits_nothing_from_a_removed_one_with_the_same_name() {
    let (service, old, _) = start().await;
    let host = old.start_host(SyntheticHost::new(0, 1));
    let stream = old.watch_containers(1).await;

    service.tenant_command(&["remove", "shop", "--yes"]).await;
    let new = service.add_tenant("shop", TenantLimits::default()).await;

    until_closed(stream).await;
    host.failed_with("its tenant was removed").await;
    let probes = wait_for("the new tenant", async || service.client().send(new.get("/api/probes")).await.json()).await;
    assert_eq!(probes, serde_json::json!([]));
    assert_eq!(is_refused(&service, &old.login, "belongs to another tenant").await, Ok(()));
}

#[tokio::test]
async fn tenants_that_swap_their_names_keep_their_hosts_and_invitations() {
    let (service, mut first, mut second) = start().await;
    let _host = first.start_host(SyntheticHost::new(0, 1));
    first.watch_containers(1).await;

    for names in [["shop", "between"], ["bank", "shop"], ["between", "bank"]] {
        service.tenant_command(&["rename", names[0], names[1]]).await;
    }
    std::mem::swap(&mut first.name, &mut second.name);

    for (tenant, hosts) in [(&first, 1), (&second, 0)] {
        let shows_new_name = async || {
            let about = service.client().send(tenant.get("/api")).await.json()?;
            if about["hostname"] == tenant.name { Ok(()) } else { Err(about.to_string()) }
        };
        wait_for("the page shows the new name", shows_new_name).await;
        let probes = service.client().send(tenant.get("/api/probes")).await.json().expect("a response");
        assert_eq!(probes.as_array().map(Vec::len), Some(hosts));
    }
    assert_eq!(is_refused(&service, &first.login, "belongs to another tenant").await, Ok(()));
}
