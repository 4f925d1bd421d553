//! A network partition: all packets between two groups of hosts are dropped silently.

use std::process::{Command, Stdio};

use super::host::Host;
use crate::command::output;

/// An active partition. Dropping this value ends the partition.
pub struct NetworkPartition(());

impl NetworkPartition {
    /// Drops all packets between the groups `one` and `other`. The test itself still reaches both groups. Only one
    /// partition is possible at a time.
    #[track_caller]
    pub fn between(one: &[Host], other: &[Host]) -> Self {
        let one = ports(one);
        let other = ports(other);
        nft("add table bridge cut");
        nft("add chain bridge cut forward { type filter hook forward priority 0; }");
        nft(&format!("add rule bridge cut forward iifname {one} oifname {other} drop"));
        nft(&format!("add rule bridge cut forward iifname {other} oifname {one} drop"));
        Self(())
    }

    /// Ends the partition.
    pub fn heal(self) {}
}

impl Drop for NetworkPartition {
    fn drop(&mut self) {
        // No panic here: the thread may already be panicking. The rules disappear with the lab's namespace in any case.
        let _ = Command::new("nft").args(["delete", "table", "bridge", "cut"]).stdin(Stdio::null()).status();
    }
}

/// The bridge ports of the hosts, as an nftables set.
fn ports(hosts: &[Host]) -> String {
    format!("{{ {} }}", hosts.iter().map(Host::port).collect::<Vec<_>>().join(", "))
}

#[track_caller]
fn nft(command: &str) {
    let output = output(Command::new("nft").arg(command));
    assert!(output.status.success(), "nft {command}: {}", String::from_utf8_lossy(&output.stderr));
}
