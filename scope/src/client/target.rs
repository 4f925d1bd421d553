//! Finds the containers and hosts that people name on the command line.

use anyhow::{Result, bail};
use api::client::LocalPeer;
use api::printable::fitted;
use topology::NodeId;

use crate::client::nodes::{self, Node};
use crate::output::table::indented;

/// Maximum width of a name in a message.
const NAME_COLUMNS_MAX: usize = 64;

/// Maximum number of containers that a message lists.
const LISTED_MAX: usize = 20;

/// Number of characters of a container's ID that people see. Docker shows the same number.
pub(crate) const SHORT_ID_CHARS: usize = 12;

/// A container on one of the hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Container {
    /// The full ID.
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) host: Host,
    /// Name of its pod. Empty if Kubernetes does not run it.
    pub(crate) pod: String,
    /// Number of earlier containers that it replaces in its pod. Kubernetes keeps the last one of them.
    pub(crate) restarts: u64,
    /// The state as text for people, for example `Running`.
    pub(crate) state: String,
}

/// A host of the mesh.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Host {
    /// The peer ID.
    pub(crate) id: String,
    pub(crate) name: String,
}

/// Reads the containers of all hosts.
pub(crate) async fn containers(peer: &LocalPeer) -> Result<Vec<Container>> {
    // Without options, the view contains everything.
    Ok(nodes::read(peer, "containers").await?.iter().filter_map(Container::of).collect())
}

/// Reads all hosts.
pub(crate) async fn hosts(peer: &LocalPeer) -> Result<Vec<Host>> {
    let host = |node: &Node| {
        let NodeId::Host(id) = &node.0.id else { return None };
        let name = node.metadata("host_name");
        Some(Host { id: id.to_string(), name: if name.is_empty() { node.name() } else { name }.to_owned() })
    };
    Ok(nodes::read(peer, "hosts").await?.iter().filter_map(host).collect())
}

/// Finds the container that `wanted` means: `NAME`, `HOST/NAME`, `POD/NAME`, `ID` or `HOST/ID`. The beginning of an ID
/// is enough.
///
/// # Errors
/// If there is no such container, or if there are several. The message then lists them.
pub(crate) fn find_container<'all>(containers: &'all [Container], wanted: &str) -> Result<&'all Container> {
    let (host, name) = wanted.trim_start_matches('/').rsplit_once('/').unwrap_or(("", wanted.trim_start_matches('/')));
    let is_there = |container: &&Container| host.is_empty() || container.host.is_called(host) || container.pod == host;
    let there = || containers.iter().filter(is_there);
    let named: Vec<&Container> = there().filter(|container| container.name == name).collect();
    let is_current = |container: &&Container| !named.iter().any(|other| other.replaces(container));
    let mut found: Vec<&Container> = named.iter().copied().filter(is_current).collect();
    if found.is_empty() && !name.is_empty() {
        found = there().filter(|container| container.id.starts_with(name)).collect();
    }
    match found[..] {
        [container] => Ok(container),
        [] => bail!("there is no container {}: `scope ps --all` lists all", fitted(wanted, NAME_COLUMNS_MAX)),
        _ => bail!(
            "several containers match {}: name one as HOST/NAME, as POD/NAME or by its ID\n{}",
            fitted(wanted, NAME_COLUMNS_MAX),
            listed(&found)
        ),
    }
}

/// Finds a host by its name or peer ID.
///
/// # Errors
/// If there is no such host, or if there are several.
pub(crate) fn find_host<'all>(hosts: &'all [Host], wanted: &str) -> Result<&'all Host> {
    let found: Vec<&Host> = hosts.iter().filter(|host| host.is_called(wanted)).collect();
    match found[..] {
        [host] => Ok(host),
        [] => bail!("there is no host {}: `scope ps hosts` lists all", fitted(wanted, NAME_COLUMNS_MAX)),
        _ => bail!(
            "several hosts are called {}: use a peer ID instead, which `scope ps --json hosts` shows",
            fitted(wanted, NAME_COLUMNS_MAX)
        ),
    }
}

/// A line for each container.
fn listed(containers: &[&Container]) -> String {
    let row = |container: &&Container| {
        let id: String = container.id.chars().take(SHORT_ID_CHARS).collect();
        let [pod, state] = [&container.pod, &container.state].map(|text| fitted(text, NAME_COLUMNS_MAX));
        [container.label(), fitted(&id, SHORT_ID_CHARS), state, pod]
    };
    let rows: Vec<[String; 4]> = containers.iter().take(LISTED_MAX).map(row).collect();
    let mut lines = indented(&rows);
    if containers.len() > LISTED_MAX {
        lines.push(format!("  and {} more", containers.len() - LISTED_MAX));
    }
    lines.join("\n")
}

