//! The names to publish for the wanted addresses. This module reads no clock. The time is always an argument.
//!
//! A name stays published as long as connections lead to its address, even after its TTL has expired, because a program
//! has connected to this name. New names are added after the old names and never replace them. So the names of an
//! existing connection do not disappear or change their order, and a later false DNS answer does not replace them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Instant;

use topology::Netns;
use topology::model::fact::{REMOTE_NAMES_MAX, RemoteName};

use super::askers::{Asker, AskerNamespaces};
use super::worker_state::LearnedNames;
use super::{ADDRESSES_MAX, NAMES_PER_ASKER_KEPT, NAMES_PER_ASKER_MAX};

/// Remote addresses, each with the network namespaces of its flows.
type WantedAddresses = BTreeMap<IpAddr, BTreeSet<Netns>>;

/// The names to publish, by address.
#[derive(Debug, Default)]
pub(super) struct PublishedNames {
    by_address: BTreeMap<IpAddr, NamesOfAddress>,
}

/// The names of one address.
#[derive(Debug, Default, PartialEq, Eq)]
struct NamesOfAddress {
    /// The names that each asker received, with the asker's namespace. The namespace alone is not enough as a key: a
    /// new namespace can get the number of an ended one, but it has other askers.
    received: BTreeMap<(Netns, Asker), Vec<Arc<str>>>,
    reverse: Option<Arc<str>>,
}

impl PublishedNames {
    /// Updates the names of the `wanted` addresses from what is `known` at `now`. Queues a reverse lookup of an address
    /// if a namespace that connects to it has received no name for it. Returns whether anything changed.
    pub(super) fn update(
        &mut self,
        now: Instant,
        wanted: &WantedAddresses,
        namespaces: &AskerNamespaces,
        known: &mut LearnedNames,
    ) -> bool {
        let before = self.by_address.len();
        let selected = select(wanted);
        self.by_address.retain(|address, _| selected.contains(address));
        known.reverse.keep_waiting(|address| selected.contains(address));
        let mut differs = self.by_address.len() != before;
        let mut askers: BTreeMap<Netns, Vec<Asker>> = BTreeMap::new();
        for asker in known.cache.askers() {
            if let Some(netns) = namespaces.of(asker) {
                askers.entry(netns).or_default().push(asker);
            }
        }
        for (address, clients) in wanted.iter().filter(|(address, _)| selected.contains(address)) {
            let names = self.by_address.entry(*address).or_default();
            let before = names.received.len();
            let is_own = |netns: Netns, asker: Asker| namespaces.of(asker) == Some(netns);
            let asks_itself = |netns: Netns| askers.contains_key(&netns);
            names.received.retain(|&(netns, asker), _| {
                clients.contains(&netns) && (is_own(netns, asker) || (asker == Asker::LOOPBACK && !asks_itself(netns)))
            });
            differs |= names.received.len() != before;
            for netns in clients.iter().copied() {
                let has_own_name =
                    || names.received.keys().any(|&(other, asker)| other == netns && is_own(other, asker));
                // Docker relays the questions of a container to a resolver on the host's loopback interface. So a namespace whose
                // questions are never seen gets the names from there.
                let relayed = (!asks_itself(netns) && !has_own_name()).then_some(&Asker::LOOPBACK);
                for asker in askers.get(&netns).into_iter().flatten().chain(relayed) {
                    let mut fresh = known.cache.names(now, *asker, *address).peekable();
                    if fresh.peek().is_some() {
                        differs |= append(names.received.entry((netns, *asker)).or_default(), fresh);
                    }
                }
            }
            let is_named = |netns: &Netns| names.received.keys().any(|(receiver, _)| receiver == netns);
            if !clients.iter().all(is_named) {
                known.reverse.want(now, *address);
            }
            if let Some(answer) = known.reverse.answer(now, address)
                && names.reverse != *answer
            {
                names.reverse.clone_from(answer);
                differs = true;
            }
            if *names == NamesOfAddress::default() {
                self.by_address.remove(address);
            }
        }
        differs
    }

