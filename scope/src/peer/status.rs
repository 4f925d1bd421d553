//! `scope status`: asks the peer on this host for its state and prints it.

pub(crate) mod history;
mod mesh;
mod sources;

use anyhow::Result;
use node::peers::MeshReport;
use serde_json::{Value, json};

pub(crate) use mesh::mesh_address;

use crate::args::StatusArgs;
use crate::client::local_peer::{LocalPeer, block_on};
use crate::client::map_address::urls;
use crate::output::printable::{REASON_COLUMNS_MAX, fitted};
use crate::output::stdout::print_line;

/// Maximum width of a host name and of other names in a table.
const NAME_COLUMNS_MAX: usize = 32;

/// Prints the state of the peer.
pub(crate) fn status(wanted: &StatusArgs) -> Result<()> {
    let run = wanted.running.find()?;
    let peer = LocalPeer::in_state_dir(&wanted.running.state_dir()?);
    let [about, probes, peers, topologies] = block_on(async {
        let mut answers = [const { Value::Null }; 4];
        for (answer, path) in answers.iter_mut().zip(["/api", "/api/probes", "/api/peers", "/api/topology"]) {
            *answer = peer.get(path).await?;
        }
        Ok(answers)
    })?;
    // A peer of an older version has no history.
    let history: Value = block_on(peer.get("/api/history")).unwrap_or_default();
    if wanted.json {
        return print_line(json!({ "about": about, "history": history, "peers": peers, "probes": probes }));
    }
    print_line(format_args!("scope {} on {}, process {}", text(&about, "version"), text(&about, "hostname"), run.pid))?;
    print_line(format_args!("peer   {}", text(&about, "id")))?;
    match run.http_addr {
        Some(address) => print_line(format_args!("map    {}", urls(address).join(" ")))?,
        None => print_line("map    on the service; this host has no page")?,
    }
    let mesh = match serde_json::from_value::<MeshReport>(peers) {
        Ok(peers) => mesh::lines(&peers),
        Err(_) => vec!["mesh   unknown: the running peer has another version than this program; restart it".to_owned()],
    };
    mesh.iter().try_for_each(print_line)?;
    for topology in list(&topologies) {
        let nodes = topology["stats"]["node_count"].as_u64().unwrap_or(0);
        let edges = topology["stats"]["edge_count"].as_u64().unwrap_or(0);
        let figures = format!("{}, {}", count(nodes, "node"), count(edges, "edge"));
        print_line(format_args!("view   {:<11} {figures}", text(topology, "name")))?;
    }
    history::lines(&history).iter().try_for_each(print_line)?;
    sources::lines(&probes, &about["id"]).iter().try_for_each(print_line)
}

pub(crate) fn count(number: u64, thing: &str) -> String {
    if number == 1 { format!("1 {thing}") } else { format!("{number} {thing}s") }
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The text in a field, ready to print. Empty if there is none.
fn text(value: &Value, field: &str) -> String {
    printable_text(value[field].as_str().unwrap_or_default())
}

/// The name in a field, ready to print in a table. Empty if there is none.
fn name(value: &Value, field: &str) -> String {
    printable_name(value[field].as_str().unwrap_or_default())
}

/// Prepares a text that may come from another host.
fn printable_text(text: &str) -> String {
    fitted(text, REASON_COLUMNS_MAX)
}

/// Prepares a name that may come from another host, for a table.
fn printable_name(name: &str) -> String {
    fitted(name, NAME_COLUMNS_MAX)
}
