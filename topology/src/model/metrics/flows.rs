//! The metrics of flows, and the table of their counters.
//!
//! A **counter** is a total that each end of a connection counts for itself, such as retransmitted segments. A new one needs a row in
//! the table and a value from its source. The sums over connections, the messages between peers, the recording, the API and the page then
//! have it. The other metrics of a flow have their own rules, see [`ConnectionMetrics`](crate::describe::detail::ConnectionMetrics).

use serde::{Deserialize, Serialize, Serializer};
use utoipa::ToSchema;

use super::RequestSample;
use crate::Timestamp;

/// Defines the types that have a field for each counter.
macro_rules! counters {
    ($($(#[$doc:meta])* $name:ident: $label:literal,)*) => {
        /// A value for each counter.
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default, bound(deserialize = "T: Default + Deserialize<'de>"))]
        pub struct Counters<T> {
            $($(#[$doc])* pub $name: T,)*
        }

        /// Values of the flows, one row each.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default)]
        pub struct FlowMetrics {
            /// When the values were read.
            pub at: Timestamp,
            /// [`crate::model::fact::Flow::serial`] of each flow, ascending.
            #[serde(with = "super::gaps")]
            pub serials: Vec<u32>,
            /// Number of open connections.
            pub open: Vec<u32>,
            /// Number of connections that ended in the last 15 seconds.
            pub ended: Vec<u32>,
            /// Number of connections since the flow was first seen, including open ones.
            pub opened: Vec<u32>,
            /// Bytes per second that the flow's owner sent and the remote side acknowledged, to two significant digits.
            pub sent: Vec<u64>,
            /// Bytes per second that the flow's owner received, to two significant digits.
            pub received: Vec<u64>,
            /// Smoothed round trip time in microseconds, to two significant digits; 0 if unknown.
            pub rtt: Vec<u32>,
            $($(#[$doc])* pub $name: Vec<u32>,)*
            /// Seconds from the end of the last connection until `at`; 0 while a connection is open.
            pub idle: Vec<u32>,
            /// The requests of the flows that have any, by their serials, ascending.
            #[serde(skip_serializing_if = "Vec::is_empty")]
            pub requests: Vec<(u32, RequestSample)>,
        }

        /// The names of the counters.
        pub const COUNTERS: Counters<CounterName> = Counters { $($name: CounterName { id: stringify!($name), label: $label }),* };

        impl<T> Counters<T> {
            /// Converts each value.
            pub fn map<U>(self, mut convert: impl FnMut(T) -> U) -> Counters<U> {
                Counters { $($name: convert(self.$name)),* }
            }

            /// Combines the values of the same counter.
            pub fn zip<U, V>(self, other: Counters<U>, mut combine: impl FnMut(T, U) -> V) -> Counters<V> {
                Counters { $($name: combine(self.$name, other.$name)),* }
            }

            /// The values in the order of the table.
            pub fn values(self) -> impl Iterator<Item = T> {
                [$(self.$name),*].into_iter()
            }
        }

        /// The counters in the API, where an unknown value is omitted. They are totals since the first connection was seen.
        #[derive(Serialize, ToSchema)]
        pub(crate) struct KnownCounters {
            $($(#[$doc])* #[serde(skip_serializing_if = "Option::is_none")] $name: Option<u32>,)*
        }

        impl KnownCounters {
            pub(crate) fn serialize<S: Serializer>(counters: &Counters<Option<u32>>, serializer: S) -> Result<S::Ok, S::Error> {
                Serialize::serialize(&Self { $($name: counters.$name),* }, serializer)
            }
        }

        impl FlowMetrics {
            /// The columns of the counters.
            #[must_use]
            pub fn counters(&self) -> Counters<&Vec<u32>> {
                Counters { $($name: &self.$name),* }
            }

            /// The columns of the counters.
            pub fn counters_mut(&mut self) -> Counters<&mut Vec<u32>> {
                Counters { $($name: &mut self.$name),* }
            }
        }
    };
}

// The table. A row has the name of a field and a label. Add rows at the end, because the recording stores counters in this order.
counters! {
    /// Number of segments that were sent again.
    retransmits: "Retransmits",
}

/// The names of a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct CounterName {
    /// The name of its field.
    pub id: &'static str,
    /// Its name for people.
    pub label: &'static str,
}

/// Values of one flow at one time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowSample {
    /// When the values were read.
    pub at: Timestamp,
    /// Number of open connections.
    pub open: u32,
    /// Number of connections that ended in the last 15 seconds.
    pub ended: u32,
    /// Number of connections since the flow was first seen, including open ones.
    pub opened: u32,
    /// Bytes per second that the flow's owner sent.
    pub sent: u64,
    /// Bytes per second that the flow's owner received.
    pub received: u64,
    /// Smoothed round trip time in microseconds, if known.
    pub rtt: Option<u32>,
    /// The totals of the flow's owner since the flow was first seen.
    pub counters: Counters<u32>,
    /// Seconds from the end of the last connection until `at`; 0 while a connection is open.
    pub idle: u32,
}

impl FlowMetrics {
    /// The same block with these requests.
    #[must_use]
    pub fn with_requests(self, requests: Vec<(u32, RequestSample)>) -> Self {
        Self { requests, ..self }
    }

    /// Limits the requests of a block from another peer.
    pub(super) fn received(mut self) -> Self {
        RequestSample::keep_busiest(&mut self.requests);
        self
    }

    /// The values of one flow. `None` if the block does not contain the flow. A value that is missing in a column is 0.
    #[must_use]
    pub fn of_flow(&self, serial: u32) -> Option<FlowSample> {
        fn at<V: Copy + Default>(column: &[V], row: usize) -> V {
            column.get(row).copied().unwrap_or_default()
        }
        let row = self.serials.binary_search(&serial).ok()?;
        Some(FlowSample {
            at: self.at,
            open: at(&self.open, row),
            ended: at(&self.ended, row),
            opened: at(&self.opened, row),
            sent: at(&self.sent, row),
            received: at(&self.received, row),
            rtt: Some(at(&self.rtt, row)).filter(|rtt| *rtt > 0),
            counters: self.counters().map(|column| at(column, row)),
            idle: at(&self.idle, row),
        })
    }
}
