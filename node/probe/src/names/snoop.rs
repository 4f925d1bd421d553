//! Reads DNS questions and answers, within a CPU budget: through [eBPF](super::socket_tap), or else from a packet socket. When the
//! budget is used up, reading pauses. If the kernel's buffer is full before the pause ends, it drops messages, and the status reports the
//! loss.

use std::io;
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use hickory_resolver::proto::rr::RecordType;
use limits::{Backoff, Rate, TokenBucket};
use probe_base::schedule::thread_cpu_time;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::time::sleep;

use super::askers::Asker;
use super::dns_message::{DnsAnswerRecords, DnsMessage};
use super::failed_lookups::Outcomes;
use super::open_questions::{DnsQuestion, OpenDnsQuestions};
use super::packet_socket::{self, CAPTURE_MAX, PacketSocketError};
use super::worker_state::NameWorkerState;
use super::{Config, socket_tap};
use crate::packet_socket::{PACKETS_PER_SAMPLE, PacketSighting, PacketSocket, SAMPLE_BYTES};

/// Share of one CPU for reading. It is enough for about 2,000 answers per second, each with its question. A limit in bytes
/// would not work, because a few bytes can take long to parse.
pub(super) const BUDGET: f64 = 0.02;

/// The same in microseconds, of which 100,000 can be saved up for a burst.
const CPU_MICROS: Rate = Rate::per_second((BUDGET * 1e6) as u64, 100_000);

/// Backoff after all packets were read, so that the packets that arrive during the backoff cause only one wake-up. The first
/// answer after a quiet time is read at once.
const GAP: Duration = Duration::from_millis(100);

/// Packets read before other tasks get a turn.
pub(super) const BATCH: usize = 64;

/// If the socket works for this time, the backoff after its next failure is short again.
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(5 * 60);

/// A buffer in the kernel that gets DNS messages. It owns its descriptor, which is readable while messages wait.
pub(super) trait MessageSource: AsRawFd {
    /// Handles up to [`BATCH`] packets.
    fn read_batch(&mut self, questions: &mut OpenDnsQuestions, shared: &NameWorkerState) -> io::Result<BatchSummary>;

    /// Whether the kernel has dropped messages since the last call.
    fn has_dropped(&mut self) -> bool;
}

/// What [`MessageSource::read_batch`] has found beside DNS messages.
pub(super) struct BatchSummary {
    /// The estimated number of packets other than DNS, for which the applications have paid.
    pub(super) other_packets: u32,
    /// Whether no packets are left.
    pub(super) is_all: bool,
}

/// Reads the answers of the host. Never returns.
pub(super) async fn run(config: &Config, shared: &NameWorkerState) {
    if config.ebpf {
        let error = match socket_tap::load(config) {
            Ok(tap) => {
                shared.set_at_sockets(true);
                shared.snoops();
                read(tap, shared).await.err().map(|error| error.to_string())
            }
            Err(error) => Some(error),
        };
        tracing::info!(error, "DNS is read from a packet socket, which slows a busy network down a little");
    }
    shared.set_at_sockets(false);
    let mut backoff = Backoff::default().reset_after(BACKOFF_RESET_AFTER);
    loop {
        let watch = async {
            let (packets, cpu_time) = packet_socket::open(&config.proc_root, config.netns_pid)?;
            shared.spend(cpu_time);
            shared.snoops();
            backoff.succeeded(Instant::now());
            read(packets, shared).await.map_err(PacketSocketError::Failed)
        };
        let delay = watch.await.unwrap_or_else(|error| {
            let delay = backoff.failed(Instant::now());
            tracing::debug!(%error, retry = ?delay, "cannot read DNS answers");
            shared.fails_to_snoop(error.to_string());
            delay
        });
        sleep(delay).await;
    }
}

/// Reads until the other packets have exceeded their budget, and returns the length of the pause.
///
/// # Errors
/// If the source fails.
async fn read(source: impl MessageSource, shared: &NameWorkerState) -> io::Result<Duration> {
    // SAFETY: the source owns its descriptor as long as it lives, and never replaces it.
    let mut source = unsafe { AsyncFd::register_with_interest(source, Interest::READABLE) }?;
    let mut questions = OpenDnsQuestions::new();
    let start = Instant::now();
    let mut cpu_micros = TokenBucket::default();
    loop {
        let mut ready = source.readable_mut().await?;
        let began = thread_cpu_time();
        let BatchSummary { other_packets, is_all } = ready.get_inner_mut().read_batch(&mut questions, shared)?;
        if is_all {
            ready.clear_ready();
        }
        let now = Instant::now();
        note_drops(source.get_mut(), &mut questions, shared);
        shared.account();
        if let Some(pause) = shared.count_packets(now, other_packets) {
            return Ok(pause);
        }
        let used = thread_cpu_time().saturating_sub(began).as_micros() as u64;
        let owed = cpu_micros.borrow(now.saturating_duration_since(start), used, u64::MAX, CPU_MICROS);
        sleep(if is_all { owed.max(GAP) } else { owed }).await;
    }
}

impl MessageSource for PacketSocket {
    fn read_batch(&mut self, questions: &mut OpenDnsQuestions, shared: &NameWorkerState) -> io::Result<BatchSummary> {
        let mut buffer = [0; CAPTURE_MAX];
        let mut other_packets = 0;
        for _ in 0..BATCH {
            let Some((seen, packet)) = self.next(&mut buffer)? else {
                return Ok(BatchSummary { other_packets, is_all: true });
            };
            if packet.len() == SAMPLE_BYTES {
                other_packets += PACKETS_PER_SAMPLE;
                continue;
            }
            // A question that leaves the host may have arrived from a container before. Find out now whether the kernel has
            // dropped that earlier packet.
            if seen.is_outgoing {
                note_drops(self, questions, shared);
            }
            for message in DnsMessage::in_packet(packet) {
                handle_message(message, seen, Instant::now(), questions, shared);
            }
        }
        Ok(BatchSummary { other_packets, is_all: false })
    }

