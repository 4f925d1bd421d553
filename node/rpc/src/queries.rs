//! Sends one query about the history to all hosts, and merges their responses. Each host reads its own table, see
//! [`history::changes`].
//!
//! No response of a host is trusted. It has a size limit, and its rows are always about this host ([`adopt_change`]).

mod ask;
mod fair_queue;
mod fan_out;
mod query;
mod rows;
mod table;

use std::collections::BTreeMap;
use std::sync::Arc;

use history::changes::ChangeStore;
use tokio::sync::Semaphore;

pub use ask::{AskedHost, NoResponse};
pub use fan_out::{MergedResponse, ask_all};
pub use query::HistoryQuery;
pub use rows::{adopt_change, nodes_of_change};
pub use table::{BATCH_CHANGES_MAX, TableRoute};

use crate::Rpc;
use fair_queue::COMMON_PERMITS;

/// Maximum number of requests that read the table of this host at the same time. Further ones wait.
const READERS_MAX: usize = 2;

/// The parameters of a request.
pub type Query = BTreeMap<String, String>;

/// The stores of changes of all hosts, and the limits on reading them.
pub struct Tables {
    rpc: Arc<Rpc>,
    local: BTreeMap<String, Option<Arc<ChangeStore>>>,
    queue: Semaphore,
    readers: Arc<Semaphore>,
}

impl Tables {
    /// `local` has the hosts for which this peer responds, by their peer IDs: its own, and those of a demo. Each has its table, if it keeps one.
    pub fn new(rpc: Arc<Rpc>, local: BTreeMap<String, Option<Arc<ChangeStore>>>) -> Self {
        Self { rpc, local, queue: Semaphore::new(COMMON_PERMITS), readers: Arc::new(Semaphore::new(READERS_MAX)) }
    }
}

/// Why this host cannot respond from its table.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages explain the variants")]
pub enum TableError {
    #[error("the host keeps no store of changes; start it without --relations 0")]
    NoTable,
    #[error("the host cannot read its store of changes: {0}")]
    Unreadable(String),
    #[error("{name}={value:?} is not valid; {expected}")]
    BadParameter { name: &'static str, value: String, expected: &'static str },
}
