//! Names from DNS answers, by address and by the [`Asker`] that received the answer. This module reads no clock. The time is
//! always an argument.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::NAMES_PER_ASKER_KEPT;
use super::askers::Asker;
use super::dns_message::DnsAnswer;
use super::recent_map::RecentMap;

/// Maximum number of addresses of all askers together, as in Weave Scope. With names of ordinary length the cache takes
/// 3 MB, with names of maximum length 13 MB. If there are more, the asker with the most addresses loses its oldest
/// ones.
const ADDRESSES_MAX: usize = 10_000;

/// Limits of a name's lifetime. A shorter or longer TTL is replaced by the limit, because connections outlive a TTL of
/// zero, and no name is valid for ever.
const TTL_MIN: Duration = Duration::from_secs(60);
const TTL_MAX: Duration = Duration::from_secs(3600);

/// After an answer with a name, no other name replaces this name for this time. Some addresses, such as those of a CDN
/// server, have more names than we keep. Without this limit, their names would change all the time.
const KEPT_MIN: Duration = Duration::from_secs(60);

/// The names that each asker received, by address, with their lifetimes.
#[derive(Debug)]
pub(super) struct DnsAnswerCache {
    by_address: RecentMap<Asker, (Asker, IpAddr), Vec<CachedDnsName>>,
    /// The start of each asker's namespace. Older names belong to an earlier namespace with the same number.
    starts: HashMap<Asker, Instant>,
    /// Grows when an address gets a new name.
    learned: u64,
}

#[derive(Debug)]
struct CachedDnsName {
    name: Arc<str>,
    /// Time of the last answer with this name.
    at: Instant,
    /// End of the name's lifetime.
    until: Instant,
}

impl DnsAnswerCache {
    /// An empty cache.
    pub(super) fn new() -> Self {
        Self { by_address: RecentMap::new(ADDRESSES_MAX), starts: HashMap::new(), learned: 0 }
    }

    /// Sets the times at which the namespaces of askers have begun.
    pub(super) fn set_starts(&mut self, starts: HashMap<Asker, Instant>) {
        self.starts = starts;
    }

    /// Adds an answer that `asker` received at `now`. Returns whether valid names were removed, because the cache was
    /// full.
    pub(super) fn add(&mut self, now: Instant, asker: Asker, answer: &DnsAnswer) -> bool {
        let is_valid = |names: &Vec<CachedDnsName>| names.iter().any(|name| name.until > now);
        self.by_address.forget_while(|names| !is_valid(names));
        let start = self.starts.get(&asker).copied();
        let mut is_full = false;
        for (address, ttl) in &answer.addresses {
            let until = now + (*ttl).clamp(TTL_MIN, TTL_MAX);
            let learned = &mut self.learned;
            let removed = self.by_address.set(asker, (asker, *address), |known| {
                let mut names = known.unwrap_or_default();
                names.retain(|name: &CachedDnsName| Some(name.at) >= start);
                *learned += u64::from(add(&mut names, &answer.name, now, until));
                names
            });
            is_full |= removed.as_ref().is_some_and(is_valid);
        }
        is_full
    }

    /// Valid names of `address` at `now` that `asker` received, the newest first. A name that is received again keeps its
    /// position.
    pub(super) fn names(&self, now: Instant, asker: Asker, address: IpAddr) -> impl Iterator<Item = &Arc<str>> {
        let known = self.by_address.get(&(asker, address)).into_iter().flatten();
        let start = self.starts.get(&asker).copied();
        known.filter(move |known| known.until > now && Some(known.at) >= start).map(|known| &known.name)
    }

    /// All askers that received names.
    pub(super) fn askers(&self) -> impl Iterator<Item = Asker> {
        self.by_address.owners()
    }

    /// A counter that grows when an address gets a new name.
    pub(super) fn revision(&self) -> u64 {
        self.learned
    }
}

