//! Reads DNS questions and answers from the network, within a CPU budget. When the budget is used up, reading pauses. If the
//! socket's buffer is full before the pause ends, the kernel drops packets, and the status reports the loss.
//! If there are too many other packets, the socket is closed for a while: see [`super::packet_budget`].

use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use hickory_resolver::proto::rr::RecordType;
use limits::Backoff;
use probe_base::schedule::thread_cpu_time;
use tokio::io::unix::AsyncFd;
use tokio::time::sleep;

use super::dns_message::DnsMessage;
use super::failed_lookups::Outcomes;
use super::open_questions::OpenDnsQuestions;
use super::packet_budget::PacketBudget;
use super::packet_socket::{self, CAPTURE_MAX, PACKETS_PER_SAMPLE, PacketSocketError, SAMPLE_BYTES};
use super::worker_state::NameWorkerState;
use crate::packet_socket::{PacketSighting, PacketSocket};

/// Share of one CPU for reading. It is enough for about 2,000 answers per second, each with its question. A limit in bytes
/// would not work, because a few bytes can take long to parse.
pub(super) const BUDGET: f64 = 0.02;

/// Maximum CPU time saved up for a burst.
const SAVED_MAX: Duration = Duration::from_millis(100);

/// Backoff after all packets were read, so that the packets that arrive during the backoff cause only one wake-up. The first
/// answer after a quiet time is read at once.
const GAP: Duration = Duration::from_millis(100);

/// Packets read before other tasks get a turn.
const BATCH: usize = 64;

/// Interval at which the kernel is asked whether it has dropped packets.
const DROPS_EVERY: Duration = Duration::from_secs(1);

/// If the socket works for this time, the backoff after its next failure is short again.
const BACKOFF_RESET_AFTER: Duration = Duration::from_secs(5 * 60);

/// Reads answers in the network namespace of process `door`. Never returns.
pub(super) async fn run(proc_root: &Path, door: u32, shared: &NameWorkerState) {
    let mut backoff = Backoff::default().reset_after(BACKOFF_RESET_AFTER);
    loop {
        let watch = async {
            let (packets, cpu_time) = packet_socket::open(proc_root, door)?;
            shared.spend(cpu_time);
            let packets = packets.watched().map_err(PacketSocketError::Failed)?;
            shared.snoops();
            backoff.succeeded(Instant::now());
            read(&packets, shared).await.map_err(PacketSocketError::Failed)
        };
        let delay = match watch.await {
            Ok(pause) => {
                shared.pauses_until(Instant::now() + pause);
                pause
            }
            Err(error) => {
                let delay = backoff.failed(Instant::now());
                tracing::debug!(%error, retry = ?delay, "cannot read DNS answers");
                shared.fails_to_snoop(error.to_string());
                delay
            }
        };
        sleep(delay).await;
    }
}

/// Reads until the other packets have exceeded their budget, and returns the length of the pause.
///
/// # Errors
/// If the socket fails.
async fn read(packets: &AsyncFd<PacketSocket>, shared: &NameWorkerState) -> io::Result<Duration> {
    let mut buffer = vec![0; CAPTURE_MAX];
    let mut questions = OpenDnsQuestions::new();
    let start = Instant::now();
    let mut allowance = SnoopCpuBudget::new(start);
    let mut packet_budget = PacketBudget::default();
    let mut drops_at = start;
    loop {
        let mut ready = packets.readable().await?;
        let began = thread_cpu_time();
        let BatchSummary { other_packets, is_all } =
            read_batch(packets.get_ref(), &mut buffer, &mut questions, shared)?;
        if is_all {
            ready.clear_ready();
        }
        let now = Instant::now();
        if now.saturating_duration_since(drops_at) >= DROPS_EVERY {
            drops_at = now;
            note_drops(packets.get_ref(), &mut questions, shared);
        }
        shared.account();
        if let Some(pause) = packet_budget.spend(now.saturating_duration_since(start), other_packets) {
            return Ok(pause);
        }
        let owed = allowance.spend(now, thread_cpu_time().saturating_sub(began));
        sleep(if is_all { owed.max(GAP) } else { owed }).await;
    }
}

/// What [`read_batch`] has found beside DNS messages.
struct BatchSummary {
    /// The estimated number of packets other than DNS.
    other_packets: u32,
    /// Whether no packets are left.
    is_all: bool,
}

/// Reads up to one batch of packets.
fn read_batch(
    packets: &PacketSocket,
    buffer: &mut [u8],
    questions: &mut OpenDnsQuestions,
    shared: &NameWorkerState,
) -> io::Result<BatchSummary> {
    let mut other_packets = 0;
    for _ in 0..BATCH {
        let Some((seen, packet)) = packets.next(buffer)? else {
            return Ok(BatchSummary { other_packets, is_all: true });
        };
        if packet.len() == SAMPLE_BYTES {
            other_packets += PACKETS_PER_SAMPLE;
            continue;
        }
        // A question that leaves the host may have arrived from a container before. Find out now whether the kernel has
        // dropped that earlier packet.
        if seen.is_outgoing {
            note_drops(packets, questions, shared);
        }
        for message in DnsMessage::in_packet(packet) {
            handle_message(message, seen, Instant::now(), questions, shared);
        }
    }
    Ok(BatchSummary { other_packets, is_all: false })
}

