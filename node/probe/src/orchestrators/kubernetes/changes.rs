//! Detects changes of the objects that affect traffic, such as Services, Ingresses and network policies, and finds the affected workloads.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use topology::Timestamp;
use topology::model::fact::{Change, ChangeAction, Object, ObjectChange};
use topology::model::signal::Signal;

use super::{convert, fields};
use crate::orchestrators::{OBJECTS_MAX, items, number, text};

/// Maximum number of objects, and of the bytes of all their fields.
const VERSIONS_MAX: usize = 4 * OBJECTS_MAX;
const BYTES_MAX: usize = 32 << 20;

/// Maximum number of signals of one round, and of the fields in each. The detector has room for those of two rounds.
const SIGNALS_MAX: usize = 64;
const FIELDS_MAX: usize = 3;

/// `kubectl rollout restart` sets this field.
const RESTARTED_AT: &str = "annotations.kubectl.kubernetes.io/restartedAt";

/// The namespace, the kind and the name of an object.
pub(super) type Key = (String, &'static str, String);

/// The last known version of an object.
#[derive(Debug)]
struct Version {
    /// JSON, because a tree would take ten times the memory.
    fields: Box<str>,
    replicas: Option<u32>,
    role: Role,
}

/// How an object is connected with workloads.
#[derive(Debug)]
enum Role {
    /// It is a workload, whose pods have these labels.
    Runs(Value),
    /// It applies to the pods that match this `LabelSelector`.
    Selects(Value),
    /// It leads to the Services with these names.
    RoutesTo(BTreeSet<String>),
    None,
}

#[derive(Debug, Default)]
pub(super) struct Changes {
    versions: BTreeMap<Key, Version>,
    bytes: usize,
    /// The kinds whose first list has ended. The objects in this list are not new.
    listed: BTreeSet<&'static str>,
    found: Vec<(String, ChangeAction, ObjectChange)>,
}

impl Changes {
    /// Takes a new version of an object. Returns its key, unless the changes of this kind do not matter.
    pub(super) fn put(&mut self, kind: &'static str, json: &Value) -> Option<Key> {
        let new = Version::of(kind, json)?;
        let key = key_of(kind, json);
        let old = self.forget(&key);
        if self.is_full() {
            return None;
        }
        let name = format!("{kind} {}", key.2);
        let action = if matches!(new.role, Role::Runs(_)) { ChangeAction::Replaced } else { ChangeAction::Updated };
        match &old {
            None if self.listed.contains(kind) => self.note(&key, &[&new], action, &ObjectChange::Created(name)),
            None => {}
            Some(old) => {
                if let Some((from, to)) = old.replicas.zip(new.replicas).filter(|(from, to)| from != to) {
                    self.note(&key, &[], ChangeAction::Load, &ObjectChange::Scaled(name.clone(), from, to));
                }
                if let Some(edit) = old.edit_to(&new, name) {
                    self.note(&key, &[old, &new], action, &edit);
                }
            }
        }
        self.bytes += new.fields.len();
        self.versions.insert(key.clone(), new);
        Some(key)
    }

    pub(super) fn remove(&mut self, key: &Key) {
        if let Some(old) = self.forget(key) {
            self.note(key, &[&old], ChangeAction::Updated, &ObjectChange::Deleted(format!("{} {}", key.1, key.2)));
        }
    }

    /// Ends a list of a kind. The objects that it lacks were deleted while nobody watched.
    pub(super) fn end_list(&mut self, kind: &'static str, present: &BTreeSet<Key>) {
        let absent = self.versions.keys().filter(|key| key.1 == kind && !present.contains(key));
        Vec::from_iter(absent.cloned()).iter().for_each(|key| self.remove(key));
        self.listed.insert(kind);
    }

    /// The changes since the last call. Their times differ by a millisecond, so that they keep their order.
    pub(super) fn take(&mut self, now: Timestamp) -> Vec<Signal> {
        let times = now.0.saturating_sub(self.found.len() as u64)..;
        let signals = self.found.drain(..).zip(times).map(|((subject, action, object), at)| {
            let change = Change { object: Some(Box::new(object)), ..Change::new(Timestamp(at), action, Vec::new()) };
            Signal::ObjectChanged { subject, change }
        });
        signals.collect()
    }

    /// Whether changes are being missed.
    pub(super) fn is_overloaded(&self) -> bool {
        self.is_full() || self.found.len() >= SIGNALS_MAX
    }

    fn is_full(&self) -> bool {
        self.versions.len() >= VERSIONS_MAX || self.bytes >= BYTES_MAX
    }

    fn forget(&mut self, key: &Key) -> Option<Version> {
        self.versions.remove(key).inspect(|old| self.bytes -= old.fields.len())
    }

    /// A Service can be the subject of a problem itself. An Ingress or a policy stands for itself only if it concerns no workload.
    fn note(
        &mut self,
        (namespace, kind, name): &Key,
        versions: &[&Version],
        action: ChangeAction,
        change: &ObjectChange,
    ) {
        if self.found.len() == SIGNALS_MAX {
            return;
        }
        let mut names =
            BTreeSet::from_iter(versions.iter().flat_map(|version| self.workloads(namespace, &version.role)));
        if names.is_empty() || *kind == "Service" {
            names.insert(name.clone());
        }
        for name in names.into_iter().take(SIGNALS_MAX - self.found.len()) {
            let subject = if namespace.is_empty() { name } else { format!("{namespace}/{name}") };
            self.found.push((subject, action, change.clone()));
        }
    }

    fn workloads(&self, namespace: &str, role: &Role) -> Vec<String> {
        match role {
            Role::Selects(selector) => {
                let neighbours = self
                    .versions
                    .range((namespace.to_owned(), "", String::new())..)
                    .take_while(|(key, _)| key.0 == namespace);
                let selected = neighbours
                    .filter(|(_, other)| matches!(&other.role, Role::Runs(labels) if selects(selector, labels)));
                selected.map(|(key, _)| key.2.clone()).collect()
            }
            Role::RoutesTo(names) => {
                let services = names
                    .iter()
                    .take(Object::LIST_MAX)
                    .filter_map(|name| self.versions.get(&(namespace.to_owned(), "Service", name.clone())));
                services.flat_map(|service| self.workloads(namespace, &service.role)).collect()
            }
            Role::Runs(_) | Role::None => Vec::new(),
        }
    }
}

impl Version {
    fn of(kind: &str, json: &Value) -> Option<Self> {
        let spec = &json["spec"];
        let runs = |template: &Value| Role::Runs(template["metadata"]["labels"].clone());
        let (fields, role) = match kind {
            "DaemonSet" | "Deployment" | "StatefulSet" => (spec["template"].clone(), runs(&spec["template"])),
            "CronJob" => (spec.clone(), runs(&spec["jobTemplate"]["spec"]["template"])),
            "Service" if spec["selector"].is_null() => (spec.clone(), Role::None),
            "Service" => (spec.clone(), Role::Selects(json!({ "matchLabels": spec["selector"] }))),
            "NetworkPolicy" => (spec.clone(), Role::Selects(spec["podSelector"].clone())),
            "Ingress" => {
                // Controllers take their settings from annotations, but some write their state there too.
                let annotations = json["metadata"]["annotations"].as_object().into_iter().flatten();
                let settings = annotations.filter(|(name, _)| name.contains(".ingress.kubernetes.io/"));
                let settings = Value::from_iter(settings.map(|(name, value)| (name, value.clone())));
                let services = convert::routes(json).into_iter().map(|route| route.service);
                (json!({ "spec": spec, "annotations": settings }), Role::RoutesTo(services.collect()))
            }
            "Node" => {
                // The taints of Kubernetes itself only repeat the state of the node.
                let taints = items(&spec["taints"])
                    .iter()
                    .filter(|taint| !text(&taint["key"]).starts_with("node.kubernetes.io/"));
                let is_cordoned = spec["unschedulable"] == true;
                let labels = &json["metadata"]["labels"];
                (
                    json!({ "unschedulable": is_cordoned, "taints": Vec::from_iter(taints), "labels": labels }),
                    Role::None,
                )
            }
            _ => return None,
        };
        Some(Self {
            fields: fields::comparable("", &fields).to_string().into(),
            replicas: number(&spec["replicas"]),
            role,
        })
    }

    fn edit_to(&self, new: &Self, name: String) -> Option<ObjectChange> {
        if self.fields == new.fields {
            return None;
        }
        let [old, new] = [self, new].map(|version| serde_json::from_str(&version.fields).unwrap_or_default());
        let mut fields = fields::differences(&old, &new);
        let is_restart = fields.extract_if(.., |field| field.path == RESTARTED_AT).count() > 0;
        if fields.is_empty() {
            return is_restart.then_some(ObjectChange::Restarted(name));
        }
        let first = fields
            .iter()
            .take(FIELDS_MAX)
            .filter(|field| fields::is_minor(field) == fields::is_minor(&fields[0]))
            .count();
        let more = fields.drain(first..).count();
        Some(ObjectChange::Edited(name, fields, more))
    }
}

pub(super) fn key_of(kind: &'static str, json: &Value) -> Key {
    (text(&json["metadata"]["namespace"]).to_owned(), kind, text(&json["metadata"]["name"]).to_owned())
}

/// <https://kubernetes.io/docs/concepts/overview/working-with-objects/labels/#label-selectors>
fn selects(selector: &Value, labels: &Value) -> bool {
    let holds = |expression: &Value| {
        let label = &labels[text(&expression["key"])];
        match text(&expression["operator"]) {
            "In" => items(&expression["values"]).contains(label),
            "NotIn" => !items(&expression["values"]).contains(label),
            "Exists" => !label.is_null(),
            _ => label.is_null(),
        }
    };
    selector["matchLabels"].as_object().into_iter().flatten().all(|(name, value)| labels[name] == *value)
        && items(&selector["matchExpressions"]).iter().all(holds)
}
