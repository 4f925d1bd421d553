//! Servers whose clients are all outside the cluster.

use std::net::Ipv4Addr;

use topology::FactKey;
use topology::model::fact::{ContainerExit, ContainerState, Direction, ExitCause};
use topology::model::graph::FactChange;
use topology::model::signal::Signal;

use crate::shop::{API, Incident, PAYMENT, PAYMENT_AT, Service, Shop};

/// It publishes port 80, like every container of its host.
const FRONT: Service = Service("b", "front", 8);

const CUSTOMER: &str = "10.9.0.1";
const STRANGER: &str = "198.51.100.7";

/// The shop, in which `front` has taken the port of `payment`, and has had these clients for some seconds.
fn shop_with_clients(clients: &[&str]) -> Shop {
    let mut shop = Shop::new();
    shop.change(PAYMENT, |payment| payment.ports.clear());
    shop.close(API, PAYMENT_AT);
    shop.add(FRONT);
    clients.iter().for_each(|client| shop.open(FRONT, Direction::Incoming, &format!("{client}:80")));
    shop.pass(10);
    for client in clients {
        let flow = FRONT.flow(Direction::Incoming, &format!("{client}:80"));
        shop.apply("b", FactChange::Remove(FactKey::Flow(flow)));
    }
    shop
}

fn stop(shop: &mut Shop) {
    shop.exit(FRONT, 0, ExitCause::Requested);
}

/// Refuses a client once in each period, for two minutes.
fn refuse(shop: &mut Shop, client: &str, period_seconds: u64) {
    for _ in 0..120 / period_seconds {
        shop.signals =
            vec![("b", Signal::Refused { server: PAYMENT_AT.parse().unwrap(), client: client.parse().unwrap() })];
        shop.pass(2);
        shop.signals.clear();
        shop.pass(period_seconds - 2);
    }
}

#[test]
fn a_closed_port_is_an_outage_if_it_refuses_three_visits() {
    type Case<'a> = (&'a [&'a str], Incident, &'a str, u64, &'a [&'a str]);
    let public = ["203.0.113.1", "203.0.113.2"];
    let close_listener: Incident = |shop| {
        shop.apply("b", FactChange::Remove(FactKey::Listener(FRONT.listener(Ipv4Addr::UNSPECIFIED).key)));
    };
    // Columns: the earlier clients, what happens, the refused address, the seconds between its attempts, the problems.
    let cases: [Case<'_>; 8] = [
        (&[CUSTOMER], stop, CUSTOMER, 4, &["Critical front stopped []"]),
        (&[CUSTOMER], close_listener, CUSTOMER, 4, &["Critical front port-closed []"]),
        (&[CUSTOMER], stop, CUSTOMER, 40, &["Critical front stopped []"]),
        (&[CUSTOMER], stop, CUSTOMER, 60, &[]),
        // A scanner, which only a public server cannot tell from a customer.
        (&[CUSTOMER], stop, STRANGER, 4, &[]),
        (&public, stop, STRANGER, 4, &["Critical front stopped []"]),
        (&[], stop, CUSTOMER, 4, &[]),
        (&[CUSTOMER], |_| {}, CUSTOMER, 4, &[]),
    ];
    for (number, (clients, incident, refused, period_seconds, want)) in cases.into_iter().enumerate() {
        let mut shop = shop_with_clients(clients);
        incident(&mut shop);
        refuse(&mut shop, refused, period_seconds);
        assert_eq!(shop.lines(), want, "case {number}");
    }
}

#[test]
fn the_problem_of_a_closed_port_names_its_clients_and_ends_when_the_port_is_open() {
    let mut shop = shop_with_clients(&[CUSTOMER]);
    stop(&mut shop);
    refuse(&mut shop, CUSTOMER, 2);
    assert_eq!(shop.problem().impact, "Clients outside the cluster cannot reach it");
    assert_eq!(Vec::from_iter(shop.detectors["b"].closed_ports()), [80]);

    shop.change(FRONT, |_| {});
    shop.pass(24);
    assert_eq!((shop.lines().len(), shop.detectors["b"].closed_ports().len()), (0, 0));
}

#[test]
fn after_a_crash_the_earlier_use_of_a_port_is_enough() {
    for (clients, want) in [(&[CUSTOMER][..], "Critical front crashed []"), (&[], "Warning front crashed []")] {
        let mut shop = shop_with_clients(clients);
        let at = shop.now.at;
        shop.change(FRONT, |front| {
            // It has not run for long enough to count as a service without its clients.
            front.started_at = Some(at);
            front.state = ContainerState::Exited(139);
            front.last_exit = Some(ContainerExit { at, code: 139, cause: ExitCause::Unknown });
        });
        shop.pass(40);
        assert_eq!(shop.lines(), [want]);
    }
}
