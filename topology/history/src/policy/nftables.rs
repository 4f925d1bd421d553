//! A table of nftables for one host.
//!
//! The table has only a chain in the hook `forward`, and matches only packets from or to containers. So it cannot lock anybody out of
//! the host. This hook comes after the translation of published ports and before masquerading, so it sees the containers' own addresses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use topology::cluster::aggregates::InternetAddresses;
use topology::model::fact::Protocol;

use super::text::{PolicyText, counted, described, identifier};
use super::workloads::{Workloads, is_container_of};
use super::{Evidence, HostRelations};
use crate::relations::{End, EndKind, SeenRelation};

/// Maximum length of the part of a set's name that comes from its container.
const NAME_CHARS_MAX: usize = 48;

/// A port with more client addresses in the Internet counts as public, and is opened to all. Its visitors change all the time.
const LISTED_VISITORS_MAX: usize = 32;

const NOTES: &str = "\
Check them with `nft -c -f FILE`, and load them with `nft -f FILE`, only on this host. `nft delete table inet scope_policy` removes them.
- They filter only forwarded packets of containers. Connections from and to the host itself, such as SSH, stay as they are.
- Connections inside one bridge are filtered only after `modprobe br_netfilter`, with net.bridge.bridge-nf-call-iptables = 1.
- The rules go stale when addresses change. The sets contain the addresses that the containers have now, and the newest ones
  that were seen outside. Create the rules again after a container was started or replaced, or a DNS name has got a new address.
- scope can miss UDP, and sees no other protocols except TCP. ICMP is always allowed.";

/// The action for a packet that belongs to no relation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// They count it, log it, and let it pass.
    Log,
    /// They count it, log it, and drop it.
    Drop,
}

impl Verdict {
    fn note(self) -> &'static str {
        match self {
            Self::Log => {
                "They block nothing: they count other packets, and log them for `journalctl -k`. --enforce makes them drop these."
            }
            Self::Drop => "They DROP all other packets of containers, count them, and log them for `journalctl -k`.",
        }
    }

    /// The chain for the packets without a relation. Each verdict ends the table, so a packet is counted once.
    fn chain(self) -> String {
        let log = "limit rate 10/minute burst 20 packets log prefix \"scope policy: \"";
        let verdict = if self == Self::Drop { "drop" } else { "accept" };
        format!("\n\tchain unseen {{\n\t\t{log}\n\t\tcounter {verdict}\n\t}}")
    }
}

/// The first command lets the second one succeed if the table does not exist. `nft -f` applies a whole file at once.
const TABLE_START: &str = "
table inet scope_policy
delete table inet scope_policy

table inet scope_policy {";

const CHAIN_START: &str = "
\tchain forward {
\t\ttype filter hook forward priority filter - 1; policy accept;
\t\tct state established,related accept
\t\tmeta l4proto { icmp, ipv6-icmp } accept
\t\t# The container runtime asks DNS servers for its containers, so these requests may have no relation.
\t\tip saddr @containers_v4 meta l4proto { tcp, udp } th dport 53 accept
\t\tip6 saddr @containers_v6 meta l4proto { tcp, udp } th dport 53 accept
";

const CHAIN_END: &str = "
\t\tip saddr @containers_v4 goto unseen
\t\tip daddr @containers_v4 goto unseen
\t\tip6 saddr @containers_v6 goto unseen
\t\tip6 daddr @containers_v6 goto unseen
\t}
}";

/// A version of IP, with its words in nftables.
struct Family {
    is_v4: bool,
    header: &'static str,
    address_type: &'static str,
    suffix: &'static str,
}

const FAMILIES: [Family; 2] = [
    Family { is_v4: true, header: "ip", address_type: "ipv4_addr", suffix: "v4" },
    Family { is_v4: false, header: "ip6", address_type: "ipv6_addr", suffix: "v6" },
];

