//! Breaks workloads in the ways that Kubernetes knows, and checks each diagnosis.

use std::collections::BTreeMap;
use std::thread;
use std::time::Duration;

use rustix::process::Signal;
use serde_json::{Value, json};
use testkit::command::succeed;
use testkit::hosts::lab::OUTSIDE;
use testkit::lab;
use testkit::peers::api::Api;
use testkit::peers::peer;
use testkit::runtimes::kubernetes::Kubernetes;
use testkit::servers::webhook;
use testkit::wait::{ensure, holds_for, wait_for};

use super::{
    KUBECONFIG, SERVER, deploy_shop, launch, launch_with_credentials, object, pod_spec, service, wait_shop, with,
    workload,
};
use crate::lost_hosts::{no_loss, wait_expected, wait_life};
use crate::queries::wait_line;

/// Longer than each delay before a problem is shown.
const QUIET: Duration = Duration::from_secs(70);

#[test]
fn each_broken_workload_is_one_problem_with_its_cause() {
    let lab = lab!();
    let mut cluster = Kubernetes::start(&lab, "iptables");
    let peers = launch_with_credentials(&cluster);
    let api = peers[1].api();
    let changed = |fields: Value| {
        let mut pod = with(pod_spec(SERVER), json!({ "terminationGracePeriodSeconds": 1 }));
        pod["containers"][0] = with(pod["containers"][0].take(), fields);
        pod
    };
    let deployment = |name, pod| workload("Deployment", name, pod, json!({}));
    let mut greedy = pod_spec("busybox dd if=/dev/zero of=/data/file bs=1M count=4; exec sleep 100000");
    greedy["containers"][0]["volumeMounts"] = json!([{ "name": "data", "mountPath": "/data" }]);
    greedy["volumes"] = json!([{ "name": "data", "emptyDir": { "sizeLimit": "1Mi" } }]);
    let mut no_volume = changed(json!({ "volumeMounts": [{ "name": "data", "mountPath": "/data" }] }));
    no_volume["volumes"] = json!([{ "name": "data", "configMap": { "name": "absent" } }]);
    let gated = with(pod_spec(SERVER), json!({ "schedulingGates": [{ "name": "never" }] }));
    cluster.control_plane.apply(&[
        json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": "shop" } }),
        deployment("crashing", pod_spec("echo no settings; sleep 1; exit 3")),
        deployment("no-image", changed(json!({ "image": "absent:1" }))),
        deployment("too-large", changed(json!({ "resources": { "requests": { "cpu": "1000" } } }))),
        deployment("no-secret", changed(json!({ "envFrom": [{ "secretRef": { "name": "absent" } }] }))),
        deployment("sick", changed(json!({ "readinessProbe": { "tcpSocket": { "port": 1 }, "periodSeconds": 2 } }))),
        workload("Deployment", "stuck", gated, json!({ "progressDeadlineSeconds": 10 })),
        deployment("no-volume", no_volume),
        deployment("killed", changed(json!({ "livenessProbe": { "tcpSocket": { "port": 1 }, "periodSeconds": 2 } }))),
        service("empty", "nothing", json!({})),
        service("unused", "nothing", json!({})),
        deployment("caller", pod_spec("while :; do busybox timeout 2 busybox wget -qO- empty; sleep 1; done")),
    ]);
    cluster.control_plane.wait("--namespace shop get serviceaccount default");
    cluster.control_plane.apply(&[object(
        "v1",
        "Pod",
        "greedy",
        with(greedy, json!({ "terminationGracePeriodSeconds": 1 })),
    )]);
    let wanted = [
        ("shop/crashing", "is in a crash loop with exit code 3"),
        ("shop/empty", "its selector app=nothing matches no pod"),
        ("shop/greedy", "was evicted: Usage of EmptyDir"),
        ("shop/no-image", "cannot pull its image: absent:1"),
        ("shop/no-secret", r#"cannot start: secret "absent" not found"#),
        ("shop/sick", "fails its readiness probe: connection refused"),
        ("shop/no-volume", r#"cannot start: configmap "absent" not found"#),
        ("shop/killed", "is killed by its liveness probe: connection refused"),
        ("shop/stuck", "is stuck in a rollout"),
        ("shop/too-large", "cannot be scheduled: 0/2 nodes are available: 2 Insufficient cpu"),
    ];
    wait_for("the problems", || {
        let found = problems(&api)?;
        let is_found =
            |(subject, text): &(&str, &str)| found.get(*subject).is_some_and(|summary| summary.contains(text));
        ensure(found.len() == wanted.len() && wanted.iter().all(is_found), || format!("{found:#?}"))
    });
    let host = cluster
        .control_plane
        .kubectl("--namespace shop get pods --selector app=crashing --output jsonpath={..nodeName}");
    let node = cluster.nodes.iter().find(|node| node.namespaces().name() == host).expect("the node of the pod");
    assert_eq!(succeed(peer::command(node, "logs").args(["shop/crashing", "-c", "main", "--previous"])), "no settings");

    cluster
        .control_plane
        .kubectl("--namespace shop delete deployments,pods --all --cascade=foreground --grace-period=1");
    // Only a running kubelet removes the crashed containers.
    wait_for("the end of the problems", || has_no_problem(&api));
    cluster.kill_kubelet();
    wait_for("the problem of the node", || {
        let found = problems(&api)?;
        ensure(
            found.len() == 1 && found.get("beta").is_some_and(|summary| summary.contains("is a node that is NotReady")),
            || format!("{found:#?}"),
        )
    });
}

#[test]
fn a_rollout_and_a_drain_are_no_problem() {
    let lab = lab!();
    let cluster = Kubernetes::start(&lab, "iptables");
    let peers = launch_with_credentials(&cluster);
    let api = peers[0].api();
    let plane = &cluster.control_plane;
    deploy_shop(&cluster);
    wait_shop(&api);
    let has_none = || has_no_problem(&api);
    thread::scope(|scope| {
        let work = scope.spawn(|| {
            for command in
                ["rollout restart deployment/web", "drain beta --pod-selector app=web --force", "uncordon beta"]
            {
                plane.kubectl(&format!("--namespace shop {command}"));
                plane.wait("--namespace shop rollout status --timeout 60s deployment/web");
            }
        });
        while !work.is_finished() {
            holds_for("no problem during the work", Duration::from_secs(1), has_none);
        }
    });
    holds_for("no problem after the work", QUIET, has_none);
}

#[test]
fn the_node_object_decides_whether_a_host_without_a_peer_is_a_problem() {
    peer::at_double_speed();
    let lab = lab!();
    let mut cluster = Kubernetes::start(&lab, "iptables");
    let (url, messages) = webhook::start((OUTSIDE, 0), "hook");
    let mut peers = launch(&cluster, &["--kubeconfig", KUBECONFIG, "--notify", &url]);
    let api = peers[0].api();
    wait_expected(&peers[1].api(), &cluster.nodes[0]);
    peers[1].process().signal(Signal::KILL);
    wait_line(&cluster.nodes[0], "problems", &[], &["WARNING", "beta does not respond"]);

    cluster.control_plane.kubectl("drain beta --force --ignore-daemonsets");
    cluster.kill_kubelet();
    cluster.control_plane.kubectl("delete node beta");
    wait_life(&api, "beta", None);
    wait_for("the end of the warning", || has_no_problem(&api));
    assert_eq!(no_loss(&messages), Ok(()));
}

fn has_no_problem(api: &Api) -> Result<(), String> {
    problems(api).and_then(|found| ensure(found.is_empty(), || format!("{found:#?}")))
}

/// The summary of each problem, by its subject.
fn problems(api: &Api) -> Result<BTreeMap<String, String>, String> {
    let response = api.json("/api/problems")?;
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    Ok(response["problems"]
        .as_array()
        .into_iter()
        .flatten()
        .map(|problem| (text(&problem["subject"]), text(&problem["summary"])))
        .collect())
}
