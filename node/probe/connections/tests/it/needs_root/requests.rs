//! The programs that count requests, in this machine's kernel. Each test has its own network namespace.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{Duration, Instant};

use connections::ebpf::{LoadError, RequestCounter};
use probe_base::cgroup::CgroupMounts;
use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};
use testwait::WAIT_MAX;
use topology::Netns;
use topology::model::fact::Direction;
use topology::model::metrics::{RequestCounts, RequestProtocol};

use testnetns::enter_new_netns;

fn start() -> (RequestCounter, Netns) {
    let (counter, netns) = start_with(RequestCounter::load);
    assert!(counter.basic_because().is_none(), "{:?}", counter.basic_because());
    (counter, netns)
}

/// These programs do not know the namespace.
fn start_without_btf() -> (RequestCounter, Netns) {
    (start_with(RequestCounter::load_basic).0, Netns(0))
}

fn start_with(load: fn(&Path) -> Result<RequestCounter, LoadError>) -> (RequestCounter, Netns) {
    enter_new_netns();
    let root = CgroupMounts::read(Path::new("/proc")).unified_root().expect("cgroup v2");
    let counter = load(&root).expect("these tests load BPF programs: run them as root, built with clang");
    (counter, Netns(std::fs::metadata("/proc/thread-self/ns/net").expect("a namespace").ino()))
}

fn connect(listener: &TcpListener, to: SocketAddr) -> [TcpStream; 2] {
    let ends = [TcpStream::connect(to).expect("a connection"), listener.accept().expect("a client").0];
    ends.iter().for_each(|end| end.set_nodelay(true).expect("TCP"));
    ends
}

/// Each message begins with `>` if the client sends it, or with `<`. It must arrive unchanged.
fn talk(ends: &[TcpStream; 2], messages: &[&[u8]]) {
    for (arrow, bytes) in messages.iter().filter_map(|message| message.split_first()) {
        let from = usize::from(*arrow == b'<');
        let mut received = vec![0; bytes.len()];
        (&ends[from]).write_all(bytes).expect("an open connection");
        (&ends[1 - from]).read_exact(&mut received).expect("the message");
        assert_eq!(received, bytes);
    }
}

