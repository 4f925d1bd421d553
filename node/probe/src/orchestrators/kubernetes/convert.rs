//! Keeps the fields of Kubernetes objects that scope shows. Any field may be missing. The fields are described at
//! <https://kubernetes.io/docs/reference/kubernetes-api/>.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use topology::model::fact::{
    IngressRoute, Object, ObjectKind, Protocol, ServicePort, ServiceSpec, Site, Trouble, TroubleKind,
};
use topology::model::workload::stable_pod_name;
use topology::{ClusterId, Timestamp};

use super::events::known_phrases;
use super::fields::pairs;
use crate::orchestrators::{items, number, text, time, trouble};

/// A node that has just joined is not ready for some seconds.
const NODE_HOLD_S: u64 = 30;

/// A pod that cannot start is reported after this many seconds. A registry or a Secret can be missing for a moment.
pub(super) const START_HOLD_S: u64 = 30;

/// The same for a pod whose containers are being created. This includes the pull of large images. Events report a failure earlier.
pub(super) const CREATION_HOLD_S: u64 = 600;

/// The same for a pod that is not scheduled or not ready. A new node or a large application needs this time.
pub(super) const SLOW_HOLD_S: u64 = 60;

/// Parts of the names of the annotations that add a method, a header or a query to a route: those of ingress-nginx, Kong, the load balancer
/// of AWS, and Skipper.
const CONDITION_ANNOTATIONS: [&str; 5] = [
    "ingress.kubernetes.io/canary",
    "konghq.com/methods",
    "konghq.com/headers.",
    "alb.ingress.kubernetes.io/conditions.",
    "zalando.org/skipper-predicate",
];

/// See [`Entry::date`].
const UNDATED: Timestamp = Timestamp(0);

/// The fields that scope keeps of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Entry {
    /// An object, and its troubles. The first one that has not ended counts.
    Object(Object, Vec<TimedTrouble>),
    Endpoints(Endpoints),
}

/// A trouble, which is pending until it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct TimedTrouble {
    pub(super) trouble: Box<Trouble>,
    pub(super) hold_s: u64,
    until: Option<Timestamp>,
}

impl Entry {
    /// Gives a beginning to a trouble whose object has none: that of the same trouble in the `old` entry, or else the present.
    pub(super) fn date(&mut self, old: Option<&Self>, now: Timestamp) {
        let Self::Object(_, troubles) = self else { return };
        let old = if let Some(Self::Object(_, troubles)) = old { &troubles[..] } else { &[] };
        for TimedTrouble { trouble, .. } in troubles.iter_mut().filter(|timed| timed.trouble.since == UNDATED) {
            trouble.since =
                old.iter().find(|old| old.trouble.kind == trouble.kind).map_or(now, |old| old.trouble.since);
        }
    }
}

/// An `EndpointSlice`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Endpoints {
    /// The namespace and the name of its Service.
    service: (String, String),
    is_ipv6: bool,
    ready: u32,
    backends: BTreeSet<String>,
    /// The ports of the pods, by the name of the Service's port.
    ports: BTreeMap<String, u16>,
}

/// Something that is wrong with an object. A normal start or rollout has ended after `hold_s` seconds.
pub(super) struct Finding<'a> {
    pub(super) kind: TroubleKind,
    pub(super) detail: &'a str,
    pub(super) since: Timestamp,
    pub(super) hold_s: u64,
    /// When it ends without a change of the object.
    pub(super) until: Option<Timestamp>,
}

