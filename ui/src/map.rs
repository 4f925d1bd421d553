//! The map, at present or at a past moment: topologies, details, searches and live streams.

mod alerts;
mod documents;
mod notifiers;
mod origins;
mod probes;
pub(crate) mod problems;
pub(crate) mod routes;
mod screen;
mod shown;
pub(crate) mod sites;
mod streams;
mod topologies;
mod unwatched;

use std::collections::BTreeMap;
use std::sync::Arc;

use api::sites::CheckResults;
use rpc::documents::HostDocuments;
use rpc::metrics::{MetricExchange, Viewers};
use topology::cluster::aggregates::AggregatedAddresses;
use topology::{HostId, ViewKind};

use crate::auth::Auth;
use crate::outages::ProblemLog;
use crate::past::PastApi;
use crate::server::Server;
use crate::views::cache::ViewCache;
use crate::views::live::LiveViews;

/// The state of the routes of the map.
pub(crate) struct MapApi {
    pub(crate) server: Arc<Server>,
    pub(crate) auth: Arc<Auth>,
    pub(crate) views: ViewCache,
    pub(crate) live: Arc<LiveViews>,
    pub(crate) past: Arc<PastApi>,
    pub(crate) metrics: Arc<MetricExchange>,
    pub(crate) aggregated_addresses: Arc<HostDocuments<AggregatedAddresses>>,
    pub(crate) check_results: Arc<HostDocuments<CheckResults>>,
    pub(crate) problems: Arc<ProblemLog>,
    /// The problems of a tenant are computed by its own task, also while nobody looks.
    pub(crate) is_tenant: bool,
    /// See [`DemoPast::checks`](crate::DemoPast::checks).
    pub(crate) demo_checks: BTreeMap<HostId, Arc<CheckResults>>,
}

impl Viewers for LiveViews {
    fn are_present(&self) -> bool {
        self.views() > 0
    }

    fn need_top_entries(&self) -> bool {
        // The page names the busiest node of these views, and the table of hosts has their disks.
        self.shows(&[ViewKind::Containers, ViewKind::Processes, ViewKind::Hosts])
    }
}
