//! Finds the sites in the labels for Traefik, Caddy and nginx-proxy.
//!
//! Anybody who builds an image writes its labels. So they count only while their container runs, choose only a port for visitors, and
//! cause no request that another container could get without having asked for it.

use std::collections::{BTreeMap, BTreeSet};

use topology::describe::proxy_urls::{self, ProxyUrl};
use topology::model::fact::{Container, ContainerState, NotChecked, SiteSource, SymptomEndpoint};
use topology::model::graph::HostGraph;
use topology::model::workload::programs::program_name;

use super::candidates::{self, Candidate, Choices, Preference};
use super::{Route, Target, has_started, speaks_for_itself};
use crate::listeners::ReachableListener;

/// Maximum number of routes of a target.
const ROUTES_MAX: usize = 4;

const HTTPS_PORTS: [u16; 2] = [443, 8443];
const HTTP_PORTS: [u16; 2] = [80, 8000];

#[derive(Default)]
pub(super) struct Labels<'a> {
    /// The routes of running containers, by their host name. Proxies ignore the port in the header `Host`.
    by_host: BTreeMap<String, Vec<Candidate<'a>>>,
    /// The names of the proxies of these containers.
    pub(super) proxies: BTreeSet<String>,
    /// The name of the proxy and the host name, for each route of a container that has exited.
    ended: BTreeSet<(String, String)>,
}

impl<'a> Labels<'a> {
    pub(super) fn of(
        graph: &HostGraph,
        listeners: &[ReachableListener<'_>],
        choices: &'a Choices,
        containers: impl Iterator<Item = &'a Container>,
    ) -> Self {
        let mut containers = Vec::from_iter(containers);
        // A new container takes no site from an older one with the same route.
        containers.sort_by_key(|container| container.created_at);
        let mut labels = Self::default();
        for container in containers {
            for (program, url) in proxy_urls::with_proxies(container) {
                let listeners = proxy_listeners(listeners, program, &url);
                let proxies = listeners.iter().map(|reachable| reachable.server.name.clone());
                let host = host_and_path(&url.authority).0.to_owned();
                if speaks_for_itself(container) {
                    labels.proxies.extend(proxies);
                    labels.by_host.entry(host).or_default().push(Candidate {
                        routes: routes_through(&listeners, &url),
                        preference: Preference::of_container(container).or_chosen(&url, choices),
                        url,
                        is_ready: has_started(container),
                        source: SiteSource::Label,
                        workload: SymptomEndpoint::of_container(graph, container),
                    });
                } else if matches!(container.state, ContainerState::Exited(_)) {
                    labels.ended.extend(proxies.map(|proxy| (proxy, host.clone())));
                }
            }
        }
        labels
    }

    pub(super) fn targets(&self) -> BTreeMap<String, Target> {
        let mut targets = candidates::targets(self.by_host.values().flatten());
        for (place, target) in &mut targets {
            if target.routes.as_ref().is_ok_and(|routes| self.reaches_another(place, &target.workload, routes)) {
                target.routes = Err(NotChecked::SharedRoute);
            }
        }
        targets
    }

    /// Whether the proxy can pass a check of `workload` to another one, which has not asked for it.
    ///
    /// A proxy takes the longest route that matches. Beside one that matches for certain, those for a method or a header do not count.
    pub(super) fn reaches_another(&self, place: &str, workload: &SymptomEndpoint, routes: &[Route]) -> bool {
        let (host, path) = host_and_path(place);
        let has_same_proxy = |other: &&Candidate<'_>| {
            other.routes.iter().flatten().any(|theirs| routes.iter().any(|ours| ours.address == theirs.address))
        };
        let others = self.by_host.get(host).into_iter().flatten().filter(has_same_proxy);
        let matching = others.filter(|other| other.url.may_match(path));
        let priority = |other: &Candidate<'_>| (other.url.path.len(), other.url.always_matches(path));
        let best_certain = matching.clone().map(priority).filter(|(_, is_certain)| *is_certain).max();
        let mut receivers = matching.filter(|other| Some(priority(other)) >= best_certain);
        receivers.any(|other| other.workload.name != workload.name && !other.preference.allows(path))
    }

    /// Whether a proxy has the certificate for a place because of a container that has exited.
    pub(super) fn has_ended(&self, proxy: &SymptomEndpoint, place: &str) -> bool {
        self.ended.contains(&(proxy.name.clone(), host_and_path(place).0.to_owned()))
    }
}

/// Splits a URL without its scheme, and leaves out its port.
fn host_and_path(place: &str) -> (&str, &str) {
    let (authority, path) = place.split_at(place.find('/').unwrap_or(place.len()));
    (authority.split(':').next().unwrap_or_default(), path)
}

/// The listeners of the proxies with this program.
fn proxy_listeners<'a>(
    listeners: &'a [ReachableListener<'a>],
    program: &str,
    url: &ProxyUrl,
) -> Vec<&'a ReachableListener<'a>> {
    // Many applications contain nginx or Caddy, but only the proxy has a port on the host or the name in its image.
    let is_proxy = |reachable: &&ReachableListener<'_>| {
        let is_in_image = |it: &Container| ["proxy", "traefik"].iter().any(|word| it.image.contains(word));
        program_name(reachable.process) == program
            && (reachable.on_host.is_some() || reachable.container.is_some_and(is_in_image))
    };
    let mut listeners = Vec::from_iter(listeners.iter().filter(is_proxy));
    // Any user can start a program with this name, but not on the ports of the web.
    let on_web_ports = listeners.iter().filter(|it| it.on_host.is_some_and(|at| [url.port, 443].contains(&at.port())));
    let trusted = Vec::from_iter(on_web_ports.map(|reachable| &reachable.server));
    listeners.retain(|reachable| trusted.is_empty() || trusted.contains(&&reachable.server));
    listeners
}

/// The routes to a URL through the listeners of its proxies. HTTPS is first, because a proxy can add TLS without a label.
///
/// A label can name any port, also that of an admin API. So only the ports for visitors count: those that other machines reach, and the
/// web ports of a container that does not publish them, as behind a tunnel.
fn routes_through(listeners: &[&ReachableListener<'_>], url: &ProxyUrl) -> Result<Vec<Route>, NotChecked> {
    let is_for_visitors = |reachable: &ReachableListener<'_>| {
        reachable.is_public()
            || (reachable.on_host.is_none() && reachable.has_port(&[HTTPS_PORTS, HTTP_PORTS].concat()))
    };
    let on = |ports: &[u16], is_https: bool| {
        let with_port = listeners.iter().filter(|reachable| reachable.has_port(ports));
        Vec::from_iter(with_port.map(|reachable| (*reachable, is_https)))
    };
    let mut chosen = match url.port {
        443 => on(&HTTPS_PORTS, true),
        80 => [on(&HTTPS_PORTS, true), on(&HTTP_PORTS, false)].concat(),
        port => on(&[port], url.is_https),
    };
    if chosen.is_empty() {
        let public = listeners.iter().filter(|reachable| reachable.is_public());
        chosen.extend(public.map(|reachable| (*reachable, url.is_https)));
    }
    if chosen.is_empty() {
        return Err(NotChecked::UnknownProxy);
    }
    let allowed = chosen.into_iter().filter(|(reachable, _)| is_for_visitors(reachable)).take(ROUTES_MAX);
    let routes = Vec::from_iter(allowed.map(|(reachable, is_https)| Route::to(reachable, is_https)));
    if routes.is_empty() { Err(NotChecked::PrivatePort) } else { Ok(routes) }
}
