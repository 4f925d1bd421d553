//! Decides which hosts run a shared check. Each host decides for itself, from the same facts, so there is no consensus.
//!
//! Two hosts run a check that names none. A host that has reached the URL keeps the check, also while it restarts, so new hosts change
//! nothing. A free place goes to the next host by rendezvous hashing. If that one has never reached the URL, the one after it tries too.

use shared_settings::{Scoped, SharedCheck};
use topology::cluster::HostEntry;
use topology::model::fact::{Site, SiteSource};
use topology::model::text::stable_hash;
use topology::{Cluster, HostId, HostLiveness};

/// Number of hosts that run a check.
const RUNNERS: usize = 2;

/// Maximum number of hosts that try to reach a URL. A wrong one must not occupy a whole mesh.
const TRIALS_MAX: usize = 16;

/// What it means if the checks of a host that has never reached the URL fail.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum FirstFailures {
    /// An outage, because no other host can do better.
    #[default]
    Count,
    /// Nothing yet, because other hosts still have to try.
    Wait,
    /// Nothing, because another host has reached the URL.
    PassOn,
}

/// `None` if the host `own` does not run the check.
pub(crate) fn share_of(own: &HostEntry, check: &Scoped<SharedCheck>, cluster: &Cluster) -> Option<FirstFailures> {
    let is_willing = |host: &HostEntry| check.is_for(&host.graph) && check.refusal_of(&host.graph).is_none();
    if !is_willing(own) || check.has_its_host() {
        return is_willing(own).then_some(FirstFailures::Count);
    }
    let url = check.value.site_url();
    let key = Site::new(url.clone(), SiteSource::Shared, topology::Timestamp(0)).key();
    let site =
        |host: &'_ HostEntry| host.graph.sites.get(&key).filter(|site| site.source == SiteSource::Shared).cloned();
    let has_reached = |host: &HostEntry| site(host).is_some_and(|site| site.has_worked);
    let has_failed = |host: &HostEntry| site(host).is_some_and(|site| site.failure.is_some());
    let is_own = |host: &&HostEntry| host.graph.peer == own.graph.peer;

    let mut hosts = Vec::from_iter(cluster.hosts().map(|(_, host)| host));
    hosts.sort_by_cached_key(|host| rank(&url, &host.graph.peer));
    let (reaching, others): (Vec<&HostEntry>, Vec<&HostEntry>) = hosts.into_iter().partition(|host| has_reached(host));
    let is_present = |host: &&HostEntry| !matches!(host.life, HostLiveness::Gone { .. });
    let runners = Vec::from_iter(reaching.iter().copied().filter(is_present).take(RUNNERS));
    if runners.iter().any(is_own) {
        return Some(FirstFailures::PassOn);
    }
    let free_places = RUNNERS - runners.len();
    let is_candidate =
        |host: &&HostEntry| host.life.is_live() && is_willing(host) && (site(host).is_some() || has_room(host));
    let candidates = others.into_iter().filter(is_candidate).take(TRIALS_MAX);
    let (failed, untried): (Vec<&HostEntry>, Vec<&HostEntry>) = candidates.partition(|host| has_failed(host));
    // A host that has failed goes on trying now and then. The URL can have been down.
    let tries = free_places > 0 && (failed.iter().any(is_own) || untried.iter().take(free_places).any(is_own));
    tries.then(|| match reaching.is_empty() {
        true if untried.is_empty() && failed.iter().take(RUNNERS).any(is_own) => FirstFailures::Count,
        true => FirstFailures::Wait,
        false => FirstFailures::PassOn,
    })
}

fn has_room(host: &HostEntry) -> bool {
    host.graph.sites.len() < Site::PER_HOST_MAX
}

/// FNV-1a mixes its last bytes poorly, so the hash is hashed again.
fn rank(url: &str, host: &HostId) -> u64 {
    stable_hash(&stable_hash(&format!("{url} {host}")).to_string())
}
