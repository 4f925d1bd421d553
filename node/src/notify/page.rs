//! Chooses the page that all notifications link to. A browser is logged in at one address, so the link must not change with the sender.
//!
//! Each host with a target offers its page, and the oldest offer of a live host wins. An offer counts only for the targets that its host
//! knows. Otherwise any member of the mesh could send people to a login page of its own.

use gossip::identity::state_dir::StateDir;
use outbound::Url;
use topology::cluster::HostEntry;
use topology::model::fact::{SourceState, SourceStatus};
use topology::{Cluster, Timestamp};
use tracing::warn;

use super::{NotifyTarget, SourceId};
use crate::state_files::{json, read};

/// Has the time of the first offer of this host, so that a restart keeps its rank.
const FILE: &str = "page.json";

/// Other peers read these words in the mode of the source, so they must not change.
const SINCE: &str = " since ";
const PUBLIC: &str = "public ";

/// The status of the source `page`. An address from `--public-url` beats those that hosts have guessed.
pub(super) fn offer(link: &str, is_public: bool, since: Timestamp) -> SourceStatus {
    let mode = format!("{}{link}{SINCE}{since}", if is_public { PUBLIC } else { "" });
    SourceStatus { state: SourceState::Ok, mode, reason: String::new() }
}

/// When this host has first made an offer.
pub(super) fn offered_since(directory: &StateDir, now: Timestamp) -> Timestamp {
    read::<Option<Timestamp>>(directory, FILE).unwrap_or_else(|| {
        if let Err(error) = directory.write(FILE, 0o600, &json(&now)) {
            warn!(%error, "after a restart, notifications can link to another host");
        }
        now
    })
}

/// The address of the best offer for a target.
pub(super) fn chosen(cluster: &Cluster, target: &NotifyTarget) -> Option<String> {
    let source = SourceId::Page.to_string();
    let live = cluster.hosts().map(|(_, host)| host).filter(|host| host.life.is_live());
    let mut offers = Vec::from_iter(live.filter_map(|host| {
        let (link, since) = host.graph.status.sources.get(&source)?.mode.split_once(SINCE)?;
        Some((link, since, host))
    }));
    offers.sort_by_key(|(link, since, _)| (!link.starts_with(PUBLIC), *since));
    let proven = offers.into_iter().filter(|(.., host)| knows(host, target));
    let mut links = proven.filter_map(|(link, ..)| Url::parse(link.trim_start_matches(PUBLIC)).ok());
    links.find(works_elsewhere).map(String::from)
}

fn works_elsewhere(link: &Url) -> bool {
    let host = link.host_str().unwrap_or_default();
    matches!(link.scheme(), "http" | "https") && !["localhost", "[::1]"].contains(&host) && !host.starts_with("127.")
}

fn knows(host: &HostEntry, target: &NotifyTarget) -> bool {
    let proof = target.proven_kind(&host.graph.peer);
    host.graph.status.sources.values().any(|status| status.mode.starts_with(&proof))
}
