//! The requests that labels can cause, and those that they cannot.

use NotChecked::{InvalidLabel, LimitedRoute, NoUrl, PathOutsideRoute, PrivatePort, SharedRoute, Sleeps, UnknownProxy};

use super::*;

const RULE: &str = "traefik.http.routers.a.rule";
const SHOP: &str = "Host(`shop.test`)";
const HOOK: &str = "Host(`shop.test`) && Path(`/hooks/deploy`)";
const API: &str = "Host(`shop.test`) && PathPrefix(`/api`)";

fn labelled(name: &str, labels: &[(&str, &str)]) -> Container {
    let labels = labels.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
    Container { labels, ..container(name) }
}

/// An empty `check` stands for no such label.
fn routed(name: &str, rule: &str, check: &str) -> Container {
    let labels = [(RULE, rule), (Site::LABEL, check)];
    labelled(name, if check.is_empty() { &labels[..1] } else { &labels })
}

fn ended(container: Container, cause: ExitCause) -> Fact {
    let last_exit = Some(ContainerExit { at: Timestamp(1), code: 137, cause });
    Fact::Container(Container { state: ContainerState::Exited(137), last_exit, ..container })
}

fn at_traefik(path: &str) -> String {
    format!("https://shop.test{path} at 10.0.0.1:443")
}

#[test]
fn a_site_is_called_only_at_its_root_or_at_a_named_path_and_otherwise_says_why() {
    let cases = [
        (SHOP, "", Ok("/")),
        (SHOP, "/health", Ok("/health")),
        (API, "/api/health", Ok("/api/health")),
        (HOOK, "/hooks/deploy", Ok("/hooks/deploy")),
        (HOOK, "", Err(("http://shop.test/hooks/deploy", LimitedRoute))),
        (HOOK, "true", Err(("http://shop.test/hooks/deploy", LimitedRoute))),
        (API, "", Err(("http://shop.test/api", LimitedRoute))),
        ("Host(`shop.test`) && Method(`POST`)", "", Err(("http://shop.test", LimitedRoute))),
        (API, "/admin/reset", Err(("http://shop.test/api", PathOutsideRoute))),
        (HOOK, "/hooks/deploy/all", Err(("http://shop.test/hooks/deploy", PathOutsideRoute))),
        (API, "/api/../admin/reset", Err(("http://shop.test/api", InvalidLabel))),
        (SHOP, "/health?full=1", Err(("http://shop.test", InvalidLabel))),
    ];
    for (rule, check, want) in cases {
        let mut world = World::with(routed("shop", rule, check));
        assert_eq!(world.requests(), Vec::from_iter(want.map(at_traefik)), "{rule} with {check}");
        assert_eq!(world.not_checked(), Vec::from_iter(want.err()), "{rule} with {check}");
    }
}

#[test]
fn a_request_that_could_reach_another_container_needs_its_consent() {
    // Columns: the label of the shop; the rule and the label of another container; the paths that are called.
    let cases: [(_, _, _, &[&str]); 10] = [
        ("/hooks/deploy", HOOK, "", &[]),
        ("", SHOP, "/admin/reset", &["/"]),
        ("", "Host(`shop.test:1`)", "/admin/reset", &["/"]),
        ("", "Host(`shop.test`) && Path(`/admin/reset`) && Method(`POST`)", "/admin/reset", &["/"]),
        ("", "Host(`shop.test`) && PathPrefix(`/adm`)", "/admin/reset", &["/"]),
        ("", SHOP, "false", &[]),
        ("", "Host(`shop.test`) && Path(`/`)", "false", &[]),
        ("", API, "false", &["/"]),
        ("", API, "/api/health", &["/", "/api/health"]),
        ("/health", "Host(`shop.test`) && Method(`POST`)", "false", &["/health"]),
    ];
    for (own, rule, check, want) in cases {
        let mut world = World::with(routed("shop", SHOP, own));
        world.put(Fact::Container(routed("other", rule, check)));
        assert_eq!(world.requests(), Vec::from_iter(want.iter().map(|path| at_traefik(path))), "{rule} with {check}");
        assert!(!want.is_empty() || world.not_checked().iter().any(|(_, reason)| *reason == SharedRoute));
    }
}

#[test]
fn status_404_is_up_only_at_the_root_of_a_container_that_runs() {
    let mut mistyped = World::with(routed("shop", SHOP, "/helth"));
    mistyped.run(200, 404);
    let mut crashed = World::usually(404);
    crashed.put(ended(application("shop"), ExitCause::OutOfMemory));
    crashed.run(200, 404);
    assert_eq!([mistyped.state(), crashed.state()], [Down, Down]);
}

#[test]
fn the_path_of_a_crashed_container_is_down_and_does_not_go_to_another_one() {
    let mut world = World::with(routed("shop", SHOP, ""));
    world.put(Fact::Container(routed("api", API, "/api/health")));
    world.requests();
    world.put(ended(routed("api", API, "/api/health"), ExitCause::OutOfMemory));
    assert_eq!(world.requests(), [at_traefik("/")]);
    let states = Vec::from_iter(world.checker.sites().map(|site| (site.state, site.failure)));
    assert_eq!(states, [(Up, None), (Down, Some(CheckFailure::NoRoute))]);
}

