//! Tests the hosted service with TLS, two hosts behind NAT, and an operator in a third network.
//!
//! ```text
//!   alpha, beta ── NAT ── service ── NAT ── laptop of the operator
//! ```

use std::process::Output;

use rustix::process::Signal;
use testkit::command::output;
use testkit::hosts::host::Host;
use testkit::hosts::lab::Lab;
use testkit::hosts::site::Site;
use testkit::peers::api::encoded;
use testkit::peers::browser;
use testkit::peers::closed_mesh::{OPERATOR_KEY, control};
use testkit::peers::peer::{self, Peer, binary};
use testkit::peers::service::{PORT, Service, Tenant, write_private};
use testkit::runtimes::dockerd::Dockerd;
use testkit::wait::{ensure, wait_for};
use testkit::{lab, logs};

/// The container `web` runs on alpha, and `client` on beta connects to it. Only alpha knows the operator's key. Only beta redacts.
struct World {
    tenant: Tenant,
    service: Service,
    peers: [Peer; 2],
    docker: [Dockerd; 2],
    hosts: [Host; 2],
    laptop: Host,
    _process: Peer,
    _machine: Host,
    _sites: [Site; 2],
}

impl World {
    #[track_caller]
    fn start(lab: &Lab) -> Self {
        let machine = lab.host("service");
        let service = Service::on(&machine).with_tls();
        let process = service.serve(&machine, &[]);
        let tenant = service.add_tenant("acme", &[]);
        let [mut factory, mut home] = ["factory", "home"].map(|name| Site::new(lab, name, PORT));
        let laptop = home.host("laptop");
        let operator = new_public_key(&laptop, "/run/keys");

        let hosts = ["alpha", "beta"].map(|name| factory.host(name));
        let docker = hosts.each_ref().map(Dockerd::start);
        docker[0].run_server("web", &["--publish=8080:80", "--stop-timeout=1"], 80);
        docker[1].run_client("client", &[], &hosts[0].address().to_string(), 8080);
        let peers = [
            service.launch(&hosts[0], &tenant.token, &["--operator", &operator]),
            service.launch(&hosts[1], &tenant.token, &["--service-redact", "env,args,labels"]),
        ];
        tenant.wait_hosts(&["alpha", "beta"]);
        tenant.api.wait_view("containers", |view| view.has_exactly(&["client", "web"], &[("client", "web")]));
        Self {
            tenant,
            service,
            peers,
            docker,
            hosts,
            laptop,
            _process: process,
            _machine: machine,
            _sites: [factory, home],
        }
    }

    /// Starts `scope open` on the laptop, and waits until it knows both containers.
    #[track_caller]
    fn open(&self) -> Peer {
        write_private(&self.laptop, "/run/service.token", &self.service.tenant(&["token", "acme", "--viewer"]));
        let flags = ["--no-browser", "--service-token-file", "/run/service.token"];
        let mut open = control(self.laptop.namespaces(), &["open"], &flags);
        open.args(self.service.trust(&self.laptop));
        let open = Peer::start(&self.laptop, open);
        wait_for("both containers in `scope ps`", || {
            let listed = text(&peer::run(&self.laptop, "ps", &[]));
            ensure(listed.contains("alpha/web") && listed.contains("beta/client"), || listed)
        });
        open
    }

    /// Runs a command with the operator key on the laptop.
    #[track_caller]
    fn control(&self, subcommand: &[&str], arguments: &[&str]) -> Output {
        output(&mut control(self.laptop.namespaces(), subcommand, arguments))
    }

    /// Whether `web` and `client` run.
    fn running(&self) -> [bool; 2] {
        [(0, "web"), (1, "client")]
            .map(|(host, name)| self.docker[host].engine().inspect(name)["State"]["Running"] == true)
    }
}

#[test]
fn an_invited_person_sees_hosts_behind_nat_and_no_controls() {
    let lab = lab!();
    let world = World::start(&lab);
    for host in &world.hosts {
        world.tenant.api.wait_metrics(host.namespaces().name());
        let sockets = host.run("ss", &["--all", "--numeric", "--tcp", "--processes"]);
        let of_scope = sockets.lines().filter(|line| line.contains("((\"scope"));
        let states: Vec<_> = of_scope.filter_map(|line| line.split(' ').next()).collect();
        assert_eq!(states, ["ESTAB"], "one connection, and no listener: {sockets}");
    }

    world.service.tenant(&["add", "empty"]);
    let links = ["acme", "empty"].map(|name| world.service.tenant(&["invite", name, "--role", "view"]));
    browser::run(browser::script("live-service.mjs").arg("invited").args(links).arg(logs::directory()));
}

