//! `scope doctor`: runs the checks of [`node::doctor`], and prints a line for each.

use std::collections::BTreeSet;
use std::fmt::Display;
use std::net::SocketAddr;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result};
use api::map::Problems;
use api::past::Overview;
use api::peers::MeshReport;
use api::printable::{REASON_COLUMNS_MAX, fitted};
use api::status::Probe;
use futures_util::{StreamExt as _, stream};
use node::UntrustedAddresses;
use node::discovery;
use node::doctor::{self, Check, CheckStatus, OwnPort};
use node::state_dir::StateDir;
use rustix::fs::{Access, access};
use serde_json::{Value, json};
use tracing::level_filters::LevelFilter;

use crate::args::{DoctorArgs, LaunchArgs};
use crate::client::local_peer;
use crate::client::service_connection::ServiceConnection;
use crate::output::json::print_list;
use crate::output::stdout::print_line;
use crate::peer::launch::{block_on_peer, listen};
use crate::peer::status::{count, history};
use crate::process::log;
use crate::run_file::RunFile;
use crate::settings::{self, SettingsFile, kept_secret};

/// Maximum number of names and known peers that are checked at the same time.
const PEERS_AT_ONCE: usize = 8;

/// Runs all checks. The exit code is 1 if one has failed.
pub(crate) fn doctor(DoctorArgs { json, launch }: DoctorArgs, file: &SettingsFile) -> Result<ExitCode> {
    let mut launch = launch.with_implied_flags();
    // The probes and the network would log what the checks print.
    log::start(launch.log_format, LevelFilter::OFF);
    let mut report = Report { json: json.is_set.then(Vec::new), ..Report::default() };
    let mut warnings = settings::check::warnings(file);
    warnings.extend(super::secure::operator_key_warning(&file.path));
    if let Err(error) = settings::check::errors(file) {
        let failed = |mistake: &str| CheckStatus::Failed.of("settings", format!("the next start will fail: {mistake}"));
        report.print(error.to_string().lines().map(failed))?;
    }
    if let Err(error) = kept_secret::restore(&mut launch)
        && launch.running.find().is_err()
    {
        warnings.push(error.to_string());
    }
    report.print(warnings.into_iter().map(|warning| CheckStatus::Warning.of("settings", warning)))?;
    block_on_peer(run(&launch, &mut report))?;
    report.finish()
}

async fn run(launch: &LaunchArgs, report: &mut Report) -> Result<()> {
    let state_dir = launch.running.state_dir()?;
    let running = RunningPeer::ask(&state_dir).await;
    report.begin("This host")?;
    match &running {
        Some(running) => report.print(running.checks())?,
        // It still has its ports, so all further checks would mislead.
        None if let Ok(Some(RunFile { pid, .. })) = RunFile::find(&state_dir) => {
            let reason = format!("process {pid} does not respond: try again in a minute, and then read its log");
            return report.print([CheckStatus::Failed.of("peer", reason)]);
        }
        None => check_host(launch, &state_dir, report).await?,
    }
    let connection = running.as_ref().and_then(|running| ServiceConnection::of(&running.mesh.mesh));
    match (launch.service.config()?, connection.filter(|_| launch.peers.is_empty())) {
        (Some(service), _) => {
            report.begin("Hosted service")?;
            report.print(doctor::check_service(service).await)
        }
        // The token and the proxy of the running peer are unknown here. But it tries all the time, and has reported its problems.
        (None, Some(connection)) => {
            report.begin("Hosted service")?;
            report.print([check_connection(&connection)])
        }
        (None, None) => check_mesh(launch, running.as_ref(), &state_dir, report).await,
    }
}

/// Checks whether a peer could start.
async fn check_host(launch: &LaunchArgs, state_dir: &Path, report: &mut Report) -> Result<()> {
    let probes = launch.probes()?;
    report.print([CheckStatus::Unused.of("peer", "does not run: `scope launch` starts it")])?;
    report.print(probes.is_some().then(check_user))?;
    report.print([check_state_dir(state_dir)])?;
    report.print((!node::sandbox::has_landlock()).then(|| CheckStatus::Warning.of("sandbox", node::NO_LANDLOCK)))?;
    if let Some(address) = launch.page() {
        report.print([check_http_port(address).await])?;
    }
    if let Some(probes) = &probes {
        report.print(doctor::check_sources(probes).await.context("cannot start the probes")?)?;
    }
    Ok(())
}