#[test]
fn a_container_that_does_not_run_changes_no_other_site() {
    let others = [
        routed("old", SHOP, "false"),
        routed("old", SHOP, "/admin/reset"),
        labelled("old", &[(RULE, SHOP), ("sablier.enable", "true")]),
        labelled("old", &[("VIRTUAL_HOST", "shop.test")]),
    ];
    for other in others {
        for mut world in [World::with(application("shop")), World::with_nginx("10.0.0.1")] {
            world.requests();
            let before = world.site().clone();
            world.put(ended(other.clone(), ExitCause::Killed));
            assert_eq!(world.requests(), [at_traefik("/")], "{:?}", other.labels);
            assert_eq!(Vec::from_iter(world.checker.sites()), [&before], "{:?}", other.labels);
        }
    }
}

#[test]
fn the_labels_for_another_proxy_do_not_end_a_check() {
    let mut world = World::with(application("shop"));
    world.put(Fact::Container(labelled("other", &[("VIRTUAL_HOST", "shop.test"), (Site::LABEL, "false")])));
    assert_eq!(world.requests(), [at_traefik("/")]);
}

#[test]
fn the_certificate_of_a_container_without_checks_is_no_site_after_its_stop() {
    let mut world = World::with_nginx("10.0.0.1");
    let shop = labelled("shop", &[("VIRTUAL_HOST", "shop.test"), (Site::LABEL, "false")]);
    for fact in [Fact::Container(shop.clone()), ended(shop, ExitCause::Requested)] {
        world.put(fact);
        assert_eq!(world.requests(), [""; 0]);
    }
}

#[test]
fn a_site_keeps_its_uptime_while_it_is_not_checked() {
    let mut world = World::usually(200);
    let periods = |world: &World| world.checker.results()[&world.site().key()].periods.len();
    world.put(Fact::Container(routed("shop", SHOP, "/health?full=1")));
    assert_eq!((world.requests().len(), periods(&world)), (0, 1));
    world.put(Fact::Container(application("shop")));
    assert_eq!((world.requests().len(), periods(&world), world.not_checked().len()), (1, 2, 0));
}

#[test]
fn the_sites_of_a_web_server_are_not_called_while_a_sleep_manager_runs() {
    let mut world = World::with_nginx("10.0.0.1");
    world.put(Fact::Container(Container { image: "sablierapp/sablier".to_owned(), ..container("manager") }));
    assert_eq!((world.requests().len(), world.not_checked()), (0, vec![("https://shop.test", Sleeps)]));
}

#[test]
fn a_label_cannot_choose_a_port_that_visitors_do_not_reach() {
    let admin = || labelled("hostile", &[("caddy", "http://localhost:2019"), (Site::LABEL, "/config/")]);
    let mut on_host = World::empty();
    on_host.listen("caddy", Netns(1), "0.0.0.0", 80);
    on_host.listen("caddy", Netns(1), "127.0.0.1", 2019);

    let mut in_container = World::empty();
    let networks = [("a".to_owned(), vec![[172, 17, 0, 2].into()])].into();
    in_container.put(Fact::Container(Container {
        networks,
        image: "caddy-docker-proxy".to_owned(),
        ..container("caddy")
    }));
    in_container.listen("caddy", Netns(2), "0.0.0.0", 80);
    in_container.listen("caddy", Netns(2), "0.0.0.0", 2019);

    for (mut world, proxy) in [(on_host, "10.0.0.1:80"), (in_container, "172.17.0.2:80")] {
        world.put(Fact::Container(admin()));
        world.put(Fact::Container(labelled("shop", &[("caddy", "http://shop.test")])));
        assert_eq!(world.requests(), [format!("http://shop.test/ at {proxy}")]);
        assert_eq!(world.not_checked(), [("http://localhost:2019/config/", PrivatePort)]);
    }
}

#[test]
fn a_label_without_a_known_proxy_is_listed_with_the_reason() {
    let mut world = World::empty();
    world.put(Fact::Container(application("shop")));
    world.put(Fact::Container(labelled("wiki", &[(Site::LABEL, "/health")])));
    assert_eq!(world.requests(), [""; 0]);
    assert_eq!(world.not_checked(), [("alpha/wiki", NoUrl), ("http://shop.test", UnknownProxy)]);

    world.put(ended(application("shop"), ExitCause::Requested));
    world.run(1, 200);
    assert_eq!(world.not_checked(), [("alpha/wiki", NoUrl)]);
}

#[test]
fn a_site_whose_proxy_has_died_is_down() {
    let mut world = World::usually(200);
    world.writer.apply(&own(), [FactChange::Remove(topology::FactKey::Process(process_in(Netns(2))))]);
    world.run_with(120, |_| Outcome { failure: Some(CheckFailure::Refused), ..Outcome::default() });
    assert_eq!((world.state(), world.site().not_checked), (Down, None));
}

#[test]
fn sites_that_are_only_listed_make_room_for_one_that_can_be_checked() {
    let mut world = World::with(container("db"));
    for number in 0..Site::PER_HOST_MAX {
        world.put(Fact::Container(routed(&format!("hook{number}"), &format!("{SHOP} && Path(`/{number}`)"), "")));
    }
    world.run(1, 200);
    world.put(Fact::Container(application("wiki")));
    assert_eq!(world.run(70, 200).first().map(String::as_str), Some("https://wiki.test/ at 10.0.0.1:443"));
    assert!(world.checker.is_full());
}
