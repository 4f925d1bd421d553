//! Changes of containers and images.

use topology::Timestamp;
use topology::model::fact::{Container, ContainerState, Fact, SourceState};

use super::peer::{DAY, HOUR, MINUTE, Peer, Program, SECOND, START, publish};

const NOTHING: [&str; 0] = [];

/// Starts a container that was created before the first start of the peer.
fn run_old(peer: &mut Peer, name: &str, image: &str) -> Program {
    let yesterday = Timestamp(START.0 - DAY);
    let program = peer
        .run_with(name, image, |container| (container.created_at, container.started_at) = (yesterday, Some(yesterday)));
    peer.listen(&program, "0.0.0.0:80");
    program
}

#[test]
fn each_step_in_the_life_of_a_container_is_a_change() {
    let mut peer = Peer::started();
    let mut web = peer.run("web", "nginx:1");
    peer.pass(SECOND);
    assert_eq!(peer.changes_since(START), ["ImageNew nginx: nginx:1", "ContainerCreated web: image nginx:1"]);
    assert_eq!(peer.streamed(0), peer.changes_since(START));
    assert_eq!(peer.changes_of(|peer| peer.start(&mut web)), ["ContainerRestarted web"]);
    assert_eq!(peer.changes_of(|peer| peer.stop(&mut web)), ["ContainerStopped web: exit code 0"]);
    assert_eq!(peer.changes_of(|peer| peer.start(&mut web)), ["ContainerRestarted web: after exit code 0"]);
    let restart = peer.changes_of(|peer| {
        peer.stop(&mut web);
        peer.pass(SECOND);
        peer.start(&mut web);
    });
    assert_eq!(restart, ["ContainerRestarted web: after exit code 0"]);
    let outage = peer.changes_of(|peer| {
        peer.stop(&mut web);
        peer.pass(16 * SECOND);
        peer.start(&mut web);
    });
    assert_eq!(outage, ["ContainerStopped web: exit code 0", "ContainerRestarted web: after exit code 0"]);

    let position = peer.table.changes_after(None).position;
    peer.stop(&mut web);
    peer.pass(SECOND);
    peer.delete(&web);
    peer.pass(4 * SECOND);
    assert_eq!(peer.streamed(position), ["ContainerGone web: after exit code 0", "ImageGone nginx: nginx:1"]);
}

#[test]
fn a_replacement_is_one_change_in_any_order_of_its_steps() {
    let cases = [
        // steps, name of the container, its stable name
        ("create stop delete rename start", "shop-web-1", "shop/web"),
        ("create stop start delete rename", "shop-web-1", "shop/web"),
        ("create start stop delete rename", "shop-web-1", "shop/web"),
        ("stop delete create rename start", "web", "web"),
        ("delete create rename start", "web", "web"),
    ];
    for (order, name, subject) in cases {
        let mut peer = Peer::new();
        let mut old = run_old(&mut peer, name, "a:1");
        let mut new = old.clone();
        let changes = peer.changes_of(|peer| {
            for step in order.split(' ') {
                match step {
                    "create" => {
                        new = peer.run_with(name, "a:2", |container| {
                            (container.name, container.state, container.started_at) =
                                (format!("0123456789ab_{name}"), ContainerState::Created, None);
                        });
                    }
                    "stop" => peer.stop(&mut old),
                    "delete" => peer.delete(&old),
                    "rename" => peer.change(&mut new, |container| container.name = name.into()),
                    _ => peer.start(&mut new),
                }
                peer.pass(SECOND / 2);
            }
            peer.pass(20 * SECOND);
            peer.listen(&new, "0.0.0.0:80");
        });
        let exit = if order.contains("stop") { "; after exit code 0" } else { "" };
        assert_eq!(changes, [format!("ContainerReplaced {subject}: image a:1 → a:2{exit}")], "{order}");
        assert_eq!(peer.streamed(0), changes, "{order}");
    }
}

#[test]
fn a_late_successor_takes_back_the_removal_that_streams_have_seen() {
    let mut peer = Peer::started();
    let old =
        peer.run_with("web", "a:latest", |container| container.image_id = Some(topology::ImageId::new("11").unwrap()));
    let changes = peer.changes_of(|peer| {
        peer.delete(&old);
        peer.pass(MINUTE);
        peer.run_with("web", "a:latest", |container| container.image_id = Some(topology::ImageId::new("22").unwrap()));
    });
    assert_eq!(changes, ["ContainerReplaced web: image a:latest, id 11 → 22"]);
    assert!(peer.streamed(0).contains(&"ContainerGone web".to_owned()));
}

