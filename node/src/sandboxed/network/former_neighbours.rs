//! Remembers the neighbours of this peer, so that a mesh forms again after all its peers have restarted and no PEER responds.
//!
//! They are dialled by id, so a peer of another mesh that now has one of their addresses is not joined. They are only valid
//! for the same PEERs and DNS name, so a host that was moved to another mesh does not connect the two meshes.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use gossip::PeerId;
use gossip::mesh::PeerStatus;
use gossip_net::discovery;
use limits::backoff;
use state_dir::StateDir;
use tracing::debug;

/// Name of the file in the state directory. Its first line has the PEERs and the DNS name. Each further line has the id and
/// the addresses of a neighbour, the newest first.
const FILE: &str = "neighbours";
const FILE_BYTES_MAX: u64 = 64 * 1024;
const NEIGHBOURS_MAX: usize = 8;
const ADDRESSES_MAX: usize = 4;

/// Backoffs before the rounds of dials. During the first one, discovery can find the mesh.
const DIAL_BACKOFF_MIN: Duration = Duration::from_secs(5);
const DIAL_BACKOFF_MAX: Duration = Duration::from_secs(30);

/// Rounds of dials, about ten minutes. A neighbour that starts later dials this peer itself.
const ROUNDS_MAX: u32 = 22;

/// The backoff between writes doubles, so that the file is complete soon, but a changing mesh rarely writes it.
const WRITE_BACKOFF_MIN: Duration = Duration::from_millis(500);
const WRITE_BACKOFF_MAX: Duration = Duration::from_secs(600);

/// A peer and its addresses.
pub(super) type Neighbour = (PeerId, Vec<SocketAddr>);

/// The content of the file, and when to dial and to write. Errors do not matter, because discovery usually finds the mesh.
#[derive(Debug)]
pub(super) struct FormerNeighbours {
    dir: StateDir,
    first_line: String,
    neighbours: Vec<Neighbour>,
    rounds: u32,
    next_round: Instant,
    writes: u32,
    next_write: Instant,
}

impl FormerNeighbours {
    pub(super) fn read(now: Instant, dir: StateDir, config: &discovery::Config) -> FormerNeighbours {
        let peers = config.peers.iter().map(ToString::to_string);
        let first_line = peers.chain(config.dns.iter().map(|dns| dns.name.to_string())).collect::<Vec<_>>().join(" ");
        let bytes = dir.read(FILE, FILE_BYTES_MAX).ok().flatten().and_then(|file| file.bytes).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        let lines = text.strip_prefix(&format!("{first_line}\n")).unwrap_or_default().lines();
        let neighbours = lines.filter_map(parse).take(NEIGHBOURS_MAX).collect();
        let next_round = now + DIAL_BACKOFF_MIN;
        FormerNeighbours { dir, first_line, neighbours, rounds: 0, next_round, writes: 0, next_write: now }
    }

    /// Stores the current neighbours. Returns the former neighbours to dial now, if this run has never had a link.
    pub(super) fn update(&mut self, now: Instant, peers: &[PeerStatus]) -> Vec<Neighbour> {
        if let Some(text) = self.remember(now, peers.iter().filter_map(neighbour).take(NEIGHBOURS_MAX).collect()) {
            let dir = self.dir.clone();
            tokio::task::spawn_blocking(move || {
                if let Err(error) = dir.write(FILE, 0o600, text.as_bytes()) {
                    debug!(%error, "cannot remember the neighbours");
                }
            });
        }
        self.due_dials(now)
    }

    /// Returns the new text of the file, if it must be written.
    fn remember(&mut self, now: Instant, mut current: Vec<Neighbour>) -> Option<String> {
        if !current.is_empty() {
            self.rounds = ROUNDS_MAX;
        }
        if now < self.next_write || current.iter().all(|neighbour| self.neighbours.contains(neighbour)) {
            return None;
        }
        self.neighbours.retain(|(old, _)| current.iter().all(|(id, _)| id != old));
        current.append(&mut self.neighbours);
        current.truncate(NEIGHBOURS_MAX);
        self.neighbours = current;
        self.writes = self.writes.saturating_add(1);
        self.next_write = now + backoff::delay(self.writes, WRITE_BACKOFF_MIN, WRITE_BACKOFF_MAX);
        let lines: Vec<String> = self.neighbours.iter().map(line).collect();
        Some(format!("{}\n{}", self.first_line, lines.concat()))
    }

