//! No response and no notification to one tenant contains anything of another tenant.

mod attempt;
mod routes;
mod twins;

use std::sync::mpsc::TryRecvError;

use gossip_net::service::{Keypair, UplinkRole};
use hyper::Method;
use proptest::prelude::*;
use proptest::test_runner::{Config, TestRunner};
use serde_json::Value;
use testkit::servers::identity_provider::IdentityProvider;
use testkit::servers::postgres::Postgres;
use testkit::synthetic::client::{compressed, get_over, websocket};
use testkit::synthetic::host::peer_id;
use testkit::synthetic::process::{Service, Setup};
use testkit::synthetic::{in_time, wait_for};
use topology::ViewKind;
use topology::demo::synthetic::SyntheticHost;
use topology::model::fact::{Container, Fact};
use topology::model::graph::FactChange;

use attempt::{Attempt, Credentials, OTHER, TRANSPORTS, Transport, attempts};
use twins::{COMMON_MEMBER, Twin, twins};

const NAMES: [&str; 2] = ["tenant-one", "tenant-two"];

async fn start_service(postgres: Option<Postgres>) -> Service {
    Service::start_with(Setup { postgres, provider: Some(IdentityProvider::start()), ..Setup::default() }).await
}

async fn start() -> (Service, [Twin; 2]) {
    let service = start_service(None).await;
    let twins = twins(&service, NAMES, 2).await;
    (service, twins)
}

#[test]
fn nothing_reveals_the_other_tenant_with_sqlite() {
    check_random_attempts(None);
}

#[test]
fn nothing_reveals_the_other_tenant_with_postgresql() {
    check_random_attempts(Some(Postgres::start()));
}

fn check_random_attempts(postgres: Option<Postgres>) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let service = runtime.block_on(start_service(postgres));
    let config = Config { cases: 3, max_shrink_iters: 0, failure_persistence: None, ..Config::default() };
    let result =
        TestRunner::new(config).run(&(1..=3_u32, prop::collection::vec(attempts(), 250)), |(hosts, attempts)| {
            runtime.block_on(async {
                let twins = twins(&service, NAMES, hosts).await;
                let mut client = service.client();
                for attempt in attempts {
                    attempt.check(&mut client, &twins).await;
                }
                check_problems(&service, &twins).await;
                check_members(&service, &twins).await;
                for name in NAMES {
                    service.tenant_command(&["remove", name, "--yes"]).await;
                }
            });
            Ok(())
        });
    // The panic has already printed the attempt that failed.
    assert!(result.is_ok(), "an attempt has failed");
}

/// The webhook and the database get only the problems of the own tenant.
async fn check_problems(service: &Service, [one, two]: &[Twin; 2]) {
    for (own, other) in [(one, two), (two, one)] {
        let first =
            wait_for("a notification", async || own.notifications.try_recv().map_err(|error| error.to_string())).await;
        assert_shows_only(&first.to_string(), own, other);
        let stored = async || {
            let stored = service.accounts.problems(own.tenant.token.tenant).await.expect("the database works");
            stored.filter(|stored| stored.contains("-paused")).ok_or_else(String::new)
        };
        assert_shows_only(&wait_for("the stored problem", stored).await, own, other);
    }
    // Each tenant has one problem, and a message to a wrong path ends the receiver.
    for twin in [one, two] {
        assert_eq!(twin.notifications.try_recv(), Err(TryRecvError::Empty));
    }
}

/// A member of one tenant cannot sign in to the other. Removing a member from one tenant has no effect on the other.
async fn check_members(service: &Service, twins @ [own, other]: &[Twin; 2]) {
    let statuses = async |person: &str| {
        [
            service.sign_in(&own.tenant.name, person).await.status,
            service.sign_in(&other.tenant.name, person).await.status,
        ]
    };
    assert_eq!(statuses(&own.own_member()).await, [200, 403]);
    service.tenant_command(&["member", "remove", &own.tenant.name, &format!("{COMMON_MEMBER}@example.org")]).await;
    let status_of_member = async |asker| {
        let attempt = Attempt { credentials: Credentials::OfMember, ..Attempt::honest(asker, "/api/problems") };
        attempt.check(&mut service.client(), twins).await.status
    };
    let is_removed = async || Some(status_of_member(0).await).filter(|status| *status == 401).ok_or_else(String::new);
    wait_for("the end of the sign-in", is_removed).await;
    assert_eq!((status_of_member(1).await, statuses(COMMON_MEMBER).await), (200, [403, 200]));
}

