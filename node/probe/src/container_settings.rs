//! The limits of a container and the hashes of its settings, for all runtimes. This module has no IO.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, Hash, RandomState};
use std::sync::LazyLock;

use topology::model::fact::{Container, ResourceLimits, SettingHashes};
use topology::model::workload::labels::POD_NAME;

use crate::docker::ShownVariables;
use crate::docker::convert::{NAME_BYTES_MAX, cut, short};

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
    let has_variables = shown != ShownVariables::None && variables.len() <= VARIABLES_MAX;
    let variables = variables.iter().map(|variable| variable.split_once('=').unwrap_or((variable, "")));
    // Runtimes give each container another `HOSTNAME`, and each pod other directories on the host.
    let variables = variables.filter(|(name, _)| *name != "HOSTNAME");
    let variables = variables.map(|(name, value)| (short(name, NAME_BYTES_MAX), hash(value)));
    let is_in_pod = container.labels.contains_key(POD_NAME);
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

pub(crate) fn hash(value: impl Hash) -> u64 {
    static KEY: LazyLock<RandomState> = LazyLock::new(RandomState::new);
    KEY.hash_one(value)
}
