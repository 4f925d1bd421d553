//! `scope status`: asks the peer on this host for its state and prints it.

pub(crate) mod history;
mod mesh;
mod sources;

use anyhow::Result;
use api::map::TopologyEntry;
use api::past::Overview;
use api::peers::MeshReport;
use api::printable::{REASON_COLUMNS_MAX, fitted};
use api::status::{About, Probe};
use node::map_address::urls;
use serde_json::json;

pub(crate) use mesh::mesh_address;

use crate::args::StatusArgs;
use crate::client::local_peer;
use crate::client::local_peer::block_on;
use crate::output::stdout::print_line;
use crate::output::table::indented;
use crate::run_file::RunSettings;
use crate::settings::{Origin, ShownSetting};

/// Maximum width of a host name and of other names in a table.
const NAME_COLUMNS_MAX: usize = 32;

/// Prints the state of the peer.
pub(crate) fn status(wanted: &StatusArgs) -> Result<()> {
    let run = wanted.running.find()?;
    let peer = local_peer::in_state_dir(&wanted.running.state_dir()?);
    let (about, probes, peers, topologies, history) = block_on(async {
        let about: About = peer.get("/api").await?;
        let probes: Vec<Probe> = peer.get("/api/probes").await?;
        let peers: MeshReport = peer.get("/api/peers").await?;
        let topologies: Vec<TopologyEntry> = peer.get("/api/topology").await?;
        // A peer without a history responds with an error.
        Ok((about, probes, peers, topologies, peer.get::<Overview>("/api/history").await.ok()))
    })?;
    if wanted.json.is_set {
        return print_line(
            json!({ "about": about, "history": history, "peers": peers, "probes": probes, "settings": run.settings.origins }),
        );
    }
    print_line(format_args!(
        "scope {} on {}, process {}",
        printable_text(&about.version),
        printable_text(&about.hostname),
        run.pid
    ))?;
    print_line(format_args!("peer   {}", printable_text(&about.id)))?;
    match run.http_addr {
        Some(address) => print_line(format_args!("map    {}", urls(address).join(" ")))?,
        None => print_line("map    on the service; this host has no page")?,
    }
    settings_lines(&run.settings).iter().try_for_each(print_line)?;
    mesh::lines(&peers).iter().try_for_each(print_line)?;
    let views = topologies.into_iter().filter(|view| !view.hide_if_empty || view.stats.nonpseudo_node_count > 0);
    for TopologyEntry { name, stats, .. } in views {
        let figures = format!("{}, {}", count(stats.node_count as u64, "node"), count(stats.edge_count as u64, "edge"));
        print_line(format_args!("view   {name:<11} {figures}"))?;
    }
    history::lines(&history.unwrap_or_default()).iter().try_for_each(print_line)?;
    sources::lines(&probes, &about.id).iter().try_for_each(print_line)
}

/// The settings that do not have their default, each with its origin.
fn settings_lines(settings: &RunSettings) -> Vec<String> {
    let Some(file) = &settings.settings_file else { return Vec::new() };
    let row = |ShownSetting { variable, value, origin }: &ShownSetting| {
        let origin = match origin {
            Origin::CommandLine => "from the command line".to_owned(),
            Origin::Environment => "from the environment".to_owned(),
            Origin::File => format!("from {}", file.display()),
            Origin::EarlierStart => "kept from an earlier start".to_owned(),
        };
        [printable_text(&format!("{variable}={value}")), origin]
    };
    let rows = Vec::from_iter(settings.origins.iter().map(row));
    let title = format!("settings file {}{}", file.display(), if file.exists() { "" } else { " (none yet)" });
    let warnings = settings.sandbox_gaps.iter().cloned().chain(super::secure::operator_key_warning(file));
    [title].into_iter().chain(indented(&rows)).chain(warnings.map(|warning| format!("Warning: {warning}"))).collect()
}

pub(crate) fn count(number: u64, thing: &str) -> String {
    if number == 1 { format!("1 {thing}") } else { format!("{number} {thing}s") }
}

/// Prepares a text that may come from another host.
fn printable_text(text: &str) -> String {
    fitted(text, REASON_COLUMNS_MAX)
}

/// Prepares a name that may come from another host, for a table.
fn printable_name(name: &str) -> String {
    fitted(name, NAME_COLUMNS_MAX)
}
