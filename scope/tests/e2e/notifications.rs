//! Peers and the hosted service send notifications and heartbeats.

use rustix::process::Signal;
use serde_json::Value;
use testkit::command::{output, succeed};
use testkit::hosts::lab::OUTSIDE;
use testkit::lab;
use testkit::logs::Log;
use testkit::peers::browser::{self, picture};
use testkit::peers::closed_mesh::{self, OPERATOR_KEY};
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{self, Peer, STATE_DIR};
use testkit::peers::service::write_private;
use testkit::peers::service_machines::{METRICS_PORT, ServiceMachines};
use testkit::process::Process;
use testkit::runtimes::dockerd::Dockerd;
use testkit::servers::tls::CertificateAuthority;
use testkit::servers::webhook;
use testkit::wait::{WAIT_MAX, ensure, holds_for, wait_for};
use topology::Timing;

const SECRET: &str = "topic-of-anna";

#[test]
fn an_outage_causes_one_notification_and_one_recovery_although_the_sender_is_killed() {
    peer::at_double_speed();
    let lab = lab!();
    let (url, messages) = webhook::start((OUTSIDE, 0), SECRET);
    let flags = ["--notify", &url, "--notify-warnings"];
    let mut mesh = Mesh::launch(&lab, &["alpha", "beta"], &flags);
    let host = lab.host("gamma");
    let docker = Dockerd::start(&host);
    docker.run("db", &[], &["sleep", "100000"]);
    wait_sender(&mesh.peers);
    // A working sender keeps its role, so the host with the container is not killed.
    let last = Peer::launch(&host, &[&flags[..], &[&mesh.peers[0].api().address().to_string()]].concat());
    wait_for("a standby", || ensure(mode(&last).ends_with("standby"), || mode(&last)));
    let next = |subject: &str| loop {
        let message = messages.recv_timeout(WAIT_MAX).expect("a message");
        // The lost hosts are warnings too.
        if message["problem"]["subject"] == subject {
            break message;
        }
    };

    let mut sample = host.namespaces().command(&peer::program());
    assert!(sample.args(["notify", "test", "--state-dir", STATE_DIR]).status().expect("it starts").success());
    assert_eq!(next("scope/test")["status"], "firing");
    let report = last.api().get("/api/report").expect("a response").1;
    assert!(report.contains("--notify ***") && !report.contains(SECRET) && !last.output().contains(SECRET));

    let sender = wait_sender(&mesh.peers);
    mesh.peers.remove(sender).process().signal(Signal::KILL);
    docker.docker(&["pause", "db"]);
    let beginning = next("gamma/db");
    assert_eq!((&beginning["status"], &beginning["problem"]["kind"]), (&"firing".into(), &"paused".into()));
    assert!(beginning["link"].is_string());

    docker.docker(&["unpause", "db"]);
    let end = next("gamma/db");
    assert_eq!((&end["status"], &end["problem"]["id"]), (&"resolved".into(), &beginning["problem"]["id"]));
    let listed = String::from_utf8(peer::run(&host, "problems", &["--since", "1d"]).stdout).expect("a text");
    assert!(listed.contains("gamma/db is paused, ended "), "{listed}");
    assert!(messages.try_iter().all(|message| message["problem"]["subject"] != "gamma/db"));
}

#[test]
fn the_link_follows_a_new_address_of_the_host() {
    let lab = lab!();
    let host = lab.host("alpha");
    let (url, messages) = webhook::start((OUTSIDE, 0), SECRET);
    let peer = Peer::launch(&host, &["--notify", &url]);
    wait_sender(std::slice::from_ref(&peer));

    host.run("ip", &["address", "add", "10.99.0.7/32", "dev", "eth0"]);
    host.run("ip", &["route", "replace", "default", "dev", "eth0", "src", "10.99.0.7"]);
    wait_for("a link to the new address", || {
        succeed(host.namespaces().command(&peer::program()).args(["notify", "test", "--state-dir", STATE_DIR]));
        let link = messages.recv_timeout(WAIT_MAX).expect("a message")["link"].to_string();
        ensure(link.contains("//10.99.0.7:"), || link)
    });
}

