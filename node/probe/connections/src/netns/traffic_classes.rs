//! Checks that a copy of another program's socket cannot change the traffic of that socket.
//!
//! When a process gets a copy of a socket, the kernel gives the socket the class (`net_cls`) and the priority (`net_prio`) of the
//! cgroups of that process. Firewalls, traffic shaping and VPN clients use these values. Both controllers exist only in cgroup
//! version 1.
//!
//! A comparison of our cgroups with those of the holder is not enough: a socket can have its class from another holder.

use std::path::Path;

use probe_base::kernel_file;

const CONTROLLERS: [&str; 2] = ["net_cls", "net_prio"];

/// Whether all processes of the host have the same class and priority. `pid` is any process. False if a file cannot be read.
pub(super) fn are_all_equal(proc_root: &Path, pid: u32) -> bool {
    // The file of each process lists all hierarchies of the host.
    let Ok(hierarchies) = kernel_file::read(&proc_root.join(format!("{pid}/cgroup"))) else { return false };
    let controllers = hierarchies.lines().filter_map(|line| line.split(':').nth(1)).flat_map(|list| list.split(','));
    controllers.filter(|name| CONTROLLERS.contains(name)).all(|name| has_only_root_cgroup(proc_root, name))
}

/// Reads `/proc/cgroups`, whose columns are the controller, its hierarchy and its number of cgroups (cgroups(7)).
fn has_only_root_cgroup(proc_root: &Path, controller: &str) -> bool {
    let table = kernel_file::read(&proc_root.join("cgroups")).unwrap_or_default();
    table.lines().map(str::split_whitespace).any(|mut row| row.next() == Some(controller) && row.nth(1) == Some("1"))
}
