//! Edits of configuration files and of the firewall are in the list of changes. `benches/incidents` has the outages that follow them.

use testkit::command::succeed;
use testkit::lab;
use testkit::peers::peer::{self, Peer};
use testkit::runtimes::dockerd::Dockerd;
use testkit::wait::{ensure, wait_for};

#[test]
fn a_file_a_route_and_a_flushed_firewall_are_changes_but_a_ban_is_not() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    let shell = |script| host.run("sh", &["-ec", script]);
    let run = |flags: &[&str]| {
        docker.run("web", &[&["--volume=/run/web.conf:/web.conf:ro"], flags].concat(), &["sleep", "100000"])
    };
    let changes_with = |text: &str| {
        let changes = succeed(&mut peer::command(&host, "changes"));
        ensure(changes.contains(text), || changes.clone()).map(|()| changes)
    };
    shell("touch /run/web.conf");
    run(&[]);
    let peer = Peer::launch(&host, &[]);
    peer.api().wait_source("settings", &["ok"]);

    shell("iptables -N f2b-sshd; iptables -A f2b-sshd -s 203.0.113.9 -j DROP; iptables -I FORWARD -j f2b-sshd");
    // Nothing shows when the probe has first seen the file.
    let changes = wait_for("the edit", || {
        shell("echo >>/run/web.conf");
        changes_with("/web.conf was edited")
    });
    assert!(!changes.contains("firewall"), "{changes}");

    docker.docker(&["rm", "--force", "web"]);
    run(&["--label=traefik.enable=false", "--health-cmd=true"]);
    wait_for("the replacement", || changes_with("health check changed; labels added: traefik.enable"));
    for (script, change) in [
        (
            "nft add table inet own; nft add chain inet own forward '{ type filter hook forward priority 0; policy drop; }'",
            "began to drop",
        ),
        ("iptables --flush", "the firewall rules of Docker were removed"),
        ("echo 0 >/proc/sys/net/ipv4/ip_forward", "ip_forward"),
    ] {
        shell(script);
        wait_for(change, || changes_with(change));
    }
}