fn check_connection(ServiceConnection { url, is_connected, .. }: &ServiceConnection) -> Check {
    if *is_connected {
        CheckStatus::Ok.of("service", format!("the peer is connected to {url}"))
    } else {
        CheckStatus::Failed.of("service", format!("the peer is not connected to {url}"))
    }
}

/// Checks the mesh port of this host, and the other hosts.
async fn check_mesh(
    launch: &LaunchArgs,
    running: Option<&RunningPeer>,
    state_dir: &Path,
    report: &mut Report,
) -> Result<()> {
    // A running peer can have other flags and permissions than this command. The checks must be about that peer.
    let flags = running.and_then(|running| running.flags.as_ref()).unwrap_or(launch);
    let secret = if launch.mesh.has_secret() { launch.mesh.secret()? } else { flags.mesh.secret()? };
    let peers = if launch.peers.is_empty() { &flags.peers } else { &launch.peers };
    let discovery = flags.mesh.discovery(peers.clone(), "scope-doctor".to_owned())?;
    let untrusted = if secret.is_some() { UntrustedAddresses::default() } else { flags.mesh.untrusted() };

    let listen = running.map_or(&flags.mesh.mesh_addr, |running| &running.mesh.mesh.listen);
    let (own, check) = OwnPort::open(listen, secret.as_ref(), &untrusted).await;
    let own = own.map(|own| own.with_settings(&flags.mesh.advertise_addr, state_dir));
    report.print([check])?;

    report.begin("Other hosts")?;
    let (checks, mut targets) = if *peers == flags.peers {
        doctor::check_names(&discovery, &untrusted).await
    } else {
        // The running peer admits its own PEERs, and not those of this command.
        doctor::check_names(&discovery::Config { peers: flags.peers.clone(), dns: None }, &untrusted).await;
        doctor::check_names(&discovery, &UntrustedAddresses::default()).await
    };
    report.print(checks)?;
    if let Some(running) = running.filter(|_| launch.peers.is_empty()) {
        targets.extend(running.other_peers());
    }
    // Several names can have the same address.
    let mut seen = BTreeSet::new();
    targets.iter_mut().for_each(|addresses| addresses.retain(|address| seen.insert(*address)));
    if seen.is_empty() && peers.is_empty() {
        report.print([CheckStatus::Unused.of("peers", "no other host is known: `scope doctor HOST` checks one")])?;
    }
    let check = |addresses| doctor::check_addresses(addresses, secret.as_ref(), &untrusted, own.as_ref());
    let mut results = stream::iter(targets.iter().map(Vec::as_slice)).map(check).buffered(PEERS_AT_ONCE);
    while let Some(checks) = results.next().await {
        report.print(checks)?;
    }
    Ok(())
}

fn check_user() -> Check {
    if rustix::process::geteuid().is_root() {
        CheckStatus::Ok.of("user", "root")
    } else {
        CheckStatus::Failed
            .of("user", "not root, so connections of other users' processes are missing: use `sudo scope`")
    }
}

/// Checks that a peer could use the directory. Does not create it.
fn check_state_dir(path: &Path) -> Check {
    const SUBJECT: &str = "state";
    if let Err(error) = StateDir::open(path) {
        return CheckStatus::Failed.of(SUBJECT, format!("{:#}", anyhow::Error::from(error)));
    }
    let existing = path.ancestors().find(|part| part.exists()).unwrap_or(Path::new("."));
    match access(existing, Access::WRITE_OK) {
        Ok(()) => CheckStatus::Ok.of(SUBJECT, format!("{} can be written", path.display())),
        Err(error) => CheckStatus::Failed
            .of(SUBJECT, format!("cannot write to {}: {error}: choose another --state-dir", existing.display())),
    }
}

async fn check_http_port(address: SocketAddr) -> Check {
    match listen(address).await {
        Ok(_) => CheckStatus::Ok.of("page port", format!("port {} is free", address.port())),
        Err(error) => CheckStatus::Failed.of("page port", error.to_string()),
    }
}

