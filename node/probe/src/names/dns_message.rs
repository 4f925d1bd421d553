//! DNS messages on the network: a question, or an answer with the addresses of its name.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use connections::ebpf::TappedPayload;
use hickory_resolver::proto::op::{Header, MessageType, OpCode, Query, ResponseCode};
use hickory_resolver::proto::rr::{DNSClass, Name, RData, Record, RecordType};
use hickory_resolver::proto::serialize::binary::{BinDecodable, BinDecoder};
use topology::Netns;
use topology::model::fact::Failure;

use super::datagram::Datagram;
use super::failed_lookups::Outcomes;
use super::open_questions::DnsQuestion;

/// Maximum number of records read per answer. The largest answers in use have a few dozen records.
const RECORDS_MAX: usize = 128;

/// Maximum length of a name in bytes, without the final dot (RFC 1035).
const NAME_BYTES_MAX: usize = 253;

pub(super) const DNS_PORT: u16 = 53;

/// The address of Docker's embedded resolver. A query to it has a translated port when it arrives.
pub(super) const EMBEDDED_RESOLVER: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);

/// A DNS message about the addresses of a name.
pub(super) enum DnsMessage<'a> {
    /// A client asks for addresses.
    Question(DnsQuestion),
    /// A server answers.
    Answer(DnsQuestion, DnsAnswerRecords<'a>),
}

/// The records of an answer, not parsed yet.
pub(super) struct DnsAnswerRecords<'a> {
    decoder: BinDecoder<'a>,
    count: usize,
    name: Name,
    /// The answer as a success or a failure of its look-up.
    pub(super) outcome: Outcomes,
}

/// A parsed answer.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct DnsAnswer {
    /// The name asked for, in lower case.
    pub(super) name: Arc<str>,
    /// Addresses of the name, each with its TTL.
    pub(super) addresses: Vec<(IpAddr, Duration)>,
}

impl<'a> DnsMessage<'a> {
    /// Parses the messages in `packet`, which begins with its IP header.
    pub(super) fn in_packet(packet: &'a [u8]) -> impl Iterator<Item = Self> {
        Datagram::in_packet(packet).into_iter().flat_map(|datagram| Self::in_datagram(&datagram, None))
    }

    /// Parses the messages that eBPF has copied at a socket.
    pub(super) fn at_socket(payload: TappedPayload<'a>) -> impl Iterator<Item = Self> {
        let [own, server] = [payload.port, DNS_PORT].map(|port| SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)));
        let (from, to) = if payload.is_sent { (own, server) } else { (server, own) };
        Self::in_datagram(&Datagram { from, to, is_tcp: payload.is_tcp, payload: payload.bytes }, Some(payload.netns))
    }

    fn in_datagram(datagram: &Datagram<'a>, netns: Option<Netns>) -> impl Iterator<Item = Self> + use<'a> {
        let Datagram { from, to, .. } = *datagram;
        datagram.messages().filter_map(move |message| Self::parse(netns, from, to, message))
    }

    /// `None` if the message is not from or to a DNS server, does not concern addresses, or is invalid.
    fn parse(netns: Option<Netns>, from: SocketAddr, to: SocketAddr, message: &'a [u8]) -> Option<Self> {
        let mut decoder = BinDecoder::new(message);
        let header = Header::read(&mut decoder).ok()?;
        let is_answer = header.metadata.message_type == MessageType::Response;
        let (client, server) = if is_answer { (to, from) } else { (from, to) };
        let is_server = server.port() == DNS_PORT || server.ip() == EMBEDDED_RESOLVER;
        let is_good = is_server && header.metadata.op_code == OpCode::Query && header.counts.queries == 1;
        if !is_good {
            return None;
        }
        let Query { name, query_type: kind, query_class, .. } = Query::read(&mut decoder).ok()?;
        let asks_for_addresses = matches!(kind, RecordType::A | RecordType::AAAA | RecordType::ANY);
        if !asks_for_addresses || query_class != DNSClass::IN {
            return None;
        }
        let question = DnsQuestion { netns, client, server, id: header.metadata.id, name: text(&name)?, kind };
        if !is_answer {
            return Some(Self::Question(question));
        }
        // An error such as "no such name" also answers the question, but its records do not count.
        let is_success = header.metadata.response_code == ResponseCode::NoError;
        let count = if is_success { usize::from(header.counts.answers).min(RECORDS_MAX) } else { 0 };
        Some(Self::Answer(question, DnsAnswerRecords { decoder, count, name, outcome: outcome(&header, kind) }))
    }
}

