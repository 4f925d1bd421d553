//! Starts the probes of this host, and connects them with each other.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use connections::conntrack;
use probe::orchestrators::kubernetes::Kubernetes;
use probe::orchestrators::swarm::Swarm;
use probe::schedule::EarlyRoundTrigger;
use probe::{
    ProbeUpdate, SourceId, certificates, connections, cri, docker, host, limits, names, process, requests, systemd,
};
use tokio::sync::watch;
use topology::model::fact::{SourceMode, SourceState, SourceStatus};

use crate::Redaction;
use crate::privileged::orchestrators::OrchestratorTask;
use crate::privileged::redaction;
use crate::shared::config::ProbeConfig;
use crate::shared::tasks::Tasks;

/// The channels between the probes and the rest of the program.
pub(crate) struct ProbeChannels {
    pub(crate) updates: probe::UpdateSender,
    pub(crate) runtime_containers: watch::Sender<probe::RuntimeContainers>,
    pub(crate) units: watch::Sender<systemd::Units>,
    pub(crate) flows_to_mark: connections::FlowsToMark,
    pub(crate) aggregates: connections::AggregateChannels,
    pub(crate) viewers: probe::Viewers,
    pub(crate) signals: probe::signals::SignalQueue,
    pub(crate) checks: watch::Receiver<flows::CheckConnections>,
}

/// Starts the configured probes. A probe that fails later does not end the peer.
///
/// # Errors
/// If a thread cannot be started.
pub(crate) fn start(
    config: &ProbeConfig,
    mesh: connections::MeshProcess,
    own_names: Vec<String>,
    channels: ProbeChannels,
    tasks: &mut Tasks,
) -> io::Result<()> {
    let ProbeChannels { updates, runtime_containers, units, flows_to_mark, aggregates, viewers, signals, checks } =
        channels;
    let updates = redacted(config, updates, tasks);
    let (unmeasured, unreadable) = watch::channel(Arc::default());
    let (table, processes) = watch::channel(Arc::default());
    let (remotes, wanted) = watch::channel(Arc::default());
    let (roles, known_roles) = watch::channel(Arc::default());
    let process_trigger = EarlyRoundTrigger::default();
    let connection_trigger = EarlyRoundTrigger::default();
    let root = &config.proc_root;

    let host =
        host::Config { proc_root: root.clone(), name: config.hostname.clone(), services: config.services.clone() };
    let names = names::Config {
        signals: signals.clone(),
        own_names,
        ebpf: config.sources.ebpf,
        ..names::Config::new(root.clone())
    };
    let channels = connections::ConnectionProbeChannels {
        conntrack: start_conntrack(config, &updates, &connection_trigger, tasks),
        names: Arc::new(names.received.clone()),
        updates: updates.clone(),
        processes: processes.clone(),
        nudge: connection_trigger.clone(),
        nudge_processes: process_trigger.clone(),
        remotes,
        roles,
        flows_to_mark,
        aggregates,
        viewers: viewers.clone(),
        signals: signals.clone(),
        checks,
    };
    let joins = [
        host::spawn(host, updates.clone(), tasks.stop()),
        process::spawn(
            root.clone(),
            process::PROCESS_SCAN_INTERVAL,
            process::ProcessProbeChannels {
                updates: updates.clone(),
                table,
                unmeasured,
                runtime_containers: runtime_containers.clone(),
                viewers,
                roles: known_roles,
                units: units.subscribe(),
            },
            process_trigger.clone(),
            tasks.stop(),
        ),
        connections::spawn(root, config.sources, config.timing, mesh, channels, tasks.stop()),
    ];
    for join in joins {
        tasks.spawn(join);
    }
    tasks.spawn_until_stopped(nudge_on_new_processes(processes, connection_trigger));
    if config.names {
        tasks.spawn(names::spawn(names, updates.clone(), wanted, tasks.stop()));
    } else {
        let reason = "switched off by --no-names or --local: failing DNS look-ups are not noticed, addresses outside the \
                      cluster have no names, and services are recognised only by their networks";
        tasks.spawn(report_disabled_source(updates.clone(), SourceId::Names, reason.to_owned()));
    }
    if config.systemd {
        tasks.spawn_until_stopped(systemd::run(root.clone(), units, updates.clone()));
    } else {
        let reason = "switched off by --no-systemd: units have no exit codes, logs and controls";
        tasks.spawn(report_disabled_source(updates.clone(), SourceId::Systemd, reason.to_owned()));
    }
    for runtime in &config.cri {
        let probe = cri::spawn(runtime.clone(), updates.clone(), runtime_containers.clone(), tasks.stop());
        tasks.spawn(probe);
    }
    if config.cri.is_empty() {
        let reason = "switched off by --no-cri: containers of containerd are found only through their cgroups, without \
                      names and pods";
        tasks.spawn(report_disabled_source(updates.clone(), SourceId::Containerd, reason.to_owned()));
    }
    let Some(docker) = config.docker.clone() else {
        let reason = "switched off by --no-docker: containers are found only through their cgroups, without names, \
                     images and published ports";
        tasks.spawn(report_disabled_source(updates, SourceId::Docker, reason.to_owned()));
        return Ok(());
    };
    let channels = docker::DockerProbeChannels {
        updates,
        runtime_containers,
        nudge: Arc::new(move || process_trigger.trigger_early_round()),
        unreadable,
    };
    tasks.spawn(docker::follow_users(docker.clone(), channels.clone(), tasks.stop()));
    for daemon in docker::DAEMONS {
        tasks.adopt_thread(docker::spawn(docker.clone(), daemon, channels.clone(), tasks.stop())?);
    }
    Ok(())
}