    fn has_dropped(&mut self) -> bool {
        PacketSocket::has_dropped(self)
    }
}

/// Asks the kernel whether it has dropped messages.
fn note_drops(source: &mut impl MessageSource, questions: &mut OpenDnsQuestions, shared: &NameWorkerState) {
    if source.has_dropped() {
        let now = Instant::now();
        questions.dropped(now);
        shared.with(|known| known.responses.lacks_responses = true);
        shared.dropped(now);
    }
}

/// Handles a message on the network.
fn handle_message(
    message: DnsMessage<'_>,
    seen: PacketSighting,
    now: Instant,
    questions: &mut OpenDnsQuestions,
    shared: &NameWorkerState,
) {
    match message {
        DnsMessage::Question(question) => {
            if let Some(asker) = questions.asked(now, question.clone(), seen) {
                store_question(question, asker, now, shared);
            }
        }
        DnsMessage::Answer(question, records) => store_answer(question, records, now, questions, shared),
    }
}

/// Notes that a look-up has begun, so that it can time out.
pub(super) fn store_question(question: DnsQuestion, asker: Asker, now: Instant, shared: &NameWorkerState) {
    shared.with(|known| {
        if question.kind == RecordType::A && !(known.reverse.has_checked(now, &question.name) && asker.may_be_peer()) {
            known.responses.add(asker, question.name, Outcomes::ASKED);
        }
    });
}

/// Stores the outcome and the addresses of an answer. The records of an answer without an open question are not parsed.
pub(super) fn store_answer(
    question: DnsQuestion,
    records: DnsAnswerRecords<'_>,
    now: Instant,
    questions: &mut OpenDnsQuestions,
    shared: &NameWorkerState,
) {
    let Some(asker) = questions.answered(now, &question) else { return };
    let name = question.name.clone();
    let outcome = records.outcome;
    let answer = records.answer(question);
    let is_full = shared.with(|known| {
        if known.reverse.has_checked(now, &name) && asker.may_be_peer() {
            return false;
        }
        known.responses.add(asker, name, outcome);
        answer.is_some_and(|answer| known.cache.add(now, asker, &answer))
    });
    if is_full {
        shared.dropped(now);
    }
}

#[cfg(test)]
mod tests {
    use hickory_resolver::proto::op::{Message, OpCode, Query};
    use hickory_resolver::proto::rr::rdata::A;
    use hickory_resolver::proto::rr::{Name, RData, Record};

    use super::*;
    use crate::names::askers::LOOPBACK_INDEX;
    use crate::names::datagram::packets::plain;

    #[test]
    fn only_answers_to_the_probes_own_questions_are_ignored() {
        let name = Name::from_ascii("a.test.").unwrap();
        let mut answer = Message::response(7, OpCode::Query);
        answer.add_query(Query::query(name.clone(), RecordType::A));
        answer.add_answer(Record::from_rdata(name, 60, RData::A(A::new(192, 0, 2, 80))));
        let packet = plain(53, 4000, &answer.to_vec().unwrap());
        let question = DnsQuestion {
            netns: None,
            client: "192.0.2.7:4000".parse().unwrap(),
            server: "192.0.2.53:53".parse().unwrap(),
            id: 7,
            name: "a.test".into(),
            kind: RecordType::A,
        };
        let from_host = PacketSighting { interface: 2, is_outgoing: true };
        let from_container = PacketSighting { interface: 7, is_outgoing: false };
        let cases = [
            // columns: where the question was seen, whether the probe asked the same shortly before, who gets the name
            (from_host, false, Some(Asker::Address([192, 0, 2, 7].into()))),
            (from_host, true, None),
            (PacketSighting { interface: LOOPBACK_INDEX, is_outgoing: false }, true, None),
            (from_container, true, Some(Asker::Interface(7))),
        ];
        for (seen, has_asked, want) in cases {
            let now = Instant::now();
            let shared = NameWorkerState::new();
            let mut questions = OpenDnsQuestions::new();
            if has_asked {
                shared.with(|known| known.reverse.checks(now, "a.test".into()));
            }
            questions.asked(now, question.clone(), seen);
            handle_message(DnsMessage::in_packet(&packet).next().unwrap(), from_host, now, &mut questions, &shared);
            let got: Vec<Asker> = shared.with(|known| known.cache.askers().collect());
            assert_eq!(got, Vec::from_iter(want), "{seen:?}");
        }
    }

    mod needs_root {
        use super::*;
        use testnetns::enter_new_netns;

        #[test]
        #[ignore = "needs root: run `make unit-as-root`"]
        fn the_number_of_other_packets_is_estimated() {
            const SENT: u32 = 25 * PACKETS_PER_SAMPLE;
            enter_new_netns();
            let thread = rustix::thread::gettid().as_raw_pid().cast_unsigned();
            let (mut packets, _) = packet_socket::open("/proc".as_ref(), thread).unwrap();
            let socket = std::net::UdpSocket::bind("127.0.0.1:4000").unwrap();
            for _ in 0..SENT {
                socket.send_to(b"this is not DNS", "127.0.0.1:4000").unwrap();
            }
            let shared = NameWorkerState::new();
            let mut estimate = 0;
            for _ in 0..10 {
                let batch = packets.read_batch(&mut OpenDnsQuestions::new(), &shared);
                estimate += batch.unwrap().other_packets;
            }
            // Each packet leaves and arrives. So 50 samples are expected, with a standard deviation of 7.
            assert!((SENT / 4..5 * SENT).contains(&estimate), "{estimate}");
        }
    }
}
