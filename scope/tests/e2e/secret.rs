//! Tests that only peers with the secret can join the mesh.

use std::fs;

use testkit::hosts::host::Host;
use testkit::lab;
use testkit::peers::peer::{self, Peer, binary};
use testkit::wait::{ensure, wait_for};

/// Path of the secret file on each host.
const SECRET_FILE: &str = "/run/secret";

#[test]
fn only_peers_with_the_secret_join_and_both_ends_log_why_others_cannot() {
    let lab = lab!();
    let [alpha, beta, gamma, delta] = ["alpha", "beta", "gamma", "delta"].map(|name| lab.host(name));
    let secret = alpha.run(binary(), &["secret", "new"]);
    let other_secret = alpha.run(binary(), &["secret", "new"]);
    assert_ne!(secret, other_secret);
    fs::write(alpha.namespaces().path(SECRET_FILE), format!("{secret}\n")).expect("a host's own /run is writable");

    let at_alpha = alpha.address().to_string();
    // Without the second flag, the test would need a token to see the maps of the first three peers.
    let flags = ["--no-docker", "--view-without-login"];
    let a = Peer::launch(&alpha, &[&flags[..], &["--secret-file", SECRET_FILE]].concat());
    let mut with_variable = peer::command(&beta, "launch");
    with_variable.env("SCOPE_SECRET", &secret).args(flags).arg(&at_alpha);
    let mut b = Peer::start(&beta, with_variable);
    b.wait_serving();
    let c = Peer::launch(&gamma, &[&flags[..], &["--secret", &other_secret, &at_alpha]].concat());
    let d = Peer::launch(&delta, &["--no-docker", &at_alpha]);

    for peer in [&a, &b] {
        peer.api().wait_view("hosts", |view| {
            ensure(view.labels() == ["alpha", "beta"].into(), || format!("{:?}", view.labels()))
        });
    }
    for (peer, host) in [(&c, "gamma"), (&d, "delta")] {
        wait_complaint(peer, &at_alpha);
        peer.api().wait_view("hosts", |view| ensure(view.labels() == [host].into(), || format!("{:?}", view.labels())));
    }
    for stranger in [&gamma, &delta] {
        wait_complaint(&a, &stranger.address().to_string());
    }

    let known = [&a, &b].map(|peer| peer.api().wait_member("alpha").id);
    assert_eq!(known[0], known[1]);
    for (peer, host) in [(&c, "gamma"), (&d, "delta")] {
        peer.api().wait_member(host);
        let members = peer.api().members().expect("the peer responds");
        assert_eq!(members.iter().map(|member| &*member.host).collect::<Vec<_>>(), [host], "{members:?}");
        for path in ["/api/report", "/api/peers", "/api/probes", "/api/topology/processes?unconnected=show"] {
            let (_, body) = peer.api().get(path).expect("the peer responds");
            for secret in [&known[0], "alpha", "beta"] {
                assert!(!body.contains(secret), "{host} shows {secret} at {path}");
            }
        }
    }
    for (host, open) in [(&alpha, false), (&beta, false), (&gamma, false), (&delta, true)] {
        assert_status(host, open);
    }
    for (peer, members) in [(&a, 2), (&b, 2), (&c, 1), (&d, 1)] {
        let (_, about) = peer.api().get("/api").expect("the peer responds");
        assert!(!about.contains(&secret) && !peer.output().contains(&secret), "the secret is not shown");
        assert_eq!(peer.api().members().expect("the peer responds").len(), members);
    }
}

#[test]
fn an_invalid_secret_is_refused_with_a_hint() {
    let lab = lab!();
    let host = lab.host("alpha");
    let secret = host.run(binary(), &["secret", "new"]);
    let short = &secret[..secret.len() - 5];
    let file = host.namespaces().path(SECRET_FILE);
    let cases = [
        // columns: given text, part of the expected error
        ("correct horse battery staple", "scope secret new"),
        ("hunter2", "scope secret new"),
        (short, "copied completely"),
        ("", "scope secret new"),
    ];
    for (text, wanted) in cases {
        fs::write(&file, text).expect("a host's own /run is writable");
        for arguments in [["--secret", text], ["--secret-file", SECRET_FILE]] {
            let output = peer::run(&host, "launch", &arguments);
            let said = String::from_utf8_lossy(&output.stderr).into_owned();
            assert!(!output.status.success(), "{arguments:?}: {said}");
            assert!(said.contains(wanted) && said.contains(arguments[0]), "{arguments:?} of {text:?}: {said}");
        }
    }
    let missing = peer::run(&host, "launch", &["--secret-file", "/run/no-such-file"]);
    let said = String::from_utf8_lossy(&missing.stderr).into_owned();
    assert!(!missing.status.success() && said.contains("/run/no-such-file"), "{said}");
}

/// Waits until a peer logs that it cannot join the mesh at `address`, or that the peer at `address` cannot join. Checks that
/// it logs only one such line.
#[track_caller]
fn wait_complaint(peer: &Peer, address: &str) {
    let complaints = || {
        let output = peer.output();
        let about = |line: &&str| line.contains("cannot join") && line.contains(&format!("{address}:"));
        output.lines().filter(about).map(ToOwned::to_owned).collect::<Vec<_>>()
    };
    wait_for(&format!("a log line about {address}"), || ensure(!complaints().is_empty(), || peer.output()));
    let complaints = complaints();
    assert_eq!(complaints.len(), 1, "only one line: {complaints:#?}");
    assert!(complaints[0].contains("--secret"), "the line names the flag: {complaints:?}");
}

/// Waits until `scope status` shows that the mesh is open, or that it is protected if `open` is false. For an open mesh, the
/// output must also explain how to protect it.
#[track_caller]
fn assert_status(host: &Host, open: bool) {
    wait_for("the mesh in `scope status`", || {
        let status = peer::run(host, "status", &[]);
        let text = String::from_utf8_lossy(&status.stdout).into_owned();
        let wanted = if open { "scope init" } else { "protected by a secret" };
        ensure(status.status.success() && text.contains(wanted) && open == text.contains("mesh   open"), || text)
    });
}
