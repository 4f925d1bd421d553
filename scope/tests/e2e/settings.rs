//! Tests that one command secures a host, and that its settings and its secret survive restarts.

use std::fs;
use std::io::Write as _;

use testkit::command::output;
use testkit::hosts::host::Host;
use testkit::hosts::systemd::Systemd;
use testkit::lab;
use testkit::peers::api::Api;
use testkit::peers::peer::{STATE_DIR, binary};
use testkit::wait::{ensure, wait_for};

const GUIDES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/guides");

#[test]
fn two_commands_secure_two_hosts_and_no_guide_opens_them_again() {
    let lab = lab!();
    let [alpha, beta] = ["alpha", "beta"].map(|name| lab.host(name));
    let systemd = boot(&alpha);
    let on_alpha = |line: &str| systemd.run("sh", &["-c", &format!("cd /etc/scope; {line}")]);
    let printed = systemd.run("sh", &["-c", "umask 000; scope init --no-ebpf"]);
    assert_eq!(on_alpha("stat -c %a /etc/systemd/system/scope.service"), "644");
    assert!(on_alpha("scope status").contains("the operator key is still in /etc/scope/operator.key"));
    let line_with = |part: &str| printed.lines().find(|line| line.contains(part)).expect(&printed).trim();
    let secret = on_alpha("cat join.secret");
    assert!(printed.contains(&secret) && line_with("/etc/scope/operator.key").contains("laptop"), "{printed}");
    let joined =
        shell(&beta, &format!("echo {secret} | {} --no-ebpf", line_with("sudo scope join").replace("sudo ", "")));
    assert!(joined.expect("beta joins").contains("has joined"));
    let (_, code) = line_with("#login=").split_once('=').expect("a link");
    for host in [&alpha, &beta] {
        host.run("curl", &["-sf", "--json", &format!(r#"{{"code":"{code}"}}"#), "http://localhost:4040/api/login"]);
    }

    on_alpha("touch services.toml client.secret");
    let assert_secured = |after: &str| {
        let status = on_alpha("scope status");
        assert!(status.contains("protected by a secret") && status.contains("SCOPE_NO_EBPF=1"), "{after}: {status}");
        assert_eq!(on_alpha("curl -so /dev/null -w '%{http_code}' http://localhost:4040/api/report"), "401", "{after}");
    };
    let commands = commands_of_guides();
    assert!(commands.len() > 10, "{commands:?}");
    for command in &commands {
        if command.starts_with("scope launch") {
            on_alpha(&format!("scope stop && {command} --detach"));
            assert_secured(command);
            on_alpha("scope stop && scope install");
        } else {
            on_alpha(command);
            assert_secured(command);
        }
    }
    let status = wait_for("the other host", || {
        let status = on_alpha("scope status");
        ensure(status.contains("2 peers live"), || status.clone()).map(|()| status)
    });
    assert!(
        status.lines().any(|line| line.contains("SCOPE_NOTIFY=***") && line.ends_with("from /etc/default/scope")),
        "{status}"
    );
    assert_eq!(on_alpha("stat -c %a /etc/default/scope"), "600");

    let refusal = on_alpha("! scope install --http-addr 192.0.2.1:4040 2>&1");
    assert!(refusal.contains("runs with its earlier settings"), "{refusal}");
    assert_secured("a start that fails");
}

#[test]
fn a_service_can_have_another_state_directory() {
    let lab = lab!();
    let host = lab.host("alpha");
    let systemd = boot(&host);
    systemd.run("scope", &["install", "--yes", "--no-ebpf", "--state-dir", "/srv/scope"]);
    let status = systemd.run("scope", &["status"]);
    assert!(status.contains("SCOPE_STATE_DIR=/srv/scope"), "{status}");
}

#[test]
fn a_restart_reads_the_settings_again_and_also_starts_a_stopped_service() {
    let lab = lab!();
    let host = lab.host("alpha");
    let systemd = boot(&host);
    systemd.run("scope", &["install", "--yes", "--no-probe"]);
    for (name, before) in [("first", ":"), ("second", "scope stop")] {
        let line = format!("{before}; echo SCOPE_HOSTNAME={name} >>/etc/default/scope; scope restart; scope status");
        let status = systemd.run("sh", &["-ec", &line]);
        assert!(status.contains(&format!("SCOPE_HOSTNAME={name}")), "{status}");
    }
}

#[test]
fn a_host_keeps_its_secret_until_somebody_says_otherwise() {
    let lab = lab!();
    let host = lab.host("alpha");
    let run = |line: &str| shell(&host, &format!("export SCOPE_NO_PROBE=1; {line}")).expect(line);
    let is_open = || Api::at(host.address()).get("/api/report").expect("a response").0 == 200;
    run("SCOPE_SECRET=$(scope secret new) scope launch --detach");
    let printed = run("scope stop; SCOPE_SECRETFILE=/run/secret scope launch --detach; scope status");
    assert!(
        printed.contains("did you mean SCOPE_SECRET_FILE?") && printed.contains("kept from an earlier start"),
        "{printed}"
    );
    assert!(!is_open());
    run("scope stop; scope launch --detach --demo 5; scope stop; scope install");
    assert!(!is_open());
    run("scope install --no-secret");
    assert!(is_open());
    run(
        "scope stop; scope launch --detach --secret $(scope secret new); scope stop; scope launch --detach --controls view",
    );
    assert!(!is_open());
    assert!(run("! scope install").contains("would lose SCOPE_CONTROLS=view"));
}

#[test]
fn a_new_start_changes_only_what_its_command_says() {
    let lab = lab!();
    let host = lab.host("alpha");
    let run = |line: &str| shell(&host, line).expect(line);
    let secret = || run("cat $SCOPE_STATE_DIR/kept.secret");
    run("scope init --no-probe --controls host --view-without-login");
    let first = secret();
    run("! scope secret new | scope join --http-addr 192.0.2.1:4040");
    assert_eq!(secret(), first);
    assert!(run("! scope install --demo 3").contains("would replace the peer"));

    let status =
        run("SCOPE_VIEW_WITHOUT_LOGIN=off SCOPE_NO_SECRET=no scope install >/dev/null; cat $SCOPE_STATE_DIR/settings");
    assert!(!status.contains("VIEW_WITHOUT_LOGIN") && status.contains("join.secret"), "{status}");

    run("scope stop; scope launch --detach --controls view --secret $(scope secret new)");
    let refusal = run("! scope install");
    assert!(refusal.contains("SCOPE_CONTROLS=view") && refusal.contains("SCOPE_SECRET=***"), "{refusal}");
}

#[test]
fn a_join_with_another_secret_fails_and_says_why() {
    let lab = lab!();
    let [alpha, beta] = ["alpha", "beta"].map(|name| lab.host(name));
    shell(&alpha, "scope init --no-probe").expect("a new mesh");
    let refusal =
        shell(&beta, &format!("scope secret new | scope join --no-probe {}", alpha.address())).expect_err("a refusal");
    assert!(refusal.split_once("has not joined").is_some_and(|(_, reason)| reason.contains("secret")), "{refusal}");
}

#[test]
fn a_detached_peer_reports_an_unknown_name_and_limits_its_log() {
    let lab = lab!();
    let host = lab.host("alpha");
    let printed = shell(&host, "scope launch --detach --no-probe 127.0.0.2 localhost db1.invalid").expect("a start");
    assert!(
        printed.contains("cannot resolve db1.invalid") && printed.matches("cannot resolve").count() == 1,
        "{printed}"
    );
    let log = host.namespaces().path(&format!("{STATE_DIR}/scope.log"));
    fs::File::options()
        .append(true)
        .open(&log)
        .and_then(|mut log| log.write_all(&vec![b'\n'; 10_000_000]))
        .expect("/run has room");
    wait_for("a new log", || ensure(log.with_extension("log.1").exists(), String::new));
    shell(&host, "scope stop").expect("the peer runs");
    let text = fs::read_to_string(log).expect("the new log");
    assert!(text.contains("ended") && text.len() < 100_000);
}

fn boot(host: &Host) -> Systemd {
    let systemd = Systemd::boot(host);
    fs::copy(binary(), systemd.path("/usr/local/bin/scope")).expect("the file system of the host has room");
    systemd
}

/// Runs a line of a shell on a host without systemd. Returns all that it has printed, as an error if it has failed.
fn shell(host: &Host, line: &str) -> Result<String, String> {
    let script = format!("exec 2>&1; scope() {{ '{}' \"$@\"; }}; {line}", binary());
    let output = output(host.namespaces().command("bash").args(["-ec", &script]).env("SCOPE_STATE_DIR", STATE_DIR));
    let printed = String::from_utf8_lossy(&output.stdout).into_owned();
    if output.status.success() { Ok(printed) } else { Err(printed) }
}

/// The lines in the guides that start a peer of a mesh, without `sudo` and comments.
fn commands_of_guides() -> Vec<String> {
    let mut files = Vec::from_iter(fs::read_dir(GUIDES).expect("the guides").flatten().map(|guide| guide.path()));
    files.sort();
    let text: String = files.iter().map(|guide| fs::read_to_string(guide).expect("a text")).collect();
    let commands = text.lines().filter_map(|line| line.strip_prefix("sudo ")?.split(" #").next());
    let starts_peer =
        |command: &&str| ["scope launch", "scope install", "scope init"].iter().any(|start| command.starts_with(start));
    commands.filter(starts_peer).filter(|command| !command.contains("--service-token")).map(str::to_owned).collect()
}
