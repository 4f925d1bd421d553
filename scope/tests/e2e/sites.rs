//! Peers check the sites of real proxies, and apply alerts. The lab `night` of `benches/incidents` has Traefik.

use std::fs;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;
use testkit::hosts::lab::OUTSIDE;
use testkit::lab;
use testkit::peers::api::Api;
use testkit::peers::mesh::Mesh;
use testkit::peers::peer::{self, Peer, STATE_DIR, binary};
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image;
use testkit::servers::{nginx, webhook};
use testkit::wait::{WAIT_MAX, ensure, holds_for, wait_for};

const APPLICATION: [&str; 3] = ["sh", "-c", "echo ok >/tmp/index.html; exec busybox httpd -f -p 80 -h /tmp"];

/// Returns the row of the site.
#[track_caller]
pub(crate) fn wait_site(api: &Api, url: &str, state: &str) -> Value {
    wait_for(&format!("{url} to be {state}"), || {
        let all = api.json("/api/sites")?;
        let mut rows = all["sites"].as_array().into_iter().flatten();
        rows.find(|row| row["url"] == url && row["state"] == state).cloned().ok_or_else(|| all.to_string())
    })
}

/// Waits until the only critical problem has this text in its summary and its impact.
#[track_caller]
pub(crate) fn wait_outage(api: &Api, text: &str) {
    wait_for(text, || {
        let all = api.json("/api/problems")?;
        let critical = all["problems"].as_array().into_iter().flatten().filter(|it| it["severity"] == "critical");
        let texts = Vec::from_iter(critical.map(|it| format!("{}. {}", it["summary"], it["impact"]).replace('"', "")));
        ensure(texts.len() == 1 && texts[0].contains(text), || format!("{texts:#?}"))
    });
}

