//! The names probe on real sockets: DNS answers in a network namespace, and reverse lookups at a DNS server.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use connections::netns;
use hickory_resolver::proto::op::{Message, OpCode, Query, ResponseCode};
use hickory_resolver::proto::rr::rdata::{A, PTR};
use hickory_resolver::proto::rr::{Name, RData, Record, RecordType};
use probe::names::{self, Config, DnsResolver, RemoteAddresses};
use probe::{self, ProbeUpdate};
use testwait::WAIT_MAX;
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use topology::model::fact::{Fact, RemoteName, SourceState};
use topology::{Netns, ProcessId};

fn name(text: &str) -> Name {
    Name::from_ascii(text).unwrap()
}

fn answer_to(query: &Message) -> Message {
    let mut answer = Message::response(query.metadata.id, OpCode::Query);
    answer.add_queries(query.queries.clone());
    for question in &query.queries {
        let data = match question.query_type {
            RecordType::A if question.name == name("host.test.") => RData::A(A::new(192, 0, 2, 9)),
            RecordType::A => RData::A(A::new(192, 0, 2, 80)),
            _ if question.name == name("8.2.0.192.in-addr.arpa.") => RData::PTR(PTR(name("bucket.s3.amazonaws.com."))),
            _ if question.name == name("9.2.0.192.in-addr.arpa.") => RData::PTR(PTR(name("Host.test."))),
            _ => {
                answer.metadata.response_code = ResponseCode::NXDomain;
                continue;
            }
        };
        answer.add_answer(Record::from_rdata(question.name.clone(), 300, data));
    }
    answer
}

/// Receives one query at `socket`, with the address of the client.
fn take_one(socket: &UdpSocket) -> (Message, SocketAddr) {
    let mut buffer = [0; 2048];
    let (length, client) = socket.recv_from(&mut buffer).unwrap();
    (Message::from_vec(&buffer[..length]).unwrap(), client)
}

/// Receives and answers one query at `socket`.
fn serve_one(socket: &UdpSocket) {
    let (query, client) = take_one(socket);
    socket.send_to(&answer_to(&query).to_vec().unwrap(), client).unwrap();
}

fn netns_of(thread: u32) -> Netns {
    netns::of(Path::new("/proc"), thread).unwrap()
}

/// A running probe.
struct Probe {
    updates: mpsc::Receiver<ProbeUpdate>,
    wanted: watch::Sender<Arc<RemoteAddresses>>,
    stop: CancellationToken,
    ended: tokio::task::JoinHandle<()>,
}

impl Probe {
    fn start(door: u32, resolver: SocketAddr, ebpf: bool) -> Self {
        let (sender, updates) = mpsc::channel(64);
        let (wanted, receiver) = watch::channel(Arc::default());
        let stop = CancellationToken::new();
        let config = Config {
            netns_pid: door,
            ebpf,
            resolver: DnsResolver::At(resolver),
            ..Config::new(PathBuf::from("/proc"))
        };
        let ended = names::spawn(config, sender, receiver, stop.clone());
        Self { updates, wanted, stop, ended }
    }

    /// Requests the names of `addresses`, for connections from the network namespaces of these threads.
    fn want(&self, threads: &[u32], addresses: &[IpAddr]) {
        let clients = threads.iter().map(|thread| (netns_of(*thread), vec![ProcessId { pid: *thread, start: 1 }]));
        let processes: netns::NetnsProcesses = clients.collect();
        let namespaces = addresses.iter().map(|address| (*address, processes.keys().copied().collect())).collect();
        self.wanted.send(Arc::new(RemoteAddresses { namespaces, processes })).unwrap();
    }

    async fn next(&mut self) -> ProbeUpdate {
        self.updates.recv().await.expect("the probe runs")
    }

    /// The first names that are published.
    async fn named(&mut self) -> Vec<RemoteName> {
        loop {
            if let ProbeUpdate::Facts(probe::SourceId::Names, facts) = self.next().await
                && !facts.is_empty()
            {
                let name = |fact| if let Fact::RemoteName(name) = fact { name } else { panic!("{fact:?}") };
                return facts.into_values().map(name).collect();
            }
        }
    }

    async fn stop(self) {
        self.stop.cancel();
        timeout(WAIT_MAX, self.ended).await.expect("the probe ends").unwrap();
    }
}

#[tokio::test]
async fn an_address_without_a_dns_answer_is_looked_up_and_its_name_must_have_the_address() {
    let server = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let mut probe = Probe::start(std::process::id(), server.local_addr().unwrap(), false);
    // Each of the two addresses needs two queries. The reverse name of the first address is false: this name has another
    // address.
    let serving = std::thread::spawn(move || (0..4).for_each(|_| serve_one(&server)));
    let [liar, address] = [8, 9].map(|last| IpAddr::from([192, 0, 2, last]));
    probe.want(&[std::process::id()], &[liar, address]);
    let want = RemoteName { address, names: vec![], receivers: vec![], reverse: Some("host.test".to_owned()) };
    assert_eq!(timeout(WAIT_MAX, probe.named()).await.unwrap(), [want]);
    serving.join().unwrap();
    probe.stop().await;
}

mod needs_root {
    use std::sync::mpsc as threads;

    use rustix::thread::gettid;

    use super::*;
    use crate::test_network::{TestNetwork, nft};
    use testnetns::enter_new_netns;

