//! Chooses the page that all notifications link to. A browser is logged in at one address, so the link must not change with the sender.
//!
//! Each host with a target offers its page, and the oldest offer of a live host wins. An offer counts only for the targets that its host
//! knows. Otherwise any member of the mesh could send people to a login page of its own.

use outbound::Url;
use topology::model::fact::{Notifier, PageOffer};
use topology::{Cluster, Timestamp};

use crate::shared::config::{NotifyTarget, PageAddress};
use crate::shared::map_address::best_url;
use crate::shared::state_files::StateFiles;

/// Has the time of the first offer of this host, so that a restart keeps its rank.
const FILE: &str = "page.json";

impl PageAddress {
    /// The URL at this moment.
    pub(super) fn url(&self) -> Option<String> {
        match self {
            Self::Public(url) => Some(url.clone()),
            Self::Listener(address) => best_url(*address),
        }
    }

    /// The offer at this moment. DHCP can change the address of this host.
    pub(super) fn offer(&self, since: Timestamp) -> Option<PageOffer> {
        Some(PageOffer { url: self.url()?, is_public: matches!(self, Self::Public(_)), since })
    }
}

/// When this host has first made an offer.
pub(super) fn offered_since(files: &StateFiles, now: Timestamp) -> Timestamp {
    let since = files.read::<Option<Timestamp>>(FILE).unwrap_or(now);
    files.write(FILE, &since);
    since
}

/// The address of the best offer for a target. An address from `--public-url` beats those that hosts have guessed.
pub(super) fn chosen(cluster: &Cluster, target: &NotifyTarget) -> Option<String> {
    let live = cluster.hosts().filter(|(_, host)| host.life.is_live());
    let proven = live.filter_map(|(peer, host)| {
        let mut notifiers = host.graph.notifiers.values().take(Notifier::PER_HOST_MAX);
        notifiers.find(|notifier| notifier.url_proof == target.proof(peer))?.page.as_ref()
    });
    let mut offers = Vec::from_iter(proven);
    offers.sort_by_key(|offer| (!offer.is_public, offer.since));
    offers.into_iter().filter_map(|offer| Url::parse(&offer.url).ok()).find(works_elsewhere).map(String::from)
}

fn works_elsewhere(link: &Url) -> bool {
    let host = link.host_str().unwrap_or_default();
    matches!(link.scheme(), "http" | "https") && !["localhost", "[::1]"].contains(&host) && !host.starts_with("127.")
}