#[test]
fn the_site_in_a_certificate_of_nginx_is_found_and_its_outage_has_a_cause() {
    peer::at_double_speed();
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.run("app", &["--publish", "127.0.0.1:8080:80", "--stop-timeout=0"], &APPLICATION);
    let settings = "server { listen 443 ssl; location / { proxy_pass http://127.0.0.1:8080; } }";
    let _nginx = nginx::start(&host, &["shop.test"], settings);
    let peer = Peer::launch(&host, &[]);
    let api = peer.api();
    assert!(wait_site(&api, "https://shop.test", "up")["certificateEnd"].is_string());
    assert!(host.run(binary(), &["check", "ls", "--state-dir", STATE_DIR]).contains("https://shop.test  -     up"));
    let metrics = api.get("/metrics").expect("a response").1;
    assert!(metrics.contains(r#"scope_site_up{url="https://shop.test",workload="alpha/nginx"} 1"#), "{metrics}");
    assert!(host.run("cat", &["/run/access.log"]).contains("(site check)"));
    // A site learns its backends between two checks.
    wait_for("a second check", || {
        let log = host.run("cat", &["/run/access.log"]);
        ensure(log.matches("(site check)").count() > 1, || log)
    });

    docker.docker(&["stop", "app"]);
    wait_site(&api, "https://shop.test", "paused");
    holds_for("no alarm", Duration::from_secs(30), || {
        let problems = api.json("/api/problems")?.to_string();
        ensure(!problems.contains(r#""severity":"critical""#), || problems)
    });
    docker.docker(&["start", "app"]);
    wait_site(&api, "https://shop.test", "up");

    docker.docker(&["kill", "app"]);
    wait_outage(&api, "alpha/app was killed on request (exit code 137). The site https://shop.test is down");
}

#[test]
fn a_site_of_caddy_is_found_with_and_without_a_label_and_makes_no_edge() {
    peer::at_double_speed();
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.docker(&["network", "create", "edge"]);

    let root = host.namespaces().path("/run/caddy");
    fs::create_dir(&root).expect("/run has room");
    image::add_program(&root, "/usr/bin/caddy".as_ref());
    host.run("sh", &["-c", "tar -C /run/caddy -c . | docker import - caddy"]);
    let caddy = "run -d --name=proxy --network=edge -p 443:443 -e XDG_DATA_HOME=/data caddy /bin/caddy reverse-proxy --from shop.test --to app:80 --internal-certs";
    docker.docker(&Vec::from_iter(caddy.split(' ')));
    let stored = "docker cp proxy:/data/caddy/certificates/local/shop.test/shop.test.json /run/ && echo found || true";
    wait_for("the certificate", || ensure(host.run("sh", &["-c", stored]).contains("found"), String::new));
    let peer = Peer::launch(&host, &[]);
    let api = peer.api();
    assert_eq!(wait_site(&api, "https://shop.test", "down")["workload"]["name"], "alpha/proxy");

    docker.run("app", &["--network=edge", "--label=caddy=shop.test", "--stop-timeout=0"], &APPLICATION);
    assert_eq!(wait_site(&api, "https://shop.test", "up")["workload"]["name"], "alpha/app");
    api.wait_view("containers", |view| view.has_exactly(&["proxy", "app"], &[("proxy", "app")]));
    holds_for("no client of the proxy", Duration::from_secs(35), || {
        let view = api.view("containers")?;
        ensure(view.edges().iter().all(|edge| edge.1 != "proxy" || edge.0 == "proxy"), || format!("{:?}", view.edges()))
    });

    docker.docker(&["exec", "app", "busybox", "rm", "/tmp/index.html"]);
    wait_outage(&api, "alpha/app fails the check of https://shop.test (status 404)");
    docker.docker(&["rm", "--force", "app"]);
    wait_site(&api, "https://shop.test", "paused");
}

#[test]
fn caddy_gets_no_request_for_a_hook_or_its_admin_api() {
    peer::at_double_speed();
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let containers = [
        ("hook", ["caddy=http://ci.test", "caddy.reverse_proxy=/hooks/deploy {{upstreams}}"]),
        ("hostile", ["caddy=http://localhost:2019", "works.weave.scope.check=/config/"]),
        ("shop", ["caddy=http://shop.test", "works.weave.scope.check=/health"]),
    ];
    for (name, [first, second]) in containers {
        docker.run(name, &["--label", first, "--label", second], &["sleep", "100000"]);
    }
    fs::write(host.namespaces().path("/run/Caddyfile"), ":80 {\n log\n respond ok\n}\n").expect("/run has room");
    host.run("sh", &["-c", "HOME=/run setsid caddy run --config /run/Caddyfile >/run/caddy.log 2>&1 &"]);
    let peer = Peer::launch(&host, &[]);
    let api = peer.api();
    let requests = || {
        let log = host.run("cat", &["/run/caddy.log"]);
        Vec::from_iter(log.lines().filter(|line| line.contains("(site check)")).map(str::to_owned))
    };
    // All sites have had their turn before one of them has its third.
    wait_for("three checks", || ensure(requests().len() >= 3, || format!("{:#?}", requests())));
    assert!(requests().iter().all(|request| request.contains(r#""uri":"/health""#)), "{:#?}", requests());
    let reason = |url| wait_site(&api, url, "not checked")["reason"].to_string();
    assert!(reason("http://ci.test/hooks/deploy").contains("the label works.weave.scope.check=/PATH"));
    assert!(reason("http://localhost:2019/config/").contains("only on loopback"));
}

#[test]
fn a_given_site_fails_for_all_hosts_and_then_for_one_which_is_then_killed() {
    peer::at_double_speed();
    let lab = lab!();
    let server = lab.host("server");
    let _nginx = nginx::start(&server, &["shop.test"], "server { listen 80; return 200 'all good'; }");
    let url = format!("http://{}", server.address());
    let mut mesh = Mesh::launch(&lab, &["alpha", "beta", "gamma"], &["--check", &format!("{url} text=all good")]);
    let api = mesh.peers[0].api();
    wait_site(&api, &url, "up");

    server.filter_input("tcp dport 80 reject with tcp reset");
    wait_outage(&api, &format!("fails the check of {url} (the connection is refused)"));
    wait_site(&api, &url, "down");

    mesh.hosts[2].filter_output("tcp dport 80 drop");
    server.remove_firewall();
    wait_outage(&api, &format!("the network from gamma does not reach {url}, which works for alpha and beta"));
    wait_site(&api, &url, "partial");

    mesh.peers[2].process().signal(Signal::KILL);
    let uptime = wait_site(&api, &url, "up")["uptimeDay"].as_f64();
    assert!(uptime.is_some_and(|part| part > 0.0 && part < 1.0), "{uptime:?}");
}

#[test]
fn a_given_site_names_the_step_that_fails() {
    peer::at_double_speed();
    let lab = lab!();
    let host = lab.host("alpha");
    let settings = "server { listen 80; listen 443 ssl; location / { return 503; } location /a { return 200 a; }
        location /closed { return 444; } location /slow { limit_rate 1; return 200; } }";
    let _nginx = nginx::start(&host, &["shop.test"], settings);
    let cases = [
        ("http://missing.test", "DNS"),
        ("tcp://127.0.0.1:81", "refused"),
        ("https://127.0.0.1:80", "handshake"),
        ("https://127.0.0.1", "not trusted"),
        ("http://127.0.0.1/closed", "without an HTTP response"),
        ("http://127.0.0.1/slow", "timeout"),
        ("http://127.0.0.1", "status 503"),
        ("http://127.0.0.1/a text=b", "expected text"),
    ];
    let peer = Peer::launch(&host, &["--no-checks", "--check", &cases.map(|(check, _)| check).join(";")]);
    for (check, want) in cases {
        let of_host = if check.contains("127.0.0.1") { "#alpha" } else { "" };
        let row = wait_site(&peer.api(), &[check.trim_end_matches(" text=b"), of_host].concat(), "down");
        assert!(row["reason"].to_string().contains(want), "{row}");
    }
    assert!(!peer.api().json("/api/sites").expect("a response").to_string().contains("shop.test"));
}

/// At double speed, five minutes stand for the ten in which fail2ban counts.
#[test]
fn fail2ban_bans_a_guesser_of_passwords_but_not_the_checks() {
    peer::at_double_speed();
    let lab = lab!();
    let host = lab.host("alpha");
    let settings =
        "error_log /run/error.log; server { listen 443 ssl; auth_basic staff; auth_basic_user_file /dev/null; }";
    let _nginx = nginx::start(&host, &["a.test", "b.test", "c.test", "d.test", "e.test", "f.test"], settings);
    let peer = Peer::launch(&host, &[]);
    // Many people also count each 401 in the access log, which is stricter than the rule of fail2ban.
    let jails = "[DEFAULT]\nignoreself = false\nfindtime = 5m\nbackend = polling\nbanaction = dummy\n\
        [nginx-http-auth]\nenabled = true\nlogpath = /run/error.log\n\
        [any-401]\nenabled = true\nfilter =\nfailregex = ^<HOST> .* 401 \\d\nlogpath = /run/access.log\n";
    host.run("mount", &["-t", "tmpfs", "tmpfs", "/etc/fail2ban/jail.d"]);
    host.run("mount", &["-t", "tmpfs", "tmpfs", "/etc/fail2ban/fail2ban.d"]);
    let server = "[DEFAULT]\ndbfile = None\nlogtarget = /run/fail2ban.log\n";
    for (file, text) in [("jail.d", jails), ("fail2ban.d", server)] {
        fs::write(host.namespaces().path(&format!("/etc/fail2ban/{file}/test.conf")), text).expect("a new file system");
    }
    host.run(
        "sh",
        &["-c", "mkdir -p /run/fail2ban && fail2ban-client start >/run/start.log 2>&1 || cat /run/start.log"],
    );
    for _ in 0..5 {
        host.run("curl", &["--silent", "--insecure", "--user", "ann:guess", "https://127.0.0.1/"]);
    }
    let only_guesser = || {
        let banned = host.run("fail2ban-client", &["banned"]);
        ensure(banned.matches("['127.0.0.1']").count() == 2, || banned)
    };
    wait_for("the ban", only_guesser);
    let checks = || host.run("cat", &["/run/access.log"]).matches("(site check)").count();
    wait_for("the first checks", || ensure(checks() > 0, || peer.output()));
    holds_for("few checks", Duration::from_secs(290), || ensure(checks() < 5, || checks().to_string()));
    wait_for("the next checks", || ensure(checks() >= 4, || checks().to_string()));
    assert_eq!(only_guesser(), Ok(()));
}

#[test]
fn an_alert_fires_notifies_and_ends_while_no_page_is_open() {
    peer::at_double_speed();
    let lab = lab!();
    let (url, messages) = webhook::start((OUTSIDE, 0), "topic");
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.run("cache", &[], &["sleep", "100000"]);
    let _peer = Peer::launch(&host, &["--notify", &url, "--alert", "name:cache memory > 20MB for 10s"]);
    let next = || loop {
        let message = messages.recv_timeout(WAIT_MAX).expect("a message");
        if message["problem"]["kind"] == "alert" {
            break message;
        }
    };
    docker.docker(&["exec", "cache", "busybox", "dd", "if=/dev/zero", "of=/dev/shm/large", "bs=1M", "count=40"]);
    assert_eq!(next()["status"], "firing");
    docker.docker(&["exec", "cache", "busybox", "rm", "/dev/shm/large"]);
    assert_eq!(next()["status"], "resolved");
    let advice = String::from_utf8(peer::run(&host, "doctor", &[]).stdout).expect("a text");
    assert!(advice.contains("Only alpha could tell you about a problem"), "{advice}");
}
