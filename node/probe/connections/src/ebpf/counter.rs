//! Loads `requests.bpf.c`, attaches it to a cgroup, and reads its sums.

use std::collections::HashMap;
use std::fs::File;
use std::net::IpAddr;
use std::os::fd::AsFd as _;
use std::path::Path;
use std::time::Duration;

use aya::Ebpf;
use aya::maps::{Array, HashMap as BpfMap, MapData, PerCpuArray};
use aya::programs::{CgroupAttachMode, CgroupSkbAttachType, CgroupSock};
use aya::sys::{Stats, enable_stats};
use rustix::time::{ClockId, clock_gettime};
use topology::Netns;
use topology::model::fact::Direction;
use topology::model::metrics::{ErrorCode, Histogram, RequestCounts, RequestDetails, RequestProtocol};

use super::account::Account;
use super::decode::address;
use super::loader::{Failure, load, load_without_btf, take};
use super::{LoadError, packet_programs, shared};

/// The compiled programs. Empty if they could not be compiled.
const OBJECT: &[u8] = aya::include_bytes_aligned!(concat!(env!("OUT_DIR"), "/requests.bpf.o"));

/// The same without the parts that need BTF.
const BASIC_OBJECT: &[u8] = aya::include_bytes_aligned!(concat!(env!("OUT_DIR"), "/basic-requests.bpf.o"));

/// A request counts as waiting after this time.
const WAITING_AFTER: Duration = Duration::from_secs(1);

/// Each with its counter of runs.
const PROGRAMS: [(CgroupSkbAttachType, usize); 2] =
    [(CgroupSkbAttachType::Ingress, shared::INGRESS_RUNS), (CgroupSkbAttachType::Egress, shared::EGRESS_RUNS)];

/// The assumed time of a run, if the kernel does not measure it.
const RUN_TIME: Duration = Duration::from_nanos(150);

/// The whole cost of a run, as a multiple of the time that the kernel measures. That time omits the call of the program, in
/// `__cgroup_bpf_run_filter_skb`. The factor is from a profile of `scripts/probe-cost.sh requests`.
const WITH_CALL: f64 = 1.4;

const _: () = assert!(shared::BUCKETS == Histogram::BUCKETS);

/// One end of all connections with the same addresses, server port and protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RequestKey {
    /// The network namespace of this end. 0 from the basic programs.
    pub netns: Netns,
    /// The cgroup of this end, as the lower half of the inode of its directory in cgroup v2. Only the basic programs name that of a server.
    pub cgroup: u32,
    /// Outgoing for a client.
    pub direction: Direction,
    /// The other end, before any translation. Unspecified for the public clients beyond the first 512.
    pub remote: IpAddr,
    /// The port of the server.
    pub port: u16,
    /// As the first bytes show it.
    pub protocol: RequestProtocol,
}

/// The requests of a key since the last read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestRow {
    /// Their connections.
    pub key: RequestKey,
    /// Their numbers and times.
    pub counts: RequestCounts,
    /// Number of small packets that followed a small packet of the same side. Known protocols have none.
    pub out_of_turn: u32,
    /// Whether a connection has begun with a TLS handshake that has succeeded. Such a row has no counts.
    pub shows_tls: bool,
    /// Whether the counts are estimated from a sample of the requests, because their connections and a CPU were busy.
    pub is_sampled: bool,
}

impl RequestRow {
    /// A row without packets out of turn.
    #[must_use]
    pub fn new(key: RequestKey, counts: RequestCounts) -> Self {
        Self { key, counts, out_of_turn: 0, shows_tls: false, is_sampled: false }
    }
}

/// The loaded programs. They are detached when this value is dropped or the process is killed.
pub struct RequestCounter {
    rows: BpfMap<MapData, shared::key, shared::row>,
    visitors: BpfMap<MapData, [u8; 16], u32>,
    /// The rows at the last read.
    read: HashMap<shared::key, shared::row>,
    queries: BpfMap<MapData, shared::query_key, shared::open_request>,
    waiting: Array<MapData, [shared::open_request; shared::PAGE_SLOTS]>,
    /// Why the programs with all protocols could not be loaded.
    basic_because: Option<LoadError>,
    /// Tells the programs how often the rows were read.
    rounds: Array<MapData, u32>,
    round: u32,
    counters: PerCpuArray<MapData, u64>,
    /// For each program, with its runs so far.
    accounts: Vec<(Account, u64)>,
    _programs: Ebpf,
}

