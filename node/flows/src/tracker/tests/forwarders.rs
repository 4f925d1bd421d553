//! Port forwarders such as `docker-proxy`. Process 9 stands for the daemon that starts them.

use super::*;

const FORWARDED: &str = "10.0.0.1:4000 > 172.17.0.2:80";

/// A host on which process 40 had a connection, and has ended.
fn after_the_end_of(name: &str, end_source: EndSource) -> World {
    let mut world = World::new(end_source);
    world.start(40, 9, HOST);
    world.table.rows.get_mut(&40).expect("just started").name = name.into();
    world.round(0.0, &[(HOST, &format!("40 {FORWARDED}"))], Vec::new());
    world.end(40);
    world.round(1.0, &[(HOST, "")], Vec::new());
    world
}

#[test]
fn the_flows_of_an_ended_port_forwarder_have_no_successor() {
    for name in ["docker-proxy", "rootlessport", "rootlessport-child", "rootlesskit", "slirp4netns", "pasta.avx2"] {
        let mut world = after_the_end_of(name, EndSource::Ebpf);
        // The ends of the listed connection and of a short one are reported later.
        let mut reports = [FORWARDED, "10.0.0.1:0 > 172.17.0.2:80"].map(|text| ended(HOST, &[40, 9], text, 1));
        for task in reports.iter_mut().filter_map(|report| report.task.as_mut()) {
            Arc::make_mut(task).name = name.chars().take(15).collect();
        }
        world.round(2.0, &[], reports.into());
        world.expect("40.400/to/172.17.0.2/80 0/1");
        world.round(2.0 + REMOVED_AFTER.as_secs_f64(), &[], Vec::new());
        world.expect("");
    }
    after_the_end_of("pastabot", EndSource::Ebpf).expect("9.90/to/172.17.0.2/80 0/1");
}

#[test]
fn a_connection_without_a_process_does_not_count_for_an_ended_port_forwarder() {
    let mut world = after_the_end_of("docker-proxy", EndSource::ScansOnly);
    world.start(41, 9, HOST);
    world.round(2.0, &[(HOST, "41 10.0.0.1:4001 > 172.17.0.2:80")], Vec::new());
    world.round(3.0, &[(HOST, "~ 10.0.0.1:4002 > 172.17.0.2:80")], Vec::new());
    world.expect(
        "40.400/to/172.17.0.2/80 0/1
         41.410/to/172.17.0.2/80 0/2",
    );
}
