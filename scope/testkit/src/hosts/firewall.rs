//! The firewall of a test host. Rules have the syntax of nftables.

use super::host::Host;

impl Host {
    /// Adds a rule for the packets that this host receives.
    #[track_caller]
    pub fn filter_input(&self, rule: &str) {
        self.add_rule("input", rule);
    }

    /// Adds a rule for the packets that this host sends.
    #[track_caller]
    pub fn filter_output(&self, rule: &str) {
        self.add_rule("output", rule);
    }

    /// Drops the packets silently. The host can still dial other peers.
    #[track_caller]
    pub fn drop_incoming_mesh_connections(&self) {
        self.filter_input("tcp dport 4030 drop");
    }

    /// Removes all rules. There must be at least one.
    #[track_caller]
    pub fn remove_firewall(&self) {
        self.run("nft", &["delete table inet firewall"]);
    }

    #[track_caller]
    fn add_rule(&self, hook: &str, rule: &str) {
        let chain = format!("add chain inet firewall {hook} {{ type filter hook {hook} priority 0; }}");
        self.run("nft", &[&format!("add table inet firewall; {chain}; add rule inet firewall {hook} {rule}")]);
    }
}
