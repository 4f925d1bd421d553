//! The first message to the sandboxed process, with its part of the configuration.

use std::path::PathBuf;

use access::Role;
use checks::CheckConfig;
use gossip::identity::secret::OperatorKey;
use limits::UntrustedAddresses;
use serde::{Deserialize, Serialize};
use serde_with::{As, DisplayFromStr};
use topology::Timing;
use topology::model::fact::{Monitoring, SharedChecks};
use topology::search::AlertRule;
use ui::{Access, IssuerUrl, Tls};

use crate::shared::config::secret_text::OperatorKeyText;
use crate::shared::config::{Config, DemoConfig, HistoryConfig, Membership, NotifyConfig, hostname};
use crate::shared::identity::SandboxedIdentity;
use crate::shared::state_files::FileCopies;

/// The first message of the privileged process. Its last fields say which descriptors follow, in this order.
#[derive(Serialize, Deserialize)]
pub(crate) struct Setup {
    pub(crate) config: SandboxedConfig,
    pub(crate) identity: SandboxedIdentity,
    /// `None`: the sandboxed process keeps the user of the privileged process.
    pub(crate) user: Option<u32>,
    /// The files of the last sandboxed process, which the disk may lack.
    pub(crate) files: FileCopies,
    pub(crate) directory_error: Option<String>,
    pub(crate) has_listener: bool,
    pub(crate) has_recording: bool,
}

/// See [`Config`]. An attacker in the sandboxed process can read all of it.
#[derive(Serialize, Deserialize)]
pub(crate) struct SandboxedConfig {
    pub(crate) hostname: String,
    /// `None` without probes.
    pub(crate) host: Option<HostConfig>,
    access: Access,
    shows_map_to_untrusted: bool,
    pub(crate) shows_map_without_login: bool,
    pub(crate) limit: Role,
    pub(crate) certificate: Option<Tls>,
    pub(crate) sign_in_issuer: Option<IssuerUrl>,
    /// Only `scope open` has it.
    #[serde(with = "As::<Option<OperatorKeyText>>")]
    pub(crate) operator: Option<OperatorKey>,
    pub(crate) mesh: Membership,
    pub(crate) history: HistoryConfig,
    pub(crate) notify: NotifyConfig,
    pub(crate) demo: Option<DemoConfig>,
}

/// See [`ProbeConfig`](crate::shared::config::ProbeConfig).
#[derive(Serialize, Deserialize)]
pub(crate) struct HostConfig {
    pub(crate) proc_root: PathBuf,
    pub(crate) checks: CheckConfig,
    pub(crate) is_ephemeral: bool,
    #[serde(with = "As::<Vec<DisplayFromStr>>")]
    pub(crate) alerts: Vec<AlertRule>,
    pub(crate) timing: Timing,
}

impl SandboxedConfig {
    pub(crate) fn of(config: &Config, certificate: Option<Tls>) -> Self {
        let sign_on = config.control.single_sign_on.as_ref().filter(|(sign_on, _)| sign_on.redirect.is_some());
        Self {
            hostname: hostname(config),
            host: config.probes.as_ref().map(|probes| HostConfig {
                proc_root: probes.proc_root.clone(),
                checks: probes.checks.clone(),
                is_ephemeral: probes.is_ephemeral,
                alerts: probes.alerts.clone(),
                timing: probes.timing,
            }),
            access: config.access.clone(),
            shows_map_to_untrusted: config.control.view_without_login,
            shows_map_without_login: config.shows_map_without_login(),
            limit: config.control.limit,
            certificate,
            sign_in_issuer: sign_on.map(|(sign_on, _)| sign_on.provider.verifier().settings().issuer.clone()),
            operator: config.control.operator.clone(),
            mesh: config.mesh.clone(),
            history: config.history,
            notify: config.notify.clone(),
            demo: config.demo,
        }
    }

    /// What the other hosts must know about the checks and the alerts of this one.
    pub(crate) fn monitoring(&self, host: &HostConfig) -> Monitoring {
        let shared_checks = if !host.checks.finds_sites || self.limit < Role::Lifecycle {
            SharedChecks::Refused
        } else if host.is_ephemeral {
            SharedChecks::Named
        } else {
            SharedChecks::All
        };
        let alerts = host.alerts.iter().map(ToString::to_string).collect();
        Monitoring { shared_checks, alerts, ..Monitoring::default() }
    }

    /// The page shares the untrusted addresses of the mesh, which learns their exceptions.
    pub(crate) fn access(&self) -> Access {
        let untrusted = match &self.mesh {
            Membership::Peers(mesh) if !self.shows_map_to_untrusted => mesh.untrusted.clone(),
            _ => UntrustedAddresses::default(),
        };
        Access { untrusted, ..self.access.clone() }
    }
}
