//! Loads the BPF program into the kernel, attaches it, and reads its maps.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::ops::RangeInclusive;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use aya::maps::{Array, ArrayOfMaps, HashMap as BpfMap, MapData, MapError, PerCpuArray, RingBuf};
use aya::programs::{BtfTracePoint, CgroupAttachMode, CgroupSock, Iter};
use aya::sys::{Stats, enable_stats};
use aya::{Btf, Ebpf};
use flows::{ClosedUdpSocket, EndedConnections, Task};
use probe_base::cgroup::CgroupMounts;
use topology::{Netns, ProcessId};

use super::account::Account;
use super::decode::{self, Ticks};
use super::load_error::chain;
use super::loader::{Failure, load, take};
use super::series_clients::SeriesClients;
use super::{ConnectAttempts, Drained, HOLDERS_MAX, LoadError, ReadError};
use crate::netns::HeldSocket;

/// The compiled program. Empty if it could not be compiled.
const OBJECT: &[u8] = aya::include_bytes_aligned!(concat!(env!("OUT_DIR"), "/tracer.bpf.o"));

/// Name of the tracepoint, and of our program for it.
const TRACEPOINT: &str = "inet_sock_set_state";

/// Numbers of `enum counter` in `tracer.bpf.c`. `LOSSES` does not include `LOST_REPORTS`, because a report only wakes its
/// reader. If the ring buffer is full, the reader is awake already.
const EVENTS: u32 = 0;
const LOSSES: RangeInclusive<u32> = 1..=3;
const ENDED: u32 = 5;

type EndedMap = BpfMap<MapData, decode::FlowBytes, decode::CountersBytes>;

/// The loaded BPF program. It counts connections from [`Tracer::load`] on, until the `Tracer` is dropped.
pub struct Tracer {
    /// The maps of ended connections. The program writes to one of them while we read the other.
    ended_maps: [EndedMap; 2],
    /// Index of the map in `ended_maps` that the program writes to.
    active_map: usize,
    /// Tells the program which map to write to.
    active_map_slot: ArrayOfMaps<MapData, EndedMap>,
    /// Tells the program how often [`Tracer::drain`] was called.
    drains: Array<MapData, u32>,
    drain_count: u32,
    /// The counter `ENDED` at the last exchange of the maps.
    ended_count: u64,
    /// The namespaces in which a series has new flows.
    series: RingBuf<MapData>,
    counters: PerCpuArray<MapData, u64>,
    tasks: BpfMap<MapData, decode::ProcessBytes, decode::TaskBytes>,
    attempts: BpfMap<MapData, decode::FlowBytes, u64>,
    /// From `struct udp_socket` to its process.
    closed_udp: BpfMap<MapData, [u32; 2], decode::ProcessBytes>,
    ticks: Ticks,
    account: Account,
    /// The last result of [`Tracer::drain`].
    drained: Drained,
    /// The oldest socket of each network namespace in the last list of holders.
    oldest_sockets: BTreeMap<Netns, HeldSocket>,
    /// Owns the loaded programs. Dropping it also detaches the tracer from its tracepoint.
    program: Ebpf,
}

impl fmt::Debug for Tracer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tracer").field("drained", &self.drained).finish_non_exhaustive()
    }
}

impl Tracer {
    /// Loads and attaches the program, which takes tens of milliseconds. The program reports the processes in the pid
    /// namespace of `proc_root`, usually `/proc`. Processes outside that namespace belong to another host, so their
    /// connections are left out.
    ///
    /// # Errors
    /// [`LoadError`] says what is missing, and how to get it.
    pub fn load(proc_root: &Path) -> Result<(Self, NewConnectionEvents), LoadError> {
        let pid_namespace = pid_namespace(proc_root).map_err(LoadError::PidNamespace)?;
        load(OBJECT, &[("PID_NAMESPACE", pid_namespace)], |program, btf| Self::start(program, btf, proc_root))
    }

