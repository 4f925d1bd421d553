//! Chooses the page that all notifications link to. A browser is logged in at one address, so the link must not change with the sender.
//!
//! Each host with a target offers its page, and the oldest offer of a live host wins. An offer counts only for the targets that its host
//! knows. Otherwise any member of the mesh could send people to a login page of its own.

use std::time::Duration;

use outbound::Url;
use probe::{ProbeUpdate, UpdateSender};
use topology::cluster::HostEntry;
use topology::model::fact::{SourceState, SourceStatus};
use topology::{Cluster, Timestamp};

use super::SourceId;
use crate::shared::config::{NotifyTarget, PageAddress};
use crate::shared::map_address::best_url;
use crate::shared::state_files::StateFiles;

/// Has the time of the first offer of this host, so that a restart keeps its rank.
const FILE: &str = "page.json";

/// Other peers read these words in the mode of the source, so they must not change.
const SINCE: &str = " since ";
const PUBLIC: &str = "public ";

/// Time between two readings of the address of this host, which DHCP can change.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(10);

impl PageAddress {
    /// The URL at this moment.
    pub(super) fn url(&self) -> Option<String> {
        match self {
            Self::Public(url) => Some(url.clone()),
            Self::Listener(address) => best_url(*address),
        }
    }

    /// Publishes an offer, and a new one after each change of the URL.
    pub(super) async fn keep_offering(self, since: Timestamp, updates: UpdateSender) {
        let mut offered = String::new();
        loop {
            if let Some(url) = self.url().filter(|url| *url != offered) {
                let status = offer(&url, matches!(self, Self::Public(_)), since);
                if updates.send(ProbeUpdate::Status(SourceId::Page, status)).await.is_err() {
                    return;
                }
                offered = url;
            }
            tokio::time::sleep(ADDRESS_INTERVAL).await;
        }
    }
}

/// The status of the source `page`. An address from `--public-url` beats those that hosts have guessed.
pub(super) fn offer(link: &str, is_public: bool, since: Timestamp) -> SourceStatus {
    let mode = format!("{}{link}{SINCE}{since}", if is_public { PUBLIC } else { "" });
    SourceStatus { state: SourceState::Ok, mode, reason: String::new() }
}

/// When this host has first made an offer.
pub(super) fn offered_since(files: &StateFiles, now: Timestamp) -> Timestamp {
    let since = files.read::<Option<Timestamp>>(FILE).unwrap_or(now);
    files.write(FILE, &since);
    since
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