impl std::fmt::Debug for RequestCounter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RequestCounter").finish_non_exhaustive()
    }
}

impl RequestCounter {
    /// Loads the programs, and attaches them to a directory of cgroup v2. They see the sockets of this cgroup and of those below it.
    ///
    /// # Errors
    /// [`LoadError`] says what is missing.
    pub fn load(cgroup: &Path) -> Result<Self, LoadError> {
        load(OBJECT, &[], |programs, _| Self::start(programs, cgroup))
            .or_else(|error| Ok(Self { basic_because: Some(error), ..Self::load_basic(cgroup)? }))
    }

    /// Like [`Self::load`], but needs no BTF. These programs know neither HTTP/2, FastCGI and MongoDB, nor network namespaces.
    ///
    /// # Errors
    /// [`LoadError`] says what is missing.
    pub fn load_basic(cgroup: &Path) -> Result<Self, LoadError> {
        load_without_btf(BASIC_OBJECT, |programs| Self::start(programs, cgroup))
    }

    /// Why [`Self::load`] has fallen back to [`Self::load_basic`].
    #[must_use]
    pub fn basic_because(&self) -> Option<&LoadError> {
        self.basic_because.as_ref()
    }

    fn start(mut programs: Ebpf, cgroup: &Path) -> Result<Self, Failure> {
        let cgroup = File::open(cgroup)?;
        let release: &mut CgroupSock =
            programs.program_mut("release").ok_or("the object has no such program")?.try_into()?;
        release.load()?;
        release.attach(&cgroup, CgroupAttachMode::Single)?;
        let mut accounts = Vec::new();
        for (kind, _) in PROGRAMS {
            let program = packet_programs::attach(&mut programs, &cgroup, kind)?;
            accounts.push((Account::of(program.fd()?.as_fd(), || enable_stats(Stats::RunTime).ok()), 0));
        }
        Ok(Self {
            rows: take(&mut programs, "rows")?,
            visitors: take(&mut programs, "visitors")?,
            read: HashMap::new(),
            queries: take(&mut programs, "queries")?,
            waiting: take(&mut programs, "waiting")?,
            basic_because: None,
            rounds: take(&mut programs, "rounds")?,
            round: 0,
            counters: take(&mut programs, "counters")?,
            accounts,
            _programs: programs,
        })
    }

    /// What the rows have gained since the last call. The programs go on counting, so only a row that has gained nothing is removed.
    /// Each call renews the budget of the programs, which is meant for two seconds.
    pub fn take_rows(&mut self) -> Vec<RequestRow> {
        self.round = self.round.wrapping_add(1);
        // If this fails, the programs only take samples earlier.
        let _ = self.rounds.set(0, &self.round, 0);
        Vec::from_iter(self.visitors.keys().map_while(Result::ok))
            .iter()
            .for_each(|key| drop(self.visitors.remove(key)));
        let mut rows = Vec::with_capacity(self.read.len());
        for key in Vec::from_iter(self.rows.keys().map_while(Result::ok)) {
            let Ok(row) = self.rows.get(&key, 0) else { continue };
            let old = self.read.insert(key, row);
            if old != Some(row) {
                let counts = gain(row.counts, old.map(|old| old.counts));
                let buckets = gain(row.buckets, old.map(|old| old.buckets));
                rows.extend(decode(&key, &shared::row { counts, buckets }));
            } else if self.rows.remove(&key).is_ok() {
                self.read.remove(&key);
            }
        }
        self.read.shrink_to(2 * self.read.len());
        rows
    }

    /// Takes the DNS queries that have waited for `age`. Only a client knows that it has got no response.
    pub fn take_unanswered(&mut self, age: Duration) -> Vec<RequestRow> {
        let now = monotonic();
        let mut counts = HashMap::<shared::key, u32>::new();
        // An iteration begins again if its key is removed, so it needs a limit.
        for (id, query) in Vec::from_iter(self.queries.iter().take(shared::QUERIES_MAX).flatten()) {
            if Duration::from_nanos(query.asked_ns) + age <= now && self.queries.remove(&id).is_ok() {
                *counts.entry(query.key).or_default() += 1;
            }
        }
        let row = |(key, unanswered)| {
            let key = decode_key(&key).filter(|key| key.direction == Direction::Outgoing)?;
            Some(RequestRow::new(key, RequestCounts { unanswered, ..RequestCounts::default() }))
        };
        counts.into_iter().filter_map(row).collect()
    }

