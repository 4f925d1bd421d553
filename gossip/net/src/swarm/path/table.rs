//! The paths that may lose large packets, and the results of their checks. No IO.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};

use super::check::ProbeResult;

/// Maximum number of paths. Further paths work too, but they are not reported, and each dial has to find their segment size.
const PATHS_MAX: usize = 64;

/// Maximum number of accepted connections that wait for their handshake. A further one replaces the oldest.
const ACCEPTED_MAX: usize = 32;

/// A path is forgotten after this number of checks in a row without a verdict. Its host is probably gone.
const FAILED_CHECKS_MAX: u8 = 3;

/// A path on which a connection with a limit has passed the path MTU probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LimitedPath {
    /// Where the other peer listens.
    pub(super) address: SocketAddr,
    pub(super) segment_bytes_max: u16,
}

/// A result of a check that people should know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PathChange {
    Confirmed,
    Repaired,
}

/// The suspected and the confirmed paths.
#[derive(Debug, Default)]
pub(super) struct PathTable {
    /// At most one for each IP address, in the order in which they are checked.
    entries: Vec<Entry>,
    /// Accepted connections with a limit, each with its remote port.
    accepted: VecDeque<(u16, LimitedPath)>,
}

#[derive(Debug)]
struct Entry {
    path: LimitedPath,
    is_confirmed: bool,
    failed_checks: u8,
}

impl PathTable {
    /// The paths that lose large packets. The first one has waited longest for a check.
    pub(super) fn confirmed(&self) -> Vec<LimitedPath> {
        self.entries.iter().filter(|entry| entry.is_confirmed).map(|entry| entry.path).collect()
    }

    pub(super) fn next_suspected(&self) -> Option<LimitedPath> {
        self.entries.iter().find(|entry| !entry.is_confirmed).map(|entry| entry.path)
    }

    /// The limit with which a new connection to `host` begins.
    pub(super) fn segment_bytes_max(&self, host: IpAddr) -> Option<u16> {
        let entry = self.entries.iter().find(|entry| entry.is_confirmed && entry.path.address.ip() == host)?;
        Some(entry.path.segment_bytes_max)
    }

    /// Adds a path. If the path is known, it keeps its state and gets the new address and limit.
    pub(super) fn suspect(&mut self, path: LimitedPath) {
        match self.position(path.address.ip()) {
            Some(index) => self.entries[index].path = path,
            None => self.add(path),
        }
    }

    /// Remembers an accepted connection with a limit. It causes no check yet, because an untrusted client may have dialled.
    pub(super) fn on_accepted(&mut self, remote_port: u16, path: LimitedPath) {
        self.accepted.truncate(ACCEPTED_MAX - 1);
        self.accepted.push_front((remote_port, path));
    }

    /// Suspects the path of an accepted connection, if the connection has a limit. Returns whether it has one.
    pub(super) fn on_authenticated(&mut self, remote: SocketAddr) -> bool {
        let is_same = |(port, path): &(u16, LimitedPath)| (path.address.ip(), *port) == (remote.ip(), remote.port());
        let index = self.accepted.iter().position(is_same);
        let Some((_, path)) = index.and_then(|index| self.accepted.remove(index)) else { return false };
        // The port of this path is a guess, so it does not replace a known path.
        if self.position(remote.ip()).is_none() {
            self.add(path);
        }
        true
    }

    /// Takes the result of a check. `None` means that the check has failed.
    pub(super) fn on_checked(&mut self, host: IpAddr, verdict: Option<ProbeResult>) -> Option<PathChange> {
        let entry = self.entries.remove(self.position(host)?);
        match verdict {
            Some(ProbeResult::LargePacketsArrive) => entry.is_confirmed.then_some(PathChange::Repaired),
            Some(ProbeResult::LargePacketsLost) => {
                self.entries.push(Entry { is_confirmed: true, failed_checks: 0, ..entry });
                (!entry.is_confirmed).then_some(PathChange::Confirmed)
            }
            None => {
                let failed_checks = entry.failed_checks + 1;
                if failed_checks < FAILED_CHECKS_MAX {
                    self.entries.push(Entry { failed_checks, ..entry });
                }
                None
            }
        }
    }

    fn add(&mut self, path: LimitedPath) {
        if self.entries.len() < PATHS_MAX {
            self.entries.push(Entry { path, is_confirmed: false, failed_checks: 0 });
        }
    }

    fn position(&self, host: IpAddr) -> Option<usize> {
        self.entries.iter().position(|entry| entry.path.address.ip() == host)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LOST: Option<ProbeResult> = Some(ProbeResult::LargePacketsLost);
    const ARRIVE: Option<ProbeResult> = Some(ProbeResult::LargePacketsArrive);

    fn path(host: u8) -> LimitedPath {
        LimitedPath { address: ([10, 0, 0, host], 4030).into(), segment_bytes_max: 1200 }
    }

    #[test]
    fn a_path_is_reported_once_and_only_while_checks_confirm_it() {
        use PathChange::{Confirmed, Repaired};
        let cases: [(&[_], &[_], bool); 7] = [
            // results of the checks, changes, reported in the end
            (&[], &[], false),
            (&[ARRIVE], &[], false),
            (&[None, None, None], &[], false),
            (&[None, LOST, LOST], &[Confirmed], true),
            (&[LOST, ARRIVE], &[Confirmed, Repaired], false),
            (&[LOST, None, None, LOST, None, None], &[Confirmed], true),
            (&[LOST, None, None, None], &[Confirmed], false),
        ];
        for (verdicts, want, is_reported) in cases {
            let mut table = PathTable::default();
            let host = path(1).address.ip();
            table.suspect(path(1));
            let changes: Vec<_> = verdicts.iter().filter_map(|verdict| table.on_checked(host, *verdict)).collect();
            assert_eq!((&changes[..], table.confirmed().len()), (want, is_reported.into()), "{verdicts:?}");
            assert_eq!(table.segment_bytes_max(host), is_reported.then_some(1200), "{verdicts:?}");
            assert_eq!(table.next_suspected().is_some(), verdicts.is_empty(), "{verdicts:?}");
        }
    }

    #[test]
    fn paths_are_checked_in_turn() {
        let mut table = PathTable::default();
        [1, 2].into_iter().for_each(|host| table.suspect(path(host)));
        for (checked, want) in [(1, vec![path(1)]), (2, vec![path(1), path(2)]), (1, vec![path(2), path(1)])] {
            table.on_checked(path(checked).address.ip(), LOST);
            assert_eq!(table.confirmed(), want);
        }
    }

    #[test]
    fn an_accepted_connection_causes_a_check_only_after_its_handshake() {
        let mut table = PathTable::default();
        table.on_accepted(50_000, path(1));
        for (host, port, want) in [(2, 50_000, None), (1, 50_001, None), (1, 50_000, Some(path(1)))] {
            table.on_authenticated(([10, 0, 0, host], port).into());
            assert_eq!(table.next_suspected(), want);
        }
    }

    #[test]
    fn the_table_has_a_limit() {
        let mut table = PathTable::default();
        for host in 0..=u8::MAX {
            table.suspect(path(host));
            table.on_accepted(1, path(host));
        }
        assert_eq!((table.entries.len(), table.accepted.len()), (PATHS_MAX, ACCEPTED_MAX));
    }
}