/// Starts the source `conntrack`. Its first round triggers one of the connections probe, which waits for it.
fn start_conntrack(
    config: &ProbeConfig,
    updates: &probe::UpdateSender,
    connection_trigger: &EarlyRoundTrigger,
    tasks: &mut Tasks,
) -> watch::Receiver<conntrack::LatestSnapshot> {
    let (snapshots, latest) = watch::channel(None);
    if config.sources.conntrack {
        let root = config.proc_root.clone();
        tasks.spawn(conntrack::spawn(root, snapshots, connection_trigger.clone(), updates.clone(), tasks.stop()));
    } else {
        snapshots.send_replace(Some(Arc::default()));
        let reason = format!("switched off by --no-conntrack: {}", conntrack::MISSING_WITHOUT_CONNTRACK);
        tasks.spawn(report_disabled_source(updates.clone(), SourceId::Conntrack, reason));
    }
    latest
}

/// Starts the sources `limits`, `requests`, `settings` and `certificates`. They read the facts of the other sources.
pub(crate) fn start_on_facts(
    config: &ProbeConfig,
    facts: &probe::OwnFacts,
    public_names: watch::Receiver<BTreeSet<String>>,
    ProbeChannels { updates, signals, checks, .. }: &ProbeChannels,
    tasks: &mut Tasks,
) {
    let tls_ports = certificates::TlsPorts::default();
    if config.certificates {
        let root = config.proc_root.clone();
        let probe = certificates::spawn(
            root,
            facts.clone(),
            public_names,
            tls_ports.clone(),
            signals.clone(),
            updates.clone(),
            tasks.stop(),
        );
        tasks.spawn(probe);
    } else {
        let reason = "switched off by --no-certificates: only the certificates of checked sites are read";
        tasks.spawn(report_disabled_source(updates.clone(), SourceId::Certificates, reason.to_owned()));
    }
    if config.requests {
        let root = config.proc_root.clone();
        let probe = requests::spawn(
            root,
            facts.clone(),
            checks.clone(),
            tls_ports,
            signals.clone(),
            updates.clone(),
            tasks.stop(),
        );
        tasks.spawn(probe);
    } else {
        let reason = "switched off by --no-requests or --no-ebpf: edges have no requests, errors and latency";
        tasks.spawn(report_disabled_source(updates.clone(), SourceId::Requests, reason.to_owned()));
    }
    tasks.spawn(probe::settings::spawn(
        config.proc_root.clone(),
        facts.clone(),
        signals.clone(),
        updates.clone(),
        tasks.stop(),
    ));
    if config.limits {
        let root = config.proc_root.clone();
        let probe = limits::spawn(root, facts.clone(), signals.clone(), updates.clone(), tasks.stop());
        tasks.spawn(probe);
    } else {
        let reason = "switched off by --no-limits: exhausted limits and stopped servers cause no problems";
        tasks.spawn(report_disabled_source(updates.clone(), SourceId::Limits, reason.to_owned()));
    }
}

/// Starts the sources `kubernetes` and `swarm`. `node` is the name of this host.
pub(crate) fn start_orchestrators(config: &ProbeConfig, node: &str, task: OrchestratorTask, tasks: &mut Tasks) {
    let task = OrchestratorTask { updates: redacted(config, task.updates, tasks), ..task };
    if let Some(connection) = config.kubernetes.clone() {
        let source = Kubernetes::new(connection, node, task.stored_cluster());
        tasks.spawn_until_stopped(task.clone().run(source));
    }
    if let Some(docker) =
        config.docker.as_ref().filter(|_| config.swarm).and_then(|docker| docker.endpoint(SourceId::Docker).ok())
    {
        tasks.spawn_until_stopped(task.clone().run(Swarm::new(docker)));
    }
}

/// A sender that removes the texts which this host must not publish.
fn redacted(config: &ProbeConfig, updates: probe::UpdateSender, tasks: &mut Tasks) -> probe::UpdateSender {
    if config.redaction == Redaction::default() {
        return updates;
    }
    let (updates, redacting) = redaction::in_sandboxed_of(updates, config.redaction);
    tasks.spawn_until_stopped(redacting);
    updates
}

/// Reports that a source is disabled by the configuration.
async fn report_disabled_source(updates: probe::UpdateSender, name: SourceId, reason: String) {
    let off = SourceStatus { state: SourceState::Off, mode: SourceMode::Disabled, reason };
    // Sending fails only if the hub has ended. Then nobody needs the status.
    let _ = updates.send(ProbeUpdate::Status(name, off)).await;
}

/// Triggers an early scan of the connections when the process table changes, because new processes may have opened sockets.
async fn nudge_on_new_processes(
    mut processes: watch::Receiver<Arc<probe::ProcessTable>>,
    connections: EarlyRoundTrigger,
) {
    while processes.changed().await.is_ok() {
        connections.trigger_early_round();
    }
}
