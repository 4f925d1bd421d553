//! Tests of the HTTP server over real connections. Each test starts a server with a small cluster on its own port.

mod access_table;
mod aggregated_addresses;
mod api;
mod edges;
mod forwarding;
mod harness;
mod host_access;
mod hosts;
mod live;
mod logins;
mod map_metrics;
mod mcp;
mod page;
mod past;
mod peers;
mod problems;
mod queries;
mod shutdown;
mod sockets;
mod terminals;
mod untrusted;
mod unwatched;
