//! Finds the load balancers of Docker Swarm. Each overlay network has one on each node, in a network namespace without a process. There,
//! IPVS replaces a virtual address by the address of a task.
//!
//! ```text
//! container ───────────────────────────────▶ balancer of its network ──▶ task
//! visitor ──▶ published port of the host ──▶ balancer of the ingress ──▶ task
//! ```

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use probe_base::own_container::host_path;
use topology::Netns;

/// Docker mounts its network namespaces here.
const DIRECTORY: &str = "/run/docker/netns";

/// The namespaces of the balancers, each with its mount.
pub(super) fn mounts() -> BTreeMap<Netns, PathBuf> {
    let files = fs::read_dir(host_path(DIRECTORY)).into_iter().flatten().flatten();
    let balancers = files
        .filter(|file| file.file_name().to_str().is_some_and(|name| name == "ingress_sbox" || name.starts_with("lb_")));
    balancers.filter_map(|file| Some((Netns(fs::metadata(file.path()).ok()?.ino()), file.path()))).collect()
}
