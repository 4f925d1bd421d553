//! Converts the objects of a real cluster: `kubectl get … --output json` of Kubernetes 1.34, one object in each line.

use std::collections::BTreeSet;
use topology::model::signal::Signal;

use serde_json::{Value, json};
use topology::model::fact::{Object, ObjectKind, TroubleKind};
use topology::{ClusterId, Timestamp};

use super::changes::Changes;
use super::events::Events;
use super::past::{Backends, StartTimes};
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
        ObjectKind::Node | ObjectKind::CordonedNode | ObjectKind::Events(_) => format!("node {}", object.name),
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
        "node alpha",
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
    // Its last run has ended at the age of 987 seconds.
    let mut pod = find("Pod", "crashing");
    assert_eq!(trouble_at(&pod, 1000), None, "the detector reports crashes");
    let started = pod["status"]["containerStatuses"][0]["lastState"]["terminated"]["finishedAt"].clone();
    pod["status"]["containerStatuses"][0]["lastState"]["terminated"]["exitCode"] = 0.into();
    assert_eq!(trouble_at(&pod, 1000), Some(TroubleKind::Restarting));
    pod["status"]["containerStatuses"][0]["state"] = json!({ "running": { "startedAt": started } });
    assert_eq!([1020, 1080].map(|age| trouble_at(&pod, age)), [Some(TroubleKind::Restarting), None]);
}