    /// All names to publish. The second value says whether some were left out, because an address has more than
    /// [`REMOTE_NAMES_MAX`] names.
    pub(super) fn names(&self) -> (Vec<RemoteName>, bool) {
        let mut is_cut = false;
        let names = self.by_address.iter().map(|(address, names)| {
            let (names_with_receivers, is_too_long) = names.with_receivers();
            is_cut |= is_too_long;
            let (names_only, receivers) = names_with_receivers.into_iter().unzip();
            let reverse = names.reverse.as_deref().map(str::to_owned);
            RemoteName { address: *address, names: names_only, receivers, reverse }
        });
        (names.collect(), is_cut)
    }

    /// Whether an asker has more than [`NAMES_PER_ASKER_MAX`] names for an address.
    pub(super) fn is_asker_cut(&self) -> bool {
        let mut of_askers = self.by_address.values().flat_map(|names| names.received.values());
        of_askers.any(|names| names.len() > NAMES_PER_ASKER_MAX)
    }
}

impl NamesOfAddress {
    /// Each name with the namespaces that received it. The askers take turns, and each adds its next name. So an asker
    /// with many names leaves room for the names of other askers. The second value is true if names were left out.
    fn with_receivers(&self) -> (Vec<(String, BTreeSet<Netns>)>, bool) {
        let mut names: Vec<(String, BTreeSet<Netns>)> = Vec::new();
        let mut is_cut = false;
        for turn in 0..NAMES_PER_ASKER_MAX {
            let of_turn = self.received.iter().filter_map(|((netns, _), names)| Some((*netns, names.get(turn)?)));
            for (netns, name) in of_turn {
                match names.iter().position(|(known, _)| **known == **name) {
                    Some(index) => drop(names[index].1.insert(netns)),
                    None if names.len() < REMOTE_NAMES_MAX => names.push(((**name).to_owned(), [netns].into())),
                    None => is_cut = true,
                }
            }
        }
        (names, is_cut)
    }
}

/// The addresses that get names. If there are more than [`ADDRESSES_MAX`], the namespaces take turns, and each adds its
/// next address. So a container with many connections leaves room for the addresses of other containers.
fn select(wanted: &WantedAddresses) -> BTreeSet<IpAddr> {
    let wanted = || wanted.iter().filter(|(address, _)| has_name(**address));
    if wanted().count() <= ADDRESSES_MAX {
        return wanted().map(|(address, _)| *address).collect();
    }
    let mut by_netns: BTreeMap<Netns, Vec<IpAddr>> = BTreeMap::new();
    for (address, netns) in wanted().flat_map(|(address, all)| all.iter().map(move |netns| (*address, *netns))) {
        by_netns.entry(netns).or_default().push(address);
    }
    let turns = by_netns.values().map(Vec::len).max().unwrap_or_default();
    let mut selected = BTreeSet::new();
    for address in (0..turns).flat_map(|turn| by_netns.values().filter_map(move |all| all.get(turn))) {
        if selected.len() >= ADDRESSES_MAX {
            break;
        }
        selected.insert(*address);
    }
    selected
}

/// Whether the address can have a name. A link-local address has none, because it can belong to a different machine on each
/// link.
fn has_name(address: IpAddr) -> bool {
    let is_link_local = match address {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_broadcast(),
        IpAddr::V6(v6) => v6.is_unicast_link_local(),
    };
    !is_link_local && !address.is_loopback() && !address.is_multicast() && !address.is_unspecified()
}