    /// An address that only forged answers contain.
    const FORGED: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 66);

    /// Two forged answers that contain [`FORGED`]. The first answer has another name than the query. The second answer has
    /// another id.
    fn forgeries(query: &Message) -> [Message; 2] {
        let about = |name: &Name, id| {
            let mut answer = Message::response(id, OpCode::Query);
            answer.add_query(Query::query(name.clone(), RecordType::A));
            answer.add_answer(Record::from_rdata(name.clone(), 300, RData::A(A(FORGED))));
            answer
        };
        let id = query.metadata.id;
        [about(&name("bank.test."), id), about(&query.queries[0].name, id.wrapping_add(1))]
    }

    /// A network namespace with a DNS server and a client. For each message in `ask`, the client sends one query. The
    /// server sends forged answers before the real one.
    struct Host {
        /// A thread in the namespace. Other threads enter the namespace through its `/proc` entry.
        door: u32,
        ask: threads::Sender<()>,
        thread: std::thread::JoinHandle<()>,
    }

    impl Host {
        fn start() -> Self {
            let (ready, is_ready) = threads::channel();
            let (ask, asked) = threads::channel::<()>();
            let thread = std::thread::spawn(move || {
                enter_new_netns();
                let server = UdpSocket::bind((Ipv4Addr::new(127, 0, 0, 53), 53)).unwrap();
                let client = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
                ready.send(gettid().as_raw_nonzero().get().cast_unsigned()).unwrap();
                for () in asked {
                    let mut query = Message::query();
                    query.add_query(Query::query(name("www.test."), RecordType::A));
                    client.send_to(&query.to_vec().unwrap(), server.local_addr().unwrap()).unwrap();
                    let (query, client) = take_one(&server);
                    for answer in forgeries(&query).into_iter().chain([answer_to(&query)]) {
                        server.send_to(&answer.to_vec().unwrap(), client).unwrap();
                    }
                }
            });
            Self { door: is_ready.recv().unwrap(), ask, thread }
        }
    }

    #[tokio::test]
    #[ignore = "needs root: run `make unit-as-root`"]
    async fn a_name_comes_from_the_hosts_dns_answer_and_not_from_forged_ones() {
        for ebpf in [true, false] {
            check_forged_answers(ebpf).await;
        }
    }

    async fn check_forged_answers(ebpf: bool) {
        let host = Host::start();
        let nobody = SocketAddr::from((Ipv4Addr::LOCALHOST, 9));
        let mut probe = Probe::start(host.door, nobody, ebpf);
        let mode = if ebpf { "eBPF and reverse look-ups" } else { "answers and reverse look-ups" };
        let is_ready = |update| matches!(update, ProbeUpdate::Status(_, status) if (status.state, status.mode.as_str()) == (SourceState::Ok, mode));
        while !is_ready(timeout(WAIT_MAX, probe.next()).await.unwrap()) {}
        // The client asks again until a name is published, because the probe may need some time before it reads answers.
        let address: IpAddr = [192, 0, 2, 80].into();
        probe.want(&[host.door], &[address, FORGED.into()]);
        let seen = async {
            loop {
                host.ask.send(()).unwrap();
                if let Ok(named) = timeout(Duration::from_millis(300), probe.named()).await {
                    return named;
                }
            }
        };
        let receivers = vec![[netns_of(host.door)].into()];
        let want = RemoteName { address, names: vec!["www.test".to_owned()], receivers, reverse: None };
        assert_eq!(timeout(WAIT_MAX, seen).await.unwrap(), [want]);
        probe.stop().await;
        drop(host.ask);
        host.thread.join().unwrap();
    }

    /// The gateway stands for the host, and the client and the server for two containers. The client sends queries to a DNS
    /// server in the server's namespace.
    #[tokio::test]
    #[ignore = "needs root: run `make unit-as-root`"]
    async fn a_name_counts_only_for_the_container_that_asked() {
        for ebpf in [true, false] {
            check_containers(ebpf).await;
        }
    }

    async fn check_containers(ebpf: bool) {
        let network = TestNetwork::new();
        // The gateway replaces the client's address in a query with its own address.
        network.gateway.run(|| {
            nft("
table ip dns {
    chain postrouting {
        type nat hook postrouting priority 90;
        ip saddr 10.40.0.0/24 udp dport 53 masquerade
    }
}");
        });
        let threads = [&network.client, &network.gateway, &network.server]
            .map(|place| place.run(|| gettid().as_raw_nonzero().get().cast_unsigned()));
        let server = network.server.run(|| UdpSocket::bind("10.41.0.2:53").unwrap());
        let client = network.client.run(|| UdpSocket::bind("10.40.0.2:0").unwrap());
        let mut probe = Probe::start(threads[1], SocketAddr::from((Ipv4Addr::LOCALHOST, 9)), ebpf);
        let address: IpAddr = [192, 0, 2, 80].into();
        probe.want(&threads, &[address]);
        let mut query = Message::query();
        query.add_query(Query::query(name("bucket.s3.amazonaws.com."), RecordType::A));
        // The client asks again until a name is published, because the probe may need some time before it reads answers.
        let seen = async {
            loop {
                client.send_to(&query.to_vec().unwrap(), server.local_addr().unwrap()).unwrap();
                let (query, gateway) = take_one(&server);
                assert_eq!(gateway.ip(), IpAddr::from([10, 41, 0, 1]), "the address is translated");
                server.send_to(&answer_to(&query).to_vec().unwrap(), gateway).unwrap();
                if let Ok(named) = timeout(Duration::from_millis(300), probe.named()).await {
                    return named;
                }
            }
        };
        let names = vec!["bucket.s3.amazonaws.com".to_owned()];
        let receivers = vec![[netns_of(threads[0])].into()];
        let want = RemoteName { address, names, receivers, reverse: None };
        assert_eq!(timeout(WAIT_MAX, seen).await.unwrap(), [want]);
        probe.stop().await;
    }
}
