//! Open DNS questions: they have no answer yet. An answer counts only if its question is open. This module reads no
//! clock. The time is always an argument.
//!
//! A question can be seen several times on its way: at the interface through which a container sends it, at a bridge,
//! and at the interface through which it leaves the host. At this last interface, the client's address may already be
//! translated. The first sighting shows who asks.
//!
//! If the kernel drops packets, the first sighting may be missing. Then a question that leaves the host could come from the
//! host or from any container, so it is ignored.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hickory_resolver::proto::rr::RecordType;
use topology::Netns;

use super::askers::{Asker, LOOPBACK_INDEX};
use super::recent_map::RecentMap;
use crate::packet_socket::PacketSighting;

/// Maximum number of open questions. If there are more, the asker with the most questions loses its oldest question.
/// With names of ordinary length, the questions take 1 MB. Each question is open for ten seconds, so answers are missed
/// only if more than 400 questions per second stay unanswered.
const OPEN_MAX: usize = 4096;

/// Time that a question stays open: two attempts of the C library at 5 s each.
const OPEN_FOR: Duration = Duration::from_secs(10);

/// A question with its client and server. Its answer has the same values, so the two can be matched.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct DnsQuestion {
    /// The namespace of the socket at which eBPF has seen it. Then only the ports of both addresses are known.
    pub(super) netns: Option<Netns>,
    pub(super) client: SocketAddr,
    pub(super) server: SocketAddr,
    pub(super) id: u16,
    /// In lower case.
    pub(super) name: Arc<str>,
    pub(super) kind: RecordType,
}

impl DnsQuestion {
    /// The part that address translation does not change.
    fn untranslated(&self) -> UntranslatedQuestion {
        (self.id, Arc::clone(&self.name), self.kind)
    }
}

/// Id, name and type of a question.
type UntranslatedQuestion = (u16, Arc<str>, RecordType);

/// The open questions.
#[derive(Debug)]
pub(super) struct OpenDnsQuestions {
    open: RecentMap<Asker, DnsQuestion, OpenQuestion>,
    /// Questions that arrived from other namespaces. The host may forward them with another address.
    arrived: RecentMap<Asker, UntranslatedQuestion, OpenQuestion>,
    /// When packets were dropped for the last time.
    dropped_at: Option<Instant>,
}

#[derive(Clone, Copy, Debug)]
struct OpenQuestion {
    asker: Asker,
    /// When it was last asked.
    asked: Instant,
}

impl OpenQuestion {
    fn is_open(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.asked) < OPEN_FOR
    }
}

impl OpenDnsQuestions {
    /// No open questions.
    pub(super) fn new() -> Self {
        Self { open: RecentMap::new(OPEN_MAX), arrived: RecentMap::new(OPEN_MAX), dropped_at: None }
    }

    /// Records that packets were dropped before `now`.
    pub(super) fn dropped(&mut self, now: Instant) {
        self.dropped_at = Some(now);
    }

    /// Records that `question` was seen at `now`. Ignores it if it is unknown who asks. Returns the asker, unless packets were
    /// dropped recently: then a missing answer means nothing.
    pub(super) fn asked(&mut self, now: Instant, question: DnsQuestion, seen: PacketSighting) -> Option<Asker> {
        self.close_old(now);
        let asker = self.asker(now, &question, seen)?;
        self.asked_by(now, question, asker)
    }

    /// Like [`Self::asked`], if the asker is known.
    pub(super) fn asked_by(&mut self, now: Instant, question: DnsQuestion, asker: Asker) -> Option<Asker> {
        self.close_old(now);
        let open = OpenQuestion { asker, asked: now };
        if matches!(asker, Asker::Interface(_)) {
            self.arrived.set(asker, question.untranslated(), |_| open);
        }
        self.open.set(asker, question, |_| open);
        self.dropped_at.is_none_or(|at| now.saturating_duration_since(at) >= OPEN_FOR).then_some(asker)
    }

    fn close_old(&mut self, now: Instant) {
        self.open.forget_while(|question| !question.is_open(now));
        self.arrived.forget_while(|question| !question.is_open(now));
    }

    fn asker(&self, now: Instant, question: &DnsQuestion, seen: PacketSighting) -> Option<Asker> {
        if let Some(known) = self.open.get(question) {
            return Some(known.asker);
        }
        match seen {
            PacketSighting { interface: LOOPBACK_INDEX, .. } => Some(Asker::LOOPBACK),
            PacketSighting { interface, is_outgoing: false } => Some(Asker::Interface(interface)),
            PacketSighting { is_outgoing: true, .. } => self.asker_of_outgoing(now, question),
        }
    }

