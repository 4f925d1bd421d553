//! The limits of a container and the hashes of its settings, for all runtimes. This module has no IO.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::net::IpAddr;
use std::sync::LazyLock;

use topology::model::fact::{Container, ResourceLimits, SettingHashes};
use topology::model::workload::labels::{POD_NAME, POD_UID};

use crate::container_texts::{NAME_BYTES_MAX, ShownVariables, cut, short};

/// The variables of a container are not compared if it has more of them.
const VARIABLES_MAX: usize = 512;

/// The prefixes of the labels from which proxies take their routes.
const ROUTING_LABELS: [&str; 2] = ["traefik.", "caddy"];

/// The period of a CPU quota unless the container has another one, in microseconds.
const CPU_PERIOD_DEFAULT_US: u64 = 100_000;

/// Limits as the OCI runtime specification has them. Runtimes write 0 or -1 for "no limit".
#[derive(Debug)]
pub(crate) struct ReportedLimits<'a> {
    pub(crate) memory: Option<i64>,
    pub(crate) memory_and_swap: Option<i64>,
    pub(crate) cpu_quota: Option<i64>,
    pub(crate) cpu_period: Option<i64>,
    pub(crate) cpuset: Option<&'a str>,
    pub(crate) pids: Option<i64>,
    pub(crate) open_files: Option<i64>,
}

impl From<ReportedLimits<'_>> for ResourceLimits {
    fn from(reported: ReportedLimits<'_>) -> Self {
        let positive = |number: Option<i64>| u64::try_from(number?).ok().filter(|number| *number > 0);
        let memory_bytes = positive(reported.memory);
        let period = positive(reported.cpu_period).unwrap_or(CPU_PERIOD_DEFAULT_US);
        Self {
            memory_bytes,
            swap_bytes: positive(reported.memory_and_swap).and_then(|both| both.checked_sub(memory_bytes?)),
            cpu_millicores: positive(reported.cpu_quota).map(|quota| quota.saturating_mul(1000) / period),
            cpuset: reported.cpuset.filter(|cpus| !cpus.is_empty()).map(|cpus| cut(cpus, NAME_BYTES_MAX).to_owned()),
            pids: positive(reported.pids),
            open_files: positive(reported.open_files),
        }
    }
}

/// Hashes the unmasked `command` and `variables` (`NAME=value`) of a container, and the mounts and labels in its fact.
pub(crate) fn hashes(
    container: &Container,
    command: impl Hash,
    variables: &[String],
    shown: ShownVariables,
) -> SettingHashes {
    let variables = variables.iter().map(|variable| variable.split_once('=').unwrap_or((variable, "")));
    // Runtimes give each container another `HOSTNAME`, and each pod other directories on the host.
    let is_in_pod = container.labels.contains_key(POD_NAME);
    let services = BTreeSet::from_iter(variables.clone().filter_map(|(name, _)| name.strip_suffix("_SERVICE_HOST")));
    let variables = variables.filter(|(name, value)| {
        *name != "HOSTNAME"
            && !(is_in_pod && (is_service_link(name, value, &services) || describes_pod(container, name, value)))
    });
    let has_variables = shown != ShownVariables::None && variables.clone().count() <= VARIABLES_MAX;
    let variables = variables.map(|(name, value)| (short(name, NAME_BYTES_MAX), hash(value)));

    let mounts = container.mounts.iter().map(|mount| {
        (mount.target.clone(), hash((&mount.kind, mount.read_only, (!is_in_pod).then_some(&mount.source))))
    });
    let routes =
        container.labels.iter().filter(|(name, _)| ROUTING_LABELS.iter().any(|prefix| name.starts_with(prefix)));
    SettingHashes {
        command: hash(command),
        health_check: 0,
        labels: routes.map(|(name, value)| (name.clone(), hash(value))).collect(),
        variables: has_variables.then(|| variables.collect()),
        mounts: (container.omitted.mounts == 0).then(|| mounts.collect::<BTreeMap<_, _>>()),
    }
}

/// The kubelet adds variables such as `WEB_SERVICE_HOST` and `WEB_PORT_80_TCP` for each Service of the namespace.
fn is_service_link(name: &str, value: &str, services: &BTreeSet<&str>) -> bool {
    let mut suffixes = ["_SERVICE_HOST", "_SERVICE_PORT", if value.contains("://") { "_PORT" } else { "_PORT_" }]
        .into_iter()
        .flat_map(|suffix| name.match_indices(suffix));
    suffixes.any(|(position, _)| services.contains(&name[..position]))
}

/// Whether a value can come from the downward API, which gives each pod its name, its UID and its address.
fn describes_pod(container: &Container, variable: &str, value: &str) -> bool {
    let mut names = [POD_NAME, POD_UID].into_iter().filter_map(|label| container.labels.get(label));
    (variable.ends_with("IP") && value.parse::<IpAddr>().is_ok()) || names.any(|name| value.contains(name))
}

pub(crate) fn hash(value: impl Hash) -> u64 {
    static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    KEY.hash_one(value)
}

#[cfg(test)]
mod tests {
    use topology::ContainerId;

    use super::*;

    #[test]
    fn the_variables_that_the_kubelet_adds_are_no_settings() {
        let mut pod = Container::new(ContainerId::new("4f5e").unwrap());
        pod.labels.insert(POD_NAME.to_owned(), "web-x2x5k".to_owned());
        let all = [
            "DB_SERVICE_HOST=10.0.0.1",
            "DB_PORT=tcp://10.0.0.1:1",
            "DB_PORT_1_TCP_PROTO=tcp",
            "POD=web-x2x5k",
            "IP=10.1.0.7",
            "CACHE=10.0.0.5",
            "HTTP_PORT=80",
        ];
        let kept = hashes(&pod, "", &all.map(str::to_owned), ShownVariables::default()).variables.unwrap();
        assert_eq!(Vec::from_iter(kept.keys()), ["CACHE", "HTTP_PORT"]);
    }
}
