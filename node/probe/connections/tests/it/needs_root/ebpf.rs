//! The BPF program in this machine's kernel. Each test has its own tracer, and its own network namespace without other
//! connections. The tests need root and a build with clang. Without root or clang, they fail.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Child, Command};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use connections::ebpf::{Drained, NewConnectionEvents, Tracer, watch};
use connections::netlink::DumpExtent;
use connections::sock_diag;
use connections::sock_diag::SocketQuery;
use flows::{EndedConnections, SocketCookie};
use parking_lot::Mutex;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::net::sockopt::set_socket_linger;
use rustix::net::{AddressFamily, SocketType, bind, connect, socket};
use testwait::WAIT_MAX;
use topology::model::fact::Direction::{self, Incoming, Outgoing};
use topology::model::fact::Failure;
use topology::{Netns, ProcessId};

use testnetns::enter_new_netns;

const PROC: &str = "/proc";

/// Each test holds this lock, so only one test runs at a time. Otherwise a child process of another test would have copies
/// of this test's sockets for a moment, and could be the last process that closes them. Also, many connections in one test
/// would wake the watchers of all other tests.
static ALONE: Mutex<()> = Mutex::new(());

fn in_new_netns(test: impl FnOnce(Netns) + Send) {
    let _others_wait = ALONE.lock();
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            enter_new_netns();
            let here = std::fs::metadata("/proc/thread-self/ns/net").expect("a namespace");
            test(Netns(here.ino()));
        });
        if let Err(panic) = thread.join() {
            std::panic::resume_unwind(panic);
        }
    });
}

fn load() -> (Tracer, NewConnectionEvents) {
    Tracer::load(Path::new(PROC)).expect("these tests load BPF programs: run them as root, built with clang")
}

/// The connections that ended in `netns`, one row per flow. Drains the tracer until it has reported `count` connections.
fn ended(tracer: &mut Tracer, netns: Netns, count: u64) -> (Vec<EndedConnections>, Drained) {
    let mut rows = Vec::new();
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        let mut more = Vec::new();
        let drained = tracer.drain(&mut more).expect("readable");
        for row in more.into_iter().filter(|row| row.netns == netns) {
            add(&mut rows, row);
        }
        let seen: u64 = rows.iter().map(|row| row.totals.count).sum();
        if seen >= count {
            return (rows, drained);
        }
        assert!(Instant::now() < deadline, "{seen} of {count} connections ended: {drained:?}, {rows:#?}");
        std::thread::yield_now();
    }
}

fn add(rows: &mut Vec<EndedConnections>, more: EndedConnections) {
    let flow = |row: &EndedConnections| (row.direction, row.local, row.remote, row.port, row.cookie, row.task.clone());
    match rows.iter_mut().find(|row| flow(row) == flow(&more)) {
        None => rows.push(more),
        Some(row) => {
            row.totals = row.totals.plus(more.totals);
        }
    }
}

/// The flow in `direction` with the most connections.
fn find(rows: &[EndedConnections], direction: Direction) -> &EndedConnections {
    let rows_of_it = rows.iter().filter(|row| row.direction == direction);
    rows_of_it.max_by_key(|row| row.totals.count).unwrap_or_else(|| panic!("nothing {direction:?}: {rows:#?}"))
}

fn listen(address: impl Into<IpAddr>, port: u16) -> TcpListener {
    TcpListener::bind((address.into(), port)).expect("a free port")
}

fn local(listener: &TcpListener) -> SocketAddr {
    listener.local_addr().expect("bound")
}

fn connect_to(listener: &TcpListener) -> (TcpStream, TcpStream) {
    let client = TcpStream::connect(local(listener)).expect("accepted");
    (client, listener.accept().expect("connected").0)
}

/// Parent and start time of a process.
fn stat(pid: u32) -> (u32, ProcessId) {
    let text = std::fs::read_to_string(format!("/proc/{pid}/stat")).expect("it runs");
    let (_, fields) = text.rsplit_once(')').expect("a name");
    let number = |index| fields.split_whitespace().nth(index).and_then(|field| field.parse::<u64>().ok());
    let parent = number(1).expect("a parent");
    let start = number(19).expect("a start");
    (u32::try_from(parent).expect("a pid"), ProcessId { pid, start })
}