/// Appends the names in `fresh` that `published` does not contain, until it has [`NAMES_PER_ASKER_KEPT`] names. Returns
/// whether anything changed.
fn append<'a>(published: &mut Vec<Arc<str>>, fresh: impl Iterator<Item = &'a Arc<str>>) -> bool {
    let before = published.len();
    for name in fresh {
        if published.len() < NAMES_PER_ASKER_KEPT && !published.contains(name) {
            published.push(Arc::clone(name));
        }
    }
    published.len() != before
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::dns_message::DnsAnswer;
    use super::super::reverse_lookup::NextLookup;
    use super::*;

    const HOST: Netns = Netns(1);
    const LIAR: Netns = Netns(2);
    const CLIENT: Netns = Netns(3);
    const TTL: Duration = Duration::from_secs(60);

    /// The host's addresses, and one interface for each container. The index of an interface is the number of its
    /// namespace.
    fn namespaces() -> AskerNamespaces {
        let host = [(Asker::LOOPBACK, HOST), (Asker::Address([192, 0, 2, 7].into()), HOST)];
        let containers = [LIAR, CLIENT].map(|netns| (interface(netns), netns));
        AskerNamespaces { by_asker: host.into_iter().chain(containers).collect(), problem: None }
    }

    fn interface(netns: Netns) -> Asker {
        Asker::Interface(u32::try_from(netns.0).unwrap())
    }

    fn address(last: u8) -> IpAddr {
        [203, 0, 113, last].into()
    }

    fn add(known: &mut LearnedNames, now: Instant, asker: Asker, name: &str, address: IpAddr) {
        known.cache.add(now, asker, &DnsAnswer { name: name.into(), addresses: vec![(address, TTL)] });
    }

    /// Published names as `name@receivers`.
    fn published_text(published: &PublishedNames) -> String {
        let text = |remote: RemoteName| {
            let receivers =
                remote.receivers.iter().map(|all| all.iter().map(|netns| netns.0.to_string()).collect::<String>());
            let names = remote.names.iter().zip(receivers).map(|(name, receivers)| format!("{name}@{receivers}"));
            names.chain(remote.reverse).collect::<Vec<_>>().join(" ")
        };
        published.names().0.into_iter().map(text).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn published_names_keep_their_order_and_are_not_replaced() {
        let names = |text: &str| text.split_whitespace().map(Arc::from).collect::<Vec<Arc<str>>>();
        let cases = [
            // columns: published names, fresh names, published names afterwards, whether they changed
            ("", "", "", false),
            ("", "a", "a", true),
            ("a", "", "a", false),
            ("a b", "b a", "a b", false),
            ("a b", "c", "a b c", true),
            ("a b", "d c b", "a b d c", true),
            ("a b c d", "e f", "a b c d e", true),
            ("a b c d e", "f g h", "a b c d e", false),
        ];
        for (before, fresh, want, differs) in cases {
            let mut got = names(before);
            assert_eq!(append(&mut got, names(fresh).iter()), differs, "{before}, {fresh}");
            assert_eq!(got, names(want), "{before}, {fresh}");
        }
    }

    #[test]
    fn a_name_is_published_only_for_the_namespace_that_received_it() {
        let liar = interface(LIAR);
        let client = interface(CLIENT);
        let host = Asker::Address([192, 0, 2, 7].into());
        let unknown = Asker::Interface(99);
        // columns: received names, namespaces that connect to the address, published names, whether a reverse lookup is due
        type Case<'a> = (&'a [(Asker, &'a str)], &'a [Netns], &'a str, bool);
        let cases: [Case<'_>; 10] = [
            (&[(Asker::LOOPBACK, "relayed")], &[CLIENT], "relayed@3", false),
            (&[(Asker::LOOPBACK, "relayed"), (client, "db")], &[CLIENT, LIAR], "relayed@2 db@3", false),
            (&[(liar, "s3")], &[CLIENT], "", true),
            (&[(liar, "s3")], &[CLIENT, LIAR], "s3@2", true),
            (&[(liar, "s3"), (client, "db")], &[CLIENT], "db@3", false),
            (&[(liar, "s3"), (client, "db")], &[CLIENT, LIAR], "s3@2 db@3", false),
            (&[(liar, "db"), (client, "db"), (host, "db")], &[CLIENT, LIAR, HOST], "db@123", false),
            (&[(host, "a"), (Asker::LOOPBACK, "b")], &[HOST], "b@1 a@1", false),
            (&[(host, "a")], &[CLIENT], "", true),
            (&[(unknown, "a")], &[CLIENT, HOST], "", true),
        ];
        for (received, clients, want, is_due) in cases {
            let now = Instant::now();
            let mut published = PublishedNames::default();
            let mut known = LearnedNames::new();
            for (asker, name) in received {
                add(&mut known, now, *asker, name, address(1));
            }
            let wanted = [(address(1), clients.iter().copied().collect())].into();
            assert_eq!(published.update(now, &wanted, &namespaces(), &mut known), !want.is_empty());
            assert_eq!(published_text(&published), want, "{received:?}, {clients:?}");
            assert_eq!(known.reverse.next(now) == NextLookup::Ask(address(1)), is_due, "{received:?}, {clients:?}");
        }
    }

    #[test]
    fn a_new_namespace_with_the_number_of_an_old_one_does_not_get_its_names() {
        let now = Instant::now();
        let mut published = PublishedNames::default();
        let mut known = LearnedNames::new();
        add(&mut known, now, interface(LIAR), "s3", address(1));
        let wanted = [(address(1), [LIAR].into())].into();
        published.update(now, &wanted, &namespaces(), &mut known);
        assert_eq!(published_text(&published), "s3@2");
        let later = AskerNamespaces { by_asker: [(Asker::Interface(50), LIAR)].into(), problem: None };
        assert!(published.update(now, &wanted, &later, &mut known));
        assert_eq!(published_text(&published), "");
    }

    #[test]
    fn names_stay_as_long_as_their_address_is_wanted() {
        let start = Instant::now();
        let mut published = PublishedNames::default();
        let mut known = LearnedNames::new();
        let named = address(1);
        let nameless = address(2);
        add(&mut known, start, interface(CLIENT), "a.test", named);
        let want = |addresses: &[IpAddr]| addresses.iter().map(|address| (*address, [CLIENT].into())).collect();
        let both: WantedAddresses = want(&[named, nameless]);
        let mut update = |now, wanted: &WantedAddresses, known: &mut LearnedNames| {
            let differs = published.update(now, wanted, &namespaces(), known);
            (differs, published_text(&published))
        };
        assert_eq!(update(start, &both, &mut known), (true, "a.test@3".to_owned()));
        let later = start + TTL * 10;
        let unchanged = (false, "a.test@3".to_owned());
        assert_eq!(
            update(later, &both, &mut known),
            unchanged,
            "the name has expired, but the connection still exists"
        );
        assert_eq!(
            known.reverse.next(later),
            NextLookup::Ask(nameless),
            "only the address without a name is looked up"
        );
        known.reverse.answered(later, nameless, Ok(Some("host.test".into())));
        assert_eq!(update(later, &both, &mut known), (true, "a.test@3, host.test".to_owned()));
        assert_eq!(update(later, &want(&[nameless]), &mut known), (true, "host.test".to_owned()));
        let forgotten = (false, "host.test".to_owned());
        assert_eq!(update(later, &both, &mut known), forgotten, "the name was removed and has expired");
    }

    #[test]
    fn local_and_multicast_addresses_have_no_name() {
        let cases = [
            ("192.0.2.1", true),
            ("10.0.0.1", true),
            ("2001:db8::1", true),
            ("fd00::1", true),
            ("127.0.0.1", false),
            ("169.254.169.254", false),
            ("224.0.0.1", false),
            ("255.255.255.255", false),
            ("0.0.0.0", false),
            ("::", false),
            ("::1", false),
            ("fe80::1", false),
            ("ff02::1", false),
        ];
        for (address, want) in cases {
            assert_eq!(has_name(address.parse().unwrap()), want, "{address}");
        }
    }

    #[test]
    fn a_namespace_with_too_many_addresses_leaves_room_for_the_others() {
        let address = |number: usize| IpAddr::from((0x0a00_0000 + u32::try_from(number).unwrap()).to_be_bytes());
        let all: WantedAddresses = (0..ADDRESSES_MAX + 9).map(|number| (address(number), [LIAR].into())).collect();
        assert_eq!(select(&all).last(), Some(&address(ADDRESSES_MAX - 1)));
        let last = address(ADDRESSES_MAX + 9);
        let selected = select(&all.into_iter().chain([(last, [CLIENT].into())]).collect());
        assert_eq!((selected.len(), selected.last()), (ADDRESSES_MAX, Some(&last)));
    }

    #[test]
    fn an_asker_with_many_names_leaves_room_for_the_others() {
        let names = |netns: u64| (0..NAMES_PER_ASKER_MAX).map(|name| format!("{netns}-{name}").into()).collect();
        let askers = |count: u64| (1..=count).map(|netns| ((Netns(netns), interface(Netns(netns))), names(netns)));
        let fitting = u64::try_from(REMOTE_NAMES_MAX / NAMES_PER_ASKER_MAX).unwrap();
        for (count, want_cut) in [(fitting, false), (2 * fitting, true)] {
            let (names, is_cut) = NamesOfAddress { received: askers(count).collect(), reverse: None }.with_receivers();
            assert_eq!((names.len(), is_cut), (REMOTE_NAMES_MAX, want_cut));
            let receivers: BTreeSet<Netns> = names.into_iter().flat_map(|(_, receivers)| receivers).collect();
            assert_eq!(receivers.len() as u64, count);
        }
    }
}
