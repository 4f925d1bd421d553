//! Clients and networks that fail while others succeed.

use topology::model::fact::{Fact, Process};

use super::*;

#[test]
fn a_client_is_suspected_if_the_others_succeed() {
    check("errors", &["Critical worker failing-client []"], |shop| shop.call(WORKER, DB_AT, Postgres, fast(4, 4)));
    check("timeouts", &["Critical worker failing-client []"], |shop| {
        shop.call(WORKER, DB_AT, Postgres, fast(0, 0));
        shop.fail(WORKER, [DB_AT; 2], Failure::TimedOut);
    });
    check("all clients fail", &["Critical db failing [api worker]"], |shop| {
        [API, WORKER].into_iter().for_each(|client| shop.call(client, DB_AT, Postgres, fast(4, 4)));
    });
    check("the other client is idle", &["Critical db failing [api worker]"], |shop| {
        shop.call(API, DB_AT, Postgres, fast(0, 0));
        shop.call(WORKER, DB_AT, Postgres, fast(4, 4));
    });
    check("the other client is a member of its cluster", &["Critical db failing [api worker]"], |shop| {
        shop.change(API, |api| api.image = "db:1".to_owned());
        shop.call(WORKER, DB_AT, Postgres, fast(4, 4));
    });
    check("the other client runs another program of the same image", &["Critical worker failing-client []"], |shop| {
        shop.change(API, |api| api.image = "db:1".to_owned());
        let process =
            Process { netns: Some(API.netns()), container: Some(API.container().id), ..Process::new(API.process()) };
        shop.put("a", Fact::Process(Process { name: "python3".into(), ..process }));
        shop.call(WORKER, DB_AT, Postgres, fast(4, 4));
    });
    check("the server fails its health check", &["Critical db failing [api worker]"], |shop| {
        shop.change(DB, |db| db.health = Some(ContainerHealth::Unhealthy));
        shop.call(WORKER, DB_AT, Postgres, fast(4, 4));
    });
    check("only clients outside succeed", &["Critical web failing-client []"], |shop| {
        shop.serve_outside(API, fast(4, 0));
        shop.see_api();
        shop.fail_api();
    });
}

#[test]
fn a_client_whose_errors_are_hidden_proves_only_that_the_server_responds() {
    for (impact, want) in
        [(fast(4, 4), "Critical db failing [api worker]"), (after(4, 2000), "Critical worker failing-client []")]
    {
        let mut shop = Shop::new();
        shop.call(API, DB_AT, Tls, fast(4, 0));
        shop.call(WORKER, DB_AT, Postgres, fast(4, 0));
        shop.pass(80);
        shop.call(WORKER, DB_AT, Postgres, impact);
        shop.pass(60);
        assert_eq!(shop.lines(), [want]);
    }
}

#[test]
fn the_network_is_suspected_if_only_the_clients_on_one_host_fail() {
    const LOCAL: Service = Service("b", "local", 8);
    const PAYMENT_INSIDE: &str = "172.17.2.7:80";
    let mut shop = Shop::new();
    shop.add(LOCAL);
    shop.change(LOCAL, |local| local.ports.clear());
    for (client, to) in [(LOCAL, PAYMENT_INSIDE), (WORKER, PAYMENT_AT)] {
        shop.open(client, Direction::Outgoing, to);
    }
    shop.call(LOCAL, PAYMENT_INSIDE, Http, fast(4, 0));
    shop.pass(80);
    [API, WORKER].into_iter().for_each(|client| shop.fail(client, [PAYMENT_AT; 2], Failure::TimedOut));
    shop.pass(60);
    assert_eq!(shop.lines(), ["Critical the network from a to b network-failed [api worker]"]);
    assert!(texts(&shop.problem().differences).contains(&"shop/payment still serves shop/local"));
}

#[test]
fn the_network_is_the_cause_if_several_servers_of_a_host_get_no_packets() {
    const LEDGER: Service = Service("b", "ledger", 8);
    const LEDGER_AT: &str = "10.0.0.2:81";
    let cases = [
        (Failure::TimedOut, &["Critical the network from a to b network-failed [api worker]"][..]),
        (Failure::Refused, &["Critical ledger refused [worker]", "Critical payment refused [api]"]),
    ];
    for (failure, want) in cases {
        let mut shop = Shop::new();
        shop.add(LEDGER);
        shop.change(LEDGER, |ledger| ledger.ports[0].published = "0.0.0.0:81".parse().ok());
        shop.open(WORKER, Direction::Outgoing, LEDGER_AT);
        shop.pass(40);
        shop.fail(API, [PAYMENT_AT; 2], failure);
        shop.fail(WORKER, [LEDGER_AT; 2], failure);
        shop.pass(60);
        assert_eq!(shop.lines(), want);
    }
}

#[test]
fn a_comparison_needs_the_same_port_and_no_impact_outside() {
    const OTHER_PORT: &str = "172.17.1.4:81";
    let mut shop = busy_shop();
    shop.serve_outside(DB, fast(4, 0));
    shop.pass(80);
    shop.serve_outside(DB, fast(4, 4));
    shop.call(WORKER, DB_AT, Postgres, fast(4, 4));
    shop.pass(60);
    assert_eq!(shop.problem().subject, "shop/db", "customers fail too");

    let mut shop = busy_shop();
    shop.open(ADMIN, Direction::Outgoing, OTHER_PORT);
    shop.pass(80);
    shop.fail(ADMIN, [OTHER_PORT; 2], Failure::Refused);
    shop.pass(60);
    assert_eq!(shop.problem().subject, "shop/db", "the others use another port");
}

#[test]
fn the_network_is_no_suspect_if_a_client_on_the_same_host_succeeds() {
    let mut shop = Shop::new();
    [WORKER, ADMIN].into_iter().for_each(|client| shop.open(client, Direction::Outgoing, PAYMENT_AT));
    shop.call(ADMIN, PAYMENT_AT, Http, fast(4, 0));
    shop.pass(80);
    [API, WORKER].into_iter().for_each(|client| shop.fail(client, [PAYMENT_AT; 2], Failure::TimedOut));
    shop.pass(60);
    assert_eq!(shop.problem().subject, "shop/payment");
}
