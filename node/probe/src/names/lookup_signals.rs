//! Collects the DNS queries and responses of all network namespaces, and reports the [failed look-ups](super::failed_lookups).
//!
//! The messages of Docker's embedded resolver never leave the namespace of their container. Without eBPF, two raw sockets in that
//! namespace get copies of the queries and of the responses. They keep the namespace alive, so they are closed as soon as the last process has ended.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddrV4;
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

use connections::netns;
use connections::netns::{NetnsProcesses, NetnsScan};
use hickory_resolver::proto::rr::RecordType;
use rustix::net::{
    AddressFamily, RecvFlags, SocketFlags, SocketType, bind, connect, ipproto, recv, socket_with, sockopt,
};
use topology::{Netns, ProcessId};

use super::askers::{Asker, AskerNamespaces};
use super::dns_message::{DNS_PORT, DnsMessage, EMBEDDED_RESOLVER};
use super::failed_lookups::{Batch, FailedLookups, Outcomes, SearchList, stems};
use super::{Config, search_list};

/// Minimum duration of a batch. So every second regular round ends one.
const BATCH_TIME: Duration = Duration::from_millis(1500);

/// Size of the receive buffer of a raw socket, which holds about 150 responses. The kernel drops further ones.
const BUFFER_BYTES: usize = 64 * 1024;

/// Maximum number of messages that are read from a raw socket for one batch.
const MESSAGES_MAX: usize = 256;

/// With this number of responses in a batch, the kernel may have dropped some. Then a missing one means nothing.
const RESPONSES_SURE_MAX: usize = 50;

/// Number of bytes that are read of a response: the headers and the longest question.
const HEAD_BYTES: usize = 384;

/// Time after which the interfaces and addresses are read again, even if the namespaces are the same.
const ASKERS_KEPT: Duration = Duration::from_secs(60);

/// A network namespace with processes, and the DNS servers in it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DnsNamespace {
    /// Its oldest process.
    pub(super) process: ProcessId,
    has_embedded_resolver: bool,
    /// Whether it serves DNS to other namespaces.
    is_server: bool,
}

impl DnsNamespace {
    pub(super) fn of(scan: &NetnsScan, process: ProcessId) -> Self {
        let sockets = || scan.datagrams.iter().map(|socket| socket.local);
        Self {
            process,
            has_embedded_resolver: sockets().any(|local| local.ip() == EMBEDDED_RESOLVER),
            is_server: sockets().any(|local| local.port() == DNS_PORT && !local.ip().is_loopback()),
        }
    }
}

/// The state between two batches.
pub(super) struct LookupSignals {
    config: Config,
    host: Option<Netns>,
    lookups: FailedLookups,
    namespaces: BTreeMap<Netns, DnsNamespace>,
    /// The raw sockets. `None` if they could not be opened. This is tried again when the namespaces change.
    sockets: HashMap<Netns, Option<ResolverSockets>>,
    /// The search lists that were needed since the namespaces have changed.
    search_lists: HashMap<Netns, SearchList>,
    /// The namespaces of the askers, and when they were read.
    askers: Option<(AskerNamespaces, Instant)>,
    batch_at: Option<Instant>,
}

impl LookupSignals {
    pub(super) fn new(config: Config) -> Self {
        Self {
            host: config.host_netns(),
            config,
            lookups: FailedLookups::new(),
            namespaces: BTreeMap::new(),
            sockets: HashMap::default(),
            search_lists: HashMap::default(),
            askers: None,
            batch_at: None,
        }
    }

    /// Ends a batch if it is due, and sends the signals.
    pub(super) fn round(&mut self, now: Instant) {
        self.follow_namespaces();
        if self.batch_at.is_some_and(|at| now.saturating_duration_since(at) < BATCH_TIME) {
            return;
        }
        self.batch_at = Some(now);
        let snooped = self.config.received.0.with(|known| std::mem::take(&mut known.responses));
        let mut batch = Batch::default();
        batch.is_cut = snooped.is_cut;
        batch.lacks_responses = snooped.lacks_responses;
        for (asker, name, outcomes) in snooped.rows() {
            let client = match asker {
                // It belongs to another host on this kernel, or has already ended.
                Asker::Socket(netns) if !self.namespaces.contains_key(&netns) => continue,
                Asker::Socket(netns) => Some(netns),
                Asker::Elsewhere => None,
                Asker::Address(_) | Asker::Interface(_) => self.netns_of(asker, now),
            };
            batch.add(client, name.clone(), outcomes);
        }
        for (netns, socket) in &self.sockets {
            socket.iter().for_each(|socket| socket.read(*netns, &mut batch));
        }
        let host = self.host;
        let is_ignored = |netns: Netns, name: &str| {
            let is_own_name = stems(name).any(|stem| self.config.own_names.iter().any(|own| own == stem));
            // A DNS server in a container asks for its clients.
            let is_server =
                Some(netns) != host && self.namespaces.get(&netns).is_some_and(|namespace| namespace.is_server);
            is_server || is_own_name && Some(netns) == netns::own_netns()
        };
        let search_list = |netns| {
            // Containers in the namespace of the host have different lists.
            let process = self.namespaces.get(&netns).filter(|_| Some(netns) != host)?.process;
            self.search_lists
                .entry(netns)
                .or_insert_with(|| search_list::read(&self.config.proc_root, process.pid))
                .clone()
        };
        self.config.signals.send(self.lookups.advance(now, batch, host, is_ignored, search_list));
    }