/// The rules for the containers of one host, as a file for `nft -f`. A file is for one host only, because the containers of different
/// hosts have the same addresses.
#[must_use]
pub fn nftables(
    evidence: &Evidence,
    seen_by: &HostRelations<'_>,
    internet: &InternetAddresses,
    verdict: Verdict,
) -> String {
    let host = seen_by.graph.name();
    let workloads = Workloads::of(seen_by.graph);
    let mut relations = seen_by.ordered();
    relations.retain(|seen| !seen.is_over_loopback());
    let title = format!("Rules of nftables for the containers of {host}. They allow the connections that were seen.");
    let mut text = PolicyText::new(&title, evidence, &format!("{}\n{NOTES}", verdict.note()));
    seen_by.write_warnings(&mut text);
    let table =
        Table { host, sets: set_names(&workloads), workloads: &workloads, visitors: visitors(&relations, internet) };
    text.line(TABLE_START);
    table.write_sets(&mut text);
    text.line(&verdict.chain());
    text.line(CHAIN_START);
    let has_container =
        |seen: &&SeenRelation| [&seen.key.client, &seen.key.server].iter().any(|end| is_container_of(host, end));
    let mut blocked = 0;
    for seen in relations.iter().copied().filter(has_container) {
        text.comment("\t\t", &described(seen, host));
        if let Err(reason) = table.write_rules(seen, &mut text) {
            text.comment("\t\t", &format!("  no rule: {reason}"));
            blocked += u64::from(reason != NoRule::NotFiltered);
        }
    }
    text.line(CHAIN_END);
    let may_lack_addresses = |seen: &&&SeenRelation| {
        is_container_of(host, &seen.key.client)
            && seen.key.server.kind == EndKind::Outside
            && !seen.key.server.is_other_addresses()
            && seen.addresses.len() >= SeenRelation::ADDRESSES_MAX
    };
    let changing = relations.iter().filter(may_lack_addresses).count() as u64;
    if changing > 0 {
        let count = counted(changing, "destination");
        text.warning(&format!("the rules allow only the newest addresses of {count} with many addresses"));
    }
    if blocked > 0 {
        let count = counted(blocked, "relation");
        text.warning(&format!("the rules do not allow {count} of the period; the comments with `no rule` say why"));
    }
    text.finish()
}

/// Why a relation has no rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum NoRule {
    #[error("one end uses the network of the host, which is not filtered")]
    NotFiltered,
    #[error("one end does not run now")]
    NotRunning,
    #[error("the protocol or the ports were not recorded")]
    NoPort,
    #[error("the ends have no addresses of the same IP version")]
    NoCommonFamily,
}

/// For each port of a server, the addresses of its clients in the Internet.
type Visitors<'a> = BTreeMap<(&'a End, Protocol, u16), BTreeSet<IpAddr>>;

struct Table<'a> {
    host: &'a str,
    workloads: &'a Workloads<'a>,
    /// The names of the sets, without the suffix of their family.
    sets: BTreeMap<&'a End, String>,
    visitors: Visitors<'a>,
}

/// The addresses of one end of a rule.
enum Addresses<'a> {
    /// Those of a workload, with the name of its sets.
    Set(&'a str, &'a BTreeSet<IpAddr>),
    Listed(BTreeSet<IpAddr>),
    /// All that belong to no container of this host.
    Any,
}

