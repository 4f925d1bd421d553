//! Turns the kernel's reports about sockets into **flows**. A flow contains all connections of one process that have the
//! same remote address, service port and direction.
//!
//! ```text
//!  socket tables of a namespace ──▶ open connections ──┐
//!  eBPF, or destroyed sockets ────▶ ended connections ─┼─▶ owner ─▶ address translation ─▶ flow table ─▶ facts, metrics
//!  conntrack ─────────────────────▶ UDP flows ─────────┘
//! ```
//!
//! The sources are in `node/probe/connections`. This crate defines the types that they deliver. It does no IO, and time is an
//! argument. So the same input always gives the same flows.
//!
//! # How a connection is counted once
//! Two sources report the same connection: the socket table while the connection is open, and eBPF (or a notification) when
//! it ends. When the kernel lists a socket, it gives the socket a number that is never used again, the [`SocketCookie`]. The
//! report of the connection's end contains the same number. So the tracker knows exactly which open connection has ended. If
//! the tracker does not know the number, no scan has listed the connection. The connection is then counted when its end is
//! reported.
//!
//! | state of a connection | event | next state | effect on its flow |
//! | --- | --- | --- | --- |
//! | unknown | a scan lists it | open | `open + 1` |
//! | unknown | its end is reported | – | `ended + 1` |
//! | open | its end is reported | – | `open - 1`, `ended + 1` with the final byte counts |
//! | open | a scan does not list it | closed | `open - 1`, `ended + 1` with the last known byte counts |
//! | closed | its end is reported | – | the final byte counts replace the last known ones |
//!
//! If no source reports the ends of connections, the tracker counts only what the scans list.
//!
//! # Many Internet addresses
//! If a port has more than 32 remote addresses in the Internet, the further flows are published only as aggregates. See
//! [`topology::cluster::aggregates`], and `tracker/flow_table/review.rs` for the choice of the 32 addresses.
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod check_connections;
mod input;
mod process;
mod spare_room;
mod totals;
mod tracker;
mod translation;

pub use check_connections::{CERTIFICATE_CLIENT, CheckConnections};
pub use input::{
    ClosedUdpSocket, EndSource, EndedConnections, NamespaceReport, RoundInput, SocketCookie, SocketEnd, SocketSnapshot,
    Task, UdpFlow,
};
pub use process::{ClockReading, ProcessRow, ProcessTable};
pub use spare_room::free_spare_room;
pub use totals::{TcpInfo, TrafficTotals};
pub use tracker::{FLOWS_MAX, InternetTest, PROCESS_WAIT_MAX, Tracker};
pub use translation::{AddressTranslation, SocketAddresses, TranslationLookup};