impl Container {
    pub(crate) fn of(node: &Node) -> Option<Self> {
        let NodeId::Container(id) = &node.0.id else { return None };
        let host = Host { id: node.host()?.to_owned(), name: node.host_name().to_owned() };
        let [state, pod] = ["docker_container_state_human", "kubernetes_pod"].map(|row| node.metadata(row).to_owned());
        let restarts = node.metadata("docker_container_restart_count").parse().unwrap_or_default();
        Some(Self { id: id.to_string(), name: node.name().to_owned(), host, pod, restarts, state })
    }

    /// Whether Kubernetes has started this container instead of the other one.
    fn replaces(&self, other: &Self) -> bool {
        let place = |container: &Self| (container.host.id.clone(), container.pod.clone(), container.name.clone());
        !self.pod.is_empty() && place(self) == place(other) && self.restarts > other.restarts
    }

    /// `HOST/NAME`, ready to print.
    pub(crate) fn label(&self) -> String {
        format!("{}/{}", fitted(&self.host.name, NAME_COLUMNS_MAX), fitted(&self.name, NAME_COLUMNS_MAX))
    }
}

impl Host {
    /// Whether people may call the host `name`: its full name, its name without the domain, or its peer ID.
    fn is_called(&self, name: &str) -> bool {
        self.id == name || access::is_host_called(&self.name, name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container(host: &str, name: &str, id: &str) -> Container {
        let host = Host { id: format!("12D3KooW{host}"), name: host.to_owned() };
        let [id, name, state] = [id, name, "Running"].map(str::to_owned);
        Container { id, name, host, pod: String::new(), restarts: 0, state }
    }

    #[test]
    fn the_name_of_a_container_in_a_pod_means_the_newest_one() {
        let all = [("shop-1", 2, "aa"), ("shop-1", 3, "bb"), ("shop-2", 0, "cc")]
            .map(|(pod, restarts, id)| Container { pod: pod.to_owned(), restarts, ..container("db1", "web", id) });
        for (wanted, id) in [("shop-1/web", "bb"), ("shop-2/web", "cc"), ("aa", "aa")] {
            assert_eq!(find_container(&all, wanted).map(|found| found.id.as_str()).ok(), Some(id), "{wanted}");
        }
        let error = find_container(&all, "web").expect_err("two pods").to_string();
        let lines: Vec<&str> = error.lines().skip(1).collect();
        assert_eq!(lines, ["  db1/web  bb  Running  shop-1", "  db1/web  cc  Running  shop-2"]);
    }

    #[test]
    fn a_container_is_found_by_name_by_host_or_by_the_beginning_of_its_id() {
        let all = [
            container("db1.example", "web", "4f5e6a"),
            container("db2", "web", "4f77aa"),
            container("db2", "redis", "beef01"),
            container("db2", "beef", "cafe02"),
        ];
        let cases = [
            ("redis", Ok("beef01")),
            ("/redis", Ok("beef01")),
            ("db1/web", Ok("4f5e6a")),
            ("db1.example/web", Ok("4f5e6a")),
            ("DB2/web", Ok("4f77aa")),
            ("12D3KooWdb2/web", Ok("4f77aa")),
            ("4f5", Ok("4f5e6a")),
            ("db2/4f", Ok("4f77aa")),
            ("beef", Ok("cafe02")), // a name takes precedence
            ("web", Err("several containers match web")),
            ("4f", Err("several containers match 4f")),
            ("db1/redis", Err("there is no container db1/redis")),
            ("db3/web", Err("there is no container")),
            ("", Err("there is no container")),
            ("db2/", Err("there is no container")),
        ];
        for (wanted, want) in cases {
            match (find_container(&all, wanted), want) {
                (Ok(found), Ok(id)) => assert_eq!(found.id, id, "{wanted}"),
                (Err(error), Err(start)) => assert!(error.to_string().starts_with(start), "{wanted}: {error}"),
                (found, _) => panic!("{wanted}: {found:?}"),
            }
        }
        let error = find_container(&all, "web").expect_err("two containers").to_string();
        let lines: Vec<&str> = error.lines().skip(1).collect();
        assert_eq!(lines, ["  db1.example/web  4f5e6a  Running", "  db2/web          4f77aa  Running"]);
    }

    #[test]
    fn names_of_other_hosts_cannot_control_the_terminal() {
        let evil = "web\u{1b}[2J\n";
        let all = [container("a", evil, "01"), container("b", evil, "02")];
        let error = find_container(&all, evil).expect_err("two containers").to_string();
        assert_eq!(error.lines().count(), 3, "{error}");
        assert!(!error.contains('\u{1b}'), "{error:?}");
    }
}