    fn start(mut program: Ebpf, btf: &Btf, proc_root: &Path) -> Result<(Self, NewConnectionEvents), Failure> {
        let ended_maps: [EndedMap; 2] = [take(&mut program, "ended_a")?, take(&mut program, "ended_b")?];
        let mut active_map_slot: ArrayOfMaps<MapData, EndedMap> = take(&mut program, "ended")?;
        active_map_slot.set(0, &ended_maps[0], 0)?;
        let ticks = Ticks { per_second: rustix::param::clock_ticks_per_second() };
        let clients = SeriesClients::new(take(&mut program, "series_clients")?, proc_root.to_owned(), ticks);
        let reports = NewConnectionEvents { reports: take(&mut program, "reports")?, clients };
        let series = take(&mut program, "series_reports")?;
        let drains = take(&mut program, "drains")?;
        let counters = take(&mut program, "counters")?;
        let tasks = take(&mut program, "tasks")?;
        let attempts = take(&mut program, "attempts")?;
        let closed_udp = take(&mut program, "closed_udp")?;
        if let Err(error) = attach_to_cgroups(&mut program, proc_root) {
            tracing::info!(error = chain(&*error), "short exchanges over UDP have no process");
        }
        iterator(&mut program)?.load("task_file", btf)?;
        let account = attach(&mut program, btf)?;
        let tracer = Self {
            ended_maps,
            active_map: 0,
            active_map_slot,
            drains,
            drain_count: 0,
            ended_count: 0,
            series,
            counters,
            tasks,
            attempts,
            closed_udp,
            ticks,
            drained: Drained::default(),
            oldest_sockets: BTreeMap::new(),
            account,
            program,
        };
        Ok((tracer, reports))
    }

    /// Takes the connections that ended since the last call, and appends them to `ended` in no particular order. If there
    /// are any, this waits some milliseconds until all running BPF programs have finished. Otherwise it costs almost nothing.
    ///
    /// # Errors
    /// [`ReadError`] if the kernel refuses. Connections that were not read can then be lost.
    pub fn drain(&mut self, ended: &mut Vec<EndedConnections>) -> Result<Drained, ReadError> {
        self.drain_into(ended).map_err(|failure| ReadError(chain(&*failure)))
    }

    fn drain_into(&mut self, ended: &mut Vec<EndedConnections>) -> Result<Drained, Failure> {
        self.drain_count = self.drain_count.wrapping_add(1);
        self.drains.set(0, &self.drain_count, 0)?;
        let ended_count = self.sum(ENDED)?;
        if std::mem::replace(&mut self.ended_count, ended_count) != ended_count {
            let read = self.switch_maps()?;
            self.move_out(read, ended)?;
        }
        let events = self.sum(EVENTS)?;
        let since = events.saturating_sub(self.drained.events);
        if since == 0 {
            return Ok(Drained { cpu_time: self.drained.cpu_time.map(|_| Duration::ZERO), ..self.drained });
        }
        self.drained.events = events;
        let spent = self.account.update(since);
        let mut losses = spent.missed;
        for counter in LOSSES {
            losses += self.sum(counter)?;
        }
        self.drained = Drained { losses, skipped: spent.missed, events, cpu_time: spent.cpu_time };
        Ok(self.drained)
    }

    /// Takes the attempts to connect since the last call. The program goes on counting, so a few attempts can be missed.
    pub fn take_attempts(&mut self) -> Vec<ConnectAttempts> {
        let rows: Vec<_> = self.attempts.iter().map_while(Result::ok).collect();
        let mut tasks = HashMap::new();
        let take = |(key, count): (decode::FlowBytes, u64)| {
            self.attempts.remove(&key).ok()?;
            let process = decode::process_of(&key);
            decode::attempts(&key, count, tasks.entry(process).or_insert_with(|| self.task(&process)).clone())
        };
        rows.into_iter().filter_map(take).collect()
    }

    /// Takes the UDP sockets that were closed since the last call.
    pub fn take_closed_udp(&mut self) -> Vec<ClosedUdpSocket> {
        let rows = Vec::from_iter(self.closed_udp.iter().map_while(Result::ok));
        let mut tasks = HashMap::new();
        let take = |(key @ [netns, port], process): ([u32; 2], _)| {
            self.closed_udp.remove(&key).ok()?;
            let task = tasks.entry(process).or_insert_with(|| self.task(&process)).clone()?;
            Some(ClosedUdpSocket { netns: Netns(netns.into()), port: port.try_into().ok()?, task })
        };
        rows.into_iter().filter_map(take).collect()
    }

