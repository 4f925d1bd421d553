//! Hosts, viewers and the network of a tenant, over real sockets.

mod connecting;
mod harness;
mod links;
mod streams;
