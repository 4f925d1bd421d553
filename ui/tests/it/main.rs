//! Tests of the HTTP server over real connections. Each test starts a server with a small cluster on its own port.

mod access_table;
mod api;
mod diagram;
mod edges;
mod forwarding;
mod harness;
mod host_access;
mod hosts;
mod live;
mod logins;
mod page;
mod past;
mod peers;
mod questions;
mod shutdown;
mod sockets;
mod summed_addresses;
mod terminals;
mod unwatched;
