//! Loads `requests.bpf.c`, attaches it to a cgroup, and reads its sums.

use std::collections::HashMap;
use std::fs::File;
use std::net::IpAddr;
use std::os::fd::AsFd as _;
use std::path::Path;
use std::time::Duration;

use aya::maps::{Array, HashMap as BpfMap, MapData, PerCpuArray};
use aya::programs::cgroup_skb::CgroupSkbLink;
use aya::programs::{CgroupAttachMode, CgroupSkb, CgroupSkbAttachType};
use aya::sys::{Stats, enable_stats};
use aya::{Btf, Ebpf};
use rustix::time::{ClockId, clock_gettime};
use topology::Netns;
use topology::model::fact::Direction;
use topology::model::metrics::{Histogram, RequestCounts, RequestProtocol};

use super::account::Account;
use super::decode::{address, at};
use super::load_error::chain;
use super::loader::{Failure, load, take};
use super::{LoadError, ReadError};

/// The compiled programs. Empty if they could not be compiled.
const OBJECT: &[u8] = aya::include_bytes_aligned!(concat!(env!("OUT_DIR"), "/requests.bpf.o"));

/// In the order of their counters of runs.
const PROGRAMS: [(&str, CgroupSkbAttachType); 2] =
    [("ingress", CgroupSkbAttachType::Ingress), ("egress", CgroupSkbAttachType::Egress)];

/// The number of the counter `LOST_ROWS`.
const LOST_ROWS: u32 = 2;

/// The assumed time of a run, if the kernel does not measure it.
const RUN_TIME: Duration = Duration::from_nanos(400);

/// As in the program. An iteration begins again if its key is removed, so it needs a limit.
const QUERIES_MAX: usize = 4096;

/// `struct key` and `struct row`.
type KeyBytes = [u8; 24];
type RowWords = [u32; 5 + Histogram::BUCKETS];

/// One end of all connections with the same addresses, server port and protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RequestKey {
    /// The network namespace of this end.
    pub netns: Netns,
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
}