#[tokio::test]
async fn each_route_shows_only_the_own_tenant() {
    let (service, twins) = start().await;
    let mut client = service.client();
    let routes = routes::all();
    assert!(routes::WITH_MARKERS.iter().all(|route| routes.contains(route)), "{routes:?}");
    for (route, transport, asker) in combinations(&routes, &TRANSPORTS) {
        let honest = Attempt { transport, ..Attempt::honest(asker, route) };
        let response = honest.check(&mut client, &twins).await;
        // Without an upgrade, this route stands for a node that does not exist.
        let is_no_socket = route.ends_with("/ws") && transport != Transport::WebSocket;
        if routes::WITH_MARKERS.contains(&route) && !is_no_socket {
            let status = response.status;
            let body = response.body;
            assert!(body.contains(&twins[asker].marker()), "{honest:?} shows no marker: {status} {body:.600}");
        }
    }
    for (route, kind, asker) in combinations(&routes, &ViewKind::ALL).filter(|(route, ..)| route.contains("{t}")) {
        Attempt { kind, ..Attempt::honest(asker, route) }.check(&mut client, &twins).await;
    }
    for (route, method, asker) in combinations(&routes, &[Method::HEAD, Method::POST, Method::DELETE]) {
        Attempt { method, ..Attempt::honest(asker, route) }.check(&mut client, &twins).await;
    }
}

/// Numbers, such as those of `/metrics`, contain no markers. So strangers must get no data at all.
#[tokio::test]
async fn only_the_page_is_available_without_an_invitation_of_the_tenant() {
    let (service, twins) = start().await;
    let mut client = service.client();
    let routes: Vec<_> = routes::all().into_iter().filter(|route| *route != "/").collect();
    for (route, credentials, asker) in
        combinations(&routes, &[Credentials::None, Credentials::OfScript, Credentials::OfMember])
    {
        for (method, transport) in
            [(Method::GET, Transport::Plain), (Method::GET, Transport::WebSocket), (Method::POST, Transport::Plain)]
        {
            let attempt = Attempt { method, transport, credentials, target: OTHER, ..Attempt::honest(asker, route) };
            let response = attempt.check(&mut client, &twins).await;
            let shows_no_login = route == "/api/login" && response.json().is_ok_and(|login| login["role"].is_null());
            assert!(
                response.status >= 400 || shows_no_login,
                "{attempt:?}: {} {:.600}",
                response.status,
                response.body
            );
        }
    }
}

#[tokio::test]
async fn one_connection_can_alternate_between_tenants_whatever_their_etags() {
    let (service, twins) = start().await;
    let mut client = service.client();
    for route in routes::WITH_MARKERS.into_iter().filter(|route| !route.ends_with("/ws") && *route != "/api/live") {
        let mut etag_of_other = "\"none\"".to_owned();
        for (own, other) in [(0, 1), (1, 0), (0, 1)].map(|(own, other)| (&twins[own], &twins[other])) {
            let request = own.tenant.get(&routes::path(route, ViewKind::Containers, own.first_peer()));
            let response = client.send(request.header("if-none-match", etag_of_other)).await;
            assert_shows_only(&response.body, own, other);
            etag_of_other = response.header("etag").to_owned();
        }
    }
    assert_eq!(client.connections, 1);
}

#[tokio::test]
async fn a_search_finds_only_nodes_of_the_own_tenant() {
    let (service, [own, other]) = start().await;
    let mut client = service.client();
    // The other tenant searches first, so that a shared cache would contain its result.
    for (asker, is_found) in [(&other, true), (&own, false)] {
        let response = client.send(asker.tenant.get(&format!("/api/search/containers?q=m{}", other.marker()))).await;
        assert_eq!((response.status, response.body.contains("<container>")), (200, is_found), "{}", response.body);
    }
}

