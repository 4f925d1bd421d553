//! Runs the eBPF programs on the kernels of Debian, from the oldest to the newest. Each version has another verifier, and other
//! layouts of its structs. The Makefile has the same suites. These tests are part of `make test-all`.

use testkit::hosts::vm::Vm;
use testkit::wait::{ensure, wait_for};
use testkit::{lab, logs};

const DOCTOR: &str = "scope doctor --no-dns";

#[test]
fn debian_11() {
    let _lab = lab!();
    let vm = Vm::with_kernel("bullseye");
    // The root of a user namespace cannot raise its limits, like the root of a container.
    check_doctor(&vm, &format!("unshare -r {DOCTOR}"), &["--ulimit memlock=-1"]);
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

    /// Each [`Vm::json`] leaves an orphan behind.
    #[test]
    fn commands_work_while_orphans_end() {
        let _lab = lab!();
        let vm = Vm::with_kernel("trixie");
        vm.run("while true; do (true &); done &");
        for _ in 0..300 {
            assert_eq!(vm.run("printf word"), "word");
        }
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

mod without_btf {
    use super::*;

    /// The detector compares requests with earlier ones.
    const REQUESTS_FOR_A_PAST: u64 = 400;

    /// A CGI script that responds with the status in a file.
    const SCRIPT: &str = r#"#!/bin/sh\nread status </www/status\nprintf "HTTP/1.1 $status\\r\\n\\r\\n"\n"#;

    /// Runs commands in a new network namespace and in their own cgroup, as in a container.
    fn run_isolated(vm: &Vm, name: &str, commands: &str) {
        let cgroup = format!("/sys/fs/cgroup/{name}");
        let unshare = format!("unshare -n sh -c 'ip link set lo up; {commands}'");
        vm.run(&format!("mkdir {cgroup} && echo $$ >{cgroup}/cgroup.procs && ({unshare} &)"));
    }

    #[test]
    fn requests_are_counted_and_their_errors_are_a_problem() {
        let _lab = lab!();
        let vm = Vm::with_kernel("trixie-without-btf");
        let missing = ["without CONFIG_DEBUG_INFO_BTF", "refused connections are not seen", "counted, but HTTP/2"];
        check_doctor(&vm, DOCTOR, &missing);

        // This connection is older than the eBPF programs.
        vm.run("ln -s traffic /bin/healthy && ln -s traffic /bin/client");
        run_isolated(&vm, "healthy", "healthy answer 80 & client hold 1 127.0.0.1:80");
        vm.run("scope launch --no-dns --no-conntrack >/dev/console 2>&1 &");
        vm.wait_requests("processes");

        // The second server has the same address and port.
        vm.run(&format!(
            "mkdir -p /www/cgi-bin && cd /www && printf '{SCRIPT}' >cgi-bin/order && chmod +x cgi-bin/order"
        ));
        vm.run("echo 200 OK >/www/status");
        let customer =
            "while sleep 0.1; do wget -qO- http://127.0.0.1/cgi-bin/order; echo >>/www/sent; done 2>/dev/null";
        run_isolated(&vm, "shop", &format!("httpd -h /www; {customer}"));
        wait_for("the usual requests", || vm.try_run(&format!("[ $(wc -l </www/sent) -ge {REQUESTS_FOR_A_PAST} ]")));
        vm.run("echo 500 Broken >/www/status");
        let problems = wait_for("the errors", || {
            let problems = vm.try_run("scope problems; true")?;
            ensure(problems.contains("httpd fails"), || problems.clone()).map(|()| problems)
        });
        logs::note(&problems);
        assert!(problems.contains("status 500") && !problems.contains("replicas"), "{problems}");
        assert_eq!(problems.matches("reference:").count(), 1, "{problems}");
    }
}

fn check(vm: &Vm) {
    check_connections(vm);
    vm.run("scope stop");
    check_basic_programs(vm);
    check_lockdown(vm);
}

/// Checks that a command with [`DOCTOR`] fails, and prints all texts of `wanted`.
fn check_doctor(vm: &Vm, command: &str, wanted: &[&str]) {
    let report = vm.try_run(command).expect_err("a check fails");
    assert!(wanted.iter().all(|text| report.contains(text)), "{wanted:?}: {report}");
}

/// The verifier accepts the programs that need no BTF.
fn check_basic_programs(vm: &Vm) {
    let hidden = format!("unshare -m sh -c 'mount -t tmpfs none /sys/kernel/btf && {DOCTOR}'");
    check_doctor(vm, &hidden, &["requests are counted"]);
}

/// The peer cannot read the mode here, as in a container.
fn check_lockdown(vm: &Vm) {
    vm.run("mount -t securityfs none /tmp && echo confidentiality >/tmp/lockdown && umount /tmp");
    check_doctor(vm, DOCTOR, &["lockdown mode"]);
}

fn check_connections(vm: &Vm) {
    vm.run("for name in server early client; do ln -s traffic /bin/$name; done; server serve 80 &");
    let wait_socket = |state| wait_for(state, || vm.try_run(&format!("netstat -atn | grep {state}")));
    wait_socket("LISTEN");
    // The tracer does not see this connection begin. The second eBPF program finds its process.
    vm.run("early once 127.0.0.1:80 100000 &");
    wait_socket("ESTABLISHED");
    vm.run("scope launch --no-dns --no-conntrack >/dev/console 2>&1 &");
    vm.wait_sources(&["ebpf", "requests"]);
    vm.run("traffic checks 127.0.0.1:81 1 &");
    vm.check_count("processes", ("client", "server"), 100, "client burst 127.0.0.1:80 100 &");
    let edges = [("client", "server"), ("early", "server")];
    wait_for("both edges", || {
        vm.view("processes?unconnected=hide")?.has_exactly(&["client", "early", "server"], &edges)
    });
    vm.run("traffic answer 82 & traffic hold 1 127.0.0.1:82 &");
    vm.wait_requests("processes");
    wait_for("refused connections", || {
        let problems = vm.json("/api/problems")?.to_string();
        ensure(problems.contains("127.0.0.1:81: connection refused"), || problems.clone())
    });
    check_lookups(vm);
    // The source `connections` is degraded, because this machine lacks the module inet_diag.
    vm.wait_sources(&["ebpf", "process", "host"]);
}

/// The programs of the source `names` see a query that gets no response.
fn check_lookups(vm: &Vm) {
    wait_for("the programs for DNS", || vm.try_run("scope status | grep 'names.*eBPF'"));
    vm.run("while sleep 1; do nslookup -type=a gone.test 127.0.0.1; done >/dev/null 2>&1 &");
    wait_for("a failed look-up", || {
        let problems = vm.json("/api/problems")?.to_string();
        ensure(problems.contains("gone.test"), || problems.clone())
    });
}
