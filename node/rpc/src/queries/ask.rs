//! Sends one history request to one host.

use std::time::Duration;

use axum::body::{Bytes, to_bytes};
use axum::extract::Query;
use axum::http::{StatusCode, Uri};
use serde::de::DeserializeOwned;
use tokio::sync::SemaphorePermit;
use tokio::time::timeout;
use topology::cluster::HostEntry;
use topology::{ClockOffset, Cluster, HostId};

use super::table::{TableRoute, response_bytes_max};
use super::{TableError, Tables};
use crate::connection::{PeerConnection, RpcError};
use crate::quoted;

/// Time for which a host may keep its turn. It is long enough for a host behind NAT to dial back.
pub(super) const HOST_DEADLINE: Duration = Duration::from_secs(6);

/// A host, as the map shows it when it is asked.
#[derive(Clone, Debug)]
pub struct AskedHost {
    /// Its peer ID.
    pub id: HostId,
    /// Its name on the map.
    pub name: String,
    /// Converts its times.
    pub clock: ClockOffset,
}

/// Why a host gave no response. People see the text beside the name of the host.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum NoResponse {
    #[error("the other hosts have lost contact with it")]
    Lost,
    #[error("it did not respond within {} s", .0.as_secs())]
    TimedOut(Duration),
    #[error("it was not asked in time, because this peer was waiting for other hosts")]
    NotAsked,
    #[error("its response is incomplete, malformed or too large")]
    Malformed,
    #[error("{0}")]
    Failed(String),
}

impl From<TableError> for NoResponse {
    fn from(error: TableError) -> Self {
        Self::Failed(error.to_string())
    }
}

impl From<RpcError> for NoResponse {
    fn from(error: RpcError) -> Self {
        Self::Failed(error.to_string())
    }
}

impl AskedHost {
    /// The host with this entry of the cluster.
    pub fn new(id: &HostId, entry: &HostEntry) -> Self {
        Self { id: id.clone(), name: entry.graph.name().to_owned(), clock: entry.clock }
    }

    /// Waits for `turn`, and asks the host for a response with at most `rows_max` rows. Returns as soon as the mesh loses the host. The own
    /// host needs no connection, and so no turn.
    pub async fn ask<'a, T: DeserializeOwned>(
        &self,
        tables: &Tables,
        permit: impl Future<Output = Result<SemaphorePermit<'a>, NoResponse>>,
        (route, query): (TableRoute, &str),
        rows_max: usize,
    ) -> Result<T, NoResponse> {
        let path = format!("/api/hosts/{}/history/{}?{query}", self.id, route.name());
        let is_lost = |cluster: &Cluster| !cluster.host(&self.id).is_some_and(|entry| entry.life.is_live());
        if is_lost(&tables.rpc.cluster.borrow()) {
            return Err(NoResponse::Lost);
        }
        let is_own = tables.local.contains_key(self.id.as_str());
        let response = async {
            if is_own {
                return read_own(tables, &self.id, route, &path).await;
            }
            let mut cluster = tables.rpc.cluster.clone();
            tokio::select! {
                true = async { cluster.wait_for(is_lost).await.is_ok() } => Err(NoResponse::Lost),
                response = self.fetch(tables, &path, response_bytes_max(rows_max)) => response,
            }
        };
        let _permit = if is_own { None } else { Some(permit.await?) };
        let bytes = timeout(HOST_DEADLINE, response).await.map_err(|_| NoResponse::TimedOut(HOST_DEADLINE))??;
        serde_json::from_slice(&bytes).map_err(|_| NoResponse::Malformed)
    }

    async fn fetch(&self, tables: &Tables, path: &str, bytes_max: usize) -> Result<Bytes, NoResponse> {
        // The box keeps the futures of the waiting hosts small.
        let response =
            Box::pin(async { PeerConnection::open_for_poll(&tables.rpc, &self.id).await?.get(path).await }).await?;
        let status = response.status();
        let body = to_bytes(response.into_body(), bytes_max).await.map_err(|_| NoResponse::Malformed)?;
        match status {
            StatusCode::OK => Ok(body),
            _ => Err(NoResponse::Failed(match serde_json::from_slice(&body) {
                Ok(api::Error { message, .. }) => quoted(&message),
                Err(_) => format!("it responded with the status {status}"),
            })),
        }
    }
}

async fn read_own(tables: &Tables, host: &HostId, route: TableRoute, path: &str) -> Result<Bytes, NoResponse> {
    let query = path.parse::<Uri>().ok().and_then(|uri| Query::try_from_uri(&uri).ok());
    let Query(query) = query.ok_or(NoResponse::Malformed)?;
    Ok(route.read(tables, host.as_str(), &query).await?.into())
}