/// The objects among some entries at `now`, and the next time at which they change.
pub(super) fn objects<'a>(
    entries: impl Iterator<Item = &'a Entry> + Clone,
    has_endpoints: bool,
    now: Timestamp,
) -> (Vec<Object>, Option<Timestamp>) {
    let mut slices = BTreeMap::<(&str, &str), Vec<&Endpoints>>::new();
    for entry in entries.clone() {
        if let Entry::Endpoints(slice) = entry {
            slices.entry((&slice.service.0, &slice.service.1)).or_default().push(slice);
        }
    }
    let mut objects = Vec::new();
    let mut due = None;
    for entry in entries {
        let Entry::Object(object, troubles) = entry else { continue };
        let mut object = object.clone();
        if let Some(TimedTrouble { trouble, hold_s, until }) =
            troubles.iter().find(|it| it.until.is_none_or(|end| now < end))
        {
            let shown_at = after(trouble.since, *hold_s);
            due = [Some(shown_at), *until, due].into_iter().flatten().filter(|at| *at > now).min();
            let field = if now < shown_at { &mut object.pending } else { &mut object.trouble };
            *field = Some(trouble.clone());
        }
        if let ObjectKind::Service(spec) = &mut object.kind
            && has_endpoints
            && spec.kind != "ExternalName"
        {
            add_endpoints(
                spec,
                slices.get(&(object.namespace.as_str(), object.name.as_str())).map_or(&[], Vec::as_slice),
            );
        }
        objects.push(object.bounded());
    }
    (objects, due)
}

fn add_endpoints(spec: &mut ServiceSpec, slices: &[&Endpoints]) {
    // With two address families, each pod is in two slices.
    let ready = |is_ipv6| slices.iter().filter(|slice| slice.is_ipv6 == is_ipv6).map(|slice| slice.ready).sum::<u32>();
    spec.ready = Some(ready(false).max(ready(true)));
    spec.backends =
        slices.iter().flat_map(|slice| &slice.backends).collect::<BTreeSet<_>>().into_iter().cloned().collect();
    // A named port can have another number in each pod.
    for port in std::mem::take(&mut spec.ports) {
        let targets = BTreeSet::from_iter(slices.iter().filter_map(|slice| slice.ports.get(&port.name).copied()));
        spec.ports.extend(targets.iter().map(|target| ServicePort { target: Some(*target), ..port.clone() }));
        spec.ports.extend(targets.is_empty().then_some(port));
    }
}

pub(super) fn entry<'a>(
    cluster: &ClusterId,
    json: &Value,
    kind: ObjectKind,
    findings: impl IntoIterator<Item = Finding<'a>>,
) -> Option<Entry> {
    let troubles =
        findings.into_iter().chain(unavailable(json, &kind)).map(|Finding { kind, detail, since, hold_s, until }| {
            let trouble = match detail.contains("webhook \"") {
                // The rest is the response of the webhook.
                true => Box::new(Trouble { kind, detail: known_phrases(detail), since }),
                false => trouble(kind, detail, since),
            };
            TimedTrouble { trouble, hold_s, until }
        });
    let object = Object::new(cluster, text(&json["metadata"]["namespace"]), json["metadata"]["name"].as_str()?, kind);
    Some(Entry::Object(object, troubles.collect()))
}

pub(super) fn after(time: Timestamp, seconds: u64) -> Timestamp {
    Timestamp(time.0.saturating_add(seconds.saturating_mul(1000)))
}

/// The condition of this type, or `null`.
pub(super) fn condition<'a>(json: &'a Value, kind: &str) -> &'a Value {
    items(&json["status"]["conditions"]).iter().find(|condition| condition["type"] == kind).unwrap_or(&Value::Null)
}

/// A finding that a condition describes.
pub(super) fn finding(kind: TroubleKind, condition: &Value, hold_s: u64) -> Option<Finding<'_>> {
    Some(Finding {
        kind,
        detail: text(&condition["message"]),
        since: time(&condition["lastTransitionTime"])?,
        hold_s,
        until: None,
    })
}

fn workload(controller: &str, desired: &Value, ready: &Value) -> ObjectKind {
    ObjectKind::Workload {
        controller: controller.to_owned(),
        desired: number(desired),
        ready: number(ready).unwrap_or(0),
    }
}

