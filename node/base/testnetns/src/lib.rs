//! New network namespaces for tests. Creating a namespace needs root, so the tests that use this crate belong in a module
//! named `needs_root`.

use std::sync::mpsc;

use rustix::thread::{UnshareFlags, gettid, unshare_unsafe};

/// Moves this thread to a new network namespace, and brings its loopback interface up.
pub fn enter_new_netns() {
    // SAFETY: `NEWNET` changes only the network namespace of the thread, not its memory or descriptors.
    let unshared = unsafe { unshare_unsafe(UnshareFlags::NEWNET) };
    unshared.expect("a new network namespace needs root: run `make unit-as-root`");
    loopback_up();
}

/// Brings the loopback interface up through rtnetlink(7), like `ip link set lo up`. In a new namespace it is down.
fn loopback_up() {
    const RTM_NEWLINK: u32 = 16;
    const IFF_UP: u32 = 1;
    const REQUEST_AND_ACK: u32 = 5 << 16;
    const LOOPBACK_INDEX: u32 = 1;
    let words = [32, RTM_NEWLINK | REQUEST_AND_ACK, 1, 0, 0, LOOPBACK_INDEX, IFF_UP, IFF_UP];
    let message: Vec<u8> = words.into_iter().flat_map(u32::to_ne_bytes).collect();
    let netlink = netlink_sys::Socket::new(libc::NETLINK_ROUTE).expect("a socket");
    netlink.send_to(&message, &netlink_sys::SocketAddr::new(0, 0), 0).expect("the kernel reads it");
    let (response, _) = netlink.recv_from_full().expect("a response");
    assert_eq!(response[16..20], [0; 4], "the kernel's response to lo up");
}

/// Runs `there` on a thread in a new network namespace. Then calls `here` with the id of that thread and the result. The
/// namespace exists until `here` returns.
pub fn with_new_netns<T: Send>(there: impl FnOnce() -> T + Send, here: impl FnOnce(u32, T)) {
    let (ready, is_ready) = mpsc::channel();
    let (finish, is_finished) = mpsc::channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            enter_new_netns();
            ready.send((gettid().as_raw_nonzero().get().cast_unsigned(), there())).expect("the test waits for it");
            let _ = is_finished.recv(); // until the sender is dropped
        });
        let (thread, result) = is_ready.recv().expect("the other thread made its namespace");
        here(thread, result);
        drop(finish);
    });
}
