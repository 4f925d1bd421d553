//! The election of the watcher. These tests need only an API server.

use serde_json::json;
use testkit::hosts::host::Host;
use testkit::hosts::lab::Lab;
use testkit::hosts::network_partition::NetworkPartition;
use testkit::lab;
use testkit::peers::api::Api;
use testkit::peers::mesh::Mesh;
use testkit::peers::service::{FEW_SOURCES, Service};
use testkit::runtimes::kubernetes::{ControlPlane, GUEST_KUBECONFIG, KUBECONFIG};
use testkit::wait::{ensure, wait_for};

use super::{SERVER, pod_spec, row, service, wait_row, workload};

const NAMES: [&str; 3] = ["alpha", "beta", "gamma"];

/// An API server with a Deployment and a Service, and hosts that reach it.
struct Members {
    plane: ControlPlane,
    hosts: Vec<Host>,
    _master: Host,
}

impl Members {
    fn start(lab: &Lab, names: &[&str]) -> Self {
        let master = lab.host("master");
        let plane = ControlPlane::start(&master);
        let hosts = Vec::from_iter(names.iter().map(|name| lab.host(name)));
        hosts.iter().for_each(|host| plane.admit(host));
        plane.apply(&[
            json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop" } }),
            service("web", "web", json!({})),
        ]);
        let members = Self { plane, hosts, _master: master };
        members.scale(1);
        members
    }

    fn scale(&self, replicas: u32) {
        self.plane.apply(&[workload("Deployment", "web", pod_spec(SERVER), json!({ "replicas": replicas }))]);
    }

    /// Changes the Deployment, and waits until the map shows this. The objects must be on the map all the time.
    #[track_caller]
    fn check_current(&self, api: &Api, replicas: u32) {
        self.scale(replicas);
        wait_without_gap(api, || {
            let state = row(api, "workloads", "web", "state")?;
            ensure(
                state == format!("0 of {replicas} ready") && row(api, "workloads", "web", "stale_since").is_err(),
                || state,
            )
        });
    }
}

#[track_caller]
fn wait_without_gap(api: &Api, mut is_reached: impl FnMut() -> Result<(), String>) {
    wait_for("the objects", || {
        for view in ["workloads", "services"] {
            api.view(view).and_then(|view| view.has(&["web"])).expect("no object vanishes");
        }
        is_reached()
    });
}

fn flags(kubeconfig: &str) -> Vec<&str> {
    [&FEW_SOURCES[..], &["--kubeconfig", kubeconfig]].concat()
}

/// Waits until exactly one of the hosts is the watcher, and returns its position.
#[track_caller]
fn wait_watcher(api: &Api, hosts: &[&str]) -> usize {
    wait_for("one watcher", || {
        let is_watcher = |index: &usize| {
            api.source_of(hosts[*index], "kubernetes").is_ok_and(|source| source["mode"] == "whole cluster")
        };
        match Vec::from_iter((0..hosts.len()).filter(is_watcher))[..] {
            [one] => Ok(one),
            ref all => Err(format!("{all:?}")),
        }
    })
}

#[test]
fn no_object_vanishes_if_the_watcher_or_the_api_server_is_lost() {
    let lab = lab!();
    let mut members = Members::start(&lab, &NAMES);
    let mut peers = Mesh::launch_on(&members.hosts, &flags(KUBECONFIG));
    peers.iter().for_each(|peer| wait_row(&peer.api(), "services", "web", "state", "no endpoints"));

    let first = wait_watcher(&peers[0].api(), &NAMES);
    let watcher = &members.hosts[first..=first];
    let others = &members.hosts[(first + 1) % 3..][..1];
    let third = (first + 2) % 3;
    let api = peers[third].api();
    // The third host reaches both, so this partition must not matter.
    let partition = NetworkPartition::between(watcher, others);
    members.check_current(&api, 2);
    partition.heal();

    drop(peers.remove(wait_watcher(&api, &NAMES)));
    let api = peers[0].api();
    members.check_current(&api, 3);

    members.plane.kill();
    wait_without_gap(&api, || row(&api, "workloads", "web", "stale_since").map(drop));
    members.plane.serve();
    members.check_current(&api, 4);
}

#[test]
fn a_forbidden_resource_is_named_and_hides_no_other() {
    let lab = lab!();
    let members = Members::start(&lab, &NAMES[..1]);
    let allow = |name: &str, resources: &str| {
        members.plane.kubectl(&format!("create clusterrole {name} --verb get,list,watch --resource {resources}"));
        members.plane.kubectl(&format!("create clusterrolebinding {name} --clusterrole {name} --user guest"));
    };
    allow("most", "namespaces,nodes,pods,daemonsets,deployments,statefulsets,cronjobs,ingresses,endpointslices");
    let peers = Mesh::launch_on(&members.hosts, &flags(GUEST_KUBECONFIG));
    let api = peers[0].api();
    wait_row(&api, "workloads", "web", "kind", "Deployment");
    let source = api.wait_source("kubernetes", &["degraded"]);
    let reasons = ["services", "networkpolicies", "events"]
        .map(|name| format!("no permission to read {name}: add them to the ClusterRole of scope"));
    assert_eq!(source["reason"], reasons.join("; "));
    members.scale(0);
    wait_for("the change", || {
        let changes = api.json("/api/changes?since=1h&topology=workloads")?.to_string();
        ensure(changes.contains("the Deployment web was scaled to zero"), || changes)
    });

    allow("rest", "services,networkpolicies,events");
    wait_row(&api, "services", "web", "kind", "ClusterIP");
    api.wait_source("kubernetes", &["ok"]);
}

#[test]
fn two_clusters_with_equal_names_stay_apart() {
    let lab = lab!();
    let clusters = [Members::start(&lab, &["alpha"]), Members::start(&lab, &["beta"])];
    clusters[1].scale(2);
    let seed = clusters[0].hosts[0].address().to_string();
    let peers = clusters
        .each_ref()
        .map(|cluster| Mesh::launch_on(&cluster.hosts, &[&flags(KUBECONFIG)[..], &[&seed]].concat()));
    wait_for("both Deployments", || {
        let view = peers[0][0].api().view("workloads")?;
        let deployments = view.nodes.values().filter(|node| node["label"] == "web");
        let states = Vec::from_iter(deployments.map(|node| node["labelMinor"].to_string()));
        ensure(states.len() == 2 && states[0] != states[1], || format!("{states:?}"))
    });
}

#[test]
fn a_hosted_service_assigns_one_watcher_and_replaces_it() {
    let lab = lab!();
    let members = Members::start(&lab, &NAMES[..2]);
    let machine = lab.host("service");
    let service = Service::on(&machine);
    let _process = service.serve(&machine, &[]);
    let tenant = service.add_tenant("acme", &[]);
    let mut peers =
        Vec::from_iter(members.hosts.iter().map(|host| service.launch(host, &tenant.token, &flags(KUBECONFIG))));
    wait_row(&tenant.api, "services", "web", "state", "no endpoints");
    drop(peers.remove(wait_watcher(&tenant.api, &NAMES[..2])));
    members.check_current(&tenant.api, 2);
}
