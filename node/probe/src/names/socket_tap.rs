//! Reads the DNS messages that eBPF copies at their sockets. Unlike a packet socket, this costs almost nothing for other packets, and
//! shows the namespace of each message.

use std::io;
use std::time::Instant;

use connections::ebpf::{DnsTap, TappedPayload, root_cgroup};

use super::Config;
use super::askers::Asker;
use super::dns_message::DnsMessage;
use super::open_questions::OpenDnsQuestions;
use super::snoop::{BATCH, BatchSummary, MessageSource, store_answer, store_question};
use super::worker_state::NameWorkerState;

/// Attaches the programs to all sockets of the host.
///
/// # Errors
/// If the host has no cgroup v2, or the programs cannot be loaded.
pub(super) fn load(config: &Config) -> Result<DnsTap, String> {
    let cgroup = root_cgroup(&config.proc_root).map_err(|error| error.to_string())?;
    let host = config.host_netns().ok_or("the network namespace of the host is unknown")?;
    DnsTap::load(&cgroup, host).map_err(|error| error.to_string())
}

impl MessageSource for DnsTap {
    fn read_batch(&mut self, questions: &mut OpenDnsQuestions, shared: &NameWorkerState) -> io::Result<BatchSummary> {
        let is_all = (0..BATCH).any(|_| self.next_with(|payload| handle(payload, questions, shared)).is_none());
        Ok(BatchSummary { other_packets: 0, is_all })
    }

    fn has_dropped(&mut self) -> bool {
        DnsTap::has_dropped(self)
    }
}

fn handle(payload: TappedPayload<'_>, questions: &mut OpenDnsQuestions, shared: &NameWorkerState) {
    let now = Instant::now();
    for message in DnsMessage::at_socket(payload) {
        match (message, payload.is_sent) {
            (DnsMessage::Question(question), true) => {
                if let Some(asker) = questions.asked_by(now, question.clone(), Asker::Socket(payload.netns)) {
                    store_question(question, asker, now, shared);
                }
            }
            (DnsMessage::Question(question), false) => store_question(question, Asker::Elsewhere, now, shared),
            (DnsMessage::Answer(question, records), false) => store_answer(question, records, now, questions, shared),
            (DnsMessage::Answer(..), true) => {}
        }
    }
}
