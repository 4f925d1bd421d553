//! Replays captures of real clients through the programs that count requests, compiled for this machine. `../classifier/record.sh` has
//! recorded them, and says what each client has sent.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::process::Command;

use tempfile::TempDir;
use topology::model::metrics::{ErrorCode, RequestProtocol};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/classifier");

const PCAP_HEADER_BYTES: usize = 24;
const RECORD_HEADER_BYTES: usize = 16;

/// The position of the header of TCP in a frame, behind those of Ethernet and IPv4.
const TCP_AT: usize = 14 + 20;

#[derive(Clone)]
struct Packet {
    time: Vec<u8>,
    headers: Vec<u8>,
    data: Vec<u8>,
}

impl Packet {
    /// The same data in packets of at most this size.
    fn split(&self, bytes: usize) -> Vec<Self> {
        let first = u32::from_be_bytes(*self.headers[TCP_AT + 4..].first_chunk().expect("a sequence number"));
        let part = |(number, data): (usize, &[u8])| {
            let mut part = Self { data: data.to_vec(), ..self.clone() };
            part.headers[TCP_AT + 4..][..4].copy_from_slice(&first.wrapping_add((number * bytes) as u32).to_be_bytes());
            part
        };
        self.data.chunks(bytes).enumerate().map(part).collect()
    }
}

fn capture(name: &str) -> Vec<Packet> {
    let file = fs::read(format!("{FOLDER}/{name}.pcap")).expect("a capture");
    let mut rest = &file[PCAP_HEADER_BYTES..];
    let mut packets = Vec::new();
    while let Some(record) = rest.split_off(..RECORD_HEADER_BYTES) {
        let bytes = u32::from_le_bytes(*record[8..].first_chunk().expect("a length"));
        let frame = rest.split_off(..bytes as usize).expect("a whole frame");
        let (headers, data) = frame.split_at(TCP_AT + 4 * usize::from(frame[TCP_AT + 12] >> 4));
        packets.push(Packet { time: record[..8].to_vec(), headers: headers.to_vec(), data: data.to_vec() });
    }
    packets
}

fn packets_with_data(name: &str) -> Vec<Packet> {
    capture(name).into_iter().filter(|packet| !packet.data.is_empty()).collect()
}

/// `replay.c`, compiled.
struct Replay(TempDir);

impl Replay {
    fn build() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let mut clang = Command::new("clang");
        clang.args(["-Wall", "-Wextra", "-Werror", "-fsanitize=undefined", "-fsanitize-trap=undefined"]);
        clang.args([&format!("{FOLDER}/replay.c"), "-o"]).arg(directory.path().join("replay"));
        assert!(clang.status().expect("`make setup` installs clang").success());
        Self(directory)
    }

    /// What the client has counted, in alphabetical order. The server must have counted the same.
    fn run(&self, packets: &[Packet]) -> Vec<String> {
        let mut file = vec![0; PCAP_HEADER_BYTES];
        for Packet { time, headers, data } in packets {
            let bytes = ((headers.len() + data.len()) as u32).to_le_bytes();
            file.extend([time, &bytes[..], &bytes, headers, data].concat());
        }
        let input = self.0.path().join("input");
        fs::write(&input, file).expect("a new file");
        let output = Command::new(self.0.path().join("replay")).stdin(File::open(input).expect("the file")).output();
        let output = output.expect("the program exists");
        assert!(output.status.success(), "{output:?}");
        let mut sides = [Vec::new(), Vec::new()];
        for line in String::from_utf8_lossy(&output.stdout).lines() {
            let numbers = Vec::from_iter(line.split(' ').filter_map(|word| word.parse::<u32>().ok()));
            sides[numbers[0] as usize].push(describe(&numbers[1..]));
        }
        sides.iter_mut().for_each(|side| side.sort());
        let [client, server] = sides;
        assert_eq!(client, server);
        client
    }
}

/// The numbers of a line, from the protocol on.
fn describe(numbers: &[u32]) -> String {
    let protocol = RequestProtocol::from_number(numbers[0] as u8).expect("a known protocol");
    let [_, number, ref counts @ ..] = *numbers else { return format!("{protocol:?} waiting") };
    let code = ErrorCode { protocol, number };
    let error = if number == ErrorCode::SUCCESS { String::new() } else { format!(" {code} ({})", code.class()) };
    let names = ["responses", "unanswered", "out of turn", "failed handshakes", "lost places", "sampled", "timed"];
    let counts =
        counts.iter().zip(names).filter(|(count, _)| **count > 0).map(|(count, name)| format!("{count} {name}"));
    format!("{protocol:?}{error}: {}", Vec::from_iter(counts).join(", "))
}

/// 26 small results, a large one, a stream, four errors and a deadline.
const GRPC: [&str; 2] = ["Grpc no result (other): 5 responses, 5 timed", "Grpc: 28 responses, 27 timed"];

