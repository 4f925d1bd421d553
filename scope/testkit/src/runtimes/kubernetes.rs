//! A real Kubernetes cluster on test hosts. Its programs are in `$KUBE_BIN`.
//!
//! ```text
//!   alpha: etcd, API server, controller manager, scheduler, kubelet, kube-proxy, pods in 10.88.1.0/24
//!   beta:  kubelet, kube-proxy, pods in 10.88.2.0/24
//! ```

use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use super::containerd::Containerd;
use super::image::add_program;
use crate::command::{output, succeed};
use crate::hosts::host::{Host, Namespaces};
use crate::hosts::lab::Lab;
use crate::logs::Log;
use crate::peers::service::write_private;
use crate::process::Process;
use crate::servers::tls::CertificateAuthority;
use crate::wait::{ensure, wait_for};

/// The credentials of an administrator, on each host that has [joined](ControlPlane::admit).
pub const KUBECONFIG: &str = "/run/admin.conf";

/// The credentials of the user `guest`, who has no role at first.
pub const GUEST_KUBECONFIG: &str = "/run/guest.conf";

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/scripts");

/// The address of the API server for pods.
const API_SERVICE: Ipv4Addr = Ipv4Addr::new(10, 89, 0, 1);

/// etcd and an API server. Without controllers, objects stay as they are created.
pub struct ControlPlane {
    host: Namespaces,
    authority: CertificateAuthority,
    /// `None` while it is stopped.
    api_server: Option<Daemon>,
    _etcd: Daemon,
}

/// A cluster with two nodes and a DNS server. The fields are dropped in this order.
pub struct Kubernetes {
    pub control_plane: ControlPlane,
    kubelets: Vec<Daemon>,
    _others: Vec<Daemon>,
    runtimes: [Containerd; 2],
    pub nodes: [Host; 2],
}

struct Daemon {
    _process: Process,
    _log: Log,
}

impl ControlPlane {
    #[track_caller]
    pub fn start(host: &Host) -> Self {
        let authority = CertificateAuthority::new();
        let ui::Tls { certificate, key } = authority.issue_for_all(&[host.address(), API_SERVICE]);
        let tokens = "admin,admin,1,system:masters\nguest,guest,2\n".to_owned();
        for (path, text) in [("/run/api.crt", certificate), ("/run/api.key", key), ("/run/tokens.csv", tokens)] {
            write_private(host, path, &text);
        }
        let etcd = Daemon::start(host.namespaces(), "etcd --data-dir=/run/etcd");
        let mut plane = Self { host: host.namespaces().clone(), authority, api_server: None, _etcd: etcd };
        plane.admit(host);
        plane.serve();
        plane
    }

    /// Gives a host [`KUBECONFIG`] and [`GUEST_KUBECONFIG`].
    pub fn admit(&self, host: &Host) {
        write_private(host, "/run/ca.crt", &self.authority.pem());
        for (path, token) in [(KUBECONFIG, "admin"), (GUEST_KUBECONFIG, "guest")] {
            let cluster = json!({ "server": format!("https://{}:6443", self.host.address()), "certificate-authority": "/run/ca.crt" });
            let config = json!({
                "apiVersion": "v1", "kind": "Config", "current-context": "test",
                "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "test" } }],
                "clusters": [{ "name": "test", "cluster": cluster }],
                "users": [{ "name": "test", "user": { "token": token } }],
            });
            write_private(host, path, &config.to_string());
        }
    }

    /// Starts the API server, and waits until it is ready.
    #[track_caller]
    pub fn serve(&mut self) {
        let command = format!(
            "kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address={} --service-cluster-ip-range=10.89.0.0/20 \
             --tls-cert-file=/run/api.crt --tls-private-key-file=/run/api.key --token-auth-file=/run/tokens.csv \
             --authorization-mode=RBAC --kubelet-preferred-address-types=InternalIP --service-account-issuer=test \
             --service-account-key-file=/run/api.crt --service-account-signing-key-file=/run/api.key",
            self.host.address()
        );
        self.api_server = Some(Daemon::start(&self.host, &command));
        self.wait("get --raw /readyz");
    }

    /// Kills the API server with SIGKILL.
    pub fn kill(&mut self) {
        drop(self.api_server.take().expect("the API server runs"));
    }

    /// The command `kubectl` or `helm`, as an administrator. Spaces separate the arguments.
    pub fn command(&self, line: &str) -> Command {
        let mut command = command(&self.host, line);
        command.env("KUBECONFIG", KUBECONFIG).env("HOME", "/run/tmp");
        command
    }

    #[track_caller]
    pub fn kubectl(&self, arguments: &str) -> String {
        succeed(&mut self.command(&format!("kubectl {arguments}")))
    }

    /// Repeats `kubectl` until it succeeds.
    #[track_caller]
    pub fn wait(&self, arguments: &str) {
        wait_for(arguments, || {
            let output = output(&mut self.command(&format!("kubectl {arguments}")));
            ensure(output.status.success(), || String::from_utf8_lossy(&output.stderr).into_owned())
        });
    }

