//! Runs the eBPF programs on the kernels of Debian, from the oldest to the newest. Each version has another verifier, and other
//! layouts of its structs. The Makefile has the same suites. The tests in `all` and `arm64` are part of `make test-all`.

use testkit::hosts::vm::{VM_BOUND, Vm};
use testkit::lab;
use testkit::wait::{ensure, wait_for};

const DOCTOR: &str = "scope doctor --no-dns";

#[test]
fn debian_11() {
    let _lab = lab!();
    let vm = Vm::with_kernel("bullseye");
    // The root of a user namespace cannot raise its limits, like the root of a container.
    let limited = vm.try_run(&format!("unshare -r {DOCTOR}")).expect_err("eBPF fails");
    assert!(limited.contains("--ulimit memlock=-1"), "{limited}");
    check(&vm);
}

#[test]
fn the_newest_backport() {
    let _lab = lab!();
    check(&Vm::with_kernel("trixie-backports"));
}

mod all {
    use super::*;

    #[test]
    fn debian_12() {
        let _lab = lab!();
        check(&Vm::with_kernel("bookworm"));
    }

    #[test]
    fn debian_13() {
        let _lab = lab!();
        check(&Vm::with_kernel("trixie"));
    }
}

mod arm64 {
    use super::*;

    #[test]
    fn debian_13() {
        let _lab = lab!();
        let vm = Vm::with_arm64_kernel("trixie");
        assert_eq!(vm.run("uname -m"), "aarch64");
        check_connections(&vm);
    }
}

fn check(vm: &Vm) {
    check_connections(vm);
    check_lockdown(vm);
}

/// The peer cannot read the mode here, as in a container.
fn check_lockdown(vm: &Vm) {
    vm.run("scope stop && mount -t securityfs none /tmp && echo confidentiality >/tmp/lockdown && umount /tmp");
    let locked = vm.try_run(DOCTOR).expect_err("eBPF fails");
    assert!(locked.contains("lockdown mode"), "{locked}");
}

fn check_connections(vm: &Vm) {
    vm.run("for name in server early client; do ln -s traffic /bin/$name; done; server serve 80 &");
    let wait_socket = |state| wait_for(state, VM_BOUND, || vm.try_run(&format!("netstat -atn | grep {state}")));
    wait_socket("LISTEN");
    // The tracer does not see this connection begin. The second eBPF program finds its process.
    vm.run("early once 127.0.0.1:80 100000 &");
    wait_socket("ESTABLISHED");
    vm.run("scope launch --no-dns --no-conntrack >/dev/console 2>&1 &");
    vm.wait_sources(&["ebpf", "requests"]);
    vm.run("traffic checks 127.0.0.1:81 1 &");
    vm.check_count("processes", ("client", "server"), 100, "client burst 127.0.0.1:80 100 &");
    let edges = [("client", "server"), ("early", "server")];
    wait_for("both edges", VM_BOUND, || {
        vm.view("processes?unconnected=hide")?.has_exactly(&["client", "early", "server"], &edges)
    });
    vm.run("traffic answer 82 & traffic hold 1 127.0.0.1:82 &");
    vm.wait_requests("processes");
    wait_for("refused connections", VM_BOUND, || {
        let problems = vm.json("/api/problems")?.to_string();
        ensure(problems.contains("127.0.0.1:81: refused"), || problems.clone())
    });
    // The source `connections` is degraded, because this machine lacks the module inet_diag.
    vm.wait_sources(&["ebpf", "process", "host"]);
}