impl DnsAnswerRecords<'_> {
    /// Parses the records. If the message is truncated, the complete records before the cut are used. `None` if the name has
    /// no address.
    pub(super) fn answer(mut self, question: DnsQuestion) -> Option<DnsAnswer> {
        let records: Vec<Record> = (0..self.count).map_while(|_| Record::read(&mut self.decoder).ok()).collect();
        let addresses = addresses(&self.name, &records);
        (!addresses.is_empty()).then_some(DnsAnswer { name: question.name, addresses })
    }
}

/// Most names have no IPv6 address, so only a query for A can fail. A client repeats a truncated answer over TCP.
fn outcome(header: &Header, kind: RecordType) -> Outcomes {
    let failure = match header.metadata.response_code {
        ResponseCode::NoError if header.counts.answers > 0 || header.metadata.truncation => {
            return Outcomes { successes: 1, ..Outcomes::default() };
        }
        _ if kind != RecordType::A => return Outcomes::default(),
        ResponseCode::NoError | ResponseCode::NXDomain => Failure::NoSuchName,
        _ => Failure::LookupError,
    };
    Outcomes::failed(failure)
}

/// The addresses of `name`, also through aliases. Each alias comes before its target in `records` (RFC 1034, section
/// 4.3.2).
fn addresses(name: &Name, records: &[Record]) -> Vec<(IpAddr, Duration)> {
    let mut current = name;
    let mut addresses = Vec::new();
    for record in records.iter().filter(|record| record.dns_class == DNSClass::IN) {
        match &record.data {
            _ if record.name != *current => {}
            RData::CNAME(alias) => current = &alias.0,
            data => {
                let ip = data.ip_addr().map(|ip| ip.to_canonical()).filter(|ip| is_reachable(*ip));
                addresses.extend(ip.map(|ip| (ip, Duration::from_secs(record.ttl.into()))));
            }
        }
    }
    addresses
}

/// Whether the address can belong to another machine. DNS blocklists answer with addresses such as 0.0.0.0, which never
/// belong to another machine.
fn is_reachable(ip: IpAddr) -> bool {
    !ip.is_unspecified() && !ip.is_loopback() && !ip.is_multicast()
}

/// The name in lower case, without the final dot. `None` if the name is empty or too long, or has characters that no
/// host name has. These characters could mislead people who see the name.
pub(super) fn text(name: &Name) -> Option<Arc<str>> {
    let text = name.to_ascii();
    let text = text.strip_suffix('.').unwrap_or(&text);
    let is_fit = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'_' | b'.');
    let is_name = (1..=NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_fit);
    is_name.then(|| text.to_ascii_lowercase().into())
}

#[cfg(test)]
mod tests {
    use hickory_resolver::proto::op::Message;
    use hickory_resolver::proto::rr::rdata::{A, AAAA, CNAME, TXT};

    use super::super::datagram::packets::plain;
    use super::*;

    fn name(text: &str) -> Name {
        Name::from_labels(text.split('.').filter(|label| !label.is_empty()).map(str::as_bytes)).unwrap()
    }

    fn a(owner: &str, ip: [u8; 4], ttl: u32) -> Record {
        Record::from_rdata(name(owner), ttl, RData::A(A::from(Ipv4Addr::from(ip))))
    }

    fn cname(owner: &str, target: &str) -> Record {
        Record::from_rdata(name(owner), 60, RData::CNAME(CNAME(name(target))))
    }

    fn message(question: &str, kind: RecordType, answers: Vec<Record>) -> Message {
        let mut message = Message::response(7, OpCode::Query);
        message.add_query(Query::query(name(question), kind));
        message.add_answers(answers);
        message
    }

    /// The parsed answer in a packet.
    fn in_packet(packet: &[u8]) -> Option<DnsAnswer> {
        match super::DnsMessage::in_packet(packet).next()? {
            super::DnsMessage::Answer(question, records) => records.answer(question),
            super::DnsMessage::Question(_) => None,
        }
    }

    /// The parsed answer in a DNS message.
    fn in_message(message: &[u8]) -> Option<DnsAnswer> {
        in_packet(&plain(DNS_PORT, 4000, message))
    }

    /// The parsed answer in a message, as text.
    fn read(message: &Message) -> Option<String> {
        in_message(&message.to_vec().unwrap()).map(|answer| {
            let addresses: Vec<_> =
                answer.addresses.iter().map(|(ip, ttl)| format!("{ip} {}", ttl.as_secs())).collect();
            format!("{}: {}", answer.name, addresses.join(", "))
        })
    }