const GET: &[u8] = b">GET / HTTP/1.1\r\n\r\n";
const OK: &[u8] = b"<HTTP/1.1 200 OK\r\n\r\n";

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn both_ends_count_the_same_requests() {
    check_conversations(start());
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn the_programs_without_btf_count_the_same() {
    check_conversations(start_without_btf());
}

fn check_conversations((mut counter, netns): (RequestCounter, Netns)) {
    let query = &b">Q\0\0\0\x06x\0"[..];
    let get = &b">*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"[..];
    // The protocol; the numbers of responses, of 4xx, of errors, without a response, and with a time.
    let cases: [(&[&[u8]], &str); 17] = [
        (&[b">\0\0\x01\0\0\0\0\0\x01x", b"<data"], "Multiplexed 0 0 0 0 0"),
        (&[b">\x81\x81maskx", b"<\x81\x01x"], "Stream 0 0 0 0 0"),
        (&[b">\x16\x03\x01hello", b">\x17\x03\x03\0\x1aabcdefghijklmnopqrstuvwxyz"], "Multiplexed 0 0 0 0 0"),
        (&[b">*11\r\n$10\r\nXREADGROUP\r\n", b"<*-1\r\n"], "Redis 1 0 0 0 0"),
        (&[b">*3\r\n$8\r\nREPLCONF\r\n", b"<*1\r\n"], "Stream 0 0 0 0 0"),
        (&[b">d\0\0\0\x26r", b"<d\0\0\0\x05w"], "Stream 0 0 0 0 0"),
        (&[b">GET key\r\n", b"<$-1\r\n"], "Other 1 0 0 0 1"),
        (&[GET, OK, b"<body", GET, b"<HTTP/1.1 404 No\r\n", GET, b"<HTTP/1.0 503 No\r\n"], "Http 3 1 1 0 3"),
        (&[b">POST / HTTP/1.1\r\n", b"<HTTP/1.1 100 Continue\r\n", b">BODY", OK], "Http 1 0 0 0 1"),
        (&[GET, OK, GET], "Http 1 0 0 1 1"),
        (&[GET, b"<HTTP/1.1 101 Switching\r\n", b">ping", b"<pong"], "Stream 0 0 0 0 0"),
        (&[b"<\x03\0\0\0\xff\x10\x04"], "Mysql 1 0 1 0 0"),
        (
            &[get, b"<-ERR no\r\n", get, b"<-MOVED 1\r\n", b">*3\r\n$5\r\nBLPOP\r\n$1\r\n", b"<*-1\r\n"],
            "Redis 3 0 1 0 2",
        ),
        (
            &[
                b">\0\0\0\x09\0\x03\0\0\0",
                b"<R\0\0\0\x04",
                query,
                b"<T\0\0\0\x04E\0\0\0\x04",
                query,
                b"<C\0\0\0\x04",
                b">X\0\0\0\x04",
            ],
            "Postgres 2 0 1 0 2",
        ),
        (
            &[b"<\x01\0\0\0\x0a", b">\x01\0\0\x01u", b"<\x01\0\0\x02\0", b">\x02\0\0\0\x03x", b"<\x01\0\0\x01\xff"],
            "Mysql 1 0 1 0 1",
        ),
        (
            &[
                b">\x16\x03\x01hello",
                b"<\x16\x03\x03hello",
                b">\x14\x03\x03done",
                b">\x17\x03\x03get",
                b"<\x17\x03\x03ticket",
                b"<\x17\x03\x03ok",
            ],
            "Tls 1 0 0 0 1",
        ),
        (&[b">hello", b"<world", b">bye"], "Other 1 0 0 0 1"),
    ];
    for (address, (messages, want)) in
        ["127.0.0.1:0", "[::1]:0"].into_iter().flat_map(|address| cases.map(|case| (address, case)))
    {
        let listener = TcpListener::bind(address).expect("a port");
        let address = listener.local_addr().expect("an address");
        let ends = connect(&listener, address);
        talk(&ends, messages);
        let [mut client, server] = ends;
        drop(server);
        assert_eq!(client.read(&mut [0]).expect("the end"), 0);
        let rows =
            counter.take_rows().into_iter().filter(|row| (row.key.netns, row.key.port) == (netns, address.port()));
        let mut sums = BTreeMap::<_, RequestCounts>::new();
        rows.for_each(|row| sums.entry((row.key.direction, row.key.protocol)).or_default().add(&row.counts));
        let lines = sums.into_iter().map(|((_, protocol), counts)| {
            let timed = counts.latency.count();
            format!(
                "{:?} {} {} {} {} {timed}",
                protocol, counts.responses, counts.client_errors, counts.server_errors, counts.unanswered
            )
        });
        assert_eq!(Vec::from_iter(lines), [want; 2], "{address}");
    }
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn requests_without_a_response_are_listed_with_their_age() {
    let (mut counter, netns) = start();
    let listener = TcpListener::bind("127.0.0.1:80").expect("a port");
    let [http, http2] = [(); 2].map(|()| connect(&listener, (Ipv4Addr::LOCALHOST, 80).into()));
    // A frame HEADERS that ends its stream. Its block is `:status 200` in a response.
    let frame = |arrow: u8, stream: u8| [arrow, 0, 0, 1, 1, 5, 0, 0, 0, stream, 0x88];
    let abandoned = connect(&listener, (Ipv4Addr::LOCALHOST, 80).into());
    talk(&abandoned, &[GET]);
    // Its client gives up, so only its server still has this request.
    let [client, _server] = abandoned;
    drop(client);
    talk(&http, &[GET]);
    talk(
        &http2,
        &[b">PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", &frame(b'>', 1), &frame(b'>', 3), &frame(b'>', 5), &frame(b'<', 3)],
    );
    let waiting = |counter: &RequestCounter| {
        let rows = counter.waiting().into_iter().filter(|row| row.key.netns == netns);
        let mut found = Vec::from_iter(rows.map(|row| (row.key.protocol, row.counts.details.waiting)));
        found.sort();
        found
    };
    let want = [
        (RequestProtocol::Http, 1),
        (RequestProtocol::Http, 2),
        (RequestProtocol::Http2, 2),
        (RequestProtocol::Http2, 2),
    ];
    let began = Instant::now();
    while waiting(&counter) != want {
        assert!(began.elapsed() < WAIT_MAX, "{:?}", waiting(&counter));
        std::thread::sleep(Duration::from_millis(50));
    }
    talk(&http, &[OK]);
    talk(&http2, &[&frame(b'<', 1), &frame(b'<', 5)]);
    assert_eq!(waiting(&counter), [(RequestProtocol::Http, 1)]);
    let rows = counter.take_rows().into_iter().filter(|row| row.key.netns == netns);
    assert_eq!(rows.map(|row| row.counts.latency.count_from(900_000)).sum::<u64>(), 6);
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_request_that_its_client_gives_up_has_the_time_of_its_wait() {
    let (mut counter, netns) = start();
    let listener = TcpListener::bind("127.0.0.1:80").expect("a port");
    let ends = connect(&listener, (Ipv4Addr::LOCALHOST, 80).into());
    talk(&ends, &[GET]);
    let [mut client, mut server] = ends;
    client.set_read_timeout(Some(Duration::from_millis(1200))).expect("a socket");
    client.read(&mut [0]).expect_err("the server does not respond");
    client.shutdown(std::net::Shutdown::Write).expect("a socket");
    assert_eq!(server.read(&mut [0]).expect("the end"), 0);
    let rows = counter.take_rows().into_iter().filter(|row| row.key.netns == netns && row.counts.requests() > 0);
    let counts =
        rows.map(|row| (row.counts.unanswered, row.counts.cancelled.count_from(1_000_000), row.counts.latency.count()));
    assert_eq!(Vec::from_iter(counts), [(1, 1, 0); 2]);
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_full_map_loses_no_packet_and_gets_room_again() {
    let (mut counter, netns) = start();
    let listener = TcpListener::bind("0.0.0.0:80").expect("a port");
    for number in 1..=4200 {
        talk(&connect(&listener, (Ipv4Addr::from_bits(0x7f00_0000 + number), 80).into()), &[GET, OK]);
    }
    assert!(counter.take_costs().1 > 0, "the map is not full");
    // The second read removes the idle rows.
    (0..2).for_each(|_| drop(counter.take_rows()));
    let ends = connect(&listener, (Ipv4Addr::LOCALHOST, 80).into());
    talk(&ends, &[GET, OK]);
    let counts = counter.take_rows().into_iter().filter(|row| row.key.netns == netns).map(|row| row.counts.responses);
    assert_eq!(BTreeSet::from_iter(counts), [1].into());
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_busy_connection_is_sampled_and_a_quiet_one_is_counted_exactly() {
    const REQUESTS: u32 = 60_000;
    let (mut counter, netns) = start();
    // The budget is that of a CPU.
    let mut one_cpu = CpuSet::new();
    one_cpu.set(sched_getcpu());
    sched_setaffinity(None, &one_cpu).expect("this thread runs there");
    let [busy, quiet] = [80, 81].map(|port| {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        connect(&TcpListener::bind(address).expect("a port"), address)
    });
    let error = &b"<HTTP/1.1 500 No\r\n\r\n"[..];
    // The errors have the period of the sample, and each request has two packets.
    for number in 0..REQUESTS {
        talk(&busy, &[b">POST / HTTP/1.1\r\n\r\n", b">BODY", if number % 8 == 0 { error } else { OK }]);
    }
    (0..10).for_each(|_| talk(&quiet, &[GET, OK, GET, error]));
    let mut take = || {
        let mut sums = BTreeMap::<_, (RequestCounts, bool)>::new();
        for row in counter.take_rows().into_iter().filter(|row| row.key.netns == netns) {
            let (sum, is_sampled) = sums.entry((row.key.port, row.key.direction)).or_default();
            sum.add(&row.counts);
            *is_sampled |= row.is_sampled;
        }
        Vec::from_iter(sums.into_values().map(|(sum, is_sampled)| (sum.responses, sum.server_errors, is_sampled)))
    };
    let sums = take();
    // Each range is wider than six standard deviations to both sides.
    for &(responses, errors, is_sampled) in &sums[..2] {
        assert!(responses.abs_diff(REQUESTS) < 4000 && errors.abs_diff(REQUESTS / 8) < 1400 && is_sampled, "{sums:?}");
    }
    assert_eq!(sums[2..], [(20, 10, false); 2]);
    (0..10).for_each(|_| talk(&busy, &[GET, OK, GET, error]));
    assert_eq!(take(), [(20, 10, false); 2], "each round begins with a new budget");
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_websocket_whose_upgrade_was_missed_has_no_requests() {
    let (mut counter, netns) = start();
    let listener = TcpListener::bind("127.0.0.1:80").expect("a port");
    let ends = connect(&listener, (Ipv4Addr::LOCALHOST, 80).into());
    talk(&ends, &[GET, OK, b">\x81\x81maskx", b">MASKED", OK]);
    let rows = counter.take_rows().into_iter().filter(|row| row.key.netns == netns);
    assert_eq!(rows.map(|row| row.counts.responses).sum::<u32>(), 2, "one at each end");
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn dns_responses_are_paired_with_their_queries() {
    check_dns(start());
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn the_programs_without_btf_pair_them_too() {
    check_dns(start_without_btf());
}

fn check_dns((mut counter, netns): (RequestCounter, Netns)) {
    for address in ["127.0.0.1", "[::1]"] {
        let [client, server] = [0, 53].map(|port| UdpSocket::bind(format!("{address}:{port}")).expect("a port"));
        let send = |from: &UdpSocket, to: &UdpSocket, header: [u8; 4]| {
            from.send_to(&header, to.local_addr().expect("an address")).expect("a route");
            to.recv(&mut [0; 4]).expect("the datagram");
        };
        (1..=4).for_each(|id| send(&client, &server, [0, id, 1, 0]));
        // SERVFAIL, NXDOMAIN, success, the same again, and a response without a query.
        for (id, code) in [(3, 2), (2, 3), (1, 0), (1, 0), (9, 0)] {
            send(&server, &client, [0, id, 0x81, code]);
        }
    }
    let mut sums = [RequestCounts::default(), RequestCounts::default()];
    let rows = [counter.take_rows(), counter.take_unanswered(Duration::ZERO)].concat();
    let is_own = |remote| [IpAddr::from(Ipv4Addr::LOCALHOST), Ipv6Addr::LOCALHOST.into()].contains(&remote);
    for row in rows.iter().filter(|row| row.key.netns == netns && is_own(row.key.remote)) {
        sums[usize::from(row.key.direction == Direction::Incoming)].add(&row.counts);
    }
    let found =
        sums.map(|sum| (sum.responses, sum.client_errors, sum.server_errors, sum.unanswered, sum.latency.count()));
    assert_eq!(found, [(6, 2, 2, 2, 6), (6, 2, 2, 0, 6)]);
}

/// The times of the test itself enclose those of the packets.
#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn the_latency_is_between_the_time_of_the_server_and_that_of_the_client() {
    let (mut counter, netns) = start();
    let listener = TcpListener::bind("127.0.0.1:80").expect("a port");
    let ends = connect(&listener, (Ipv4Addr::LOCALHOST, 80).into());
    for work in [1, 20, 300].map(Duration::from_millis) {
        let began = Instant::now();
        talk(&ends, &[GET]);
        std::thread::sleep(work);
        talk(&ends, &[OK]);
        let range = work.mul_f64(0.875)..=began.elapsed().mul_f64(1.125);
        let rows = counter.take_rows().into_iter().filter(|row| row.key.netns == netns);
        let found = Vec::from_iter(rows.filter_map(|row| row.counts.latency.percentile(50)).map(Duration::from_micros));
        assert!(found.len() == 2 && found.iter().all(|latency| range.contains(latency)), "{found:?} for {range:?}");
    }
}
