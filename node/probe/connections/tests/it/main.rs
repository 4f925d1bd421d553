//! Tests of the sources of connections, on recorded traffic and on this machine.

mod classifier;
mod needs_root;