#[test]
fn the_requests_and_errors_of_real_clients_are_counted() {
    let one = |text: &str| format!("{text}: 1 responses, 1 timed");
    let two = |text: &str| format!("{text}: 2 responses, 2 timed");
    let login = |text: &str| format!("{text} (login-refused): 1 responses");
    let cases: [(&str, &[String]); 11] = [
        ("etcd", &[two("Grpc no result (other)"), two("Grpc")]),
        ("expired-certificate", &["Tls TLS alert 45 (certificate-expired): 1 failed handshakes".to_owned()]),
        ("grpc-js", &GRPC.map(str::to_owned)),
        ("grpcio", &GRPC.map(str::to_owned)),
        (
            "mariadb",
            &[
                one("Mysql error 1054 (schema-mismatch)"),
                one("Mysql error 1062 (expected)"),
                "Mysql: 4 responses, 4 timed".to_owned(),
            ],
        ),
        ("memcached", &[one("Memcached CLIENT_ERROR (other)"), "Memcached: 3 responses, 3 timed".to_owned()]),
        (
            "mongodb",
            &[
                one("Mongodb error 11000 (expected)"),
                one("Mongodb error 13 (login-refused)"),
                login("Mongodb error 18"),
                one("Mongodb error 2 (other)"),
                "Mongodb: 3 responses, 3 timed".to_owned(),
            ],
        ),
        (
            "nginx-http2",
            &[
                one("Http2 status 404 (expected)"),
                one("Http2 status 500 (other)"),
                one("Http2 status 503 (other)"),
                two("Http2"),
            ],
        ),
        (
            "php-fpm",
            &[
                two("Fastcgi status 404 (expected)"),
                two("Fastcgi status 500 (other)"),
                two("Fastcgi status 503 (other)"),
                two("Fastcgi"),
            ],
        ),
        (
            "postgres",
            &[
                one("Postgres SQLSTATE 23505 (expected)"),
                login("Postgres SQLSTATE 28P01"),
                one("Postgres SQLSTATE 42703 (schema-mismatch)"),
                "Postgres: 3 responses, 3 timed".to_owned(),
            ],
        ),
        (
            "redis",
            &[
                one("Redis OOM (out-of-memory)"),
                one("Redis WRONGPASS (login-refused)"),
                one("Redis WRONGTYPE (other)"),
                two("Redis"),
            ],
        ),
    ];
    let replay = Replay::build();
    for (name, want) in cases {
        assert_eq!(replay.run(&capture(name)), want, "{name}");
    }
}

#[test]
fn frames_may_be_split_at_any_byte_and_packets_may_be_repeated() {
    let replay = Replay::build();
    let packets = packets_with_data("grpc-js");
    let preface = packets.iter().position(|packet| packet.data.starts_with(b"PRI ")).expect("a preface");
    let (opening, rest) = packets.split_at(preface + 1);
    for bytes in [1, 7, 20, 1400] {
        let twice = rest.iter().flat_map(|packet| packet.split(bytes)).flat_map(|packet| [packet.clone(), packet]);
        let twice = Vec::from_iter(opening.iter().cloned().chain(twice));
        assert_eq!(replay.run(&twice), GRPC, "packets of {bytes} bytes");
    }
}

#[test]
fn after_a_late_start_or_a_lost_packet_calls_are_counted_again_and_none_is_invented() {
    let replay = Replay::build();
    let packets = packets_with_data("grpc-js");
    let total = |lines: &[String], of: &str| -> u32 {
        let counts = lines.iter().filter(|line| line.starts_with(of)).filter_map(|line| line.split_once(" responses"));
        counts.filter_map(|(start, _)| start.rsplit(' ').next()?.parse::<u32>().ok()).sum()
    };
    let first_call = packets.iter().position(|packet| packet.data.get(3) == Some(&1)).expect("a frame HEADERS");
    let late = replay.run(&packets[first_call..]);
    assert!((25..=33).contains(&total(&late, "Grpc")) && total(&late, "Http2") == 0, "{late:?}");

    let mut reports = BTreeSet::new();
    for lost in first_call..packets.len() {
        let lines = replay.run(&[&packets[..lost], &packets[lost + 1..]].concat());
        assert!(
            (10..=33).contains(&total(&lines, "")) && total(&lines, "Grpc no result") <= 5,
            "without {lost}: {lines:?}"
        );
        reports.insert(lines.iter().any(|line| line.contains("1 lost places")));
    }
    assert!(reports.contains(&true));
}

#[test]
fn a_request_waits_until_its_response() {
    let replay = Replay::build();
    for (name, request, want) in [
        ("postgres", &b"select missing"[..], "Postgres waiting"),
        ("php-fpm", b"status=500", "Fastcgi waiting"),
        ("grpcio", b"slow", "Grpc waiting"),
    ] {
        let packets = packets_with_data(name);
        let has_request = |packet: &Packet| packet.data.windows(request.len()).any(|part| part == request);
        let end = packets.iter().position(has_request).expect("the request");
        let waiting =
            |packets| Vec::from_iter(replay.run(packets).into_iter().filter(|line| line.ends_with("waiting")));
        assert_eq!(waiting(&packets[..=end]), [want]);
        assert_eq!(waiting(&packets), [""; 0], "{name}");
    }
}
