//! Finds the containers and hosts that people name on the command line. The peer resolves the names of containers, see
//! [`topology::describe::names`].

use anyhow::{Context as _, Result, bail};
use api::client::{ApiRequest, LocalPeer, encoded};
use api::printable::fitted;
use hyper::Method;
use topology::describe::names::{NameMatch, NamedContainer, is_host_called};
use topology::{HostId, NodeId};

use crate::client::nodes;
use crate::output::table::indented;

/// Maximum width of a name. Commands do not accept a shortened name, so this is enough for a host, a project and a container.
pub(crate) const NAME_COLUMNS_MAX: usize = 200;

/// Maximum number of lines of a list in a message.
const LISTED_MAX: usize = 20;

/// All meanings of a name.
pub(crate) async fn meanings(peer: &LocalPeer, wanted: &str) -> Result<Vec<NameMatch>> {
    ask(peer, format!("/api/containers?name={}", encoded(wanted))).await
}

/// Like [`meanings`], but the name can also be a project or a problem. Only commands that change nothing accept these.
pub(crate) async fn meanings_or_group(peer: &LocalPeer, wanted: &str) -> Result<Vec<NameMatch>> {
    ask(peer, format!("/api/containers?name={}&groups=1", encoded(wanted))).await
}

async fn ask(peer: &LocalPeer, path: String) -> Result<Vec<NameMatch>> {
    // `LocalPeer::get` never frees a response, and `scope logs --follow` asks again and again.
    let response = peer.read(ApiRequest::new(Method::GET, path)).await?;
    serde_json::from_slice(response.body()).context("cannot read the response of /api/containers")
}

/// Finds the container or the replicas that `wanted` means.
pub(crate) async fn find(peer: &LocalPeer, wanted: &str) -> Result<NameMatch> {
    only(meanings(peer, wanted).await?, wanted)
}

/// Keeps the containers of pods that have the name `container`. Keeps all if there is no such wish.
pub(crate) fn keep_called(all: &mut Vec<NamedContainer>, container: Option<&str>) {
    all.retain(|candidate| container.is_none_or(|wanted| candidate.name.rsplit('/').next() == Some(wanted)));
}

/// Like [`find`], with only the containers that have the name `container` in their pods.
pub(crate) async fn find_in_pods(peer: &LocalPeer, wanted: &str, container: Option<&str>) -> Result<NameMatch> {
    in_pods(find(peer, wanted).await?, wanted, container)
}

/// Keeps the containers that have the name `container` in their pods. Fails if there is none.
pub(crate) fn in_pods(mut found: NameMatch, wanted: &str, container: Option<&str>) -> Result<NameMatch> {
    let all = listed(&found.containers);
    keep_called(&mut found.containers, container);
    if found.containers.is_empty() {
        bail!(
            "{} has no container {}, but these:\n{all}",
            fitted(wanted, NAME_COLUMNS_MAX),
            container.unwrap_or_default()
        );
    }
    Ok(found)
}

/// The only meaning of `wanted`. It has at least one container.
///
/// # Errors
/// If there is none, or if there are several. The message then lists them.
pub(crate) fn only(mut meanings: Vec<NameMatch>, wanted: &str) -> Result<NameMatch> {
    let wanted = fitted(wanted, NAME_COLUMNS_MAX);
    if meanings.len() > 1 {
        let row = |meaning: &NameMatch| match &meaning.containers[..] {
            [container] => row(&meaning.name, container),
            all => [fitted(&meaning.name, NAME_COLUMNS_MAX), format!("{} replicas", all.len()), String::new()],
        };
        bail!("several containers match {wanted}: use one of these names or IDs\n{}", lines(meanings.iter().map(row)));
    }
    let found = meanings.pop().filter(|meaning| !meaning.containers.is_empty());
    found.with_context(|| format!("there is no container or workload {wanted}: `scope ps --all` lists all containers"))
}

/// Finds the peer ID of a host by its name or peer ID.
///
/// # Errors
/// If there is no such host, or if there are several.
pub(crate) async fn find_host(peer: &LocalPeer, wanted: &str) -> Result<HostId> {
    let called = |node: nodes::Node| match &node.0.id {
        NodeId::Host(id)
            if [node.metadata("host_name"), node.name()].iter().any(|name| is_host_called(id, name, wanted)) =>
        {
            Some(id.clone())
        }
        _ => None,
    };
    let found: Vec<HostId> = nodes::read(peer, "hosts").await?.into_iter().filter_map(called).collect();
    match &found[..] {
        [host] => Ok(host.clone()),
        [] => bail!("there is no host {}: `scope ps hosts` lists all", fitted(wanted, NAME_COLUMNS_MAX)),
        _ => bail!(
            "several hosts are called {}: use a peer ID instead, which `scope ps --json hosts` shows",
            fitted(wanted, NAME_COLUMNS_MAX)
        ),
    }
}

/// `HOST/NAME`, ready to print.
pub(crate) fn label(container: &NamedContainer) -> String {
    fitted(&container.name, NAME_COLUMNS_MAX)
}

/// A line for each container.
pub(crate) fn listed(containers: &[NamedContainer]) -> String {
    lines(containers.iter().map(|container| row(&container.name, container)))
}

fn row(name: &str, container: &NamedContainer) -> [String; 3] {
    let state = if container.is_stale { "host is silent" } else { &container.state };
    [name, container.id.short(), state].map(|text| fitted(text, NAME_COLUMNS_MAX))
}

fn lines(rows: impl ExactSizeIterator<Item = [String; 3]>) -> String {
    let more = rows.len().saturating_sub(LISTED_MAX);
    let mut lines = indented(&rows.take(LISTED_MAX).collect::<Vec<_>>());
    lines.extend((more > 0).then(|| format!("  and {more} more")));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::client::nodes::tests::parsed;

    #[test]
    fn the_error_for_an_ambiguous_name_lists_names_that_cannot_control_the_terminal() {
        let container = json!({ "id": "4f5e", "host": "a", "name": "", "place": "", "subject": "", "state": "running", "isStale": false });
        let meanings = json!([
            { "name": "db1/api\u{1b}", "containers": [container] },
            { "name": "shop/api", "containers": [container, container] },
        ]);
        let error = only(parsed(&meanings), "api").expect_err("two meanings").to_string();
        let lines: Vec<&str> = error.lines().skip(1).collect();
        assert_eq!(lines, [r"  db1/api\u001b  4f5e        running", "  shop/api       2 replicas"]);
    }
}