impl Table<'_> {
    fn write_sets(&self, text: &mut PolicyText) {
        let write = |text: &mut PolicyText, name: &str, family: &Family, elements: Option<String>| {
            let elements = elements.map(|elements| format!(" elements = {{ {elements} }};")).unwrap_or_default();
            text.line(&format!("\tset {name}_{} {{ type {};{elements} }}", family.suffix, family.address_type));
        };
        let all = self.workloads.0.values().flat_map(|workload| &workload.addresses).copied().collect();
        for family in &FAMILIES {
            write(text, "containers", family, family.list(&all));
            for (end, name) in &self.sets {
                if let Some(elements) = family.list(&self.workloads.0[*end].addresses) {
                    write(text, name, family, Some(elements));
                }
            }
        }
    }

    /// Writes the rules that allow a relation.
    fn write_rules(&self, seen: &SeenRelation, text: &mut PolicyText) -> Result<(), NoRule> {
        let key = &seen.key;
        let visitors = self.visitors.get(&(&key.server, key.protocol, key.port)).map_or(0, BTreeSet::len);
        let is_public = key.client.kind == EndKind::Outside && visitors > LISTED_VISITORS_MAX;
        let client = if is_public { Addresses::Any } else { self.addresses(&key.client, seen)? };
        let server = self.addresses(&key.server, seen)?;
        if key.protocol == Protocol::Other || key.port == 0 {
            return Err(NoRule::NoPort);
        }
        // Another host translates its published port only after the packet has left this host. The client can use both ports.
        let published = seen.published_port.filter(|port| key.server.host != self.host && *port != key.port);
        let port = published.map_or_else(|| key.port.to_string(), |port| format!("{{ {}, {port} }}", key.port));
        let rule = |family: &Family| {
            let from = client.expression(family)?;
            let to = server.expression(family)?;
            let ip = family.header;
            Some(format!("\t\t{ip} saddr {from} {ip} daddr {to} {} dport {port} accept", key.protocol.as_str()))
        };
        let rules: Vec<String> = FAMILIES.iter().filter_map(rule).collect();
        if rules.is_empty() {
            return Err(NoRule::NoCommonFamily);
        }
        if is_public {
            text.comment(
                "\t\t",
                &format!("  all addresses are allowed, because {visitors} in the Internet have used this port"),
            );
        } else if key.client.is_other_addresses() || key.server.is_other_addresses() {
            text.comment("\t\t", "  all addresses are allowed, because there were too many to record");
        }
        rules.iter().for_each(|rule| text.line(rule));
        Ok(())
    }

    fn addresses(&self, end: &End, seen: &SeenRelation) -> Result<Addresses<'_>, NoRule> {
        if end.is_other_addresses() {
            return Ok(Addresses::Any);
        }
        if end.host != self.host {
            return Ok(Addresses::Listed(seen.addresses.iter().map(IpAddr::to_canonical).collect()));
        }
        if is_container_of(self.host, end) && !self.workloads.0.contains_key(end) {
            return Err(NoRule::NotRunning);
        }
        let (owner, workload) = self.workloads.in_networks(end).ok_or(NoRule::NotFiltered)?;
        Ok(Addresses::Set(self.sets.get(owner).ok_or(NoRule::NotRunning)?, &workload.addresses))
    }
}

impl Addresses<'_> {
    /// The expression that matches the addresses of a family. `None` if there are none.
    fn expression(&self, family: &Family) -> Option<String> {
        match self {
            Self::Set(name, addresses) => family.list(addresses).map(|_| format!("@{name}_{}", family.suffix)),
            Self::Listed(addresses) => family.list(addresses).map(|list| format!("{{ {list} }}")),
            Self::Any => Some(format!("!= @containers_{}", family.suffix)),
        }
    }
}

impl Family {
    /// The addresses of this family, with commas. `None` if there are none.
    fn list(&self, addresses: &BTreeSet<IpAddr>) -> Option<String> {
        let own: Vec<String> =
            addresses.iter().filter(|address| address.is_ipv4() == self.is_v4).map(IpAddr::to_string).collect();
        (!own.is_empty()).then(|| own.join(", "))
    }
}

fn visitors<'a>(relations: &[&'a SeenRelation], internet: &InternetAddresses) -> Visitors<'a> {
    let mut visitors = Visitors::new();
    for SeenRelation { key, addresses, .. } in relations.iter().filter(|seen| seen.key.client.kind == EndKind::Outside)
    {
        let public = addresses.iter().filter(|address| internet.contains(**address, &[]));
        visitors.entry((&key.server, key.protocol, key.port)).or_default().extend(public);
    }
    visitors
}

/// A unique name for each workload that has addresses. The prefix keeps it apart from the keywords of nftables.
fn set_names<'a>(workloads: &'a Workloads<'_>) -> BTreeMap<&'a End, String> {
    let mut counts = BTreeMap::<String, usize>::new();
    let mut unique = |end: &End| {
        let name: String = identifier(&end.to_string()).chars().take(NAME_CHARS_MAX).collect();
        let count = counts.entry(name.clone()).or_default();
        *count += 1;
        if *count == 1 { format!("c_{name}") } else { format!("c{count}_{name}") }
    };
    workloads
        .0
        .iter()
        .filter(|(_, workload)| !workload.addresses.is_empty())
        .map(|(end, _)| (end, unique(end)))
        .collect()
}