    /// Takes the network namespaces with new connections that caused no [`NewConnectionEvents`], because they continue the
    /// series of a server's new clients. Call it after [`Tracer::drain`].
    pub fn take_series(&mut self) -> Vec<Netns> {
        take_namespaces(&mut self.series)
    }

    /// Makes the program write to the other map. Returns the index of the map that it wrote to before. The kernel completes
    /// the exchange only after all programs that may still use the old map have ended (an RCU grace period), so nothing is
    /// added to that map while we read it.
    fn switch_maps(&mut self) -> Result<usize, MapError> {
        let read = self.active_map;
        self.active_map = 1 - read;
        self.active_map_slot.set(0, &self.ended_maps[self.active_map], 0)?;
        Ok(read)
    }

    /// Moves everything out of a map that the program does not write to.
    fn move_out(&mut self, map: usize, ended: &mut Vec<EndedConnections>) -> Result<(), MapError> {
        let rows = self.ended_maps[map].iter().collect::<Result<Vec<_>, _>>()?;
        let mut tasks = HashMap::new();
        for (flow, counters) in rows {
            self.ended_maps[map].remove(&flow)?;
            let process = decode::process_of(&flow);
            let task = tasks.entry(process).or_insert_with(|| self.task(&process)).clone();
            ended.push(decode::ended(&flow, &counters, task));
        }
        Ok(())
    }

    /// Appends the inode and the process of each open socket of this host, once for each file descriptor, in no particular
    /// order. Reading `/proc/PID/fd` gives the same result, but takes thirty times as much CPU time. This function takes 0.1
    /// µs per file descriptor, whether it is a socket or not. Reads at most [`HOLDERS_MAX`] rows. Returns whether the list
    /// is complete.
    ///
    /// # Errors
    /// [`ReadError`] if the kernel refuses.
    pub fn holders(&mut self, holders: &mut Vec<(u64, ProcessId)>) -> Result<bool, ReadError> {
        let (bytes, is_all) = self.read_holders().map_err(|failure| ReadError(chain(&*failure)))?;
        self.oldest_sockets.clear();
        for row in bytes.as_chunks().0 {
            let Some((inode, process)) = decode::holder(row, self.ticks) else { continue };
            holders.push((inode, process));
            let Some((netns, fd)) = decode::netns_and_fd(row) else { continue };
            let socket = HeldSocket { inode, process, fd };
            let oldest = self.oldest_sockets.entry(netns).or_insert(socket);
            if inode < oldest.inode {
                *oldest = socket;
            }
        }
        Ok(is_all)
    }

    /// Takes one TCP or UDP socket of each network namespace from the last list of [`holders`](Self::holders).
    pub(crate) fn take_oldest_sockets(&mut self) -> BTreeMap<Netns, HeldSocket> {
        std::mem::take(&mut self.oldest_sockets)
    }

    fn read_holders(&mut self) -> Result<(Vec<u8>, bool), Failure> {
        let iterator = iterator(&mut self.program)?;
        let link = iterator.attach()?;
        let file: File = iterator.take_link(link)?.into_file()?;
        Ok(read_to(file, HOLDERS_MAX * size_of::<decode::HolderBytes>())?)
    }

    fn task(&self, process: &decode::ProcessBytes) -> Option<Arc<Task>> {
        let id = self.ticks.process(process)?;
        // The program keeps a limited number of tasks, and forgets the one that was unused for longest. So the task of this
        // process may be missing.
        let stored = self.tasks.get(process, 0).ok();
        let (ancestors, name) = stored.map_or_default(|task| self.ticks.task(&task));
        Some(Arc::new(Task { id, ancestors, name }))
    }

    /// The sum of a counter over all CPUs.
    fn sum(&self, counter: u32) -> Result<u64, MapError> {
        Ok(self.counters.get(&counter, 0)?.iter().sum())
    }
}

/// Attaches the tracer, which counts from here on.
fn attach(program: &mut Ebpf, btf: &Btf) -> Result<Account, Failure> {
    let tracepoint: &mut BtfTracePoint =
        program.program_mut(TRACEPOINT).ok_or("the object has no program")?.try_into()?;
    tracepoint.load(TRACEPOINT, btf)?;
    tracepoint.attach()?;
    Ok(Account::of(tracepoint.fd()?.as_fd(), || enable_stats(Stats::RunTime).ok()))
}

