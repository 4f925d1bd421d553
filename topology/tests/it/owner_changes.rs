//! Addresses and ports that change their owner while a flow still has them.

use std::collections::BTreeMap;

use topology::cluster::ClusterWriter;
use topology::cluster::resolve::RemoteWatch;

use crate::edges::amend;
use crate::fixture::{cluster, peer, relations, write};

/// The relations in the cluster `after`, if host `a` has marked its flows by comparing it with the cluster `before`.
/// Also returns the number of marked flows.
fn after_change(before: &str, after: &str) -> (usize, String) {
    after_changes(&[before, after])
}

/// Like [`after_change`], for several consecutive clusters.
fn after_changes(steps: &[&str]) -> (usize, String) {
    let mut watch = RemoteWatch::default();
    let mut marks = BTreeMap::new();
    let mut last = cluster(steps[0]);
    for step in &steps[1..] {
        let mut writer = ClusterWriter::default();
        write(&mut writer, step);
        let set_marks = |writer: &mut ClusterWriter, marks: &BTreeMap<u32, bool>| {
            for (serial, mark) in marks {
                amend(writer, "a", *serial, |flow| flow.remote_has_left = *mark);
            }
            writer.cluster()
        };
        let now = set_marks(&mut writer, &marks);
        marks.extend(watch.compare(&peer("a"), &last, &now));
        last = set_marks(&mut writer, &marks);
    }
    (marks.values().filter(|mark| **mark).count(), relations(&last))
}

/// Host `a` with a client that has a flow to `target`. The lines of `rest` follow.
fn client_of(target: &str, rest: &str) -> String {
    format!("host a 10.0.0.1/24 \n process 10 app \n flow 10 -> {target} \n {rest}")
}

#[test]
fn a_flow_does_not_lead_to_the_next_owner_of_an_address_or_port() {
    let db = |name: &str, options: &str, pid: u32| {
        format!("container {name} 172.17.0.2 init={pid} {options} \n process {pid} db in {name} listen 5432")
    };
    let on_b = |facts: &str| format!("host b 10.0.0.2/24 \n {facts}");
    let published = |name, pid| db(name, "publish=80:5432", pid);
    let server = |pid: u32| format!("process {pid} db listen 80");
    let cases = [
        // target of the client, its first owner, its next owner
        ("172.17.0.2:5432", db("old", "", 20), db("new", "", 30)),
        ("172.17.0.2:5432", db("old", "", 20), db("old", "", 30)),
        ("172.17.0.2:5432", on_b(&db("old", "", 20)), on_b(&db("new", "", 30))),
        ("127.0.0.1:80", published("old", 20), published("new", 30)),
        ("10.0.0.2:80", on_b(&published("old", 20)), on_b(&published("new", 30))),
        ("127.0.0.1:80", server(20), server(30)),
        ("127.0.0.1:80", server(20), String::new()),
        ("10.0.0.2:80", on_b(&server(20)), on_b(&server(30))),
        ("10.0.0.2:80", on_b(&server(20)), format!("host c 10.0.0.2/24 \n {}", server(20))),
    ];
    for (target, old, new) in cases {
        assert_eq!(after_change(&client_of(target, &old), &client_of(target, &new)), (1, String::new()), "{new}");
    }
}

#[test]
fn a_marked_flow_leads_to_a_server_that_reports_its_connections() {
    let old = client_of("10.0.0.2:80", "host b 10.0.0.2/24 \n process 20 old listen 80");
    let new = client_of("10.0.0.2:80", "host c 10.0.0.2/24 \n process 20 new listen 80 \n flow 20:80 <- 10.0.0.1");
    assert_eq!(after_change(&old, &new), (1, "app@a -> new@c tcp 80 at 10.0.0.2 [a1|c1|] confirmed".to_owned()));
}

#[test]
fn a_flow_is_not_marked_if_its_server_only_becomes_known_more_precisely() {
    let steps = [
        "",
        "host b 10.0.0.2/24",
        "host b 10.0.0.2/24 \n process 20 master listen 80",
        "host b 10.0.0.2/24 \n process 20 master listen 80 \n process 21 worker \n flow 21:80 <- 10.0.0.1",
        "host b 10.0.0.2/24 \n process 20 master listen 80 \n flow 20:80 <- 10.0.0.1",
    ];
    for pair in steps.map(|step| client_of("10.0.0.2:80", step)).windows(2) {
        assert_eq!(after_change(&pair[0], &pair[1]).0, 0, "{}", pair[1]);
    }
}

#[test]
fn datagrams_reach_the_next_owner_of_a_port() {
    let to = |pid| client_of("10.0.0.2:53/udp", &format!("host b 10.0.0.2/24 \n process {pid} dns listen udp/53"));
    assert_eq!(after_change(&to(20), &to(30)).1, "app@a -> dns@b udp 53 at 10.0.0.2 [a1||]");
}

