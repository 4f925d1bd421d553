//! The moment that a request shows: the present, or the past that its parameter `timestamp` names. The handlers of the map get their
//! views, their time and their metrics from here, so they are the same for both.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::peers::MeshReport;
use api::sites::CheckResults;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use rpc::metrics;
use shared_settings::Watched;
use topology::cluster::aggregates::FetchedAddresses;
use topology::search::Search;
use topology::{Cluster, HostId, NodeId, Timestamp, ViewKind};

use crate::http::client::Client;
use crate::http::error::ApiError;
use crate::map::MapApi;
use crate::past::ReplayLease;
use crate::past::time::PastTime;
use crate::server::clock;
use crate::server::{MapHosts, Server};
use crate::views::cache::ViewCache;

/// The cluster that a request shows. For the past, the request has a replay for itself until it drops this value.
pub(crate) struct Shown {
    api: Arc<MapApi>,
    past: Option<ReplayLease>,
}

impl FromRequestParts<Arc<MapApi>> for Shown {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, api: &Arc<MapApi>) -> Result<Self, ApiError> {
        let time = PastTime::from_request_parts(parts, api).await?;
        let Ok(client) = Client::from_request_parts(parts, api).await;
        Self::at(api, client, time).await
    }
}

impl Shown {
    /// Goes to a moment. For the past, this waits for the turn of the client.
    pub(crate) async fn at(api: &Arc<MapApi>, client: Client, time: PastTime) -> Result<Self, ApiError> {
        let past = match time.0 {
            Some(at) => Some(api.past.past()?.replay_at(client, at).await?),
            None => None,
        };
        Ok(Self { api: api.clone(), past })
    }

    pub(crate) fn server(&self) -> &Server {
        &self.api.server
    }

    pub(crate) fn views(&self) -> &ViewCache {
        self.past.as_ref().map_or(&self.api.views, |replay| &replay.views)
    }

    pub(crate) fn cluster(&self) -> Cluster {
        self.views().cluster()
    }

    /// See [`SharedSettings::silences`](crate::SharedSettings::silences).
    pub(crate) fn silences(&self) -> diagnosis::Silences {
        self.api.auth.settings.silences(&self.cluster())
    }

    /// The shared checks and alerts. They are not recorded, so the past has none.
    pub(crate) fn watched(&self) -> Watched {
        if self.is_live() { self.api.auth.settings.watched() } else { Watched::default() }
    }

    /// The time from which ages and uptimes are computed.
    pub(crate) fn now(&self) -> Timestamp {
        self.past.as_ref().map_or_else(clock::now, |replay| replay.at())
    }

    /// Whether the hosts are in the state that is shown. Only then are they asked for more.
    pub(crate) fn is_live(&self) -> bool {
        self.past.is_none()
    }

    /// The state of the mesh. It is not recorded, so the past has no peers.
    pub(crate) fn mesh(&self) -> Arc<MeshReport> {
        if self.is_live() { self.api.server.peers.borrow().clone() } else { Arc::default() }
    }

    /// The ETag of a document that shows this version of the cluster.
    pub(crate) fn etag(&self, version: u64) -> String {
        // Versions start again when the peer restarts, and in each replay.
        let started = self.api.server.started.0;
        match &self.past {
            Some(replay) => format!("W/\"{started:x}-{:x}-{:x}-{version:x}\"", replay.number, replay.at().0),
            None => format!("W/\"{started:x}-{version:x}\""),
        }
    }

    /// See [`metrics::fetch_for_response`].
    pub(crate) async fn fetch_metrics(&self, opened: &[NodeId]) {
        if self.is_live() {
            metrics::fetch_for_response(&self.api.metrics, opened).await;
        }
    }

    /// See [`metrics::fetch_for_search`].
    pub(crate) async fn fetch_metrics_for_search(&self, search: Option<&Search>, views: &[ViewKind]) {
        if self.is_live() {
            metrics::fetch_for_search(&self.api.metrics, search, views).await;
        }
    }

    /// See [`HostDocuments::fetch`](rpc::documents::HostDocuments::fetch).
    pub(crate) async fn fetch_check_results(&self, hosts: BTreeSet<HostId>) -> BTreeMap<HostId, Arc<CheckResults>> {
        match self.server().hosts {
            _ if !self.is_live() => BTreeMap::new(),
            MapHosts::Demo => self.api.demo_checks.clone(),
            _ => self.api.check_results.fetch(hosts).await,
        }
    }

    /// Like [`Self::fetch_check_results`].
    pub(crate) async fn fetch_aggregated_addresses(&self, hosts: BTreeSet<HostId>) -> FetchedAddresses {
        if self.is_live() { self.api.aggregated_addresses.fetch(hosts).await } else { FetchedAddresses::new() }
    }
}