#[test]
fn the_service_cannot_control_hosts_but_the_operator_can() {
    let lab = lab!();
    let mut world = World::start(&lab);
    check_that_the_service_refuses_controls(&world);

    let _open = world.open();
    let exec = world.control(&["exec"], &["alpha/web", "--", "sh", "-c", "hostname; exit 7"]);
    assert_eq!((exec.status.code(), text(&exec).as_str()), (Some(7), "web\n"));

    let without_key = world.control(&["container", "stop"], &["beta/client"]);
    assert!(!without_key.status.success() && text(&without_key).contains("--operator"), "{without_key:?}");

    let other_key = new_public_key(&world.laptop, "/run/other-keys");
    world.peers[1].process().signal(Signal::TERM);
    world.peers[1].process().wait_exit();
    world.peers[1] = world.service.launch(&world.hosts[1], &world.tenant.token, &["--operator", &other_key]);
    wait_for("a refusal of the operator's key", || {
        let refused = world.control(&["container", "stop"], &["beta/client"]);
        assert!(!refused.status.success(), "{refused:?}");
        ensure(text(&refused).contains("another operator key"), || text(&refused))
    });
    assert_eq!(world.running(), [true, true]);

    let stop = world.control(&["container", "stop"], &["alpha/web"]);
    assert_eq!(text(&stop), "Stopped alpha/web\n");
    assert!(!world.running()[0]);
    world.tenant.api.wait_view("containers?stopped=stopped", |view| view.has(&["web"]));
}

/// Sends each request that controls alpha to the service: with the invitation, and with the strongest token of the operator.
#[track_caller]
fn check_that_the_service_refuses_controls(world: &World) {
    let host = world.tenant.api.wait_member("alpha").id;
    let web = world.docker[0].engine().inspect("web");
    let id = web["Id"].as_str().expect("a container has an id");
    let pid = &web["State"]["Pid"];
    let container = format!("/api/hosts/{host}/containers/{id}");
    let reads = ["", "/logs", "/exec", "/attach"].map(|route| format!("{container}{route}"));
    let changes = ["start", "stop", "restart", "pause", "unpause", "kill", "remove"];
    let requests: Vec<_> = (reads.into_iter().map(|path| ("GET", path)))
        .chain(changes.map(|change| ("POST", format!("{container}/{change}"))))
        .chain([
            ("GET", format!("/api/hosts/{host}/shell")),
            ("POST", format!("/api/hosts/{host}/processes/{pid}/signal")),
        ])
        .collect();

    let login =
        world.laptop.run(binary(), &["login", "--key", OPERATOR_KEY, "--role", "host", "--token", "--host", "alpha"]);
    let operator = world.service.api("acme").with_token(Some(login));
    for (who, api) in [("the invitation", &world.tenant.api), ("the operator's token", &operator)] {
        for (method, path) in &requests {
            let response = api.send(method, path).expect("the service responds");
            assert!(matches!(response.status().as_u16(), 401 | 403), "{method} {path} with {who}: {response:?}");
        }
    }
    let (status, reason) = operator.get("/api/topology").expect("the service responds");
    assert!(matches!(status, 401 | 403) && reason.contains("invitation"), "{status}: {reason}");
    assert_eq!(world.running(), [true, true]);
}

#[test]
fn a_host_that_redacts_sends_no_environment_arguments_or_labels() {
    let lab = lab!();
    let world = World::start(&lab);
    let api = &world.tenant.api;
    for (docker, (name, mark)) in world.docker.iter().zip([("job-a", "shown"), ("job-b", "hidden")]) {
        let options = [&format!("--env=ENV_{mark}=1"), &format!("--label=label-{mark}=1")];
        docker.run(name, &options.map(String::as_str), &["sh", "-c", "sleep 9999; true", &format!("argument-{mark}")]);
    }
    let containers = api.wait_view("containers", |view| view.has(&["job-a", "job-b"]));
    let processes = api.wait_view("processes?unconnected=show", |view| {
        let shells = view.nodes.values().filter(|node| node["label"] == "sh").count();
        ensure(shells == 2, || format!("{shells} shells"))
    });

    let read = |path: String| api.json(&path).expect("the service responds").to_string();
    let details = [("containers", &containers), ("processes", &processes)].into_iter().flat_map(|(topology, view)| {
        let nodes =
            view.nodes.iter().filter(|(_, node)| ["job-a", "job-b", "sh"].iter().any(|name| node["label"] == *name));
        nodes.map(move |(id, _)| format!("/api/topology/{topology}/{}", encoded(id)))
    });
    for (what, response) in
        [("the report", read("/api/report".to_owned())), ("the details", details.map(read).collect())]
    {
        for kind in ["ENV_", "label-", "argument-"] {
            let found = ["shown", "hidden"].map(|mark| response.contains(&format!("{kind}{mark}")));
            assert_eq!(found, [true, false], "{kind} of alpha and of beta in {what}");
        }
    }
}

/// Creates an operator key in `directory`, and returns its public half.
#[track_caller]
fn new_public_key(machine: &Host, directory: &str) -> String {
    machine.run(binary(), &["secret", "new", directory]);
    machine.run(binary(), &["secret", "public", &format!("{directory}/operator.key")])
}

/// All that a command has printed.
fn text(output: &Output) -> String {
    (String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr)).into_owned()
}