/// The loaded programs. They are detached when this value is dropped or the process is killed.
pub struct RequestCounter {
    cgroup: File,
    links: Vec<CgroupSkbLink>,
    rows: BpfMap<MapData, KeyBytes, RowWords>,
    visitors: BpfMap<MapData, [u8; 16], u32>,
    /// The rows at the last read.
    read: HashMap<KeyBytes, RowWords>,
    /// From `struct query_key` to `struct query`.
    queries: BpfMap<MapData, [u8; 12], [u8; 32]>,
    attached_at: Array<MapData, u64>,
    counters: PerCpuArray<MapData, u64>,
    /// For each program, with its runs so far.
    accounts: Vec<(Account, u64)>,
    programs: Ebpf,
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
        load(OBJECT, &[], |mut programs: Ebpf, _: &Btf| {
            let mut accounts = Vec::new();
            for (name, _) in PROGRAMS {
                let program = program(&mut programs, name)?;
                program.load()?;
                accounts.push((Account::of(program.fd()?.as_fd(), || enable_stats(Stats::RunTime).ok()), 0));
            }
            let mut counter = Self {
                cgroup: File::open(cgroup)?,
                links: Vec::new(),
                rows: take(&mut programs, "rows")?,
                visitors: take(&mut programs, "visitors")?,
                read: HashMap::new(),
                queries: take(&mut programs, "queries")?,
                attached_at: take(&mut programs, "attached_at")?,
                counters: take(&mut programs, "counters")?,
                accounts,
                programs,
            };
            counter.attach()?;
            Ok(counter)
        })
    }

    /// Whether the programs count.
    #[must_use]
    pub fn is_attached(&self) -> bool {
        !self.links.is_empty()
    }

    /// Stops or continues to count. Requests that are open during a pause are not counted.
    ///
    /// # Errors
    /// [`ReadError`] if the kernel refuses.
    pub fn set_attached(&mut self, is_wanted: bool) -> Result<(), ReadError> {
        if !is_wanted {
            self.links.clear();
        } else if !self.is_attached() {
            self.attach().map_err(|failure| ReadError(chain(&*failure)))?;
        }
        Ok(())
    }

    fn attach(&mut self) -> Result<(), Failure> {
        self.attached_at.set(0, u64::try_from(monotonic().as_nanos())?, 0)?;
        self.take_unanswered(Duration::ZERO);
        let attach = |(name, kind)| {
            let program = program(&mut self.programs, name)?;
            // A link always allows the programs of others, such as systemd. The kernel accepts no other mode for it.
            let link = program.attach(&self.cgroup, kind, CgroupAttachMode::Single)?;
            Ok(program.take_link(link)?)
        };
        self.links = PROGRAMS.into_iter().map(attach).collect::<Result<_, Failure>>()?;
        Ok(())
    }

    /// What the rows have gained since the last call. The programs go on counting, so only a row that has gained nothing is removed.
    pub fn take_rows(&mut self) -> Vec<RequestRow> {
        Vec::from_iter(self.visitors.keys().map_while(Result::ok))
            .iter()
            .for_each(|key| drop(self.visitors.remove(key)));
        let before = std::mem::take(&mut self.read);
        let mut rows = Vec::new();
        for (key, words) in Vec::from_iter(self.rows.iter().flatten()) {
            let old = before.get(&key);
            if old != Some(&words) {
                let gain = std::array::from_fn(|at| words[at].wrapping_sub(old.map_or(0, |old| old[at])));
                rows.extend(decode(&key, &gain));
            } else if self.rows.remove(&key).is_ok() {
                continue;
            }
            self.read.insert(key, words);
        }
        rows
    }

    /// Takes the DNS queries that have waited for `age`. Only a client knows that it has got no response.
    pub fn take_unanswered(&mut self, age: Duration) -> Vec<RequestRow> {
        let now = monotonic();
        let mut counts = HashMap::<KeyBytes, u32>::new();
        for (id, query) in Vec::from_iter(self.queries.iter().take(QUERIES_MAX).flatten()) {
            let asked = Duration::from_nanos(u64::from_ne_bytes(at(&query, 0)));
            if asked + age <= now && self.queries.remove(&id).is_ok() {
                *counts.entry(at(&query, 8)).or_default() += 1;
            }
        }
        let row = |(key, unanswered)| {
            let key = decode_key(&key).filter(|key| key.direction == Direction::Outgoing)?;
            Some(RequestRow { key, counts: RequestCounts { unanswered, ..RequestCounts::default() }, out_of_turn: 0 })
        };
        counts.into_iter().filter_map(row).collect()
    }

    /// The CPU time of the programs since the last call, and the number of all events for which the map had no room.
    pub fn take_costs(&mut self) -> (Duration, u64) {
        let sum = |counter| self.counters.get(&counter, 0).map_or(0, |values| values.iter().sum());
        let cpu_time = |(counter, (account, before)): (u32, &mut (Account, u64))| {
            let all = sum(counter);
            let runs = all.saturating_sub(std::mem::replace(before, all));
            account.update(runs).cpu_time.unwrap_or_else(|| RUN_TIME.mul_f64(runs as f64))
        };
        ((0..).zip(&mut self.accounts).map(cpu_time).sum(), sum(LOST_ROWS))
    }
}

fn program<'a>(programs: &'a mut Ebpf, name: &str) -> Result<&'a mut CgroupSkb, Failure> {
    Ok(programs.program_mut(name).ok_or("the object has no such program")?.try_into()?)
}

fn monotonic() -> Duration {
    clock_gettime(ClockId::Monotonic).try_into().unwrap_or_default()
}

fn decode_key(key: &KeyBytes) -> Option<RequestKey> {
    Some(RequestKey {
        remote: address(at(key, 0)),
        netns: Netns(u32::from_ne_bytes(at(key, 16)).into()),
        port: u16::from_be_bytes(at(key, 20)),
        direction: if key[22] == 0 { Direction::Outgoing } else { Direction::Incoming },
        protocol: *RequestProtocol::ALL.get(usize::from(key[23]))?,
    })
}

fn decode(key: &KeyBytes, words: &RowWords) -> Option<RequestRow> {
    let [successes, client_errors, server_errors, unanswered, out_of_turn, buckets @ ..] = *words;
    let key = decode_key(key)?;
    let responses = successes.saturating_add(client_errors).saturating_add(server_errors);
    let checked = if key.protocol.has_status() { responses } else { 0 };
    let latency = Vec::from_iter((0..).zip(buckets)).into();
    let counts = RequestCounts { responses, checked, server_errors, client_errors, unanswered, latency };
    Some(RequestRow { key, counts, out_of_turn })
}