fn us() -> ProcessId {
    stat(std::process::id()).1
}

/// At most three ancestors, the nearest first.
fn ancestors(pid: u32) -> Vec<ProcessId> {
    // The first process of a pid namespace has the parent 0, which is no process.
    let parent = |pid: &u32| Some(stat(*pid).0).filter(|parent| *parent != 0);
    std::iter::successors(parent(&pid), parent).take(3).map(|pid| stat(pid).1).collect()
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_thousand_short_connections_are_counted_with_both_processes() {
    const COUNT: u64 = 1000;
    in_new_netns(|netns| {
        let (mut tracer, _news) = load();
        let listener = listen(Ipv4Addr::LOCALHOST, 0);
        for _ in 0..COUNT {
            let (mut client, mut server) = connect_to(&listener);
            client.write_all(&[b'?'; 10]).expect("sent");
            server.read_exact(&mut [0; 10]).expect("received");
            server.write_all(&[b'!'; 500]).expect("sent");
            client.read_exact(&mut [0; 500]).expect("received");
        }
        let (rows, drained) = ended(&mut tracer, netns, 2 * COUNT * 99 / 100);
        for (direction, sent, received) in [(Outgoing, 10, 500), (Incoming, 500, 10)] {
            let row = find(&rows, direction);
            assert!((COUNT * 99 / 100..=COUNT).contains(&row.totals.count), "{row:#?}, {drained:?}");
            let ends = (row.local, row.remote, row.port, row.is_direction_unknown);
            let localhost = IpAddr::from(Ipv4Addr::LOCALHOST);
            assert_eq!(ends, (localhost, localhost, local(&listener).port(), false));
            let process = row.task.as_ref().expect("a known process");
            assert_eq!((process.id, &process.ancestors), (us(), &ancestors(us().pid)));
            let comm = std::fs::read_to_string(format!("/proc/{}/comm", us().pid)).expect("readable");
            assert_eq!(process.name, comm.trim_end());
            // SYN and FIN can add one byte each. This depends on the side, and on which side closes first.
            let each = |bytes: u64| bytes * row.totals.count..=(bytes + 2) * row.totals.count;
            assert!(each(sent).contains(&row.totals.sent) && each(received).contains(&row.totals.received), "{row:#?}");
            assert!(row.rtt_micros > 0, "{row:#?}");
        }
        assert!(drained.events >= 10 * COUNT * 99 / 100, "{drained:?}");
        assert!(drained.cpu_time.is_some_and(|time| !time.is_zero()), "{drained:?}");
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn addresses_have_the_ip_version_of_the_connection() {
    in_new_netns(|netns| {
        let (mut tracer, _news) = load();
        let cases = [("::1", "::1", "::1"), ("127.0.0.1", "127.0.0.1", "127.0.0.1"), ("::", "127.0.0.1", "127.0.0.1")];
        for (listening, connecting, want) in cases {
            let parse = |text: &str| text.parse::<IpAddr>().expect("an address");
            let listener = listen(parse(listening), 0);
            let port = local(&listener).port();
            let client = TcpStream::connect((parse(connecting), port)).expect("accepted");
            drop((client, listener.accept().expect("connected")));
            let (rows, _) = ended(&mut tracer, netns, 2);
            for direction in [Incoming, Outgoing] {
                let row = find(&rows, direction);
                assert_eq!((row.local, row.remote, row.port), (parse(want), parse(want), port), "{listening}");
                assert_eq!(row.task.as_ref().map(|process| process.id), Some(us()));
            }
        }
    });
}

/// Starts a shell that connects to `port` and exits. If `wrapped_in` is not empty, this command starts the shell.
fn connecting(port: u16, wrapped_in: &[&str]) -> Child {
    let script = format!("exec 3<>/dev/tcp/127.0.0.1/{port}");
    let words: Vec<&str> = [wrapped_in, &["bash", "-c", &script]].concat();
    Command::new(words[0]).args(&words[1..]).spawn().expect("it starts")
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_process_that_connects_and_exits_has_its_name_and_ancestors() {
    let cases: [&[&str]; 2] = [&[], &["unshare", "--pid", "--fork", "--kill-child"]];
    in_new_netns(|netns| {
        let (mut tracer, _news) = load();
        let listener = listen(Ipv4Addr::LOCALHOST, 0);
        for wrapped_in in cases {
            let mut child = connecting(local(&listener).port(), wrapped_in);
            let child_id = stat(child.id()).1;
            drop(listener.accept().expect("connected"));
            assert!(child.wait().expect("it ended").success());
            let (rows, _) = ended(&mut tracer, netns, 2);
            let task = find(&rows, Outgoing).task.as_ref().expect("a known process");
            assert_eq!(task.name, "bash");
            if wrapped_in.is_empty() {
                assert_eq!((task.id, task.ancestors[0]), (child_id, us()));
            } else {
                assert_ne!(task.id.pid, 1, "the pid in our namespace, not in its own");
                assert_eq!(task.ancestors[..2], [child_id, us()]);
            }
            let server = find(&rows, Incoming).task.as_ref().expect("a known process");
            assert_eq!(server.id, us());
        }
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn the_client_is_the_process_that_connected_and_the_server_the_last_to_close() {
    in_new_netns(|netns| {
        let (mut tracer, _news) = load();
        let (client, server) = connect_to(&listen(Ipv4Addr::LOCALHOST, 0));
        for inherited in [&client, &server] {
            fcntl_setfd(inherited, FdFlags::empty()).expect("set");
        }
        let mut child = Command::new("sleep").arg("600").spawn().expect("it starts");
        let child_id = stat(child.id()).1;
        drop((client, server));
        child.kill().and_then(|()| child.wait()).expect("ended");
        let (rows, _) = ended(&mut tracer, netns, 2);
        for (direction, want) in [(Outgoing, us()), (Incoming, child_id)] {
            assert_eq!(find(&rows, direction).task.as_ref().map(|process| process.id), Some(want), "{direction:?}");
        }
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_reset_is_attributed_only_to_the_process_that_sent_it() {
    in_new_netns(|netns| {
        let (mut tracer, _news) = load();
        let listener = listen(Ipv4Addr::LOCALHOST, 0);
        let cases = [
            // columns: side that resets, expected process of the client's end, expected process of the server's end
            ("client", Some(us()), None), // a packet closes the server's end, not a process
            ("server", Some(us()), Some(us())),
        ];
        for (who, of_client, of_server) in cases {
            let (client, server) = connect_to(&listener);
            let (resets, other) = if who == "client" { (client, server) } else { (server, client) };
            set_socket_linger(&resets, Some(Duration::ZERO)).expect("set");
            drop(resets);
            let (rows, _) = ended(&mut tracer, netns, 2);
            drop(other);
            for (direction, want) in [(Outgoing, of_client), (Incoming, of_server)] {
                let got = find(&rows, direction).task.as_ref().map(|process| process.id);
                assert_eq!(got, want, "{who} resets, {direction:?}");
            }
        }
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_connection_that_was_never_established_is_not_counted() {
    in_new_netns(|netns| {
        let (mut tracer, _news) = load();
        let gone = local(&listen(Ipv4Addr::LOCALHOST, 0));
        for _ in 0..10 {
            assert!(TcpStream::connect(gone).is_err(), "refused");
        }
        let listener = listen(Ipv4Addr::LOCALHOST, 0);
        drop(connect_to(&listener));
        let (rows, _) = ended(&mut tracer, netns, 2);
        let counts: Vec<_> = rows.iter().map(|row| (row.port, row.totals.count)).collect();
        let port = local(&listener).port();
        assert_eq!(counts, [(port, 1), (port, 1)]);
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn failed_attempts_are_counted_and_successes_only_after_a_failure() {
    in_new_netns(|netns| {
        let (mut tracer, _news) = load();
        let mut take = || tracer.take_attempts().into_iter().filter(|row| row.netns == netns);
        let address = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let refuse = |port| assert!(TcpStream::connect(address(port)).is_err());
        refuse(80);
        let listeners = [80, 81].map(|port| listen(Ipv4Addr::LOCALHOST, port));
        let _open = listeners.each_ref().map(connect_to);
        // A listener with a full accept queue ignores further clients.
        rustix::net::listen(&listeners[1], 0).expect("a shorter queue");
        let _waiting = TcpStream::connect(address(81)).expect("room for one client");
        assert!(TcpStream::connect_timeout(&address(81), Duration::from_millis(10)).is_err());
        let outcomes: BTreeSet<_> = take().map(|row| (row.destination.port(), row.failure)).collect();
        assert_eq!(outcomes, [(80, None), (80, Some(Failure::Refused)), (81, Some(Failure::TimedOut))].into());
        (1000..4000).for_each(refuse);
        // The attempts count for an ancestor while this process is young. This can end during the scan.
        let (own, inherited): (Vec<_>, Vec<_>) =
            take().partition(|row| row.task.as_ref().is_some_and(|task| task.id == us()));
        assert_eq!(own.len().max(inherited.len()), 64, "a port scan has a limit");
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn an_older_connection_has_the_process_that_closes_it_and_no_direction() {
    in_new_netns(|netns| {
        let listener = listen(Ipv4Addr::LOCALHOST, 80);
        let connection = connect_to(&listener);
        let (mut tracer, _news) = load();
        drop(connection);
        let (rows, _) = ended(&mut tracer, netns, 2);
        assert_eq!(rows.len(), 2);
        for row in &rows {
            assert!([row.port, row.client_port].contains(&80), "{row:?}");
            assert_eq!((row.totals.count, row.is_direction_unknown), (1, true));
            assert_eq!(row.task.as_ref().map(|process| process.id), Some(us()));
        }
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn processes_and_connections_of_another_host_are_not_reported() {
    let proc = tempfile::tempdir().expect("a directory");
    std::fs::create_dir_all(proc.path().join("1/ns")).expect("made");
    std::fs::write(proc.path().join("1/ns/pid"), "").expect("written"); // no pid namespace has this inode
    in_new_netns(|netns| {
        let (mut tracer, _) = Tracer::load(proc.path()).expect("loaded");
        let listener = listen(Ipv4Addr::LOCALHOST, 0);
        drop(connect_to(&listener));
        let (client, server) = connect_to(&listener);
        set_socket_linger(&client, Some(Duration::ZERO)).expect("set");
        drop(client);
        let (rows, _) = ended(&mut tracer, netns, 1);
        // If a packet closed an end of the connection, the process of that end is unknown.
        let seen: Vec<_> = rows.iter().map(|row| (row.direction, row.totals.count, row.task.is_none())).collect();
        assert_eq!(seen, [(Incoming, 1, true)]);
        drop(server);
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn the_end_of_a_listed_connection_has_the_cookie_of_its_socket() {
    in_new_netns(|netns| {
        let (mut tracer, _news) = load();
        let listener = listen(Ipv4Addr::LOCALHOST, 0);
        let listed = connect_to(&listener);
        let mut sockets = Vec::new();
        let query = SocketQuery::Connections { counters: false, includes_closed: true };
        let extent = sock_diag::dump(query, 10, &mut sockets).expect("the kernel lists sockets");
        let cookies: BTreeSet<Option<SocketCookie>> = sockets.iter().map(|socket| socket.cookie).collect();
        assert_eq!((extent, cookies.len()), (DumpExtent::Whole, 2), "two ends, two cookies: {sockets:?}");
        assert!(!cookies.contains(&None));
        drop(listed);
        drop(connect_to(&listener)); // this connection ends before a dump can list it
        let (rows, _) = ended(&mut tracer, netns, 4);
        let reported: BTreeSet<Option<SocketCookie>> = rows.iter().map(|row| row.cookie).collect();
        assert_eq!(reported, cookies.into_iter().chain([None]).collect(), "{rows:#?}");
        assert!(rows.iter().all(|row| row.totals.count == 1), "{rows:#?}");
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn connections_that_do_not_fit_are_counted_as_lost() {
    const CLIENTS: u32 = 17_000; // each client causes two entries, and there is room for 32,768
    in_new_netns(|netns| {
        let (mut tracer, _news) = load();
        let listener = listen(Ipv4Addr::LOCALHOST, 0);
        for client in 0..CLIENTS {
            let source = Ipv4Addr::from_bits(Ipv4Addr::new(127, 1, 0, 0).to_bits() + client);
            let socket = socket(AddressFamily::INET, SocketType::STREAM, None).expect("a socket");
            bind(&socket, &SocketAddr::from((source, 0))).expect("all of 127/8 is local");
            connect(&socket, &local(&listener)).expect("accepted");
            drop((socket, listener.accept().expect("connected")));
        }
        let deadline = Instant::now() + WAIT_MAX;
        let mut rows = Vec::new();
        loop {
            let drained = tracer.drain(&mut rows).expect("readable");
            let reported: u64 = rows.iter().map(|row| row.totals.count).sum();
            if drained.losses > 0 && reported + drained.losses >= u64::from(2 * CLIENTS) {
                break;
            }
            assert!(Instant::now() < deadline, "{reported} and {drained:?}");
        }
        drop(connect_to(&listener));
        ended(&mut tracer, netns, 2); // the drains have made room, so connections are counted again
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn only_the_first_connection_of_a_flow_is_news() {
    in_new_netns(|netns| {
        let (mut tracer, mut news) = load();
        let listener = listen(Ipv4Addr::LOCALHOST, 0);
        let has_news = |news: &mut NewConnectionEvents, connections| {
            for _ in 0..connections {
                drop(connect_to(&listener));
            }
            news.clear().contains(&netns)
        };
        assert!(has_news(&mut news, 1));
        assert!(!has_news(&mut news, 100));
        ended(&mut tracer, netns, 202);
        assert!(!has_news(&mut news, 100), "a drain does not make the flow new again");
        ended(&mut tracer, netns, 200);
        for _ in 0..16 {
            tracer.drain(&mut Vec::new()).expect("readable");
        }
        news.clear();
        assert!(has_news(&mut news, 1), "after a long silence the flow is new again");
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn only_the_first_of_many_new_clients_wakes_the_reader() {
    in_new_netns(|netns| {
        let listener = listen(Ipv4Addr::LOCALHOST, 0);
        // The tracer ignores the client's end of these connections, because the client is outside its pid namespace.
        let proc = tempfile::tempdir().expect("a directory");
        std::fs::create_dir_all(proc.path().join("1/ns")).expect("made");
        std::fs::write(proc.path().join("1/ns/pid"), "").expect("written");
        let (mut of_server, mut server_news) = Tracer::load(proc.path()).expect("loaded");
        let mut connect_from = |last_byte| {
            let socket = socket(AddressFamily::INET, SocketType::STREAM, None).expect("a socket");
            bind(&socket, &SocketAddr::from(([127, 1, 0, last_byte], 0))).expect("all of 127/8 is local");
            connect(&socket, &local(&listener)).expect("accepted");
            drop(listener.accept().expect("connected"));
            of_server.drain(&mut Vec::new()).expect("readable");
            (server_news.clear().contains(&netns), of_server.take_series().contains(&netns))
        };
        assert_eq!([1, 2, 3].map(&mut connect_from), [(true, false), (false, true), (false, true)]);
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_client_in_a_series_is_news_only_if_it_still_runs_at_the_second_check() {
    in_new_netns(|netns| {
        let (_tracer, mut news) = load();
        let listener = listen(Ipv4Addr::LOCALHOST, 0);
        let start = |rest: &str| {
            let script = format!("exec 3<>/dev/tcp/127.0.0.1/{}; {rest}", local(&listener).port());
            let child = Command::new("bash").args(["-c", &script]).spawn().expect("it starts");
            drop(listener.accept().expect("connected"));
            child
        };
        // On a busy machine, a process can be too slow for a series. Then the test tries again.
        let deadline = Instant::now() + WAIT_MAX;
        loop {
            assert!(Instant::now() < deadline, "no client has continued a series");
            for _ in 0..2 {
                start("").wait().expect("it ended");
            }
            assert!(![(); 2].map(|()| news.check_series_clients()).concat().contains(&netns), "short clients");
            news.clear();
            let mut lasting = start("exec sleep 600");
            let is_reported = news.clear().contains(&netns);
            let checks = [(); 3].map(|()| news.check_series_clients().contains(&netns));
            lasting.kill().and_then(|()| lasting.wait()).expect("ended");
            if !is_reported {
                break assert_eq!(checks, [false, true, false]);
            }
        }
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_listener_that_opens_or_closes_is_news() {
    in_new_netns(|netns| {
        let (_tracer, mut news) = load();
        let bound = socket(AddressFamily::INET, SocketType::STREAM, None).expect("a socket");
        bind(&bound, &SocketAddr::from((Ipv4Addr::LOCALHOST, 0))).expect("a free port");
        assert!(!news.clear().contains(&netns), "it does not listen yet");
        rustix::net::listen(&bound, 1).expect("bound");
        assert!(news.clear().contains(&netns), "it listens");
        drop(bound);
        assert!(news.clear().contains(&netns), "it does not listen any more");
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn a_watcher_reports_namespaces_with_news_until_it_is_dropped() {
    in_new_netns(|netns| {
        let (_tracer, news) = load();
        let (sender, receiver) = mpsc::channel();
        let watcher = watch(news, move |news| {
            // The test may no longer receive.
            let _ = sender.send(news.namespaces);
        });
        let deadline = Instant::now() + WAIT_MAX;
        drop(connect_to(&listen(Ipv4Addr::LOCALHOST, 0)));
        while !receiver.recv_timeout(deadline - Instant::now()).expect("a report").contains(&netns) {}
        drop(watcher.expect("a thread"));
        let end = loop {
            if let Err(end) = receiver.recv_timeout(deadline - Instant::now()) {
                break end;
            }
        };
        assert_eq!(end, RecvTimeoutError::Disconnected, "the callback is dropped with the watcher");
    });
}

#[test]
#[ignore = "needs root: run `make unit-as-root`"]
fn holders_are_all_processes_that_have_a_socket_open() {
    in_new_netns(|_| {
        let (mut tracer, _news) = load();
        let listener = listen(Ipv4Addr::LOCALHOST, 0);
        let (client, server) = connect_to(&listener);
        fcntl_setfd(&listener, FdFlags::empty()).expect("set");
        let mut child = Command::new("sleep").arg("600").spawn().expect("it starts");
        let inode = |fd: BorrowedFd<'_>| rustix::fs::fstat(fd).expect("open").st_ino;
        let child_id = stat(child.id()).1;
        let cases = [
            (listener.as_fd(), BTreeSet::from([us(), child_id])),
            (client.as_fd(), BTreeSet::from([us()])),
            (server.as_fd(), BTreeSet::from([us()])),
        ];
        let deadline = Instant::now() + WAIT_MAX;
        loop {
            let mut holders = Vec::new();
            tracer.holders(&mut holders).expect("readable");
            let got = cases.each_ref().map(|(fd, _)| {
                let rows = holders.iter().filter(|(of, _)| *of == inode(*fd));
                rows.map(|(_, process)| *process).collect::<BTreeSet<_>>()
            });
            // Until the child executes its program, it has copies of all our descriptors.
            if got == cases.each_ref().map(|(_, want)| want.clone()) {
                break;
            }
            assert!(Instant::now() < deadline, "{got:?}");
        }
        child.kill().and_then(|()| child.wait()).expect("ended");
    });
}