/// Attaches the program for closed sockets. It needs cgroup v2, and all other programs work without it.
fn attach_to_cgroups(program: &mut Ebpf, proc_root: &Path) -> Result<(), Failure> {
    let root = CgroupMounts::read(proc_root).unified_root().ok_or("cgroup v2 is not mounted")?;
    let release: &mut CgroupSock =
        program.program_mut("sock_release").ok_or("the object has no program")?.try_into()?;
    release.load()?;
    release.attach(File::open(root)?, CgroupAttachMode::Single)?;
    Ok(())
}

fn iterator(program: &mut Ebpf) -> Result<&mut Iter, Failure> {
    Ok(program.program_mut("holders").ok_or("the object has no iterator")?.try_into()?)
}

/// Reads at most `bytes_max` bytes. Returns the bytes, and whether they are the whole file.
fn read_to(file: impl Read, bytes_max: usize) -> io::Result<(Vec<u8>, bool)> {
    let mut rows = file.take(bytes_max as u64 + 1);
    let mut bytes = Vec::new();
    loop {
        match rows.read_to_end(&mut bytes) {
            // The kernel interrupts a read after a million file descriptors without a socket. The next read continues.
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error),
            Ok(_) => {
                let is_all = bytes.len() <= bytes_max;
                bytes.truncate(bytes_max);
                return Ok((bytes, is_all));
            }
        }
    }
}

/// Reports that something is new in a network namespace: a process starts or stops listening, or has its first connection to
/// or from an address in a while. The descriptor is readable until [`clear`](Self::clear) is called.
pub struct NewConnectionEvents {
    reports: RingBuf<MapData>,
    pub(super) clients: SeriesClients,
}

impl fmt::Debug for NewConnectionEvents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NewConnectionEvents").finish_non_exhaustive()
    }
}

impl NewConnectionEvents {
    /// Takes all reports, and returns their network namespaces, sorted. Some are missing if the ring buffer was full.
    pub fn clear(&mut self) -> Vec<Netns> {
        take_namespaces(&mut self.reports)
    }

    /// Returns the namespaces of the processes that continued a series of short clients before the previous call, and still
    /// run. Such processes cause no report.
    pub fn check_series_clients(&mut self) -> Vec<Netns> {
        self.clients.check()
    }
}

fn take_namespaces(reports: &mut RingBuf<MapData>) -> Vec<Netns> {
    let mut namespaces = Vec::new();
    while let Some(item) = reports.next() {
        namespaces.extend(item.first_chunk().map(|bytes| Netns(u32::from_ne_bytes(*bytes).into())));
    }
    namespaces.sort_unstable();
    namespaces.dedup();
    namespaces
}

impl AsFd for NewConnectionEvents {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.reports.as_fd()
    }
}

/// Returns the pid namespace that `proc_root` belongs to, which is the namespace of process 1. Our own process (`self`) can
/// be in another namespace, so it is used only if process 1 cannot be read.
fn pid_namespace(proc_root: &Path) -> io::Result<u32> {
    let inode = |process: &str| std::fs::metadata(proc_root.join(process).join("ns/pid")).map(|link| link.ino());
    let inode = inode("1").or_else(|_| inode("self"))?;
    u32::try_from(inode).map_err(|_| io::Error::new(ErrorKind::InvalidData, "its inode is too large"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the error `WouldBlock` before each byte. The first field is the number of remaining bytes.
    struct InterruptedReader(usize, bool);

    impl Read for InterruptedReader {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            self.1 = !self.1;
            if self.1 {
                return Err(ErrorKind::WouldBlock.into());
            }
            let count = self.0.min(buffer.len()).min(1);
            self.0 -= count;
            Ok(count)
        }
    }

    #[test]
    fn a_read_reports_whether_the_limit_cut_it_off() {
        for (available, want) in [(0, (0, true)), (6, (6, true)), (7, (6, false)), (600, (6, false))] {
            let (bytes, is_all) = read_to(InterruptedReader(available, false), 6).expect("it refuses only for now");
            assert_eq!((bytes.len(), is_all), want, "{available} bytes");
        }
    }
}
