//! The kernel's notifications about changed addresses of network interfaces (rtnetlink(7)). With them, the host probe does not
//! have to list all interfaces in each round. A host has one interface for each container, so that list is expensive.

use connections::netlink::NetlinkSocket;
use libc::NETLINK_ROUTE;
use rustix::io::Errno;

/// `RTNLGRP_IPV4_IFADDR` and `RTNLGRP_IPV6_IFADDR` of `linux/rtnetlink.h`.
const GROUPS: [u32; 2] = [5, 9];

/// Size of the socket's queue. It can be small, because a lost notification also counts as a change.
const QUEUE_BYTES: usize = 16 * 1024;

/// Maximum number of notifications that one call reads. The queue holds fewer.
const NOTIFICATIONS_MAX: usize = 256;

/// Listens for changed addresses in one network namespace.
pub(crate) struct AddressChanges(NetlinkSocket);

impl std::fmt::Debug for AddressChanges {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("AddressChanges").finish_non_exhaustive()
    }
}

impl AddressChanges {
    /// Starts to listen in the namespace of the calling thread.
    pub(crate) fn listen() -> Result<Self, Errno> {
        let socket = NetlinkSocket::open_for_events(NETLINK_ROUTE, QUEUE_BYTES)?;
        socket.join(&GROUPS)?;
        Ok(Self(socket))
    }

    /// Whether an address may have changed since the last call.
    pub(crate) fn take(&mut self) -> bool {
        (0..NOTIFICATIONS_MAX).take_while(|_| !matches!(self.0.receive(), Err(Errno::AGAIN))).count() > 0
    }
}

#[cfg(test)]
mod needs_root {
    use std::process::Command;

    use super::*;
    use testnetns::with_new_netns;

    #[test]
    #[ignore = "needs root: run `make unit-as-root`"]
    fn a_new_address_is_reported_once() {
        let add_address = || {
            let mut changes = AddressChanges::listen().unwrap();
            changes.take(); // the kernel may still report the addresses of the new loopback interface
            assert!(
                Command::new("ip").args(["address", "add", "10.1.1.1/24", "dev", "lo"]).status().unwrap().success()
            );
            [changes.take(), changes.take()]
        };
        with_new_netns(add_address, |_, reported| assert_eq!(reported, [true, false]));
    }
}