    /// The asker of a question that leaves the host. `None` if the question may have arrived from a container in a
    /// packet that the kernel has dropped.
    fn asker_of_outgoing(&self, now: Instant, question: &DnsQuestion) -> Option<Asker> {
        match (self.arrived.get(&question.untranslated()), self.dropped_at) {
            (Some(arrived), None) => Some(arrived.asker),
            // An arrival before the drop can belong to another container, which asked for the same name with the same
            // id.
            (Some(arrived), Some(dropped_at)) if arrived.asked > dropped_at => Some(arrived.asker),
            (_, Some(dropped_at)) if now.saturating_duration_since(dropped_at) < OPEN_FOR => None,
            _ => Some(Asker::Address(question.client.ip())),
        }
    }

    /// Closes `question`, which was answered at `now`. Returns who asked it, or `None` if it was not open. Only the first
    /// answer counts, because clients ignore all later ones.
    pub(super) fn answered(&mut self, now: Instant, question: &DnsQuestion) -> Option<Asker> {
        self.open.take(question).filter(|question| question.is_open(now)).map(|question| question.asker)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ETH0: u32 = 2;
    const BRIDGE: u32 = 3;
    const CONTAINER: u32 = 7;
    const OTHER_CONTAINER: u32 = 9;

    fn question(id: u16) -> DnsQuestion {
        DnsQuestion {
            netns: None,
            client: "192.0.2.7:4000".parse().unwrap(),
            server: "192.0.2.53:53".parse().unwrap(),
            id,
            name: "a.test".into(),
            kind: RecordType::A,
        }
    }

    fn arrives(interface: u32) -> PacketSighting {
        PacketSighting { interface, is_outgoing: false }
    }

    fn leaves(interface: u32) -> PacketSighting {
        PacketSighting { interface, is_outgoing: true }
    }

    #[test]
    fn only_the_first_answer_to_an_open_question_counts() {
        let good = question(1);
        let cases = [
            ("good", good.clone(), true),
            ("another client", DnsQuestion { client: "192.0.2.8:4000".parse().unwrap(), ..good.clone() }, false),
            ("another port", DnsQuestion { client: "192.0.2.7:4001".parse().unwrap(), ..good.clone() }, false),
            ("another server", DnsQuestion { server: "192.0.2.54:53".parse().unwrap(), ..good.clone() }, false),
            ("another id", question(2), false),
            ("another name", DnsQuestion { name: "b.test".into(), ..good.clone() }, false),
            ("another type", DnsQuestion { kind: RecordType::AAAA, ..good.clone() }, false),
        ];
        let now = Instant::now();
        for (what, answered, want) in cases {
            let mut questions = OpenDnsQuestions::new();
            questions.asked(now, good.clone(), leaves(ETH0));
            assert_eq!(questions.answered(now, &answered).is_some(), want, "{what}");
            let is_open = questions.answered(now, &good).is_some();
            assert_eq!(is_open, !want, "{what}: the question stays open until it is answered");
        }
    }

    #[test]
    fn a_question_belongs_to_the_first_interface_through_which_it_arrives() {
        let from = |client: &str| DnsQuestion { client: client.parse().unwrap(), ..question(1) };
        let container = "172.17.0.2:4000";
        let host = "192.0.2.7:4000";
        let of_container = Asker::Interface(CONTAINER);
        let of_host = Asker::Address([192, 0, 2, 7].into());
        // columns: case, sightings with the client's address, client's address in the answer, who asked
        type Case<'a> = (&'a str, &'a [(&'a str, PacketSighting)], &'a str, Asker);
        let cases: [Case<'_>; 9] = [
            ("host", &[(host, leaves(ETH0))], host, of_host),
            ("host, through a bridge", &[(host, leaves(BRIDGE)), (host, leaves(ETH0))], host, of_host),
            ("host, over loopback", &[(host, arrives(LOOPBACK_INDEX))], host, Asker::LOOPBACK),
            (
                "container to container",
                &[(container, arrives(CONTAINER)), (container, leaves(9))],
                container,
                of_container,
            ),
            (
                "container to the host",
                &[(container, arrives(CONTAINER)), (container, arrives(BRIDGE))],
                container,
                of_container,
            ),
            (
                "container to a server outside, with the host's address",
                &[(container, arrives(CONTAINER)), (container, arrives(BRIDGE)), (host, leaves(ETH0))],
                host,
                of_container,
            ),
            (
                "container with the host's address",
                &[(host, arrives(CONTAINER)), (host, leaves(ETH0))],
                host,
                of_container,
            ),
            (
                "container with the address of another one, which gets the answer",
                &[("172.17.0.3:4000", arrives(CONTAINER)), ("172.17.0.3:4000", leaves(OTHER_CONTAINER))],
                "172.17.0.3:4000",
                of_container,
            ),
            (
                "container, asked again",
                &[(container, arrives(CONTAINER)), (container, arrives(CONTAINER))],
                container,
                of_container,
            ),
        ];
        for (what, sightings, answered, want) in cases {
            let now = Instant::now();
            let mut questions = OpenDnsQuestions::new();
            for (client, seen) in sightings {
                questions.asked(now, from(client), *seen);
            }
            assert_eq!(questions.answered(now, &from(answered)), Some(want), "{what}");
        }
    }

    #[test]
    fn after_a_drop_a_question_counts_only_if_its_arrival_was_seen() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        let translated = DnsQuestion { client: "192.0.2.1:5000".parse().unwrap(), ..question(1) };
        let of_container = Asker::Interface(CONTAINER);
        let of_host = Asker::Address([192, 0, 2, 1].into());
        // columns: case, time of the arrival in ms, time of the drop in ms, time of the sighting at eth0 in ms, who asked
        let cases = [
            ("no drop, from the host", None, None, 2, Some(of_host)),
            ("no drop, from the container", Some(1), None, 2, Some(of_container)),
            ("the arrival may be lost", None, Some(1), 2, None),
            ("the arrival may be lost, at the end of the wait", None, Some(1), 10_000, None),
            ("a later question of the host", None, Some(1), 10_001, Some(of_host)),
            ("arrived after the drop", Some(2), Some(1), 3, Some(of_container)),
            ("an earlier arrival, perhaps of another question", Some(1), Some(2), 3, None),
        ];
        for (what, arrived, dropped, left, want) in cases {
            let mut questions = OpenDnsQuestions::new();
            let arrive = |questions: &mut OpenDnsQuestions| {
                arrived.iter().for_each(|ms| _ = questions.asked(at(*ms), question(1), arrives(CONTAINER)));
            };
            if arrived < dropped {
                arrive(&mut questions);
            }
            dropped.iter().for_each(|ms| questions.dropped(at(*ms)));
            if arrived >= dropped {
                arrive(&mut questions);
            }
            questions.asked(at(left), translated.clone(), leaves(ETH0));
            assert_eq!(questions.answered(at(left), &translated), want, "{what}");
        }
    }

    #[test]
    fn a_question_is_open_for_ten_seconds() {
        let start = Instant::now();
        let at = |ms: u64| start + Duration::from_millis(ms);
        // columns: times of the question in ms, time of the answer in ms, whether the answer counts
        let cases: [(&[u64], u64, bool); 5] =
            [(&[0], 0, true), (&[0], 9_999, true), (&[0], 10_000, false), (&[0, 5_000], 14_999, true), (&[], 0, false)];
        for (asked, answered, want) in cases {
            let mut questions = OpenDnsQuestions::new();
            asked.iter().for_each(|ms| _ = questions.asked(at(*ms), question(1), arrives(CONTAINER)));
            let counts = questions.answered(at(answered), &question(1)).is_some();
            assert_eq!(counts, want, "asked {asked:?}, answered {answered}");
        }
        let mut questions = OpenDnsQuestions::new();
        (0..100).for_each(|id| _ = questions.asked(start, question(id), arrives(CONTAINER)));
        questions.asked(at(10_000), question(100), arrives(CONTAINER));
        assert_eq!((questions.open.len(), questions.arrived.len()), (1, 1), "old questions are removed");
    }

    #[test]
    fn a_container_with_too_many_questions_loses_its_oldest_ones() {
        let now = Instant::now();
        let mut questions = OpenDnsQuestions::new();
        let count = u16::try_from(OPEN_MAX).unwrap();
        questions.asked(now, question(0), arrives(OTHER_CONTAINER));
        (1..count + 10).for_each(|id| _ = questions.asked(now, question(id), arrives(CONTAINER)));
        assert_eq!((questions.open.len(), questions.arrived.len()), (OPEN_MAX, OPEN_MAX));
        let open: Vec<u16> = (0..count + 10).filter(|id| questions.answered(now, &question(*id)).is_some()).collect();
        assert_eq!(open[..2], [0, 11]);
    }
}