    /// Opens and closes raw sockets, if the namespaces have changed.
    fn follow_namespaces(&mut self) {
        let shared = &self.config.received.0;
        let needs_sockets = !shared.is_at_sockets();
        self.sockets.retain(|_, _| needs_sockets);
        let changed = shared.with(|known| (known.namespaces != self.namespaces).then(|| known.namespaces.clone()));
        let Some(namespaces) = changed else { return };
        self.sockets.retain(|netns, socket| socket.is_some() && namespaces.contains_key(netns));
        for (netns, namespace) in
            namespaces.iter().filter(|(_, namespace)| needs_sockets && namespace.has_embedded_resolver)
        {
            self.sockets.entry(*netns).or_insert_with(|| {
                let (socket, cpu_time) =
                    netns::run_in_netns(&self.config.proc_root, *netns, namespace.process.pid, ResolverSockets::open)
                        .ok()?;
                shared.spend(cpu_time);
                socket.ok()
            });
        }
        (self.namespaces, self.askers) = (namespaces, None);
        self.search_lists.clear();
    }

    fn netns_of(&mut self, asker: Asker, now: Instant) -> Option<Netns> {
        self.askers.take_if(|(_, at)| now.saturating_duration_since(*at) >= ASKERS_KEPT);
        let (askers, _) = self.askers.get_or_insert_with(|| {
            let processes: NetnsProcesses =
                self.namespaces.iter().map(|(netns, namespace)| (*netns, vec![namespace.process])).collect();
            let (askers, cpu_time) = AskerNamespaces::read(&self.config.proc_root, self.config.netns_pid, &processes);
            self.config.received.0.spend(cpu_time);
            (askers, now)
        });
        askers.of(asker)
    }
}

/// They receive the UDP packets to and from the embedded resolver, with their IP header (raw(7)).
struct ResolverSockets {
    queries: OwnedFd,
    responses: OwnedFd,
}

impl ResolverSockets {
    fn open() -> rustix::io::Result<Self> {
        let open = || {
            let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
            let socket = socket_with(AddressFamily::INET, SocketType::RAW, flags, Some(ipproto::UDP))?;
            sockopt::set_socket_recv_buffer_size(&socket, BUFFER_BYTES).map(|()| socket)
        };
        let queries = open()?;
        let responses = open()?;
        let resolver = SocketAddrV4::new(EMBEDDED_RESOLVER, 0);
        bind(&queries, &resolver)?;
        connect(&responses, &resolver)?;
        Ok(Self { queries, responses })
    }

    /// These responses need no open question, because a container can forge only its own.
    fn read(&self, netns: Netns, batch: &mut Batch<Option<Netns>>) {
        // The responses are read first. Otherwise a query could be read after its response, and wait in vain.
        let responses = read_messages(&self.responses, |message| {
            if let DnsMessage::Answer(question, records) = message {
                batch.add(Some(netns), question.name, records.outcome);
            }
        });
        read_messages(&self.queries, |message| match message {
            DnsMessage::Question(question) if question.kind == RecordType::A && responses < RESPONSES_SURE_MAX => {
                batch.add(Some(netns), question.name, Outcomes::ASKED);
            }
            _ => {}
        });
    }
}

/// Returns the number of packets.
fn read_messages(socket: &OwnedFd, mut take: impl FnMut(DnsMessage<'_>)) -> usize {
    let mut buffer = [0; HEAD_BYTES];
    for count in 0..MESSAGES_MAX {
        let Ok((length, _)) = recv(socket, &mut buffer[..], RecvFlags::empty()) else { return count };
        DnsMessage::in_packet(&buffer[..length]).for_each(&mut take);
    }
    MESSAGES_MAX
}
