//! Tests what `scope` says about builds that do not fit: a peer with another protocol, and a BPF program that the kernel rejects. These
//! builds are copies of the program with a few changed bytes.

use std::fs;

use memchr::memmem;
use testkit::command::output;
use testkit::hosts::host::Host;
use testkit::lab;
use testkit::peers::peer::{Peer, STATE_DIR, binary};
use testkit::wait::{ensure, wait_for};

const CHANGED: &str = "/run/changed-scope";

#[test]
fn the_status_names_each_host_with_an_incompatible_version() {
    let lab = lab!();
    let [alpha, beta, gamma] = ["alpha", "beta", "gamma"].map(|name| lab.host(name));
    let _peer = Peer::without_probes(&alpha, &[]);
    let _others = [&beta, &gamma].map(|host| {
        install_changed(host, |program| {
            let places: Vec<_> = memmem::find_iter(program, "/scope/sync/").collect();
            places.into_iter().for_each(|at| program[at + "/scope/sync/".len()] = b'0');
        });
        Peer::launch_program(host, CHANGED, &["--no-probe", "--no-dns", &alpha.address().to_string()])
    });
    for (host, other) in [(&alpha, &beta), (&alpha, &gamma), (&beta, &alpha)] {
        let version = env!("CARGO_PKG_VERSION");
        let name = other.namespaces().name();
        let wanted = format!("{} runs scope/{version} (host {name}), which is incompatible", other.address());
        wait_for(&wanted, || {
            let status = host.run(binary(), &["status", "--state-dir", STATE_DIR]);
            ensure(status.contains(&wanted), || status.clone())
        });
    }
}

#[test]
fn the_doctor_tells_a_rejected_bpf_program_from_a_missing_permission() {
    let lab = lab!();
    let host = lab.host("alpha");
    // Calls a helper that returns a number (5) instead of one that returns a socket (137). The verifier then fails with EACCES.
    install_changed(&host, |program| {
        let elf_header_of_bpf = b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0\x01\0\xf7\0";
        for object in Vec::from_iter(memmem::find_iter(program, elf_header_of_bpf)) {
            let call = memmem::find(&program[object..], &[0x85, 0, 0, 0, 137, 0, 0, 0]);
            call.into_iter().for_each(|call| program[object + call + 4] = 5);
        }
    });
    let cases: [(&[&str], &[&str]); 3] = [
        (&[CHANGED], &["the kernel's verifier rejected", "invalid mem access"]),
        (&["setpriv", "--bounding-set=-all", binary()], &["no permission", "run as root"]),
        (&["unshare", "--map-root-user", binary()], &["although scope has the capabilities", "user namespace"]),
    ];
    for (program, wanted) in cases {
        let mut doctor = host.namespaces().command(program[0]);
        let printed = output(doctor.args(&program[1..]).args(["doctor", "--no-dns", "--state-dir", STATE_DIR])).stdout;
        let printed = String::from_utf8_lossy(&printed);
        let line = printed.lines().find(|line| line.contains("FAIL  ebpf")).unwrap_or_default();
        assert!(wanted.iter().all(|words| line.contains(words)), "{program:?}: {printed}");
    }
}

fn install_changed(host: &Host, change: impl FnOnce(&mut [u8])) {
    let mut program = fs::read(binary()).expect("cargo has built scope");
    change(&mut program);
    fs::write(host.namespaces().path(CHANGED), program).expect("/run has room");
    host.run("chmod", &["+x", CHANGED]);
}