    fn due_dials(&mut self, now: Instant) -> Vec<Neighbour> {
        if self.rounds >= ROUNDS_MAX || now < self.next_round {
            return Vec::new();
        }
        self.rounds += 1;
        self.next_round = now + backoff::delay(self.rounds, DIAL_BACKOFF_MIN, DIAL_BACKOFF_MAX);
        self.neighbours.clone()
    }
}

/// The peer with its best addresses, if it has a link. The address of an incoming link has a temporary port.
pub(super) fn neighbour(peer: &PeerStatus) -> Option<Neighbour> {
    let link = peer.link?;
    let mut addresses = peer.addresses.clone();
    if link.dialed && !addresses.contains(&link.address) {
        addresses.insert(0, link.address);
    }
    addresses.sort_by_key(|address| address.ip() != link.address.ip());
    addresses.truncate(ADDRESSES_MAX);
    (!addresses.is_empty()).then_some((peer.origin.peer, addresses))
}

fn line((id, addresses): &Neighbour) -> String {
    let addresses: Vec<String> = addresses.iter().map(ToString::to_string).collect();
    format!("{id} {}\n", addresses.join(" "))
}

fn parse(line: &str) -> Option<Neighbour> {
    let mut words = line.split(' ');
    let id = words.next()?.parse().ok()?;
    Some((id, words.take(ADDRESSES_MAX).map(|word| word.parse().ok()).collect::<Option<_>>()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(number: u8) -> Neighbour {
        (PeerId::from_bytes([number; 32]), vec![SocketAddr::from(([192, 0, 2, number], 4030))])
    }

    fn start(now: Instant, temporary: &tempfile::TempDir, seed: &str) -> FormerNeighbours {
        let dir = StateDir::create(&temporary.path().join("state")).unwrap();
        FormerNeighbours::read(now, dir, &discovery::Config { peers: vec![seed.parse().unwrap()], dns: None })
    }

    #[test]
    fn the_next_run_with_the_same_peers_dials_the_neighbours_until_it_has_a_link() {
        let now = Instant::now();
        let temporary = tempfile::tempdir().unwrap();
        let mut first = start(now, &temporary, "seed");
        let text = first.remember(now, vec![peer(1), peer(2)]).unwrap();
        first.dir.write(FILE, 0o600, &[text.as_bytes(), b"damaged \xff\n"].concat()).unwrap();

        let mut second = start(now, &temporary, "seed");
        assert_eq!(second.due_dials(now), [], "discovery is first");
        assert_eq!(second.due_dials(now + DIAL_BACKOFF_MIN), [peer(1), peer(2)]);
        assert_eq!(second.due_dials(now + DIAL_BACKOFF_MIN), [], "a backoff follows");
        assert_eq!(second.remember(now, vec![peer(2)]), None, "the file has this neighbour");
        assert_eq!(second.due_dials(now + DIAL_BACKOFF_MAX), []);

        assert_eq!(start(now, &temporary, "other-seed").due_dials(now + DIAL_BACKOFF_MIN), []);
    }

    #[test]
    fn neighbours_that_change_all_the_time_cause_few_writes_of_a_small_file() {
        let now = Instant::now();
        let temporary = tempfile::tempdir().unwrap();
        let mut former = start(now, &temporary, "seed");
        let write = |step: u8| former.remember(now + Duration::from_secs(10) * u32::from(step), vec![peer(step)]);
        let texts: Vec<String> = (0..=u8::MAX).filter_map(write).collect();
        assert!(texts.len() < 16, "{}", texts.len());
        assert_eq!(texts.last().unwrap().lines().count(), 1 + NEIGHBOURS_MAX);
    }
}