/// Adds `name` to the `names` that an asker knows for an address. Returns false if the name is already known, or if there is
/// no room for it.
fn add(names: &mut Vec<CachedDnsName>, name: &Arc<str>, now: Instant, until: Instant) -> bool {
    if let Some(known) = names.iter_mut().find(|known| known.name == *name && known.until > now) {
        (known.at, known.until) = (now, until.max(known.until));
        return false;
    }
    names.retain(|known| known.until > now);
    if names.len() >= NAMES_PER_ASKER_KEPT {
        let oldest = (0..names.len()).min_by_key(|index| names[*index].at).expect("the list is full");
        if now.saturating_duration_since(names[oldest].at) < KEPT_MIN {
            return false;
        }
        names.remove(oldest);
    }
    names.insert(0, CachedDnsName { name: Arc::clone(name), at: now, until });
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    const ASKER: Asker = Asker::Interface(7);

    #[test]
    fn a_new_namespace_does_not_inherit_the_names_of_an_old_one_with_its_number() {
        let asker = Asker::Socket(topology::Netns(7));
        let address = IpAddr::from([192, 0, 2, 80]);
        let answer = DnsAnswer { name: "a.test".into(), addresses: vec![(address, TTL_MAX)] };
        let start = Instant::now();
        let [begun, now] = [1, 2].map(|seconds| start + Duration::from_secs(seconds));
        let mut cache = DnsAnswerCache::new();
        cache.add(start, asker, &answer);
        cache.set_starts([(asker, begun)].into());
        assert_eq!(cache.names(now, asker, address).count(), 0);
        cache.add(now, asker, &answer);
        assert_eq!((cache.names(now, asker, address).count(), cache.revision()), (1, 2));
    }

    fn answer(name: &str, ttl: u64, addresses: &[IpAddr]) -> DnsAnswer {
        let ttl = Duration::from_secs(ttl);
        DnsAnswer { name: name.into(), addresses: addresses.iter().map(|address| (*address, ttl)).collect() }
    }

    fn address(number: u32) -> IpAddr {
        std::net::Ipv4Addr::from_bits(0x0a00_0000 + number).into()
    }

    fn names(cache: &DnsAnswerCache, now: Instant, address: IpAddr) -> String {
        cache.names(now, ASKER, address).map(|name| &**name).collect::<Vec<_>>().join(" ")
    }

    /// A time in seconds, the name received then, and its TTL. If the name is empty, nothing is received.
    type Event = (u64, &'static str, u64);

    /// The names after these events, at the time of the last one.
    fn after(history: &[Event]) -> String {
        let start = Instant::now();
        let mut cache = DnsAnswerCache::new();
        let mut now = 0;
        for (second, name, ttl) in history {
            now = *second;
            if !name.is_empty() {
                cache.add(start + Duration::from_secs(now), ASKER, &answer(name, *ttl, &[address(1)]));
            }
        }
        names(&cache, start + Duration::from_secs(now), address(1))
    }

    #[test]
    fn names_are_kept_for_their_lifetime_and_in_order() {
        let cases: [(&[Event], &str); 10] = [
            (&[(0, "a", 300)], "a"),
            (&[(0, "a", 300), (299, "", 0)], "a"),
            (&[(0, "a", 300), (300, "", 0)], ""),
            (&[(0, "a", 0), (59, "", 0)], "a"),
            (&[(0, "a", 0), (60, "", 0)], ""),
            (&[(0, "a", 86_400), (3599, "", 0)], "a"),
            (&[(0, "a", 86_400), (3600, "", 0)], ""),
            // The newest name is first. A name that is received again keeps its position and gets a longer lifetime.
            (&[(0, "a", 300), (1, "b", 300), (2, "a", 300), (3, "b", 300)], "b a"),
            (&[(0, "a", 300), (200, "a", 300), (499, "", 0)], "a"),
            (&[(0, "a", 3600), (1, "a", 60), (100, "", 0)], "a"),
        ];
        for (history, want) in cases {
            assert_eq!(after(history), want, "{history:?}");
        }
    }

    #[test]
    fn a_name_in_use_is_not_replaced() {
        let five = [(0, "a", 300), (1, "b", 300), (2, "c", 300), (3, "d", 300), (4, "x", 300)];
        let then = |more: &[Event]| after(&[&five, more].concat());
        let cases: [(&[Event], &str); 6] = [
            (&[], "x d c b a"),
            (&[(4, "e", 300)], "x d c b a"),
            (&[(60, "e", 300)], "e x d c b"),
            // The name with the oldest last answer is replaced, not the name that was added first.
            (&[(59, "a", 300), (61, "e", 300)], "e x d c a"),
            (&[(60, "e", 300), (61, "f", 300), (62, "g", 300), (63, "h", 300), (63, "i", 300)], "h g f e x"),
            (&[(310, "e", 300)], "e"),
        ];
        for (more, want) in cases {
            assert_eq!(then(more), want, "{more:?}");
        }
    }

    #[test]
    fn the_revision_grows_with_each_new_name() {
        let now = Instant::now();
        let mut cache = DnsAnswerCache::new();
        let mut learn = |name: &str, count: u32| {
            let addresses: Vec<_> = (0..count).map(address).collect();
            cache.add(now, ASKER, &answer(name, 300, &addresses));
            cache.revision()
        };
        assert_eq!([learn("a", 2), learn("a", 2), learn("b", 1), learn("a", 3)], [2, 2, 3, 4]);
    }

    #[test]
    fn an_asker_with_too_many_addresses_loses_its_oldest_ones() {
        let now = Instant::now();
        let mut cache = DnsAnswerCache::new();
        let count = u32::try_from(ADDRESSES_MAX).unwrap();
        assert!(!cache.add(now, Asker::LOOPBACK, &answer("b", 300, &[address(0)])));
        let full =
            (0..count + 9).filter(|number| cache.add(now, ASKER, &answer("a", 300, &[address(*number)]))).count();
        let known: Vec<u32> =
            (0..count + 9).filter(|number| !names(&cache, now, address(*number)).is_empty()).collect();
        assert_eq!((known.len(), known[0], full), (ADDRESSES_MAX - 1, 10, 10), "each loss is reported");
        assert_eq!(cache.names(now, Asker::LOOPBACK, address(0)).count(), 1, "others lose nothing");
        assert!(!cache.add(now + TTL_MAX, ASKER, &answer("a", 300, &[address(count + 9)])), "the others have expired");
        assert_eq!(cache.by_address.len(), 1);
    }

    #[test]
    fn an_asker_gets_only_its_own_names() {
        let now = Instant::now();
        let mut cache = DnsAnswerCache::new();
        cache.add(now, Asker::Interface(8), &answer("bucket.s3.amazonaws.com", 300, &[address(1)]));
        assert_eq!(names(&cache, now, address(1)), "");
        cache.add(now, ASKER, &answer("a", 300, &[address(1)]));
        assert_eq!(names(&cache, now, address(1)), "a");
        assert_eq!(cache.askers().count(), 2);
    }
}
