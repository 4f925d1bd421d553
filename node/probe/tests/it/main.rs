//! Tests of the probes, on recorded trees and on this machine.

mod classifier;
mod host;
mod names;
mod needs_root;
#[path = "../../src/new_netns.rs"]
mod new_netns;
mod process;
mod tree;
