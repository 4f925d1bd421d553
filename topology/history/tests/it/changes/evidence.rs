//! The causes that changes keep: exits, OOM kills, health, differences of settings, and lost hosts.

use history::changes::merge_changes;
use topology::model::fact::{
    Container, ContainerExit, ContainerHealth, ContainerState, ExitCause, Fact, Host, ResourceLimits,
};
use topology::model::graph::FactChange;
use topology::{HostId, HostLiveness, Timestamp};

use super::peer::{HOUR, MINUTE, Peer, Program, SECOND, START, hashes};

const OOM: &str = "ContainerStopped db: exit code 137, out of memory (limit 48 MB)";

fn limit_memory(container: &mut Container, megabytes: u64) {
    container.limits = Some(ResourceLimits { memory_bytes: Some(megabytes << 20), ..ResourceLimits::default() });
}

/// Does the steps, a second apart. `+` joins two steps that the peer sees at once.
fn act(peer: &mut Peer, db: &mut Program, steps: &str) {
    for step in steps.split(' ') {
        for part in step.split('+') {
            peer.now.0 += 1;
            let at = peer.now;
            let exit = |code, cause| {
                move |container: &mut Container| {
                    (container.state, container.last_exit) =
                        (ContainerState::Exited(code), Some(ContainerExit { at, code, cause }));
                }
            };
            match part {
                "crash" => peer.change(db, exit(3, ExitCause::Unknown)),
                "killed" => peer.change(db, exit(137, ExitCause::Unknown)),
                "oom" => peer.change(db, exit(137, ExitCause::OutOfMemory)),
                "stop" => peer.change(db, exit(0, ExitCause::Requested)),
                "blame" => {
                    peer.change(db, |container| container.last_exit.as_mut().unwrap().cause = ExitCause::OutOfMemory);
                }
                "backoff" => peer.change(db, |container| container.state = ContainerState::Restarting),
                "oom-kill" => peer.change(db, |container| container.oom_kill_at = Some(at)),
                "starting" => peer.change(db, |container| container.health = Some(ContainerHealth::Starting)),
                "healthy" => peer.change(db, |container| container.health = Some(ContainerHealth::Healthy)),
                "unhealthy" => peer.change(db, |container| container.health = Some(ContainerHealth::Unhealthy)),
                "update" => peer.change(db, |container| limit_memory(container, 64)),
                "connect" => peer.change(db, |container| drop(container.networks.insert("back".into(), Vec::new()))),
                "disconnect" => peer.change(db, |container| drop(container.networks.remove("net"))),
                "start" => peer.start(db),
                "remove" => peer.delete(db),
                "run" => *db = peer.run_with("db", "a:1", |container| limit_memory(container, 48)),
                "downtime" => peer.restart(HOUR),
                _ => panic!("unknown step {part}"),
            }
        }
        peer.pass(SECOND);
    }
}

#[test]
fn each_incident_has_one_change_that_keeps_its_cause() {
    let crash = "ContainerStopped db: exit code 3";
    let restart = "ContainerRestarted db";
    let unhealthy = "ContainerUnhealthy db: its health check fails";
    let healthy = "ContainerHealthy db: its health check succeeds again";
    let cases: [(&str, &[&str]); 15] = [
        ("crash downtime", &[crash]),
        ("downtime+crash", &[crash]),
        ("crash+backoff start", &[crash, restart]),
        ("crash+start crash+start", &[crash, restart, crash, restart]),
        ("crash start+oom", &[crash, restart, OOM]),
        ("oom-kill oom start", &[OOM, restart]),
        ("killed blame", &[OOM]),
        ("oom remove run", &[OOM, "ContainerReplaced db: same image a:1"]),
        ("stop+start", &["ContainerRestarted db: after exit code 0, stopped on request"]),
        ("oom-kill crash", &["ContainerOomKill db: a process was killed (limit 48 MB)", crash]),
        ("starting healthy unhealthy start+starting healthy", &[unhealthy, restart, healthy]),
        ("healthy stop+unhealthy", &["ContainerStopped db: exit code 0, stopped on request"]),
        ("update", &["ContainerUpdated db: memory limit 48 MB → 64 MB"]),
        ("downtime+update", &["ContainerUpdated db: memory limit 48 MB → 64 MB"]),
        (
            "connect disconnect",
            &["ContainerUpdated db: networks added: back", "ContainerUpdated db: networks removed: net"],
        ),
    ];
    for (steps, want) in cases {
        let mut peer = Peer::started();
        let mut db = peer.run_with("db", "a:1", |container| limit_memory(container, 48));
        assert_eq!(peer.changes_of(|peer| act(peer, &mut db, steps)), want, "{steps}");
    }
}

