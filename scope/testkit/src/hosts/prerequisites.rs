//! Checks before the first test that the machine can run the end-to-end tests.

use std::path::Path;
use std::sync::OnceLock;

/// Names of the programs that the tests run.
const PROGRAMS: [&str; 21] = [
    "bash",
    "busybox",
    "caddy",
    "chromium",
    "containerd",
    "dig",
    "docker",
    "dockerd",
    "dropbear",
    "faketime",
    "ip",
    "iptables",
    "mkfs.ext4",
    "named",
    "nft",
    "nginx",
    "node",
    "nsenter",
    "podman",
    "ssh",
    "unshare",
];

/// Panics with a one-line reason if this machine cannot run the tests. So a test is never skipped silently.
pub fn check() {
    static PROBLEM: OnceLock<Option<String>> = OnceLock::new();
    if let Some(problem) = PROBLEM.get_or_init(find_problem) {
        panic!("{problem}");
    }
}

fn find_problem() -> Option<String> {
    if !rustix::process::geteuid().is_root() {
        return Some("the end-to-end tests create namespaces, which needs root: run `make e2e`".into());
    }
    let missing: Vec<_> = PROGRAMS.into_iter().filter(|program| !in_path(program)).collect();
    if missing.is_empty() {
        return None;
    }
    Some(format!("missing: {}: run `make setup`", missing.join(", ")))
}

fn in_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .chain(["/usr/sbin".into(), "/sbin".into()])
        .any(|directory| Path::new(&directory).join(program).is_file())
}
