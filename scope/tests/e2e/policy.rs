//! Applies the results of `scope policy` to a real stack, and repeats all its connections.
//!
//! Debian 12 has no Compose that knows `!reset` and `!override`. So the test starts the containers itself, with the labels of Compose.

use std::fs;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::time::Duration;

use testkit::command::output;
use testkit::hosts::host::Host;
use testkit::hosts::lab::OUTSIDE;
use testkit::hosts::sockets::Awaited;
use testkit::lab;
use testkit::peers::peer::Peer;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::{IMAGE, traffic};
use testkit::wait::ensure;

use crate::queries::{INCOMPLETE, ask, wait_line};

/// The options of `docker network create`. `lan` is the network of the lab.
const NETWORKS: [&str; 5] = [
    "--subnet=10.84.0.0/24 --opt=com.docker.network.bridge.name=br-mail mail_default",
    "--internal mail_inner",
    "mail_spare",
    "proxy",
    "--driver=macvlan --opt=parent=eth0 --subnet=10.77.0.0/16 --ip-range=10.77.9.0/24 lan",
];

/// Name, networks with the options of `docker network connect`, published ports, and further options. Each listens on port 80.
const SERVICES: [(&str, &[&str], &[&str], &str); 7] = [
    ("web", &["mail_default", "mail_inner", "mail_spare"], &["8080:80", "8081:81"], ""),
    ("db", &["mail_default", "--alias=redis mail_inner"], &[], ""),
    ("resolver", &["mail_spare", "--ip=10.84.0.254 mail_default"], &[], ""),
    ("api", &["mail_default", "proxy"], &["8082:80"], "--label=traefik.docker.network=proxy"),
    ("admin", &["mail_default"], &["8083:80"], ""),
    ("blocker", &["mail_inner", "--ip=10.77.9.53 lan"], &[], ""),
    ("job", &["mail_default"], &["80:80"], ""),
];

/// The client, the address and port that it connects to, and its text in a policy. The client `lan` is another machine.
const CONNECTIONS: [(&str, &str, u16, &str); 9] = [
    ("lan", "10.77.0.2", 8080, "10.77.0.1 -> mail/web 80"),
    ("lan", "10.77.9.53", 80, "10.77.0.1 -> mail/blocker 80"),
    ("host", "127.0.0.1", 8083, "Only this host has used"),
    ("web", "redis", 80, "mail/web -> mail/db 80"),
    ("job", "10.84.0.254", 80, "mail/job -> mail/resolver 80"),
    ("job", "api", 80, "mail/job -> mail/api 80"),
    ("job", "10.77.0.2", 8082, "mail/job -> mail/api 80"),
    ("job", "10.77.0.1", 9000, "mail/job -> 10.77.0.1 9000"),
    ("blocker", "db", 80, "mail/blocker -> mail/db 80"),
];

/// The expected policy without its comments. `db` stays in both its networks, because its client `web` is in both.
const SUGGESTIONS: &str = r#"services:
  admin:
    ports: !override ["127.0.0.1:8083:80/tcp"]
  job:
    ports: !override []
    expose: ["80/tcp"]
  resolver:
    networks:
      spare: !reset null
  web:
    networks:
      spare: !reset null
    ports: !override ["8080:80/tcp"]
    expose: ["81/tcp"]
"#;

#[test]
fn all_connections_of_a_stack_work_after_its_policies_are_applied() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let _nas = TcpListener::bind((OUTSIDE, 9000)).expect("the lab has the address");
    for network in NETWORKS {
        run(&docker, &format!("network create {network}"));
    }
    let stack = Stack { host: &host, docker: &docker };
    stack.start("");
    let peer = Peer::launch(&host, &[]);
    peer.api().wait_source("ebpf", &["ok"]);
    peer.api().wait_view("containers", |view| view.has(&SERVICES.map(|(name, ..)| name)));

    assert!(stack.connects("job", "127.0.0.1", 80), "this connection does not use the published port");
    stack.connect_all();
    for (client, .., text) in CONNECTIONS {
        // The firewall does not filter the host.
        wait_line(&host, "policy", &["--format", if client == "host" { "compose" } else { "nftables" }], &[text]);
    }
    wait_line(&host, "ports", &[], &["alpha/mail/blocker", "80/tcp", "other machines", "10.77.0.1"]);
    peer.api().wait_view("containers", |view| {
        ensure(view.edges().iter().any(|edge| *edge == ("job", "Unknown hosts")), || format!("{:?}", view.edges()))
    });
    stack.check_firewall();

    let policy = ask(&host, "policy", &["--project", "mail"]);
    assert!(policy.code == INCOMPLETE && policy.notes.contains("the history begins only at"), "{policy:?}");
    let settings = policy.rows.lines().filter(|line| !line.trim().starts_with(['#', '-']));
    let settings: String = settings.map(|line| format!("{line}\n")).collect();
    assert_eq!(settings, SUGGESTIONS, "{}", policy.rows);
    SERVICES.iter().for_each(|(name, ..)| docker.engine().remove(name));
    stack.start(&settings);
    stack.connect_all();
    assert!(
        !stack.connects("lan", "10.77.0.2", 8083) && !stack.connects("lan", "10.77.0.2", 80),
        "the policy removes nothing"
    );
}