/// A workload has no ready replica. Its pods usually say why long before this is shown.
fn unavailable<'a>(json: &Value, kind: &ObjectKind) -> Option<Finding<'a>> {
    let ObjectKind::Workload { desired: Some(1..), ready: 0, .. } = kind else { return None };
    let has_pods = ["replicas", "currentNumberScheduled"].iter().any(|field| json["status"][field].as_u64() > Some(0));
    let startup_s = items(&json["spec"]["template"]["spec"]["containers"]).iter().filter_map(|container| {
        let [period, failures] =
            ["periodSeconds", "failureThreshold"].map(|field| number::<u32>(&container["startupProbe"][field]));
        Some(u64::from(period?.saturating_mul(failures?)))
    });
    let (kind, detail, hold_s) = match has_pods {
        true => (TroubleKind::NotReady, "it has no ready pod", startup_s.fold(CREATION_HOLD_S, u64::max)),
        false => (TroubleKind::Creating, "its controller creates no pod", SLOW_HOLD_S),
    };
    Some(Finding { kind, detail, since: UNDATED, hold_s, until: None })
}

pub(super) fn deployment(cluster: &ClusterId, json: &Value) -> Option<Entry> {
    let failure = condition(json, "ReplicaFailure");
    let progress = condition(json, "Progressing");
    let found = match () {
        () if failure["status"] == "True" => finding(TroubleKind::NotStarting, failure, START_HOLD_S),
        () if progress["reason"] == "ProgressDeadlineExceeded" => finding(TroubleKind::StuckRollout, progress, 0),
        () => None,
    };
    entry(cluster, json, workload("Deployment", &json["spec"]["replicas"], &json["status"]["readyReplicas"]), found)
}

pub(super) fn stateful_set(cluster: &ClusterId, json: &Value) -> Option<Entry> {
    entry(cluster, json, workload("StatefulSet", &json["spec"]["replicas"], &json["status"]["readyReplicas"]), None)
}

pub(super) fn daemon_set(cluster: &ClusterId, json: &Value) -> Option<Entry> {
    entry(
        cluster,
        json,
        workload("DaemonSet", &json["status"]["desiredNumberScheduled"], &json["status"]["numberReady"]),
        None,
    )
}

pub(super) fn cron_job(cluster: &ClusterId, json: &Value) -> Option<Entry> {
    entry(cluster, json, workload("CronJob", &Value::Null, &Value::Null), None)
}

/// A cordoned node is under maintenance, so it has no trouble.
pub(super) fn node(cluster: &ClusterId, json: &Value) -> Option<Entry> {
    if json["spec"]["unschedulable"] == true {
        return entry(cluster, json, ObjectKind::CordonedNode, None);
    }
    let not_ready = Some(condition(json, "Ready")).filter(|condition| condition["status"] != "True");
    let trouble = not_ready.and_then(|condition| finding(TroubleKind::NodeNotReady, condition, NODE_HOLD_S));
    entry(cluster, json, ObjectKind::Node, trouble)
}

pub(super) fn service(cluster: &ClusterId, json: &Value) -> Option<Entry> {
    let spec = &json["spec"];
    let port = |port: &Value| {
        let protocol = match text(&port["protocol"]) {
            "UDP" => Protocol::Udp,
            "SCTP" => Protocol::Sctp,
            _ => Protocol::Tcp,
        };
        let target = number(&port["targetPort"]);
        let node_port = number(&port["nodePort"]);
        Some(ServicePort {
            name: text(&port["name"]).to_owned(),
            protocol,
            port: number(&port["port"])?,
            target,
            node_port,
        })
    };
    let external = items(&spec["externalIPs"]).iter().chain([&spec["externalName"]]);
    let spec = ServiceSpec {
        kind: if spec["clusterIP"] == "None" { "Headless" } else { text(&spec["type"]) }.to_owned(),
        addresses: items(&spec["clusterIPs"]).iter().filter_map(|address| text(address).parse().ok()).collect(),
        load_balancer: load_balancer(json).map(str::to_owned).collect(),
        external: external.filter_map(Value::as_str).map(str::to_owned).collect(),
        ports: items(&spec["ports"]).iter().filter_map(port).collect(),
        selector: pairs(&spec["selector"]),
        ..ServiceSpec::default()
    };
    entry(cluster, json, ObjectKind::Service(Box::new(spec)), None)
}

