//! Converts the objects of a real cluster: `kubectl get … --output json` of Kubernetes 1.34, one object in each line.

use serde_json::{Value, json};
use topology::model::fact::{Object, ObjectKind, TroubleKind};
use topology::{ClusterId, Timestamp};

use super::{convert, pods};
use crate::orchestrators::{text, time};

fn recorded() -> Vec<Value> {
    let lines = include_str!("../../../tests/fixtures/kubernetes/objects.jsonl").lines();
    lines.map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn find(kind: &str, name: &str) -> Value {
    recorded()
        .into_iter()
        .find(|object| object["kind"] == kind && text(&object["metadata"]["name"]).starts_with(name))
        .unwrap()
}

/// Some seconds after the creation of an object.
fn at_age(json: &Value, seconds: u64) -> Timestamp {
    Timestamp(time(&json["metadata"]["creationTimestamp"]).unwrap().0 + seconds * 1000)
}

fn converted(all: &[Value], now: Timestamp) -> (Vec<Object>, Option<Timestamp>) {
    let entry = |json: &Value| {
        let convert = match text(&json["kind"]) {
            "Pod" => pods::pod,
            "Deployment" => convert::deployment,
            "StatefulSet" => convert::stateful_set,
            "CronJob" => convert::cron_job,
            "Service" => convert::service,
            "EndpointSlice" => convert::endpoint_slice,
            "Ingress" => convert::ingress,
            _ => convert::node,
        };
        convert(&ClusterId::new("one").unwrap(), json)
    };
    convert::objects(Vec::from_iter(all.iter().filter_map(entry)).iter(), true, now)
}

fn trouble_at(json: &Value, seconds: u64) -> Option<TroubleKind> {
    Some(converted(std::slice::from_ref(json), at_age(json, seconds)).0.pop()?.trouble?.kind)
}

fn described(object: &Object) -> String {
    let fields = match &object.kind {
        ObjectKind::Pod(pod) => format!("pod of {}, {}, ready: {}", pod.workload, pod.status, pod.is_ready),
        ObjectKind::Workload { controller, desired, ready } => {
            format!("{controller} {}, {ready} of {desired:?}", object.name)
        }
        ObjectKind::Service(spec) => {
            let ports = Vec::from_iter(spec.ports.iter().map(|port| (port.port, port.target.unwrap(), port.node_port)));
            format!("{} {}, {ports:?} to {:?} of {:?}", spec.kind, object.name, spec.ready.unwrap(), spec.backends)
        }
        ObjectKind::Ingress(routes) => format!("Ingress {} to {}:{}", routes[0].url, routes[0].service, routes[0].port),
        ObjectKind::Node => format!("node {}", object.name),
    };
    object
        .trouble
        .iter()
        .fold(fields, |fields, trouble| format!("{fields}; {}: {}", trouble.kind.words(), trouble.detail))
}

#[test]
fn the_objects_of_a_cluster_keep_their_states_and_troubles() {
    let (objects, _) = converted(&recorded(), at_age(&find("Pod", "greedy"), 300));
    let mut found = Vec::from_iter(objects.iter().map(described));
    found.sort();
    let wanted = [
        "ClusterIP empty, [(80, 80, None)] to 0 of []",
        r#"ClusterIP web, [(80, 8080, None), (7000, 7000, None)] to 2 of ["web"]"#,
        "CronJob report, 0 of None",
        r#"Deployment stuck, 0 of Some(1); stuck rollout: ReplicaSet "stuck-69646d9569" has timed out progressing."#,
        "Deployment web, 2 of Some(2)",
        "Ingress shop.example.org/cart to web:http",
        r#"NodePort door, [(8081, 8081, Some(21080)), (8082, 8082, Some(21081))] to 2 of ["web"]"#,
        "StatefulSet db, 2 of Some(2)",
        "pod of crashing, CrashLoopBackOff, ready: false",
        "pod of db, Running, ready: true",
        r#"pod of greedy, Evicted, ready: false; evicted: Usage of EmptyDir volume "d" exceeds the limit "1Mi"."#,
        "pod of no-image, ErrImageNeverPull, ready: false; missing image: absent:1",
        "pod of not-ready, Running, ready: false; not ready: containers with unready status: [not-ready]",
        "pod of pending, Pending, ready: false; unschedulable: 0/2 nodes are available: 1 Insufficient cpu, 1 node(s) didn't match Pod's node affinity/selector",
        "pod of report, Completed, ready: false",
        r#"pod of stuck, CreateContainerConfigError, ready: false; not starting: secret "absent" not found"#,
        "pod of web, Running, ready: true",
    ];
    assert_eq!(found, wanted);
}

#[test]
fn a_trouble_is_shown_only_after_the_time_of_a_normal_start() {
    use TroubleKind::{Evicted, MissingImage, NotReady, Unschedulable};
    for (name, kind, quiet_s) in
        [("no-image", MissingImage, 20), ("pending", Unschedulable, 50), ("not-ready", NotReady, 50)]
    {
        let pod = find("Pod", name);
        assert_eq!([quiet_s, 120].map(|age| trouble_at(&pod, age)), [None, Some(kind)], "{name}");
        let (_, due) = converted(std::slice::from_ref(&pod), at_age(&pod, quiet_s));
        assert!(due.is_some_and(|due| due <= at_age(&pod, 120)), "no event announces the trouble of {name}");
    }
    let evicted = find("Pod", "greedy");
    assert_eq!([300, 3600].map(|age| trouble_at(&evicted, age)), [Some(Evicted), None]);
}

#[test]
fn planned_states_are_no_trouble() {
    let changed = |mut json: Value, path: &str, field: &str, value: Value| {
        json.pointer_mut(path).unwrap()[field] = value;
        json
    };
    let pod = || find("Pod", "not-ready");
    let node = || changed(find("Node", ""), "/status/conditions/3", "status", json!("Unknown"));
    assert_eq!(trouble_at(&node(), 300), Some(TroubleKind::NodeNotReady));
    let cases = [
        ("a pod that ends", changed(pod(), "/metadata", "deletionTimestamp", json!("2026-01-01T00:00:00Z"))),
        ("a startup probe", changed(pod(), "/status/containerStatuses/0", "started", json!(false))),
        ("an initial delay", changed(pod(), "/spec/containers/0/readinessProbe", "initialDelaySeconds", json!(600))),
        ("a cordoned node", changed(node(), "/spec", "unschedulable", json!(true))),
    ];
    for (case, json) in cases {
        assert_eq!(trouble_at(&json, 300), None, "{case}");
    }
}

#[test]
fn any_field_may_be_missing() {
    for json in recorded() {
        for (part, fields) in json.as_object().unwrap() {
            for field in fields.as_object().into_iter().flat_map(|object| object.keys()) {
                let mut without = json.clone();
                without[part][field] = Value::Null;
                let count = |json: &Value| converted(std::slice::from_ref(json), Timestamp(0)).0.len();
                let is_needed = part == "metadata" && ["name", "uid"].contains(&field.as_str());
                assert!(is_needed || count(&without) == count(&json), "{} without {part}.{field}", json["kind"]);
            }
        }
    }
}

#[test]
fn a_program_that_keeps_ending_without_an_error_is_a_trouble_until_it_has_run_for_a_minute() {
    let mut pod = find("Pod", "crashing");
    assert_eq!(trouble_at(&pod, 300), None, "the judge reports crashes");
    let started = pod["metadata"]["creationTimestamp"].clone();
    pod["status"]["containerStatuses"][0]["lastState"]["terminated"]["exitCode"] = 0.into();
    assert_eq!(trouble_at(&pod, 300), Some(TroubleKind::NotStarting));
    pod["status"]["containerStatuses"][0]["state"] = json!({ "running": { "startedAt": started } });
    assert_eq!([30, 90].map(|age| trouble_at(&pod, age)), [Some(TroubleKind::NotStarting), None]);
}

#[test]
fn all_runs_of_a_cron_job_are_one_workload() {
    let mut pod = find("Pod", "report");
    for name in ["report-29976073-s7kcf", "report-29976073-0-s7kcf", "report-29976s7kcf"] {
        pod["metadata"]["name"] = name.into();
        assert_eq!(
            converted(std::slice::from_ref(&pod), Timestamp(0)).0[0].pod().unwrap().workload,
            "report",
            "{name}"
        );
    }
}

#[test]
fn a_named_port_has_each_number_of_its_pods() {
    let service = find("Service", "door");
    let old = find("EndpointSlice", "door");
    let mut new = old.clone();
    new["ports"] = json!([{ "name": "pods", "port": 9090 }]);
    let objects = converted(&[service, old, new], Timestamp(0)).0;
    let ports = objects[0].service().unwrap().ports.iter().filter(|port| port.node_port == Some(21080));
    assert_eq!(Vec::from_iter(ports.map(|port| port.target)), [Some(8081), Some(9090)]);
}