/// Asks the kernel whether it has dropped packets.
fn note_drops(packets: &PacketSocket, questions: &mut OpenDnsQuestions, shared: &NameWorkerState) {
    if packets.has_dropped() {
        let now = Instant::now();
        questions.dropped(now);
        shared.dropped(now);
    }
}

/// Records a question, or stores an answer. The records of an answer without an open question are not parsed.
fn handle_message(
    message: DnsMessage<'_>,
    seen: PacketSighting,
    now: Instant,
    questions: &mut OpenDnsQuestions,
    shared: &NameWorkerState,
) {
    match message {
        DnsMessage::Question(question) => {
            let name = question.name.clone();
            let kind = question.kind;
            let Some(asker) = questions.asked(now, question, seen).filter(|_| kind == RecordType::A) else { return };
            shared.with(|known| {
                if !(asker.may_be_host() && known.reverse.has_checked(now, &name)) {
                    known.responses.add(asker, name, Outcomes::ASKED);
                }
            });
        }
        DnsMessage::Answer(question, records) => {
            let Some(asker) = questions.answered(now, &question) else { return };
            let name = question.name.clone();
            let outcome = records.outcome;
            let answer = records.answer(question);
            let is_full = shared.with(|known| {
                if asker.may_be_host() && known.reverse.has_checked(now, &name) {
                    return false;
                }
                known.responses.add(asker, name, outcome);
                answer.is_some_and(|answer| known.cache.add(now, asker, &answer))
            });
            if is_full {
                shared.dropped(now);
            }
        }
    }
}

/// A budget of CPU time. It reads no clock. The time is always an argument.
#[derive(Debug)]
struct SnoopCpuBudget {
    /// Saved CPU time in seconds; negative if more was used than saved.
    saved: f64,
    at: Instant,
}

impl SnoopCpuBudget {
    fn new(now: Instant) -> Self {
        Self { saved: SAVED_MAX.as_secs_f64(), at: now }
    }

    /// Subtracts the CPU time `used` up to `now`. Returns the pause after which the savings are no longer negative.
    fn spend(&mut self, now: Instant, used: Duration) -> Duration {
        let earned = now.saturating_duration_since(self.at).as_secs_f64() * BUDGET;
        self.saved = (self.saved + earned).min(SAVED_MAX.as_secs_f64()) - used.as_secs_f64();
        self.at = now;
        Duration::try_from_secs_f64(-self.saved / BUDGET).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use hickory_resolver::proto::op::{Message, OpCode, Query};
    use hickory_resolver::proto::rr::rdata::A;
    use hickory_resolver::proto::rr::{Name, RData, Record};

    use super::*;
    use crate::names::askers::{Asker, LOOPBACK_INDEX};
    use crate::names::datagram::packets::plain;
    use crate::names::open_questions::DnsQuestion;

    #[test]
    fn only_answers_to_the_probes_own_questions_are_ignored() {
        let name = Name::from_ascii("a.test.").unwrap();
        let mut answer = Message::response(7, OpCode::Query);
        answer.add_query(Query::query(name.clone(), RecordType::A));
        answer.add_answer(Record::from_rdata(name, 60, RData::A(A::new(192, 0, 2, 80))));
        let packet = plain(53, 4000, &answer.to_vec().unwrap());
        let question = DnsQuestion {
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
            let (packets, _) = packet_socket::open(Path::new("/proc"), thread).unwrap();
            let socket = std::net::UdpSocket::bind("127.0.0.1:4000").unwrap();
            for _ in 0..SENT {
                socket.send_to(b"this is not DNS", "127.0.0.1:4000").unwrap();
            }
            let shared = NameWorkerState::new();
            let mut estimate = 0;
            for _ in 0..10 {
                let batch = read_batch(&packets, &mut [0; CAPTURE_MAX], &mut OpenDnsQuestions::new(), &shared);
                estimate += batch.unwrap().other_packets;
            }
            // Each packet leaves and arrives. So 50 samples are expected, with a standard deviation of 7.
            assert!((SENT / 4..5 * SENT).contains(&estimate), "{estimate}");
        }
    }

    #[test]
    fn use_beyond_the_savings_causes_a_pause() {
        let ms = Duration::from_millis;
        let start = Instant::now();
        let cases: [(&[(u64, u64)], u64); 6] = [
            // columns, in ms: time and duration of each use, expected pause after the last use
            (&[(0, 0)], 0),
            (&[(0, 100)], 0),
            (&[(0, 102)], 100),
            (&[(0, 100), (0, 1)], 50),
            // In 50 ms, 1 ms of CPU time is added to the budget.
            (&[(0, 100), (50, 1)], 0),
            (&[(0, 0), (3_600_000, 101)], 50),
        ];
        for (uses, want) in cases {
            let mut allowance = SnoopCpuBudget::new(start);
            let waits: Vec<_> = uses.iter().map(|(at, used)| allowance.spend(start + ms(*at), ms(*used))).collect();
            let got = waits.last().map(|wait| (wait.as_secs_f64() * 1000.0).round());
            assert_eq!(got, Some(want as f64), "{uses:?}");
        }
    }
}
