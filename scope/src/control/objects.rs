//! `scope scale` and `scope pod`: change objects of Kubernetes.

use anyhow::{Result, bail, ensure};
use api::client::encoded;
use api::printable::fitted;
use hyper::Method;

use crate::args::{PodCommand, ReachArgs, ScaleArgs};
use crate::client::host_requests::HostRequests;
use crate::client::local_peer::block_on;
use crate::client::nodes::{self, Node};
use crate::client::target::NAME_COLUMNS_MAX;
use crate::output::stdout::print_line;

pub(crate) fn scale(ScaleArgs { workload, replicas, reach }: &ScaleArgs) -> Result<()> {
    let name = block_on(change(reach, "workloads", workload, &format!("scale?replicas={replicas}")))?;
    print_line(format_args!("Scaled {name} to {replicas}"))
}

pub(crate) fn pod(PodCommand::Delete { pod, reach }: &PodCommand) -> Result<()> {
    let name = block_on(change(reach, "pods", pod, "delete"))?;
    print_line(format_args!("Deleted {name}"))
}

/// Changes the node of a view that has this name. Returns its full name.
async fn change(reach: &ReachArgs, view: &str, wanted: &str, route: &str) -> Result<String> {
    let requests = HostRequests::new(reach).await?;
    let mut found = nodes::read(&requests.peer, view).await?;
    found.retain(|node| node.name() == wanted || node.name_in_project() == wanted);
    let wanted = fitted(wanted, NAME_COLUMNS_MAX);
    let name = |node: &Node| fitted(&node.name_in_project(), NAME_COLUMNS_MAX);
    let node = match &found[..] {
        [only] => only,
        [] => bail!("there is no {wanted}: `scope ps {view}` lists all"),
        all => bail!("several {view} match {wanted}: use {}", Vec::from_iter(all.iter().map(name)).join(" or ")),
    };
    let [object, peer] = ["object_id", "object_peer"].map(|id| node.metadata(id));
    ensure!(
        !object.is_empty(),
        "scope controls only objects of Kubernetes, and no API server describes {wanted}. In Kubernetes, see `scope status`"
    );
    // Another host has reported both the name and the ID.
    let namespace = node.metadata("kubernetes_namespace").split('@').next().unwrap_or_default();
    ensure!(
        object.ends_with(&format!(":{namespace}:{}", node.name())),
        "the host of {wanted} reports another object for it"
    );
    // Each peer of the cluster can do it, and root needs no key for this one.
    let own = nodes::read(&requests.peer, "pods").await?;
    let is_same_cluster = |node: &Node| {
        node.metadata("object_peer") == requests.about.id
            && node.metadata("object_id").split(':').next() == object.split(':').next()
    };
    let host = if own.iter().any(is_same_cluster) { &requests.about.id } else { peer };
    let request = requests.request(Method::POST, host, &format!("objects/{}/{route}", encoded(object))).await?;
    requests.peer.send(request).await.map_err(|error| requests.explain(host, error.into()))?;
    Ok(name(node))
}