#[test]
fn a_program_that_cannot_be_started_has_the_error_of_its_runtime() {
    let mut pod = find("Pod", "crashing");
    let message = "runc create failed: unable to start container process: exec: server: executable file not found";
    pod["status"]["containerStatuses"][0]["lastState"]["terminated"] =
        json!({ "reason": "StartError", "message": message });
    let found = described(&converted(std::slice::from_ref(&pod), at_age(&pod, 3600)).0[0]);
    assert!(found.ends_with("not starting: exec: server: executable file not found"), "{found}");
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

#[test]
fn a_pod_gets_twice_the_time_of_the_last_start_of_its_workload() {
    let pod = find("Pod", "not-ready");
    let entry = || pods::pod(&ClusterId::new("one").unwrap(), &pod).unwrap();
    let mut times = StartTimes::default();
    times.apply(&mut entry(), Some(100));
    let mut slow = entry();
    times.apply(&mut slow, None);
    let is_shown = |age| convert::objects([&slow].into_iter(), true, at_age(&pod, age)).0[0].trouble.is_some();
    assert_eq!([200, 320].map(is_shown), [false, true]);
}

#[test]
fn only_a_service_that_has_lost_ready_pods_has_a_trouble() {
    let [service, slice, deployment] = ["Service", "EndpointSlice", "Deployment"].map(|kind| find(kind, "web"));
    let trouble = |versions: [&[Value]; 3]| {
        let mut backends = Backends::default();
        let mut objects = Vec::new();
        for (version, minute) in versions.into_iter().zip(1..) {
            objects = converted(version, Timestamp(0)).0;
            backends.apply(&mut objects, Timestamp(minute * 60_000));
        }
        objects.remove(0).trouble.map(|trouble| trouble.detail)
    };
    let all = [service, deployment, slice];
    assert_eq!(trouble([&all, &all[..2], &all[..2]]).unwrap(), "its selector app=web matches no pod");
    assert_eq!(trouble([&all[..2]; 3]), None, "it has never worked");
    assert_eq!(trouble([&all, &all[..1], &all[..1]]), None, "its workload is gone");
}

/// Knows the Deployment `web`, its Services and its Ingress.
fn known_objects() -> Changes {
    let mut changes = Changes::default();
    for (kind, name) in [("Deployment", "web"), ("Service", "web"), ("Service", "door"), ("Ingress", "")] {
        changes.put(kind, &find(kind, name));
    }
    changes
}

fn sentences(changes: &mut Changes) -> Vec<String> {
    let sentence = |signal| {
        let Signal::ObjectChanged { subject, change } = signal else { panic!("{signal:?}") };
        format!("{subject}: {}", change.clause())
    };
    changes.take(Timestamp(1000)).into_iter().map(sentence).collect()
}

#[test]
fn a_change_names_its_fields_and_only_the_values_that_cannot_be_secret() {
    let probe = |port: u16, path: &str| json!({ "readinessProbe": { "httpGet": { "port": port, "path": path } } });
    let variable = |name: &str, value: &str| json!({ "env": [{ "name": name, "value": value }] });
    let cases = [
        (json!({ "image": "web:1" }), json!({ "image": "web:2" }), "image web:1 → web:2"),
        (probe(80, "/"), probe(81, "/"), "readinessProbe.port 80 → 81"),
        (probe(80, "/"), probe(80, "/?token=hunter2"), "readinessProbe.path"),
        (json!({}), probe(80, "/"), "readinessProbe added"),
        (variable("image", "old"), variable("image", "hunter2"), "env.image.value"),
        (json!({}), variable("MODE", "hunter2"), "env.MODE added"),
        (json!({ "args": ["old"] }), json!({ "args": ["hunter2"] }), "args"),
    ];
    for (old, new, wanted) in cases {
        let mut changes = Changes::default();
        for mut container in [old, new] {
            let mut deployment = find("Deployment", "web");
            container["name"] = "main".into();
            deployment["spec"]["template"]["spec"]["containers"] = json!([container]);
            changes.put("Deployment", &deployment);
        }
        assert_eq!(sentences(&mut changes), [format!("shop/web: the Deployment web changed ({wanted})")]);
    }
}

#[test]
fn a_change_belongs_to_the_workloads_behind_its_object() {
    let after = |kind, name, path: &str, value: Value| {
        let mut changes = known_objects();
        let mut object = find(kind, name);
        *object.pointer_mut(path).unwrap() = value;
        changes.put(kind, &object);
        sentences(&mut changes).join("\n")
    };
    assert_eq!(after("Deployment", "web", "/status/readyReplicas", json!(0)), "");
    assert_eq!(
        after("Deployment", "web", "/spec/replicas", json!(0)),
        "shop/web: the Deployment web was scaled to zero"
    );
    let selector = "the Service door changed (selector app=web → app=other)";
    assert_eq!(
        after("Service", "door", "/spec/selector/app", json!("other")),
        format!("shop/door: {selector}\nshop/web: {selector}")
    );
    assert!(after("Ingress", "", "/spec/rules/0/host", json!("new.test")).starts_with("shop/web: the Ingress"));
}

#[test]
fn only_the_first_list_has_no_creations_and_deletions() {
    let mut changes = known_objects();
    let selector = json!({ "matchExpressions": [{ "key": "app", "operator": "In", "values": ["web"] }] });
    for name in ["old", "new"] {
        let policy = json!({ "metadata": { "namespace": "shop", "name": name }, "spec": { "podSelector": selector } });
        let present = BTreeSet::from_iter(changes.put("NetworkPolicy", &policy));
        changes.end_list("NetworkPolicy", &present);
    }
    assert_eq!(
        sentences(&mut changes),
        ["shop/web: the NetworkPolicy new was created", "shop/web: the NetworkPolicy old was deleted"]
    );
}

fn event(pod: &str, message: &str) -> Value {
    json!({
        "involvedObject": { "kind": "Pod", "namespace": "shop", "name": pod },
        "reason": "Failed", "message": message, "firstTimestamp": "1970-01-01T00:00:01Z",
    })
}

/// The objects after one round, in which `web` is down.
fn published(events: &mut Events) -> Vec<Object> {
    events.publish(Timestamp(2000), |(_, name)| name == "web");
    events.objects(&ClusterId::new("one").unwrap()).collect()
}

#[test]
fn an_event_loses_responses_and_values() {
    let cases = [
        (
            "Readiness probe failed: cannot log in with hunter2: connection refused",
            "Readiness probe failed: connection refused",
        ),
        (
            r#"admission webhook "a.test" denied the request: hunter2 is too short"#,
            r#"admission webhook "a.test" denied the request"#,
        ),
        (r#"Error: secret "db" not found"#, r#"secret "db" not found"#),
        ("hunter2", ""),
    ];
    for (message, wanted) in cases {
        let mut events = Events::default();
        events.put(&event("web-0", message));
        let ObjectKind::Events(found) = published(&mut events).remove(0).kind else { panic!("{message}") };
        assert_eq!(found[0].message, wanted);
    }
}

#[test]
fn a_storm_of_events_is_published_slowly_and_a_workload_that_is_down_comes_first() {
    let mut events = Events::default();
    for pod in (0..3000).map(|number| format!("app{number}-0")).chain(["web-0".to_owned()]) {
        events.put(&event(&pod, ""));
    }
    let names = Vec::from_iter(published(&mut events).into_iter().map(|object| object.name));
    assert!(events.is_full() && names.len() == 2 && names[1] == "web", "{names:?}");
}

#[test]
fn an_exact_path_a_condition_or_a_fixed_rewrite_limits_the_route_of_an_ingress() {
    let cases = [
        ("Prefix", json!({}), false),
        ("Prefix", json!({ "nginx.ingress.kubernetes.io/rewrite-target": "/$2" }), false),
        ("Prefix", json!({ "nginx.ingress.kubernetes.io/canary": "false" }), false),
        ("Exact", json!({}), true),
        ("Prefix", json!({ "nginx.ingress.kubernetes.io/rewrite-target": "/hooks/deploy" }), true),
        ("Prefix", json!({ "nginx.ingress.kubernetes.io/canary-by-header": "X-Beta" }), true),
        ("Prefix", json!({ "konghq.com/methods": "POST" }), true),
    ];
    for (path_type, annotations, want) in cases {
        let mut ingress = find("Ingress", "");
        ingress["spec"]["rules"][0]["http"]["paths"][0]["pathType"] = path_type.into();
        ingress["metadata"]["annotations"] = annotations.clone();
        assert_eq!(convert::routes(&ingress)[0].is_limited, want, "{path_type} with {annotations}");
    }
}