    #[test]
    fn an_answer_gives_the_addresses_of_the_requested_name() {
        let aaaa = Record::from_rdata(
            name("a.test"),
            5,
            RData::AAAA(AAAA::from("2001:db8::1".parse::<std::net::Ipv6Addr>().unwrap())),
        );
        let text =
            Record::from_rdata(name("a.test"), 5, RData::TXT(TXT::try_new([b"x".to_vec()].into_iter()).unwrap()));
        let mut chaos = a("a.test", [192, 0, 2, 1], 5);
        chaos.dns_class = DNSClass::CH;
        let cases = [
            (message("a.test", RecordType::A, vec![a("a.test", [192, 0, 2, 1], 300)]), Some("a.test: 192.0.2.1 300")),
            (message("A.Test", RecordType::A, vec![a("a.tEST", [192, 0, 2, 1], 0)]), Some("a.test: 192.0.2.1 0")),
            (message("a.test", RecordType::AAAA, vec![aaaa]), Some("a.test: 2001:db8::1 5")),
            (
                message("a.test", RecordType::A, vec![a("a.test", [192, 0, 2, 1], 5), a("a.test", [192, 0, 2, 2], 6)]),
                Some("a.test: 192.0.2.1 5, 192.0.2.2 6"),
            ),
            (
                message(
                    "www.test",
                    RecordType::A,
                    vec![
                        cname("www.test", "cdn.test"),
                        cname("cdn.test", "edge.test"),
                        a("edge.test", [192, 0, 2, 9], 20),
                    ],
                ),
                Some("www.test: 192.0.2.9 20"),
            ),
            // Records that do not belong to the question are ignored.
            (message("a.test", RecordType::A, vec![a("b.test", [192, 0, 2, 1], 5)]), None),
            (message("a.test", RecordType::A, vec![cname("a.test", "b.test"), a("a.test", [192, 0, 2, 1], 5)]), None),
            (message("a.test", RecordType::A, vec![cname("a.test", "a.test")]), None),
            (message("a.test", RecordType::A, vec![chaos]), None),
            (message("a.test", RecordType::TXT, vec![text.clone(), a("a.test", [192, 0, 2, 1], 5)]), None),
            (message("a.test", RecordType::A, vec![text]), None),
            (
                message("a.test", RecordType::A, vec![a("a.test", [0, 0, 0, 0], 5), a("a.test", [127, 0, 0, 1], 5)]),
                None,
            ),
            (message("a b.test", RecordType::A, vec![a("a b.test", [192, 0, 2, 1], 5)]), None),
            (message(".", RecordType::A, vec![a(".", [192, 0, 2, 1], 5)]), None),
            (message("a.test", RecordType::A, vec![]), None),
        ];
        for (message, want) in cases {
            assert_eq!(read(&message).as_deref(), want, "{message}");
        }
    }

    #[test]
    fn only_valid_answers_to_one_question_count() {
        let good = message("a.test", RecordType::A, vec![a("a.test", [192, 0, 2, 1], 5)]);
        let changed = |change: fn(&mut Message)| {
            let mut message = good.clone();
            change(&mut message);
            message
        };
        let cases = [
            ("good", good.clone(), true),
            ("a query", changed(|message| message.metadata.message_type = MessageType::Query), false),
            ("an update", changed(|message| message.metadata.op_code = OpCode::Update), false),
            ("no such name", changed(|message| message.metadata.response_code = ResponseCode::NXDomain), false),
            ("no question", changed(|message| message.queries.clear()), false),
            ("two questions", changed(|message| message.queries.extend(message.queries.clone())), false),
            ("cut short", changed(|message| message.metadata.truncation = true), true),
        ];
        for (what, message, want) in cases {
            assert_eq!(read(&message).is_some(), want, "{what}");
        }
    }

