//! Tests of the probes, on recorded trees and on this machine.

mod host;
mod names;
mod process;
#[path = "../../connections/tests/it/needs_root/conntrack/world.rs"]
#[expect(dead_code, reason = "the tests of conntrack use the rest")]
mod test_network;
mod tree;