    /// The requests that have waited for their response for at least a second.
    #[must_use]
    pub fn waiting(&self) -> Vec<RequestRow> {
        let now = monotonic();
        let mut all = HashMap::<shared::key, RequestDetails>::new();
        for page in self.waiting.iter().flatten() {
            for request in page.iter().filter(|request| request.owner != 0) {
                let waited = now.saturating_sub(Duration::from_nanos(request.asked_ns));
                if waited >= WAITING_AFTER {
                    let details = all.entry(request.key).or_default();
                    details.waiting += 1;
                    details.waited_micros = details.waited_micros.max(waited.as_micros() as u64);
                }
            }
        }
        let row = |(key, details)| {
            let counts = RequestCounts { details, ..RequestCounts::default() };
            Some(RequestRow::new(decode_key(&key)?, counts))
        };
        all.into_iter().filter_map(row).collect()
    }

    /// The CPU time of the programs since the last call, and the number of all events for which the map had no room.
    pub fn take_costs(&mut self) -> (Duration, u64) {
        let sum = |counter| self.counters.get(&(counter as u32), 0).map_or(0, |values| values.iter().sum());
        let cpu_time = |(counter, (account, before)): (usize, &mut (Account, u64))| {
            let all = sum(counter);
            let runs = all.saturating_sub(std::mem::replace(before, all));
            account.update(runs).cpu_time.unwrap_or_else(|| RUN_TIME.mul_f64(runs as f64)).mul_f64(WITH_CALL)
        };
        let counters = PROGRAMS.into_iter().map(|(.., counter)| counter);
        (counters.zip(&mut self.accounts).map(cpu_time).sum(), sum(shared::LOST_ROWS))
    }
}

fn monotonic() -> Duration {
    clock_gettime(ClockId::Monotonic).try_into().unwrap_or_default()
}

/// What counters have gained. They wrap around.
fn gain<const COUNT: usize>(new: [u32; COUNT], old: Option<[u32; COUNT]>) -> [u32; COUNT] {
    std::array::from_fn(|at| new[at].wrapping_sub(old.map_or(0, |old| old[at])))
}

/// Stored samples have the numbers of the protocols, so the C code takes those of [`RequestProtocol`].
macro_rules! assert_same_numbers {
    ($($variant:ident $constant:ident),*) => {
        $(const _: () = assert!(RequestProtocol::$variant as usize == shared::$constant);)*
        const _: fn(RequestProtocol) = |protocol| match protocol { $(RequestProtocol::$variant => {})* };
    };
}

assert_same_numbers! {
    Other OTHER, Http HTTP, Postgres POSTGRES, Mysql MYSQL, Redis REDIS, Dns DNS, Tls TLS, Multiplexed MULTIPLEXED, Stream STREAM,
    Http2 HTTP2, Grpc GRPC, Fastcgi FASTCGI, Mongodb MONGODB, Memcached MEMCACHED
}

fn decode_key(key: &shared::key) -> Option<RequestKey> {
    Some(RequestKey {
        remote: address(key.remote),
        netns: Netns(key.netns.into()),
        cgroup: key.cgroup,
        port: u16::from_be(key.port),
        direction: if usize::from(key.side) == shared::CLIENT { Direction::Outgoing } else { Direction::Incoming },
        protocol: RequestProtocol::from_number(key.protocol)?,
    })
}

fn decode(key: &shared::key, row: &shared::row) -> Option<RequestRow> {
    let number = key.code;
    let key = decode_key(key)?;
    let code = ErrorCode { protocol: key.protocol, number };
    let mut counts = RequestCounts::of_responses(row.counts[shared::RESPONSE], code);
    counts.unanswered = row.counts[shared::UNANSWERED];
    let times = if number as usize == shared::CANCELLED { &mut counts.cancelled } else { &mut counts.latency };
    *times = Vec::from_iter((0..).zip(row.buckets)).into();
    counts.details.add_failed_handshakes(row.counts[shared::FAILED_HANDSHAKE], code);
    counts.details.lost_places = row.counts[shared::LOST_PLACE];
    let shows_tls = matches!(key.protocol, RequestProtocol::Tls | RequestProtocol::Multiplexed)
        && number as usize == shared::DIRECT_TLS;
    let is_sampled = row.counts[shared::SAMPLED] > 0;
    Some(RequestRow { key, counts, out_of_turn: row.counts[shared::OUT_OF_TURN], shows_tls, is_sampled })
}
