//! A host with an nginx that a client saturates. Their packets pass a translated port and a bridge, as with Docker:
//!
//! ```text
//! wrk ── veth ── host: DNAT, bridge, peer ── veth ── nginx
//! ```
//!
//! Client and server share the first core, so their rate shows the CPU time of a request. The peer has the second core.

use std::fs;
use std::io::{Read as _, Write as _};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use node::probe::schedule::thread_cpu_time;
use rustix::thread::{CpuSet, sched_setaffinity};
use testkit::hosts::host::Host;
use testkit::peers::peer::{Peer, STATE_DIR};
use testkit::process::Process;
use testkit::wait::{ensure, wait_for};

const NETWORK: &str = "
    sysctl -qw net.ipv4.ip_forward=1
    ip link add bridge up type bridge
    ip address add 172.30.0.1/24 dev bridge
    for name in server client; do
        ip netns add $name
        ip link add $name up type veth peer name eth0 netns $name
        ip -n $name link set eth0 up
    done
    ip link set server master bridge
    ip -n server address add 172.30.0.2/24 dev eth0
    ip -n server route add default via 172.30.0.1
    ip address add 10.99.0.1/24 dev client
    ip -n client address add 10.99.0.2/24 dev eth0
    ip netns exec client sysctl -qw net.ipv4.ip_local_port_range='2000 65000'
    ip netns exec server sysctl -qw net.ipv4.tcp_max_tw_buckets=0
    iptables -t nat -A PREROUTING -p tcp -d 10.99.0.1 --dport 8080 -j DNAT --to 172.30.0.2:80";

pub(crate) const URL: &str = "http://10.99.0.1:8080/";

/// The title of each load, and its options for wrk.
pub(crate) type Load = (&'static str, &'static [&'static str]);
pub(crate) const LOADS: [Load; 2] = [("kept connections", &[]), ("new connections", &["-H", "Connection: close"])];

pub(crate) struct SaturatedHost {
    pub(crate) host: Host,
    _nginx: Process,
}

/// The result of a run.
#[derive(Clone, Copy)]
pub(crate) struct Run {
    /// The CPU time of client and server for one request.
    pub(crate) micros: f64,
    /// The same as a multiple of the time for one step of the reference load, so that the speed of the machine does not count.
    pub(crate) steps: f64,
}

impl SaturatedHost {
    /// `responses` are the directives of the server of nginx.
    pub(crate) fn start(host: Host, responses: &str) -> Self {
        host.run("sh", &["-ec", NETWORK]);
        let config = format!(
            "daemon off; master_process off; pid /run/nginx.pid; events {{}}
            http {{ access_log off; keepalive_requests 1000000000; server {{ listen 80; {responses} }} }}"
        );
        fs::write(host.namespaces().path("/run/nginx.conf"), config).expect("/run has room");
        let mut nginx = on_first_core(&host, "server", "nginx");
        nginx.args(["-e", "stderr", "-c", "/run/nginx.conf"]);
        let nginx = Process::spawn(nginx);
        wait_for("nginx", || {
            let listening = host.run("ss", &["-N", "server", "-Hltn"]);
            ensure(listening.contains(":80 "), || listening)
        });
        Self { host, _nginx: nginx }
    }

    pub(crate) fn launch(&self, program: &str, flags: &[&str]) -> Peer {
        let mut command = self.host.namespaces().command("taskset");
        command.args(["-c", "1", program, "launch", "--no-dns", "--no-docker", "--state-dir", STATE_DIR]).args(flags);
        let mut peer = Peer::start(&self.host, command);
        peer.wait_serving();
        peer
    }

    pub(crate) fn wrk(&self, (_, options): Load, duration: Duration) -> Command {
        let mut wrk = on_first_core(&self.host, "client", "wrk");
        wrk.args(["-t1", "-c16", "-d", &duration.as_secs().to_string()]).args(options).arg(URL);
        wrk
    }

    /// The speed of a shared machine varies by a third from second to second. So a reference load runs on the same core.
    pub(crate) fn run(&self, load: Load, duration: Duration) -> Run {
        let has_ended = AtomicBool::new(false);
        let (output, reference) = std::thread::scope(|scope| {
            let reference = scope.spawn(|| run_reference(&has_ended));
            let output = self.wrk(load, duration).output();
            has_ended.store(true, Ordering::Relaxed);
            (output.expect("wrk is installed"), reference.join().expect("the reference load works"))
        });
        let text = String::from_utf8_lossy(&output.stdout);
        let rate = text.lines().find_map(|line| line.strip_prefix("Requests/sec:")?.trim().parse::<f64>().ok());
        let rate = rate.filter(|_| !text.contains("Non-2xx")).unwrap_or_else(|| panic!("wrk has failed: {output:?}"));
        let micros = 1e6 * (1.0 - reference.share_of_core) / rate;
        Run { micros, steps: micros / reference.micros_per_step }
    }
}

fn on_first_core(host: &Host, netns: &str, program: &str) -> Command {
    let mut command = host.namespaces().command("nsenter");
    command.args([&format!("--net=/run/netns/{netns}"), "taskset", "-c", "0", program]);
    command
}

struct Reference {
    share_of_core: f64,
    micros_per_step: f64,
}

/// Sends bytes through a pipe. Like the server, it spends its time in the kernel, but the peer sees nothing of it.
fn run_reference(has_ended: &AtomicBool) -> Reference {
    let mut first_core = CpuSet::new();
    first_core.set(0);
    sched_setaffinity(None, &first_core).expect("the first core may be used");
    let (mut reader, mut writer) = std::io::pipe().expect("two descriptors");
    let mut bytes = [0; 200];
    let mut steps = 0.0;
    let start = Instant::now();
    while !has_ended.load(Ordering::Relaxed) {
        writer.write_all(&bytes).and_then(|()| reader.read_exact(&mut bytes)).expect("an open pipe");
        steps += 1.0;
    }
    let cpu_time = thread_cpu_time();
    Reference {
        share_of_core: cpu_time.div_duration_f64(start.elapsed()),
        micros_per_step: 1e6 * cpu_time.as_secs_f64() / steps,
    }
}