#[test]
fn scaling_is_no_replacement() {
    let mut peer = Peer::new();
    let first = run_old(&mut peer, "shop-web-1", "a:1");
    let changes = peer.changes_of(|peer| {
        let second = peer.run("shop-web-2", "a:1");
        peer.listen(&second, "0.0.0.0:80");
        peer.pass(SECOND);
        peer.delete(&first);
    });
    assert_eq!(changes, ["ContainerCreated shop/web: image a:1", "ContainerGone shop/web"]);
}

#[test]
fn what_exists_at_the_first_start_is_not_new_even_if_docker_responds_late() {
    let mut peer = Peer::new();
    peer.set_docker(SourceState::Off);
    let sshd = peer.spawn("sshd");
    let process = topology::model::fact::Process { id: topology::ProcessId { pid: 999, start: 5 }, ..sshd.process };
    peer.put(Fact::Process(process.clone()));
    peer.listen(&Program { process, container: None }, "0.0.0.0:22");
    peer.receive_facts_slowly();
    peer.pass(HOUR);
    run_old(&mut peer, "web", "nginx:1");
    peer.set_docker(SourceState::Ok);
    peer.pass(HOUR);
    assert_eq!(peer.changes_since(START), NOTHING);
}

#[test]
fn a_restart_of_the_peer_reports_only_what_has_changed_in_its_downtime() {
    let mut peer = Peer::new();
    peer.set_docker(SourceState::Ok);
    let [mut same, replaced, mut restarted, removed] =
        ["same", "replaced", "restarted", "removed"].map(|name| run_old(&mut peer, name, "a:1"));
    peer.change(&mut same, |container| publish(container, "0.0.0.0:8080", 80));
    let quiet = peer.changes_of(|peer| {
        peer.restart(HOUR);
        peer.receive_facts_slowly();
    });
    assert_eq!(quiet, NOTHING);

    let changes = peer.changes_of(|peer| {
        peer.restart(HOUR);
        peer.start(&mut restarted);
        peer.now.0 += HOUR;
        peer.delete(&removed);
        peer.delete(&replaced);
        let successor = peer.run("replaced", "a:2");
        peer.listen(&successor, "0.0.0.0:80");
        peer.now.0 += HOUR;
        peer.receive_facts_slowly();
    });
    let want = [
        "ContainerRestarted restarted",
        "ContainerReplaced replaced: image a:1 → a:2; not compared: command, variables, mounts",
        "ContainerGone removed: noticed when scope started",
        "PortClosed removed: 80/tcp, was reachable from container networks",
    ];
    assert_eq!(changes, want);
}

#[test]
fn containers_are_not_gone_while_docker_does_not_respond() {
    let mut peer = Peer::new();
    peer.set_docker(SourceState::Ok);
    let [web, mut job] = ["web", "job"].map(|name| run_old(&mut peer, name, "a:1"));
    peer.stop(&mut job);
    let response = |peer: &mut Peer| {
        [&web, &job].iter().for_each(|program| peer.put(Fact::Container(program.container.clone().unwrap())));
        peer.set_docker(SourceState::Ok);
    };
    let after_start = peer.changes_of(|peer| {
        peer.restart(MINUTE);
        peer.set_docker(SourceState::Off);
        peer.remove(&job.container_key());
        // The cgroup of a running container shows only its id.
        peer.put(Fact::Container(Container::new(web.container.clone().unwrap().id)));
        peer.pass(HOUR);
        response(peer);
    });
    assert_eq!(after_start, NOTHING);

    let short_outage = peer.changes_of(|peer| {
        peer.set_docker(SourceState::Off);
        [&web, &job].iter().for_each(|program| peer.remove(&program.container_key()));
        peer.pass(MINUTE);
        response(peer);
    });
    assert_eq!(short_outage, NOTHING);

    let end = peer.changes_of(|peer| {
        peer.set_docker(SourceState::Off);
        peer.delete(&web);
    });
    assert_eq!(end, ["ContainerStopped web: its runtime does not respond"]);
}

#[test]
fn times_that_move_with_the_clock_are_no_restart() {
    let mut peer = Peer::started();
    let mut web = peer.run("web", "a:1");
    let changes = peer.changes_of(|peer| {
        peer.now.0 += DAY;
        peer.change(&mut web, |container| container.started_at = container.started_at.map(|at| Timestamp(at.0 + DAY)));
    });
    assert_eq!(changes, NOTHING);
}

#[test]
fn a_position_from_before_a_restart_returns_all_changes_since_the_restart() {
    let mut peer = Peer::started();
    let mut web = peer.run("web", "a:1");
    peer.pass(SECOND);
    let position = peer.table.changes_after(None).position;
    peer.restart(MINUTE);
    peer.start(&mut web);
    peer.pass(SECOND);
    assert_eq!(peer.streamed(position), ["ContainerRestarted web"]);
    assert_eq!(peer.table.changes_after(Some(position)).missed, 0);
}
