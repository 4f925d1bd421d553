//! Serves the addresses in the sums of this host, and fetches those of other hosts. See [`topology::cluster::sums`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use axum::body::to_bytes;
use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::sync::{OnceCell, watch};
use tokio::time::{Instant, timeout};
use topology::HostId;
use topology::cluster::sums::{FetchedAddresses, SummedAddresses};

use crate::Rpc;
use crate::connection::PeerConnection;

/// Maximum number of hosts that are asked for one request. The details show only the sums of further hosts.
const HOSTS_PER_REQUEST_MAX: usize = 16;

/// Maximum number of stored answers. Further hosts are not asked until an answer expires.
const ANSWERS_MAX: usize = 64;

/// Maximum size of an answer. The longest list that a host sends has about 550 KB.
const ANSWER_BYTES_MAX: usize = 1024 * 1024;

/// Time for which details wait for a host.
const FETCH_DEADLINE: Duration = Duration::from_secs(2);

/// Time for which all requests share one answer, or one failure. A host updates its list at the same interval.
const ANSWER_LIFETIME: Duration = Duration::from_secs(5);

/// The answer of a host. It contains `None` if the host gave no valid answer.
type SharedAnswer = Arc<OnceCell<Option<Arc<SummedAddresses>>>>;

/// The list of this host, and the recent answers of other hosts.
pub struct SummedAddressLists {
    rpc: Arc<Rpc>,
    own: watch::Receiver<Arc<SummedAddresses>>,
    answers: Mutex<BTreeMap<HostId, (Instant, SharedAnswer)>>,
}

impl SummedAddressLists {
    /// `own` is the list of this host.
    pub fn new(rpc: Arc<Rpc>, own: watch::Receiver<Arc<SummedAddresses>>) -> Self {
        Self { rpc, own, answers: Mutex::default() }
    }

    /// The list of this host.
    pub fn own(&self) -> Arc<SummedAddresses> {
        self.own.borrow().clone()
    }

    /// The addresses of these hosts. A host is missing in the result if it gives no valid answer in time.
    pub async fn fetch(&self, hosts: BTreeSet<HostId>) -> FetchedAddresses {
        self.sweep();
        let of_host = |host: HostId| async move {
            let list = if host.as_str() == self.rpc.own {
                self.own()
            } else {
                let ask = || async { timeout(FETCH_DEADLINE, ask(&self.rpc, &host)).await.ok().flatten() };
                self.answer(&host)?.get_or_init(ask).await.clone()?
            };
            Some((host, list))
        };
        join_all(hosts.into_iter().take(HOSTS_PER_REQUEST_MAX).map(of_host)).await.into_iter().flatten().collect()
    }

    /// Removes expired answers.
    pub fn sweep(&self) {
        self.answers.lock().retain(|_, (asked_at, _)| asked_at.elapsed() < ANSWER_LIFETIME);
    }

    /// The place for the answer of a host. `None` if there are too many answers.
    fn answer(&self, host: &HostId) -> Option<SharedAnswer> {
        let mut answers = self.answers.lock();
        if answers.len() >= ANSWERS_MAX && !answers.contains_key(host) {
            return None;
        }
        Some(answers.entry(host.clone()).or_insert_with(|| (Instant::now(), Arc::default())).1.clone())
    }
}

async fn ask(rpc: &Rpc, host: &HostId) -> Option<Arc<SummedAddresses>> {
    let mut peer = PeerConnection::open(rpc, host).await.ok()?;
    let answer = peer.get(&format!("/api/hosts/{host}/summed-addresses")).await.ok()?;
    let body = to_bytes(answer.into_body(), ANSWER_BYTES_MAX).await.ok()?;
    let list: SummedAddresses = serde_json::from_slice(&body).ok()?;
    Some(Arc::new(list.bounded()))
}