struct Stack<'a> {
    host: &'a Host,
    docker: &'a Dockerd,
}

impl Stack<'_> {
    /// Starts the services, with the changes of an override file.
    fn start(&self, policy: &str) {
        for (name, networks, ports, options) in SERVICES {
            let after_name = policy.lines().skip_while(|line| *line != format!("  {name}:")).skip(1);
            let changes: Vec<&str> = after_name.take_while(|line| line.starts_with("    ")).map(str::trim).collect();
            let is_left = |network: &str| changes.contains(&&*format!("{}: !reset null", network.replace("mail_", "")));
            let new_ports = changes.iter().find_map(|line| line.strip_prefix("ports: !override "));
            let ports = new_ports.map_or_else(|| ports.to_vec(), |list| serde_json::from_str(list).expect("a list"));
            let ports: String = ports.iter().map(|port| format!(" --publish={port}")).collect();
            let labels = format!("--label=com.docker.compose.project=mail --label=com.docker.compose.service={name}");
            run(self.docker, &format!("create --name={name} {labels} {options} {ports} {IMAGE} traffic serve 80"));
            run(self.docker, &format!("network disconnect bridge {name}"));
            for network in networks.iter().filter(|network| !is_left(network.rsplit(' ').next().expect("a name"))) {
                run(self.docker, &format!("network connect --alias={name} {network} {name}"));
            }
            self.docker.engine().start(name);
            self.docker.wait_socket(name, Awaited::Listener(80));
        }
    }

    #[track_caller]
    fn connect_all(&self) {
        for (client, server, port, _) in CONNECTIONS {
            assert!(self.connects(client, server, port), "{client} does not reach {server}:{port}");
        }
    }

    fn connects(&self, client: &str, server: &str, port: u16) -> bool {
        let address = format!("{server}:{port}");
        match client {
            "lan" => {
                let address: SocketAddr = address.parse().expect("an address");
                TcpStream::connect_timeout(&address, Duration::from_secs(10)).is_ok()
            }
            "host" => self.succeeds(&traffic().to_string_lossy(), &format!("check {address}")),
            _ => self.succeeds("docker", &format!("exec {client} nc -w 5 {server} {port} -e true")),
        }
    }

    fn succeeds(&self, program: &str, arguments: &str) -> bool {
        output(self.host.namespaces().command(program).args(arguments.split(' '))).status.success()
    }

    /// Only enforced rules block a connection that was not seen. The second file replaces the first one.
    fn check_firewall(&self) {
        let modes: [&[&str]; 2] = [&[], &["--enforce"]];
        let files = modes.map(|flags| ask(self.host, "policy", &[&["--format", "nftables"], flags].concat()).rows);
        for (rules, is_enforced) in files.iter().zip([false, true]) {
            fs::write(self.host.namespaces().path("/run/policy.nft"), rules).expect("a host's own /run is writable");
            self.host.run("nft", &["-f", "/run/policy.nft"]);
            self.connect_all();
            assert!(self.succeeds("docker", "exec admin busybox ping -c 1 -W 10 10.77.0.1"), "ICMP is blocked");
            let unseen = || self.host.run("nft", &["list", "chain", "inet", "scope_policy", "unseen"]);
            assert!(unseen().contains("packets 0 "), "{}", unseen());
            assert_eq!(self.connects("admin", "10.77.0.1", 9000), !is_enforced, "{rules}");
            assert!(!unseen().contains("counter packets 0 "), "{}", unseen());
        }
        self.host.run("nft", &["delete", "table", "inet", "scope_policy"]);
    }
}

#[track_caller]
fn run(docker: &Dockerd, arguments: &str) {
    docker.docker(&arguments.split_whitespace().collect::<Vec<_>>());
}
