//! All routes of a peer. They are read from the source of the web server, so the tests cannot miss a new one.

use std::collections::BTreeSet;
use std::fs;
use std::sync::LazyLock;

use gossip::PeerId;
use topology::ViewKind;
use walkdir::WalkDir;

use super::twins::containers;

/// The text of all files of the web server that add routes.
static ROUTER: LazyLock<String> = LazyLock::new(|| {
    let files = WalkDir::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../ui/src"))
        .into_iter()
        .map(|entry| entry.expect("a readable folder"));
    files
        .filter_map(|file| fs::read_to_string(file.path()).ok())
        .filter(|text| text.contains(".route(") || text.contains("utoipa::path"))
        .collect()
});

/// The routes whose responses to `GET` contain markers. They prove that the tests can see markers.
pub(super) const WITH_MARKERS: [&str; 10] = [
    "/api/topology/{t}",
    "/api/topology/{t}/ws",
    "/api/topology/{t}/{*id}",
    "/api/edge/{source}/{target}",
    "/api/search/{t}/fields",
    "/api/report",
    "/api/probes",
    "/api/peers",
    "/api/problems",
    "/api/live",
];

/// The paths of all routes, with placeholders. Each text in the source that starts with a slash counts as one.
pub(super) fn all() -> Vec<&'static str> {
    let texts = ROUTER.match_indices("\"/").filter_map(|(start, _)| ROUTER[start + 1..].split('"').next());
    texts.collect::<BTreeSet<_>>().into_iter().collect()
}

/// Replaces the placeholders of a route by things that both tenants have.
pub(super) fn path(route: &str, kind: ViewKind, host: PeerId) -> String {
    let ids: Vec<_> = containers().map(|container| container.id.to_string()).collect();
    let node = |id: &str| format!("{id}%3B%3Ccontainer%3E");
    let value = |part: &str| match part {
        "{t}" => kind.id().to_owned(),
        "{host}" => host.to_string(),
        "{id}" => ids[0].clone(),
        "{*id}" if kind == ViewKind::Hosts => format!("{host}%3B%3Chost%3E"),
        "{*id}" | "{target}" => node(&ids[0]),
        // The first process of this container has a flow to the first container.
        "{source}" => node(&ids[2]),
        "{object}" => "one:Deployment:shop:web".to_owned(),
        "{pid}" | "{quote}" => "100".to_owned(),
        "{change}" => "stop".to_owned(),
        "{*path}" => "unknown".to_owned(),
        _ if part.starts_with('{') => panic!("{route} has the new placeholder {part}; give it a value here"),
        _ => part.to_owned(),
    };
    let path = route.split('/').map(value).collect::<Vec<_>>().join("/");
    match route {
        "/api/live" => format!("{path}?topology={}", kind.id()),
        "/api/problems" => format!("{path}?since=1d"),
        "/api/screen" => format!("{path}?hosts={host}"),
        _ => path,
    }
}