#[tokio::test]
async fn streams_carry_only_the_changes_of_the_own_tenant() {
    let (service, twins) = start().await;
    let mut streams = Vec::new();
    for (own, other) in [(&twins[0], &twins[1]), (&twins[1], &twins[0])] {
        let [live, old] = ["/api/live", "/api/topology/containers/ws"];
        let get = |path| own.tenant.get(path);
        for request in [get(live), compressed(get(live)), websocket(get(live)), websocket(get(old))] {
            let mut stream = service.client().send(request).await.into_stream().expect("a stream");
            assert_shows_only(&in_time("the snapshot", stream.next()).await.expect("a snapshot"), own, other);
            streams.push((stream, own, other));
        }
    }
    // Each tenant changes twice, so each stream is read past a change of the other tenant.
    for (round, container) in twins::containers().take(2).enumerate() {
        let name = |twin: &Twin| format!("renamed-{round}-{}", twin.marker());
        for twin in &twins {
            let renamed = Container { name: name(twin), ..container.clone() };
            twin.hosts[0].publish(vec![FactChange::put(Fact::Container(renamed))]).await;
        }
        for (stream, own, other) in &mut streams {
            let mut message = String::new();
            while !message.contains(&name(own)) {
                message = in_time("the change", stream.next()).await.expect("the stream stays open");
                assert!(!message.contains(&other.marker()), "{message}");
            }
        }
    }
}

#[tokio::test]
async fn a_stream_cannot_be_continued_from_a_position_of_the_other_tenant() {
    let (service, [own, other]) = start().await;
    let first_message = async |request| {
        let mut stream = service.client().send(websocket(request)).await.into_stream().expect("a stream");
        (in_time("the snapshot", stream.next()).await.expect("a snapshot"), stream)
    };
    let (snapshot, _open) = first_message(other.tenant.get("/api/live")).await;
    let snapshot: Value = serde_json::from_str(&snapshot).expect("JSON");
    let position = snapshot["position"].as_str().expect("a position");
    let (message, _) = first_message(own.tenant.get(&format!("/api/live?since={position}"))).await;
    assert_shows_only(&message, &own, &other);
}

#[tokio::test]
async fn circuits_reach_only_hosts_of_the_own_tenant() {
    let (_service, [own, mut other]) = start().await;
    let key = Keypair::generate_ed25519();
    let only_of_other = peer_id(&key);
    other.add_host(key, SyntheticHost::new(2, 3));
    other.hosts[2].connected().await;
    let viewer_key = Keypair::generate_ed25519();
    let viewers = [&own, &other].map(|twin| {
        gossip_net::service::start_uplink(twin.tenant.uplink(viewer_key.clone(), UplinkRole::Viewer)).expect("valid")
    });

    let reachable =
        [(0, own.first_peer(), &own, &other), (1, own.first_peer(), &other, &own), (1, only_of_other, &other, &own)];
    for (viewer, peer, own, other) in reachable {
        let open = async || viewers[viewer].opener.open(peer).await.map_err(|error| error.to_string());
        let circuit = wait_for("a circuit to a host of the tenant", open).await;
        assert_shows_only(&get_over(circuit, "/api").await.body, own, other);
    }

    assert!(viewers[0].opener.open(only_of_other).await.is_err(), "a circuit to a host of the other tenant");
}

#[tokio::test]
async fn metrics_come_from_the_host_of_the_own_tenant() {
    let (service, twins) = start().await;
    for asker in [0, 1] {
        let details = Attempt { kind: ViewKind::Hosts, ..Attempt::honest(asker, "/api/topology/{t}/{*id}") };
        let has_metrics = async || {
            let body = details.check(&mut service.client(), &twins).await.body;
            if body.contains(&twins[asker].marker_in_metrics()) { Ok(()) } else { Err(body) }
        };
        wait_for("the metrics of the host", has_metrics).await;
    }
}

/// Each route with each value, for both tenants in turn.
fn combinations<'a, T: Clone>(
    routes: &'a [&'static str],
    values: &'a [T],
) -> impl Iterator<Item = (&'static str, T, usize)> + 'a {
    let of_route = move |route| values.iter().flat_map(move |value| [0, 1].map(|asker| (route, value.clone(), asker)));
    routes.iter().copied().flat_map(of_route)
}

#[track_caller]
fn assert_shows_only(text: &str, own: &Twin, other: &Twin) {
    assert!(text.contains(&own.marker()), "the own marker is missing: {text:.600}");
    for secret in other.secrets() {
        assert!(!text.contains(&secret), "{secret} belongs to the other tenant: {text:.600}");
    }
}