#[test]
fn an_accepted_flow_does_not_come_from_the_next_owner_of_an_address() {
    let from = |name: &str, flow: &str| {
        format!(
            "host a 10.0.0.1/24 \n process 10 db listen 80 \n flow 10:80 <- 10.1.0.2
             host b 10.0.0.2/24 \n container {name} 10.1.0.2 init=20 \n process 20 app in {name} \n {flow}"
        )
    };
    assert_eq!(after_change(&from("old", ""), &from("new", "")), (1, String::new()));
    let connected = after_change(&from("old", ""), &from("new", "flow 20 -> 10.0.0.1:80"));
    assert_eq!(connected.1, "new/app@b -> db@a tcp 80 at 10.0.0.1 [b1|a1|] confirmed");
}

#[test]
fn the_start_of_a_container_is_compared_only_with_flows_of_its_own_host() {
    let db = "container db 172.17.0.2 init=20 started=later \n process 20 db in db listen 80";
    let with = |rest: &str| relations(&cluster(&client_of("172.17.0.2:80", rest)));
    assert_eq!(with(db), "");
    assert_eq!(with(&format!("{db} \n flow 10:80 <- 172.17.0.2")), "");
    assert_eq!(with(&format!("host b 10.0.0.2/24 \n {db}")), "app@a -> db/db@b tcp 80 at 172.17.0.2 [a1||]");
}

#[test]
fn the_edge_of_an_idle_connection_returns_after_the_peer_of_its_server_has_restarted() {
    // The server reports no connection of this client, for example because a router hides the client's address.
    let on_b = |facts: &str| client_of("10.0.0.2:80", &format!("host b 10.0.0.2/24 \n {facts}"));
    let whole = on_b("process 20 db listen 80");
    let other = on_b("process 30 db listen 80");
    for gap in [on_b(""), client_of("10.0.0.2:80", "")] {
        assert_eq!(after_changes(&[&whole, &gap, &whole]), (0, "app@a -> db@b tcp 80 at 10.0.0.2 [a1||]".to_owned()));
        assert_eq!(after_changes(&[&whole, &gap, &other]), (1, String::new()));
    }
}

#[test]
fn a_container_that_returns_after_a_restart_is_a_new_endpoint() {
    let on_b = |facts: &str| client_of("10.1.0.2:80", &format!("host b 10.0.0.2/24 \n {facts}"));
    let first = on_b("container db 10.1.0.2 started=before");
    let second = on_b("container db 10.1.0.2 started=later");
    assert_eq!(after_changes(&[&first, &on_b(""), &first]).0, 0);
    assert_eq!(after_changes(&[&first, &on_b(""), &second]), (1, String::new()));
}

#[test]
fn a_container_that_connects_before_its_runtime_reports_its_start_has_not_left() {
    let with = |start: &str| {
        format!(
            "host a 10.0.0.1/24 \n container db 172.17.0.2 init=20 \n process 20 db in db listen 80 \n flow 20:80 <- 172.17.0.3
            container web 172.17.0.3 init=10 {start} \n process 10 app in web \n flow 10 -> 172.17.0.2:80"
        )
    };
    let (marks, relations) = after_change(&with(""), &with("started=later"));
    assert!(marks == 0 && relations.ends_with("confirmed"), "{marks}: {relations}");
}

#[test]
fn the_connection_of_another_process_does_not_confirm_a_marked_flow() {
    let db = |name: &str, pid: u32| {
        format!("container {name} 172.17.0.2 init={pid} publish=80:5432 \n process {pid} db in {name} listen 5432")
    };
    let server = |pid: u32| format!("process {pid} db listen 80");
    let on = |host: &str, facts: String| format!("host {host} 10.0.0.2/24 \n {facts}");
    let cases = [
        // target of the clients, its first owner, its next owner, the report of the next owner
        ("172.17.0.2:5432", db("old", 20), db("new", 30), "5432 <- 10.0.0.1"),
        ("127.0.0.1:80", server(20), server(30), "80 <- 127.0.0.1"),
        ("10.0.0.2:80", on("b", server(20)), on("b", server(30)), "80 <- 10.0.0.1"),
        ("10.0.0.2:80", on("b", server(20)), on("c", server(30)), "80 <- 10.0.0.1"),
        ("10.0.0.2:80", on("b", db("old", 20)), on("b", db("new", 30)), "5432 <- 10.0.0.1"),
    ];
    for (target, old, new, report) in cases {
        let last = format!("process 11 fresh \n flow 11 -> {target} \n {new} \n flow 30:{report}");
        let (marks, relations) = after_changes(
            &[&old, &new, &last].map(|client| client_of(target, client)).each_ref().map(|client| &**client),
        );
        assert_eq!((marks, relations.lines().count()), (1, 1), "{relations}");
        assert!(relations.starts_with("fresh@a -> ") && relations.ends_with("confirmed"), "{relations}");
    }
}

