//! Notices when the host stops forwarding the packets of its containers.
//!
//! It reads only the chains of nftables, which also holds the rules of `iptables-nft`. So single rules, such as those of fail2ban and
//! kube-proxy, are no change. The numbers are from `linux/netfilter/nf_tables.h`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use connections::netlink;
use connections::netlink::{HEADER_BYTES, MalformedPayload, attributes};
use libc::NETLINK_NETFILTER;
use netlink_packet_core::{NLM_F_DUMP, NLM_F_REQUEST};
use probe_base::kernel_file;
use topology::model::fact::ChangeDetail;

const NFT_MSG_GETCHAIN: u16 = 10 << 8 | 4;
const NFTA_CHAIN_TABLE: u16 = 1;
const NFTA_CHAIN_NAME: u16 = 3;
const NFTA_CHAIN_HOOK: u16 = 4;
const NFTA_CHAIN_POLICY: u16 = 5;
const NFTA_CHAIN_USE: u16 = 6;
const NFTA_HOOK_HOOKNUM: u16 = 1;
const NF_INET_FORWARD: [u8; 4] = 2_u32.to_be_bytes();
const NF_DROP: [u8; 4] = [0; 4];

/// Size of `struct nfgenmsg`, which begins with the address family.
const FAMILY_BYTES: usize = 4;

/// Maximum number of chains that are read.
const CHAINS_MAX: usize = 65_536;

/// The names of the chains or tables that a runtime needs, each with the name of this runtime.
const RUNTIME_CHAINS: [(&[u8], &str); 5] = [
    (b"DOCKER\0", "Docker"),
    (b"docker-bridges\0", "Docker"),
    (b"NETAVARK_FORWARD\0", "podman"),
    (b"netavark\0", "podman"),
    (b"CNI-FORWARD\0", "CNI"),
];

/// The address family and the name of a table.
type Table = (u8, Vec<u8>);

struct Chain {
    table: Table,
    runtime: Option<&'static str>,
    /// Whether it has rules, or other rules jump to it.
    is_used: bool,
    is_for_forwarding: bool,
    drops_by_default: bool,
}

struct State {
    is_forwarding: bool,
    /// The tables in which a runtime has working rules.
    runtimes: BTreeSet<(Table, &'static str)>,
    /// The other tables that drop forwarded packets by default.
    denying: BTreeSet<Table>,
}

/// The firewall of the namespace that the calling thread is in.
pub(crate) struct Firewall {
    ip_forward: PathBuf,
    last: Option<State>,
}

impl Firewall {
    pub(crate) fn new(proc_root: &Path) -> Self {
        Self { ip_forward: proc_root.join("sys/net/ipv4/ip_forward"), last: None }
    }

    /// A harmful change since the last call.
    pub(crate) fn change(&mut self) -> Option<ChangeDetail> {
        let old = self.last.replace(self.read()?)?;
        let new = self.last.as_ref()?;
        if let Some((_, runtime)) = old.runtimes.difference(&new.runtimes).next() {
            Some(ChangeDetail::RulesRemoved((*runtime).to_owned()))
        } else if !new.denying.is_subset(&old.denying) {
            Some(ChangeDetail::ForwardedPacketsDropped)
        } else {
            (old.is_forwarding && !new.is_forwarding).then_some(ChangeDetail::ForwardingDisabled)
        }
    }

    fn read(&self) -> Option<State> {
        let mut request = vec![0; HEADER_BYTES + FAMILY_BYTES];
        netlink::write_header(&mut request, NFT_MSG_GETCHAIN, NLM_F_REQUEST | NLM_F_DUMP, 0);
        let mut chains = Vec::new();
        let result = netlink::dump(NETLINK_NETFILTER, &[request], CHAINS_MAX, &mut chains, |datagram, chains| {
            netlink::parse(datagram, |_, payload| {
                Chain::parse(payload).map(|chain| chains.push(chain)).ok_or(MalformedPayload)
            })
        });
        // A kernel without nftables fails each time. Otherwise an error must not look like an empty firewall.
        if result.is_err()
            && self.last.as_ref().is_some_and(|last| !last.runtimes.is_empty() || !last.denying.is_empty())
        {
            return None;
        }
        let forwarding = || chains.iter().filter(|chain| chain.is_for_forwarding);
        let works = |chain: &&Chain| chain.is_used && forwarding().all(|it| it.is_used || it.table != chain.table);
        let of_runtimes = chains.iter().filter(|chain| chain.runtime.is_some()).filter(works);
        let runtimes = BTreeSet::from_iter(of_runtimes.filter_map(|chain| Some((chain.table.clone(), chain.runtime?))));
        let dropping = forwarding().filter(|chain| chain.drops_by_default).map(|chain| chain.table.clone());
        let denying = dropping.filter(|table| runtimes.iter().all(|(other, _)| other != table)).collect();
        Some(State { is_forwarding: kernel_file::read(&self.ip_forward).ok()?.trim() != "0", runtimes, denying })
    }
}

impl Chain {
    fn parse(payload: &[u8]) -> Option<Self> {
        let find =
            |bytes, wanted| attributes(bytes).flatten().find(|(kind, _)| *kind == wanted).map(|(_, value)| value);
        let all = payload.get(FAMILY_BYTES..)?;
        let names = [find(all, NFTA_CHAIN_TABLE)?, find(all, NFTA_CHAIN_NAME)?];
        let hook = find(all, NFTA_CHAIN_HOOK).and_then(|hook| find(hook, NFTA_HOOK_HOOKNUM));
        Some(Self {
            table: (payload[0], names[0].to_vec()),
            runtime: RUNTIME_CHAINS.iter().find(|(name, _)| names.contains(name)).map(|(_, runtime)| *runtime),
            is_used: find(all, NFTA_CHAIN_USE)? != [0; 4],
            is_for_forwarding: hook == Some(&NF_INET_FORWARD),
            drops_by_default: find(all, NFTA_CHAIN_POLICY) == Some(&NF_DROP),
        })
    }
}