/// The reports of the peer that runs on this host.
struct RunningPeer {
    pid: i32,
    sandbox_gaps: Vec<String>,
    flags: Option<LaunchArgs>,
    mesh: MeshReport,
    probes: Vec<Probe>,
    history: Overview,
    notify_advice: Option<String>,
}

impl RunningPeer {
    /// `None` if no peer responds.
    async fn ask(state_dir: &Path) -> Option<RunningPeer> {
        let run = RunFile::find(state_dir).ok()??;
        let peer = local_peer::in_state_dir(state_dir);
        Some(RunningPeer {
            pid: run.pid,
            sandbox_gaps: run.settings.sandbox_gaps,
            flags: LaunchArgs::from_arguments(&run.settings.arguments),
            mesh: peer.get("/api/peers").await.ok()?,
            probes: peer.get("/api/probes").await.ok()?,
            history: peer.get("/api/history").await.unwrap_or_default(),
            notify_advice: peer.get::<Problems>("/api/problems").await.ok().and_then(|problems| problems.notify_advice),
        })
    }

    fn checks(&self) -> Vec<Check> {
        let us = self.mesh.peers.iter().find(|peer| peer.is_self).map(|peer| peer.id.as_str());
        let own = self.probes.iter().filter(|probe| Some(probe.id.as_str()) == us);
        let sources =
            Vec::from_iter(own.flat_map(|probe| &probe.sources).map(|source| (source.name.clone(), source.status())));
        let problems = self.mesh.mesh.problems.iter().map(|problem| CheckStatus::Failed.of("peer", problem));
        [CheckStatus::Ok.of("peer", format!("runs as process {}", self.pid))]
            .into_iter()
            .chain(problems)
            .chain(
                self.sandbox_gaps.is_empty().then(|| {
                    CheckStatus::Ok.of("sandbox", "the sandboxed process is confined by seccomp and Landlock")
                }),
            )
            .chain(self.sandbox_gaps.iter().map(|gap| CheckStatus::Warning.of("sandbox", gap)))
            .chain(history::problems(&self.history).map(|problem| CheckStatus::Warning.of("history", problem)))
            .chain(doctor::check_statuses(&sources))
            .chain(self.notify_advice.iter().map(|advice| CheckStatus::Warning.of("notify", advice)))
            .collect()
    }

    /// For each other peer, the address at which it is probably reached.
    fn other_peers(&self) -> Vec<Vec<SocketAddr>> {
        let others = self.mesh.peers.iter().filter(|peer| !peer.is_self);
        others.filter_map(crate::peer::status::mesh_address).map(|address| vec![address]).collect()
    }
}

/// Prints checks, and counts the problems.
#[derive(Default)]
struct Report {
    failures: u64,
    warnings: u64,
    section: String,
    /// With `--json`, the checks so far.
    json: Option<Vec<Value>>,
}

impl Report {
    fn begin(&mut self, section: impl Display) -> Result<()> {
        self.section = section.to_string();
        if self.json.is_some() { Ok(()) } else { print_line(section) }
    }

    fn print(&mut self, checks: impl IntoIterator<Item = Check>) -> Result<()> {
        checks.into_iter().try_for_each(|Check { verdict, subject, text }| {
            self.failures += u64::from(verdict == CheckStatus::Failed);
            self.warnings += u64::from(verdict == CheckStatus::Warning);
            let (verdict, name) = match verdict {
                CheckStatus::Ok => ("ok", "ok"),
                CheckStatus::Unused => ("-", "unused"),
                CheckStatus::Warning => ("warn", "warning"),
                CheckStatus::Failed => ("FAIL", "failed"),
            };
            if let Some(checks) = &mut self.json {
                checks.push(json!({ "section": self.section, "verdict": name, "subject": subject, "text": text }));
                return Ok(());
            }
            print_line(format_args!("  {verdict:<4}  {subject:<11}  {}", fitted(&text, REASON_COLUMNS_MAX)))
        })
    }

    fn finish(self) -> Result<ExitCode> {
        match self {
            Report { json: Some(ref checks), .. } => print_list("checks", checks)?,
            Report { failures: 0, warnings: 0, .. } => print_line("No problem found.")?,
            _ => print_line(format_args!(
                "{} failed, {}.",
                count(self.failures, "check"),
                count(self.warnings, "warning")
            ))?,
        }
        Ok(if self.failures == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE })
    }
}