#[test]
fn a_newer_flow_explains_only_the_report_of_its_own_address() {
    let db = |name: &str, pid: u32| {
        format!("container {name} 172.17.0.2 init={pid} \n process {pid} db in {name} listen 5432")
    };
    let step = |facts: String| client_of("172.17.0.2:5432", &facts);
    let last = format!(
        "container web 172.17.0.3 init=11 \n process 11 fresh in web \n flow 11 -> 172.17.0.2:5432
         {} \n flow 30:5432 <- 172.17.0.3 \n flow 30:5432 <- 10.0.0.1",
        db("new", 30)
    );
    let (marks, relations) = after_changes(&[&step(db("old", 20)), &step(db("new", 30)), &step(last)]);
    assert!(marks == 1 && relations.contains("app@a -> new/db@a"), "{relations}");
}

#[test]
fn the_flow_that_an_ended_server_leaves_to_its_parent_does_not_speak_for_the_next_server() {
    let step = |facts: &str| client_of("127.0.0.1:80", &format!("process 5 shell \n {facts}"));
    let old = step("process 20 old listen 80 \n flow 20:80 <- 127.0.0.1");
    let gap = step("flow 5:80 <- 127.0.0.1");
    let new = step("process 30 new listen 80 \n flow 5:80 <- 127.0.0.1");
    assert_eq!(after_changes(&[&old, &new]), (1, String::new()));
    assert_eq!(after_changes(&[&old, &gap, &new]), (1, String::new()));
}

#[test]
fn a_flow_is_not_marked_if_a_worker_ends_and_leaves_its_flow_to_the_listener() {
    let step = |facts: &str| client_of("127.0.0.1:80", &format!("process 20 master listen 80 \n {facts}"));
    let worker = step("process 21 worker \n flow 21:80 <- 127.0.0.1");
    let master = step("flow 20:80 <- 127.0.0.1");
    assert_eq!(after_change(&worker, &master).0, 0);
}

#[test]
fn the_edge_of_a_job_outlasts_its_pod_but_does_not_pass_to_the_next_one() {
    let server = "host a 10.0.0.1/24 \n container db 10.1.0.2 init=20 \n process 20 db in db listen 80 \n flow 20:80 <- 10.1.0.9";
    let running =
        format!("{server} \n container box 10.1.0.9 pod=shop/job sandbox=yes init=30 \n process 30 pause in box");
    // For a moment, nobody has the address.
    for (pod, has_edge) in [("job", true), ("next", false)] {
        let ended = format!(
            "{server} \n container box 10.1.0.9 pod=shop/{pod} sandbox=yes state=exited
            container main pod=shop/{pod} state=exited started=later"
        );
        let (_, relations) = after_changes(&[&running, server, &ended]);
        assert_eq!(relations.starts_with("main"), has_edge, "{pod}: {relations}");
    }
}

#[test]
fn an_address_that_two_ended_pods_had_leads_to_neither() {
    let mut facts = "host a 10.0.0.1/24 \n container db 10.1.0.2 init=20 \n process 20 db in db listen 80 \n flow 20:80 <- 10.1.0.9".to_owned();
    for (pod, has_edge) in [("first", true), ("second", false)] {
        facts += &format!(
            "\n container box-{pod} 10.1.0.9 pod=shop/{pod} sandbox=yes state=exited \n container job-{pod} pod=shop/{pod} state=exited"
        );
        let (_, relations) = after_changes(&[&facts]);
        assert_eq!(relations.contains("job-"), has_edge, "{relations}");
    }
}

#[test]
fn a_mark_ends_when_the_server_returns_although_no_drawn_edge_has_changed() {
    let server = "host b 10.0.0.2/24 \n process 20 db listen 80";
    let mut writer = ClusterWriter::default();
    write(&mut writer, &client_of("10.0.0.2:80", server));
    let mut watch = RemoteWatch::default();
    let with_server = writer.cluster();
    writer.forget(&peer("b"));
    assert_eq!(watch.compare(&peer("a"), &with_server, &writer.cluster()), [(1, true)].into());
    write(&mut writer, "host b 10.0.0.2/24");
    amend(&mut writer, "a", 1, |flow| flow.remote_has_left = true);
    let marked = writer.cluster();
    write(&mut writer, server);
    assert_eq!(watch.compare(&peer("a"), &marked, &writer.cluster()), [(1, false)].into());
}