/// The addresses and names in the status of a Service or an Ingress.
fn load_balancer(json: &Value) -> impl Iterator<Item = &str> {
    let entries = items(&json["status"]["loadBalancer"]["ingress"]).iter();
    entries.flat_map(|entry| [&entry["ip"], &entry["hostname"]]).filter_map(Value::as_str)
}

pub(super) fn endpoint_slice(_: &ClusterId, json: &Value) -> Option<Entry> {
    let metadata = &json["metadata"];
    let endpoints = items(&json["endpoints"]);
    let pods = endpoints.iter().map(|endpoint| &endpoint["targetRef"]).filter(|target| target["kind"] == "Pod");
    Some(Entry::Endpoints(Endpoints {
        service: (
            text(&metadata["namespace"]).to_owned(),
            metadata["labels"]["kubernetes.io/service-name"].as_str()?.to_owned(),
        ),
        is_ipv6: json["addressType"] == "IPv6",
        // A missing condition means ready.
        ready: endpoints.iter().filter(|endpoint| endpoint["conditions"]["ready"] != false).count().try_into().ok()?,
        backends: pods.map(|pod| stable_pod_name(text(&pod["name"])).to_owned()).collect(),
        ports: items(&json["ports"])
            .iter()
            .filter_map(|port| Some((text(&port["name"]).to_owned(), number(&port["port"])?)))
            .collect(),
    }))
}

pub(super) fn ingress(cluster: &ClusterId, json: &Value) -> Option<Entry> {
    entry(cluster, json, ObjectKind::Ingress(routes(json)), None)
}

pub(super) fn routes(json: &Value) -> Vec<IngressRoute> {
    let annotations = &json["metadata"]["annotations"];
    // Sablier would start a sleeping workload for each check.
    let check =
        if annotations.to_string().contains("sablier") { Some("false") } else { annotations[Site::LABEL].as_str() };
    let check = check.map(|value| &value[..value.floor_char_boundary(topology::model::text::TEXT_BYTES_MAX)]);
    let has_conditions = has_conditions(annotations);
    // The default backend has no host and no path.
    let route = |host: &Value, path: &Value, backend: &Value| {
        let service = backend["service"]["name"].as_str()?.to_owned();
        let port = &backend["service"]["port"];
        let port = port["name"].as_str().map_or_else(|| port["number"].to_string(), str::to_owned);
        Some(IngressRoute {
            url: [host.as_str().unwrap_or("*"), text(&path["path"])].concat(),
            service,
            port,
            check: check.map(str::to_owned),
            is_limited: has_conditions || path["pathType"] == "Exact",
            address: load_balancer(json).next().map(str::to_owned),
            created_at: time(&json["metadata"]["creationTimestamp"]),
        })
    };
    let of_rule = |rule: &'_ Value| {
        let paths = items(&rule["http"]["paths"]).iter();
        Vec::from_iter(paths.filter_map(|path| route(&rule["host"], path, &path["backend"])))
    };
    let default = route(&Value::Null, &Value::Null, &json["spec"]["defaultBackend"]);
    items(&json["spec"]["rules"]).iter().flat_map(of_rule).chain(default).collect()
}

/// Whether the annotations of an Ingress limit its routes to some requests, or rewrite all requests to one path other than `/`.
fn has_conditions(annotations: &Value) -> bool {
    let is_condition = |(name, value): (&String, &Value)| match text(value) {
        target if name.ends_with("/rewrite-target") => target != "/" && !target.contains('$'),
        value => value != "false" && CONDITION_ANNOTATIONS.iter().any(|part| name.contains(part)),
    };
    annotations.as_object().into_iter().flatten().any(is_condition)
}