    /// Creates or changes objects.
    #[track_caller]
    pub fn apply(&self, objects: &[Value]) {
        let list = json!({ "apiVersion": "v1", "kind": "List", "items": objects });
        fs::write(self.host.path("/run/objects.json"), list.to_string()).expect("a host's own /run is writable");
        self.kubectl("apply --server-side --force-conflicts --validate=false --filename /run/objects.json");
    }
}

impl Kubernetes {
    /// `proxy_mode` is `iptables` or `nftables`. The nodes have the image of the other tests.
    #[track_caller]
    pub fn start(lab: &Lab, proxy_mode: &str) -> Self {
        let nodes = ["alpha", "beta"].map(|name| lab.host(name));
        let control_plane = ControlPlane::start(&nodes[0]);
        let common = format!("--kubeconfig={KUBECONFIG} --leader-elect=false --secure-port=0");
        let manager = format!(
            "kube-controller-manager {common} --root-ca-file=/run/ca.crt --flex-volume-plugin-dir=/run/volume-plugins"
        );
        let mut others = Vec::from(
            [manager, format!("kube-scheduler {common}")].map(|line| Daemon::start(nodes[0].namespaces(), &line)),
        );
        let runtimes = [0, 1].map(|index| {
            let node = &nodes[index];
            let other = &nodes[1 - index];
            let [own_pods, other_pods] = [index + 1, 2 - index].map(|number| format!("10.88.{number}.0/24"));
            control_plane.admit(node);
            node.run("bash", &[&format!("{SCRIPTS}/kubernetes-node.sh")]);
            node.run("ip", &["route", "add", &other_pods, "via", &other.address().to_string()]);
            let proxy = format!(
                "kube-proxy --kubeconfig={KUBECONFIG} --proxy-mode={proxy_mode} --cluster-cidr=10.88.0.0/16 --conntrack-max-per-core=0 --oom-score-adj=0"
            );
            others.push(Daemon::start(node.namespaces(), &proxy));
            Containerd::with_subnet(node, &own_pods)
        });
        runtimes[0].import("coredns:1", &["coredns", "-conf", "/settings/Corefile"], |root| {
            add_program(root, &program("coredns"));
        });
        let cluster =
            Self { control_plane, kubelets: nodes.iter().map(kubelet).collect(), _others: others, runtimes, nodes };
        cluster.control_plane.kubectl(&format!("apply --filename {SCRIPTS}/kubernetes-dns.yaml"));
        cluster.control_plane.wait("wait --for condition=Ready node/alpha node/beta");
        cluster.control_plane.wait("wait --for condition=Available --namespace kube-system deployment/dns");
        cluster
    }

    /// Gives both nodes an image that runs a program.
    pub fn import(&self, image: &str, program: &Path) {
        let name = program.file_name().expect("a file").to_string_lossy();
        self.runtimes.iter().for_each(|runtime| runtime.import(image, &[&name], |root| add_program(root, program)));
    }

    /// Kills the kubelet of `beta`. Its pods keep running.
    pub fn kill_kubelet(&mut self) {
        self.kubelets.truncate(1);
    }
}

fn kubelet(node: &Host) -> Daemon {
    let settings = json!({
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
        "authentication": { "anonymous": { "enabled": true }, "webhook": { "enabled": false } },
        "authorization": { "mode": "AlwaysAllow" },
        "clusterDNS": ["10.89.0.10"], "clusterDomain": "cluster.local",
        // A kubelet with its own cgroups would remove those of the other node.
        "cgroupRoot": format!("/{}", node.namespaces().cgroup()), "cgroupsPerQOS": false, "enforceNodeAllocatable": [],
        "failCgroupV1": false, "failSwapOn": false, "oomScoreAdj": 0, "volumePluginDir": "/run/volume-plugins",
        // No registry could bring an image back.
        "imageGCHighThresholdPercent": 100, "evictionHard": { "nodefs.available": "0%" },
        "volumeStatsAggPeriod": "5s",
    });
    write_private(node, "/run/kubelet.json", &settings.to_string());
    Daemon::start(
        node.namespaces(),
        &format!("kubelet --config=/run/kubelet.json --kubeconfig={KUBECONFIG} --node-ip={}", node.address()),
    )
}

impl Daemon {
    fn start(host: &Namespaces, line: &str) -> Self {
        let log = Log::create(&format!("{}-{}", line.split(' ').next().unwrap_or_default(), host.name()));
        let mut command = command(host, line);
        command.stdout(log.writer()).stderr(log.writer());
        Self { _process: Process::spawn(command), _log: log }
    }
}

fn command(host: &Namespaces, line: &str) -> Command {
    let mut words = line.split_whitespace();
    let mut command = host.command(&program(words.next().unwrap_or_default()).to_string_lossy());
    command.args(words);
    command
}

fn program(name: &str) -> PathBuf {
    Path::new(&std::env::var_os("KUBE_BIN").expect("`make test-kubernetes` sets KUBE_BIN")).join(name)
}
