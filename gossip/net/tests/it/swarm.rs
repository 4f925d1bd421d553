//! Tests of the libp2p driver over real TCP connections on the loopback interface.

mod bounds;
mod harness;
mod links;
mod refusals;
mod requests;
mod runs;