#[test]
fn a_service_notifies_once_while_nobody_looks_although_its_process_is_killed() {
    peer::at_double_speed();
    let lab = lab!();
    let mut cluster = ServiceMachines::start(&lab);
    let (url, messages) = webhook::start((OUTSIDE, 0), SECRET);
    let acme = cluster.customers[0].tenant.clone();
    let host = lab.host("gamma");
    let docker = Dockerd::start(&host);
    docker.run("db", &[], &["sleep", "100000"]);
    let _peer = cluster.service.launch(&host, &acme.token, &["--no-ebpf"]);
    acme.wait_hosts(&["acme", "gamma"]);
    let owner = wait_for("the owner", || cluster.owner(&acme.api));
    for name in ["acme", "globex"] {
        cluster.service.tenant(&["notify", "add", name, &url, "--warnings"]);
    }
    // The machine can have problems of its own, such as a full disk.
    let next = || loop {
        let message = messages.recv_timeout(WAIT_MAX).expect("a message");
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let problem = &message["problem"];
        let link = text(&message["link"]);
        if problem["kind"] == "paused" || problem["kind"] == "host-lost" {
            let tenant = link.split('/').nth_back(2).unwrap_or_default();
            break format!(
                "{tenant}: {} {} {}",
                text(&message["status"]),
                text(&problem["severity"]),
                text(&problem["summary"])
            );
        }
    };
    docker.docker(&["pause", "db"]);
    let beginning = next();
    assert!(beginning.starts_with("acme: firing") && beginning.ends_with("gamma/db is paused"), "{beginning}");
    let metrics = format!("http://localhost:{METRICS_PORT}/metrics");
    // The numbers of a round are set after its state is stored.
    wait_for("the problem in the metrics", || {
        let text = cluster.machines[owner].run("curl", &["-sf", &metrics.replace("metrics", "readyz"), &metrics]);
        let has = |line: &str| text.lines().any(|other| other == line);
        ensure(
            has(r#"scope_service_tenant_hosts{tenant="acme"} 2"#)
                && !has(r#"scope_service_tenant_problems{tenant="acme"} 0"#),
            || text,
        )
    });
    wait_for("the usage", || {
        let list = cluster.service.tenant(&["list"]);
        ensure(list.lines().any(|line| line.starts_with("acme") && line.contains("2 of 500")), || list)
    });

    // The only host of globex dies together with the processes of both tenants.
    holds_for("its first minute", Timing::REAL.expected_after, || cluster.customers[1].tenant.shows_hosts(&["globex"]));
    let other_owner = wait_for("the other owner", || cluster.owner(&cluster.customers[1].tenant.api));
    [owner, other_owner].into_iter().for_each(|index| cluster.processes[index].process().signal(Signal::KILL));
    cluster.customers[1].peer.process().signal(Signal::KILL);
    docker.docker(&["unpause", "db"]);
    let mut later = [next(), next()];
    later.sort();
    assert_eq!(
        later,
        [beginning.replace("firing", "resolved"), "globex: firing critical globex does not respond".to_owned()]
    );
    for (customer, is_listed) in [(0, true), (2, false)] {
        let problems =
            wait_for("the ended problems", || cluster.customers[customer].tenant.api.json("/api/problems?since=1d"));
        assert_eq!(problems.to_string().contains("gamma/db is paused"), is_listed, "{problems}");
    }
}

#[test]
fn the_link_opens_its_problem_after_a_login_and_after_its_end() {
    peer::at_double_speed();
    let lab = lab!();
    let (url, messages) = webhook::start((OUTSIDE, 0), SECRET);
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.run("db", &[], &["sleep", "100000"]);
    let secret = host.run(peer::binary(), &["secret", "new"]);
    let page = "http://map.localhost:4040";
    let _peer = Peer::launch(
        &host,
        &["--no-ebpf", "--secret", &secret, "--notify", &url, "--notify-warnings", "--public-url", page],
    );
    let mut about_db =
        std::iter::from_fn(|| messages.recv_timeout(WAIT_MAX).ok()).filter(|it| it["problem"]["kind"] == "paused");
    docker.docker(&["pause", "db"]);
    let beginning = about_db.next().expect("a message");
    docker.docker(&["unpause", "db"]);
    assert_eq!(about_db.next().expect("a message")["link"], beginning["link"]);

    let link = beginning["link"].as_str().filter(|link| link.starts_with(page)).expect("a link to the public URL");
    let token = succeed(peer::command(&host, "login").arg("--token"));
    browser::run(browser::script_on(host.namespaces(), "live-problem-link.mjs").args([
        link,
        &token,
        "alpha/db is paused",
    ]));
}

#[test]
fn a_phone_gets_the_login_of_a_laptop_and_repairs_a_container_on_another_host() {
    peer::at_double_speed();
    let lab = lab!();
    let (url, messages) = webhook::start((OUTSIDE, 0), SECRET);
    let laptop = lab.host("laptop");
    let hosts = ["alpha", "beta"].map(|name| lab.host(name));
    let docker = Dockerd::start(&hosts[1]);
    docker.run("db", &[], &["sh", "-c", "echo ready to serve; trap exit TERM; sleep 100000 & wait"]);
    let mesh = closed_mesh::launch_with(
        laptop.namespaces(),
        hosts.into(),
        &["--no-ebpf", "--notify", &url, "--notify-warnings"],
    );
    mesh.wait_met();
    let started = || docker.engine().inspect("db")["State"]["StartedAt"].clone();
    let first_start = started();
    docker.docker(&["pause", "db"]);
    let message = std::iter::from_fn(|| messages.recv_timeout(WAIT_MAX).ok())
        .find(|it| it["problem"]["kind"] == "paused")
        .expect("a message");
    let link = message["link"].as_str().expect("a link");
    assert!(link.starts_with(&format!("https://{}:", mesh.hosts[0].address())), "not the first host: {link}");

    let printed = laptop.run(peer::binary(), &["login", "--key", OPERATOR_KEY, "--role", "lifecycle"]);
    let (_, code) = printed.split_whitespace().find_map(|word| word.split_once("#login=")).expect("a link");
    browser::run(browser::script("live-phone.mjs").args([link, code]).arg(picture("phone")));
    assert_ne!(started(), first_start);
    assert!(mesh.peers[0].output().contains(r#"action="log in device""#), "{}", mesh.peers[0].output());
}

#[test]
fn e_mail_arrives_only_over_a_connection_that_the_url_allows() {
    let lab = lab!();
    let host = lab.host("alpha");
    let address = host.address();
    let authority = CertificateAuthority::new();
    let tls = authority.issue(address);
    write_private(&host, "/run/ca.pem", &authority.pem());
    write_private(&host, "/run/mail.pem", &format!("{}{}", tls.certificate, tls.key));
    let inbox = Log::create("mail");
    let mut server = host.namespaces().command("/usr/bin/python3");
    server.args(["-c", include_str!("mail_server.py"), &address.to_string(), "/run/mail.pem"]);
    server.stdout(inbox.writer()).stderr(inbox.writer());
    let _server = Process::spawn(server);
    wait_for("the mail server", || ensure(inbox.text().contains("ready\n"), || inbox.text()));

    let login = "scope@example.org:pass%2Fword";
    let cases = [
        (format!("smtp://{login}@{address}?"), "/run/ca.pem", "sent"),
        (format!("smtps://{login}@{address}?"), "/run/ca.pem", "sent"),
        (format!("smtp://{address}:25?tls=off&from=scope@example.org&"), "/dev/null", "sent"),
        (
            format!("smtp://{login}@{address}?to=gone@example.org&"),
            "/run/ca.pem",
            "sent, but the mail server has refused recipient 1",
        ),
        (format!("smtp://{login}@{address}:25?"), "/run/ca.pem", "offers no encryption"),
        (format!("smtp://{login}@{address}?"), "/dev/null", "the certificate is not trusted"),
        (format!("smtps://{login}@{address}:587?"), "/run/ca.pem", "use smtp://"),
        (format!("smtp://{login}2@{address}?"), "/run/ca.pem", "refused the login with the code 535"),
    ];
    for (number, (server, trusted, want)) in cases.into_iter().enumerate() {
        let url = format!("{server}to=ada@example.org,ops+{number}@example.org");
        let mut sample = host.namespaces().command(&peer::program());
        let printed = output(sample.args(["notify", "test", "--notify", &url]).env("SSL_CERT_FILE", trusted)).stdout;
        let printed = String::from_utf8_lossy(&printed);
        assert!(printed.contains(want), "{url}: {printed}");
        let message = format!("ada@example.org ops+{number}@example.org\n[scope] Critical: This is a test of scope\n");
        assert_eq!(inbox.text().contains(&message), want.starts_with("sent"), "{url}: {}", inbox.text());
    }
    assert!(inbox.text().contains("Nothing is broken: somebody has asked"), "{}", inbox.text());
}

#[test]
fn the_heartbeat_reaches_a_monitor_that_starts_late() {
    peer::at_double_speed();
    let lab = lab!();
    let host = lab.host("alpha");
    let url = format!("http://127.0.0.1:8080/{SECRET}");
    let peer = Peer::launch(&host, &["--no-docker", "--no-ebpf", "--heartbeat", &url]);
    peer.api().wait_source("heartbeat", &["degraded"]);
    write_private(&host, &format!("/run/{SECRET}"), "OK");
    let mut monitor = host.namespaces().command("busybox");
    monitor.args(["httpd", "-f", "-p", "8080", "-h", "/run"]);
    let _monitor = Process::spawn(monitor);
    wait_for("a successful call", || {
        peer.api().source("heartbeat").and_then(|source| ensure(source["state"] == "ok", || source.to_string()))
    });
    assert!(!peer.api().get("/api/report").expect("a response").1.contains(SECRET) && !peer.output().contains(SECRET));
}

/// The mode of the target in the status of a peer.
fn mode(peer: &Peer) -> String {
    let about = peer.api().json("/api").unwrap_or_default();
    let probes = peer.api().json("/api/probes").unwrap_or_default();
    let own = probes.as_array().into_iter().flatten().filter(|probe| probe["id"] == about["id"]);
    let sources = own.filter_map(|probe| probe["sources"].as_array()).flatten();
    sources.filter_map(|source| source["mode"].as_str()).filter(|mode| mode.starts_with("webhook")).collect()
}

/// The position of the only sender.
fn wait_sender(peers: &[Peer]) -> usize {
    wait_for("one sender", || {
        let modes: Vec<String> = peers.iter().map(mode).collect();
        let standbys = modes.iter().filter(|mode| mode.ends_with("standby")).count();
        let sender = modes.iter().position(|mode| mode.ends_with(", sends"));
        sender.filter(|_| standbys + 1 == peers.len()).ok_or_else(|| format!("{modes:?}"))
    })
}
