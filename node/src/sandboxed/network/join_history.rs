//! Remembers the addresses through which earlier runs have joined the mesh. If discovery finds them again, they are dialled first.

use std::net::SocketAddr;

use state_dir::StateDir;
use tracing::debug;

/// Name of the file in the state directory. It has one address in each line, the newest first.
const FILE: &str = "joined-through";
const FILE_BYTES_MAX: u64 = 1024;
const ADDRESSES_MAX: usize = 8;

/// The content of the file. Errors do not matter, because a peer without the file only needs a few seconds longer to join.
#[derive(Debug)]
pub(super) struct JoinHistory {
    dir: StateDir,
    pub(super) addresses: Vec<SocketAddr>,
}

impl JoinHistory {
    pub(super) fn read(dir: StateDir) -> JoinHistory {
        let bytes = dir.read(FILE, FILE_BYTES_MAX).ok().flatten().and_then(|file| file.bytes).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        JoinHistory { dir, addresses: text.lines().filter_map(|line| line.parse().ok()).take(ADDRESSES_MAX).collect() }
    }

    /// Adds the address of this run. Blocks, because it writes to the disk.
    pub(super) fn add(self, address: SocketAddr) {
        if self.addresses.contains(&address) {
            return;
        }
        let addresses = [address].into_iter().chain(self.addresses).take(ADDRESSES_MAX);
        let lines: Vec<String> = addresses.map(|address| address.to_string() + "\n").collect();
        if let Err(error) = self.dir.write(FILE, 0o600, lines.concat().as_bytes()) {
            debug!(%error, "cannot remember the address of a peer");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_run_knows_the_newest_addresses() {
        let temporary = tempfile::tempdir().unwrap();
        let dir = StateDir::create(&temporary.path().join("state")).unwrap();
        dir.write(FILE, 0o600, b"damaged \xff\n").unwrap();
        let address = |port| SocketAddr::from(([192, 0, 2, 1], port));
        for port in (1..=10).chain([10]) {
            JoinHistory::read(dir.clone()).add(address(port));
        }
        assert_eq!(JoinHistory::read(dir).addresses, (3..=10).rev().map(address).collect::<Vec<_>>());
    }
}
