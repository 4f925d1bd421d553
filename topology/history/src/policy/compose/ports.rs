//! Finds the published ports that no other machine and no container has used.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use topology::model::fact::{Container, Protocol};

use super::{Advice, ObservedHost};
use crate::policy::text::described;
use crate::relations::{End, PublishedUse, SeenRelation};

/// The addresses of the host at which each port of a container is published.
type Bindings = BTreeMap<(u16, Protocol), BTreeSet<SocketAddr>>;

/// Compose can only replace the whole list of ports. So the advice repeats the ports that stay.
pub(super) fn advise(host: &ObservedHost<'_>, end: &End, advice: &mut Advice) {
    let mut bindings = bindings_of(host.workloads.0[end].first());
    let mut evidence = Vec::new();
    let mut unpublished = Vec::new();
    for (&(port, protocol), at) in bindings.iter_mut().filter(|(_, at)| at.iter().any(|at| !at.ip().is_loopback())) {
        let name = format!("{port}/{}", protocol.as_str());
        let clients = clients(host, end, (port, protocol), at);
        if clients.iter().any(|seen| PublishedUse::of(seen) == PublishedUse::Network) {
            continue;
        }
        if let Some(why) = doubt(host, end, (port, protocol)) {
            advice.doubts.push(format!("the published port {name}: {why}"));
            continue;
        }
        let who = if clients.is_empty() { "Nobody has" } else { "Only this host has" };
        let period = host.evidence.period();
        evidence.push(format!("{who} used the published port {name} {period}."));
        evidence.extend(clients.iter().map(|seen| format!("  {}", described(seen, &end.host))));
        *at = on_loopback(at, &clients);
        unpublished.extend(at.is_empty().then(|| format!("\"{name}\"")));
    }
    if evidence.is_empty() {
        return;
    }
    let text = &mut advice.settings;
    evidence.iter().for_each(|line| text.comment("    ", line));
    let entries: Vec<String> = bindings.iter().flat_map(|(port, at)| entries(*port, at)).collect();
    text.line(&format!("    ports: !override [{}]", entries.join(", ")));
    if !unpublished.is_empty() {
        // A published port is also exposed, and proxies such as Traefik find their servers by exposed ports.
        text.line(&format!("    expose: [{}]", unpublished.join(", ")));
    }
}

fn bindings_of(container: &Container) -> Bindings {
    let mut bindings = Bindings::new();
    for port in &container.ports {
        if let Some(at) = port.published {
            bindings.entry((port.container_port, port.protocol)).or_default().insert(at);
        }
    }
    bindings
}

/// The relations that can have used a published port.
fn clients<'a>(
    host: &ObservedHost<'a>,
    end: &End,
    (port, protocol): (u16, Protocol),
    at: &BTreeSet<SocketAddr>,
) -> Vec<&'a SeenRelation> {
    // A relation with many ports has port 0. If the translation was not seen, it has the port of the host.
    let has_port = |number| number == port || number == 0 || at.iter().any(|at| at.port() == number);
    let is_client = |seen: &&SeenRelation| {
        seen.key.protocol == protocol
            && has_port(seen.key.port)
            && host.owner(&seen.key.server) == Some(end)
            && PublishedUse::of(seen) != PublishedUse::None
    };
    host.relations_of(end).iter().copied().filter(is_client).collect()
}

/// Why a port without known clients in the network can be needed.
fn doubt(host: &ObservedHost<'_>, end: &End, (port, protocol): (u16, Protocol)) -> Option<String> {
    let workload = &host.workloads.0[end];
    let first = workload.first();
    let why = match PublishedUse::doubt(first, protocol, port) {
        Some(why) => why,
        None if first.omitted.ports > 0 => "scope does not know all of its ports",
        None if first.network_settings.as_ref().is_some_and(|settings| settings.has_dynamic_port) => {
            "the daemon chooses a port of the host, and a new list of ports would fix it"
        }
        None if workload.running().any(|replica| replica.ports != first.ports) => "its replicas have different ports",
        None => return host.late_start(end),
    };
    Some(why.to_owned())
}

/// The part of `at` that is on the loopback interface, or that `clients` have used there.
fn on_loopback(at: &BTreeSet<SocketAddr>, clients: &[&SeenRelation]) -> BTreeSet<SocketAddr> {
    let mut used: BTreeSet<IpAddr> =
        clients.iter().flat_map(|seen| &seen.addresses).map(IpAddr::to_canonical).collect();
    used.extend((!used.is_empty()).then_some(IpAddr::from(Ipv4Addr::LOCALHOST)));
    let narrowed = at.iter().filter(|at| at.ip().is_unspecified());
    let narrowed = narrowed.flat_map(|at| used.iter().map(|address| SocketAddr::new(*address, at.port())));
    at.iter().copied().filter(|at| at.ip().is_loopback()).chain(narrowed).collect()
}

/// The short syntax of Compose. An entry without an address stands for all addresses of IPv4 and IPv6.
fn entries((port, protocol): (u16, Protocol), at: &BTreeSet<SocketAddr>) -> Vec<String> {
    let is_on_all = |one: &SocketAddr| {
        let all: [IpAddr; 2] = [Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
        all.into_iter().all(|address| at.contains(&SocketAddr::new(address, one.port())))
    };
    let outside: BTreeSet<String> =
        at.iter().map(|one| if is_on_all(one) { one.port().to_string() } else { one.to_string() }).collect();
    outside.into_iter().map(|outside| format!("\"{outside}:{port}/{}\"", protocol.as_str())).collect()
}