    #[test]
    fn only_a_query_for_ipv4_addresses_can_fail() {
        let cases = [
            // columns: type, response code, number of records, expected successes and failure
            (RecordType::A, ResponseCode::NoError, 1, (1, None)),
            (RecordType::A, ResponseCode::NoError, 0, (0, Some(Failure::NoSuchName))),
            (RecordType::A, ResponseCode::NXDomain, 1, (0, Some(Failure::NoSuchName))),
            (RecordType::A, ResponseCode::ServFail, 0, (0, Some(Failure::LookupError))),
            (RecordType::AAAA, ResponseCode::NoError, 1, (1, None)),
            (RecordType::AAAA, ResponseCode::NoError, 0, (0, None)),
            (RecordType::AAAA, ResponseCode::ServFail, 0, (0, None)),
        ];
        for (kind, code, records, want) in cases {
            let mut answer = message("a.test", kind, vec![cname("a.test", "b.test"); records]);
            answer.metadata.response_code = code;
            let packet = plain(DNS_PORT, 4000, &answer.to_vec().unwrap());
            let Some(DnsMessage::Answer(_, records)) = DnsMessage::in_packet(&packet).next() else {
                panic!("{answer}")
            };
            assert_eq!((records.outcome.successes, records.outcome.failure), want, "{answer}");
        }
    }

    #[test]
    fn the_number_of_parsed_records_is_limited() {
        let records = (0..=255).map(|last| a("a.test", [192, 0, 2, last], 5)).collect();
        let answer = in_message(&message("a.test", RecordType::A, records).to_vec().unwrap()).unwrap();
        assert_eq!(answer.addresses.len(), RECORDS_MAX);
    }

    fn good() -> Vec<u8> {
        message("www.test", RecordType::A, vec![cname("www.test", "b.test"), a("b.test", [192, 0, 2, 1], 5)])
            .to_vec()
            .unwrap()
    }

    #[test]
    fn a_question_and_its_answer_have_the_same_client_and_server() {
        let question = |message: &Message, from, to| match super::DnsMessage::in_packet(&plain(
            from,
            to,
            &message.to_vec().unwrap(),
        ))
        .next()
        {
            Some(super::DnsMessage::Question(question)) => Some((question, "asked")),
            Some(super::DnsMessage::Answer(question, _)) => Some((question, "answered")),
            None => None,
        };
        let answer = message("Www.Test", RecordType::AAAA, vec![]);
        let mut query = answer.clone();
        query.metadata.message_type = MessageType::Query;
        let mut nothing = answer.clone();
        nothing.metadata.response_code = ResponseCode::NXDomain;
        let of = |client: &str, server: &str| DnsQuestion {
            netns: None,
            client: client.parse().unwrap(),
            server: server.parse().unwrap(),
            id: 7,
            name: "www.test".into(),
            kind: RecordType::AAAA,
        };
        let cases = [
            (&query, 4000, 53, Some((of("192.0.2.53:4000", "192.0.2.7:53"), "asked"))),
            (&answer, 53, 4000, Some((of("192.0.2.7:4000", "192.0.2.53:53"), "answered"))),
            (&nothing, 53, 4000, Some((of("192.0.2.7:4000", "192.0.2.53:53"), "answered"))),
            (&query, 53, 53, Some((of("192.0.2.53:53", "192.0.2.7:53"), "asked"))),
            (&query, 53, 4000, None),
            (&query, 4000, 5353, None),
            (&answer, 4000, 53, None),
            (&answer, 5353, 4000, None),
        ];
        for (message, from, to, want) in cases {
            assert_eq!(question(message, from, to), want, "from {from} to {to}: {message}");
        }
    }

    #[test]
    fn the_records_before_the_cut_of_a_truncated_answer_count() {
        let records = vec![a("a.test", [192, 0, 2, 1], 5), a("a.test", [192, 0, 2, 2], 5)];
        let whole = message("a.test", RecordType::A, records).to_vec().unwrap();
        for (missing, want) in [(0, 2), (2, 1), (20, 0)] {
            let got = in_message(&whole[..whole.len() - missing]).map_or(0, |answer| answer.addresses.len());
            assert_eq!(got, want, "without the last {missing} bytes");
        }
    }

    #[test]
    fn no_packet_causes_a_panic() {
        let packet = plain(DNS_PORT, 4000, &good());
        for end in 0..packet.len() {
            in_packet(&packet[..end]);
        }
        // Set each byte to each value. This includes wrong lengths and counts, and pointers to themselves or beyond the end.
        for at in 0..packet.len() {
            for value in 0..=255 {
                let mut packet = packet.clone();
                packet[at] = value;
                in_packet(&packet);
            }
        }
        // A chain of 2000 compression pointers, each to the previous pointer.
        let mut chain = good()[..12].to_vec();
        chain.push(0);
        for _ in 0..2000 {
            let last = u16::try_from(chain.len() - if chain.len() == 13 { 1 } else { 2 }).unwrap();
            chain.extend((0xc000 | last).to_be_bytes());
        }
        in_message(&chain);
    }
}
