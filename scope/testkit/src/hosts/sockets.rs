//! Reads the kernel's socket tables. Tests use them to wait until a connection exists, before they look for it on the map.

use std::fs;

use super::host::Namespaces;
use crate::wait::{ensure, wait_for};

/// A socket for which a test waits in a network namespace.
#[derive(Clone, Copy, Debug)]
pub enum Awaited {
    /// A listener on this port.
    Listener(u16),
    /// An outgoing connection to this remote port.
    ConnectionTo(u16),
    /// An incoming connection to this local port.
    ConnectionAt(u16),
    /// An unconnected UDP socket on this port.
    Datagrams(u16),
}

/// Waits until the network namespace of a process has the awaited socket. `pid` is the pid of the process as the host sees
/// it.
#[track_caller]
pub fn wait(namespaces: &Namespaces, pid: u64, awaited: Awaited) {
    wait_for(&format!("process {pid} of {}: {awaited:?}", namespaces.name()), || {
        let sockets = table(namespaces, pid);
        ensure(sockets.iter().any(|socket| socket.is(awaited)), || format!("{sockets:?}"))
    });
}

/// A line of `/proc/net/tcp` or `udp`.
#[derive(Debug)]
struct Socket {
    local_port: u16,
    remote_port: u16,
    state: String,
}

impl Socket {
    fn is(&self, awaited: Awaited) -> bool {
        let (state, found, wanted) = match awaited {
            Awaited::Listener(port) => ("0A", self.local_port, port),
            Awaited::ConnectionTo(port) => ("01", self.remote_port, port),
            Awaited::ConnectionAt(port) => ("01", self.local_port, port),
            Awaited::Datagrams(port) => ("07", self.local_port, port),
        };
        self.state == state && found == wanted
    }

    fn parse(line: &str) -> Option<Self> {
        let mut fields = line.split_whitespace().skip(1);
        let mut port = || u16::from_str_radix(fields.next()?.split_once(':')?.1, 16).ok();
        let local_port = port()?;
        let remote_port = port()?;
        Some(Self { local_port, remote_port, state: fields.next()?.to_owned() })
    }
}

/// The TCP and UDP sockets of a process's network namespace, IPv4 and IPv6. Empty if the process has ended.
fn table(namespaces: &Namespaces, pid: u64) -> Vec<Socket> {
    let read = |file| fs::read_to_string(namespaces.path(&format!("/proc/{pid}/net/{file}")));
    let tables = ["tcp", "tcp6", "udp", "udp6"].map(|file| read(file).unwrap_or_default());
    tables.iter().flat_map(|table| table.lines()).filter_map(Socket::parse).collect()
}