#[test]
fn many_changes_of_one_kind_hide_no_other_cause() {
    let mut peer = Peer::started();
    let mut db = peer.run_with("db", "a:1", |container| limit_memory(container, 48));
    let crashes = "crash+start ".repeat(20);
    let changes = peer.changes_of(|peer| act(peer, &mut db, &format!("{crashes}oom+start {crashes}crash")));
    assert!(changes.len() < 20 && changes.contains(&OOM.to_owned()), "{changes:#?}");

    let changes = peer.changes_of(|peer| {
        for image in [["a:1"; 20], ["a:2"; 20]].concat() {
            peer.delete(&db);
            db = peer.run("db", image);
            peer.pass(SECOND);
        }
    });
    assert!(
        changes.len() < 30 && changes.contains(&"ContainerReplaced db: image a:1 → a:2".to_owned()),
        "{changes:#?}"
    );
}

#[test]
fn a_replacement_says_what_differs() {
    let mut peer = Peer::started();
    let old = peer.run_with("db", "a:1", |container| {
        container.setting_hashes = Some(hashes(1, &[("A", 1), ("B", 1), ("C", 1)], &[("/data", 1)]));
    });
    let changes = peer.changes_of(|peer| {
        peer.delete(&old);
        peer.run_with("db", "a:1", |container| {
            container.setting_hashes = Some(hashes(2, &[("A", 1), ("B", 2), ("D", 1)], &[("/data", 2)]));
            limit_memory(container, 48);
        });
    });
    let want = "ContainerReplaced db: same image a:1; command changed; variables changed: B; variables added: D; \
        variables removed: C; memory limit none → 48 MB; mounts changed: /data";
    assert_eq!(changes, [want]);
}

#[test]
fn the_loss_and_the_return_of_a_host_are_changes() {
    let mut peer = Peer::started();
    let [first, second] = ["peer-b", "peer-b-new-key"].map(|id| HostId::new(id).unwrap());
    let join = |peer: &mut Peer, id| {
        peer.writer.apply(id, [FactChange::put(Fact::Host(Host { name: "b".into(), ..Host::default() }))]);
    };
    let silent = HostLiveness::Suspect { since: START };
    let short_silence = peer.changes_of(|peer| {
        join(peer, &first);
        for life in [HostLiveness::Live, silent, HostLiveness::Live] {
            peer.writer.set_life(&first, life);
            peer.pass(5 * SECOND);
        }
    });
    assert_eq!(short_silence, [""; 0]);
    assert_eq!(peer.changes_of(|peer| peer.writer.set_life(&first, silent)), ["HostLost b: b does not respond"]);
    peer.restart(MINUTE);
    assert_eq!(peer.changes_of(|peer| join(peer, &second)), ["HostBack b: b responds again"]);
    assert_eq!(peer.changes_of(|peer| peer.writer.forget(&second)), ["HostLost b: b has left the mesh"]);

    let rows = peer.response(START).rows;
    let mut of_other_peer = rows.clone();
    of_other_peer.iter_mut().for_each(|row| row.at = Timestamp(row.at.0 - SECOND));
    assert_eq!(merge_changes([rows.clone(), of_other_peer].concat()), rows);
}
