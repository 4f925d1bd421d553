//! The capabilities of a peer (capabilities(7)). docs/guides/install.md says what is missing without each of them.

use std::io;

use access::Role;
use node::RESERVED_PORTS;
use node::probe::connections::ebpf;
use rustix::io::Errno;
use rustix::thread::{
    CapabilitySet as Set, CapabilitySets, capabilities, remove_capability_from_bounding_set, set_capabilities,
    set_no_new_privs,
};

use crate::args::LaunchArgs;

/// If a peer needs the first capability but was started without it, the second ones do a part of its work.
const SUBSTITUTES: [(Set, Set); 2] =
    [(Set::SYS_ADMIN, Set::BPF.union(Set::PERFMON)), (Set::DAC_OVERRIDE, Set::DAC_READ_SEARCH)];

/// The capabilities that a peer with these flags needs.
pub(crate) fn needed(launch: &LaunchArgs) -> Set {
    let probes = !launch.no_probe;
    let mut addresses = launch.mesh.mesh_addr.iter().chain([&launch.http_addr]);
    let needs = [
        // Confine the sandboxed process. `KILL` also sends signals for people.
        (true, node::sandbox::CAPABILITIES),
        // Read the processes of all users, also with `hidepid`, and open the sockets of their container runtimes.
        (probes, Set::SYS_PTRACE | Set::DAC_OVERRIDE),
        // Enter network namespaces, and receive their closed sockets. eBPF and conntrack need nothing more.
        (probes, Set::SYS_ADMIN | Set::NET_ADMIN | Set::NET_BROADCAST),
        (probes && !launch.no_ebpf && ebpf::needs_locked_memory(), Set::SYS_RESOURCE),
        // Read DNS responses, and see the clients that a closed port refuses.
        (probes, Set::NET_RAW),
        // A peer in a container runs the journalctl of the host.
        (probes && launch.control.control_units, Set::SYS_CHROOT),
        // A shell on the host inherits the limits of the peer.
        (probes && launch.control.controls == Role::Host, Set::all()),
        // These files often belong to the user who has called `sudo`.
        (!launch.secret_files().is_empty() || launch.service.connection.service_ca.is_some(), Set::DAC_OVERRIDE),
        (addresses.any(|address| RESERVED_PORTS.contains(&address.port())), Set::NET_BIND_SERVICE),
    ];
    needs.into_iter().filter_map(|(is_needed, set)| is_needed.then_some(set)).collect()
}

/// Gives up all other capabilities for good. Call this before other threads are started, because the kernel changes only the calling
/// thread.
pub(crate) fn keep_only(mut kept: Set) -> io::Result<()> {
    if kept.is_all() {
        // `no_new_privs` would break `sudo` in a shell on the host.
        return Ok(());
    }
    set_no_new_privs(true)?;
    let CapabilitySets { effective, permitted, .. } = capabilities(None)?;
    for (needed, substitutes) in SUBSTITUTES {
        if kept.contains(needed) && !permitted.contains(needed) {
            kept |= substitutes;
        }
    }
    for capability in
        (0..u64::BITS).map(|bit| Set::from_bits_retain(1 << bit)).filter(|capability| !kept.contains(*capability))
    {
        match remove_capability_from_bounding_set(capability) {
            // The kernel has no further capabilities, or this process lacks `CAP_SETPCAP`. Then `no_new_privs` has the same effect.
            Err(Errno::INVAL | Errno::PERM) => break,
            removed => removed?,
        }
    }
    let sets = CapabilitySets { effective: effective & kept, permitted: permitted & kept, inheritable: Set::empty() };
    Ok(set_capabilities(None, sets)?)
}
