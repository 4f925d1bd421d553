//! The network of one test: its own network namespace with a bridge that connects the hosts. The test's thread runs in this
//! namespace, so it reaches every host by address, but no other machine.

use std::fs::File;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::os::fd::AsFd;
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use super::host::Host;
use super::prerequisites;
use crate::command::{output, read_line};
use crate::logs;

/// Address of the bridge. The test's requests to the hosts come from this address.
pub const OUTSIDE: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);

/// Creates a network without hosts and moves the calling thread into it. Threads and processes that this thread starts later
/// are in the network too. The logs are named after the calling function. They are not named after the thread, because a
/// test can run on the main thread, whose name is not that of the test.
#[macro_export]
macro_rules! lab {
    () => {{
        fn here() {}
        $crate::hosts::lab::Lab::of_test(&here)
    }};
}

/// The network of one test. Drop it after its hosts.
pub struct Lab {
    /// A process that keeps the namespace alive until its standard input is closed.
    anchor: Child,
    hosts: AtomicU8,
}

impl Lab {
    /// See [`lab`]. `here` is a function inside the test; the test's name is taken from its path.
    pub fn of_test<F>(here: &F) -> Self {
        let path = std::any::type_name_of_val(here);
        Self::named(path.split_once("::").and_then(|(_, path)| path.rsplit_once("::")).map_or(path, |(test, _)| test))
    }

    /// See [`lab`]. `name` is the directory of the logs.
    pub fn named(name: &str) -> Self {
        prerequisites::check();
        // If a script runs the tests in the background, the shell makes them ignore SIGINT. All programs that the tests
        // start would ignore it too.
        // SAFETY: no other code changes how this process handles the signal.
        unsafe { libc::signal(libc::SIGINT, libc::SIG_DFL) };
        logs::begin(name);
        let mut anchor = Command::new("unshare")
            .args(["--net", "--", "bash", "-c", "echo ready; read -r _ || true"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("unshare was found");
        assert_eq!(read_line(&mut anchor), "ready", "the lab's namespace");
        let namespace = File::open(format!("/proc/{}/ns/net", anchor.id())).expect("the anchor process runs");
        move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))
            .expect("root may enter a namespace");
        ip("link set lo up");
        // Without a delay, a new port of the bridge forwards at once. Without its own MAC address, the bridge would take that of a port, and
        // the other hosts could not reach it for half a minute after that port has gone.
        ip("link add lab0 address 02:00:00:00:77:01 type bridge forward_delay 0 mcast_snooping 0");
        ip(&format!("address add {OUTSIDE}/16 dev lab0"));
        ip(&format!("address add {}/64 dev lab0 nodad", v6(1)));
        ip("link set lab0 up");
        Self { anchor, hosts: AtomicU8::new(0) }
    }

    /// Starts a host and connects its `eth0` to the network, with the next free address.
    pub fn host(&self, name: &str) -> Host {
        let number = 2 + self.hosts.fetch_add(1, Ordering::Relaxed);
        let address = Ipv4Addr::new(10, 77, 0, number);
        let host = Host::boot(name, address);
        let port = host.port();
        ip(&format!("link add {port} type veth peer name eth0 netns {}", host.namespaces().init()));
        ip(&format!("link set {port} master lab0 up"));
        host.run("ip", &["address", "add", &format!("{address}/16"), "dev", "eth0"]);
        host.run("ip", &["address", "add", &format!("{}/64", v6(number.into())), "dev", "eth0", "nodad"]);
        host.run("ip", &["link", "set", "eth0", "up"]);
        host.run("ip", &["route", "add", "default", "via", &OUTSIDE.to_string()]);
        host
    }
}

impl Drop for Lab {
    fn drop(&mut self) {
        drop(self.anchor.stdin.take());
        // This cannot fail, because nothing has waited for this child before.
        let _ = self.anchor.wait();
    }
}

/// The IPv6 address of the host whose IPv4 address ends in `number`.
pub fn v6(number: u16) -> Ipv6Addr {
    Ipv6Addr::new(0xfd77, 0, 0, 0, 0, 0, 0, number)
}

/// Runs `ip` in the lab's namespace.
pub fn ip(arguments: &str) {
    let output = output(Command::new("ip").args(arguments.split(' ')));
    assert!(output.status.success(), "ip {arguments}: {}", String::from_utf8_lossy(&output.stderr));
}
