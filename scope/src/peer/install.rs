//! `scope install`: adds the flags to the settings file, and starts the peer again with that file. If the peer does not start, the
//! earlier settings return.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, anyhow, ensure};
use rustix::process::geteuid;

use super::announcement::Announcement;
use super::peer_container::container_of;
use super::{stop, systemd};
use crate::args::{InstallArgs, LaunchArgs};
use crate::client::local_peer::{self, block_on};
use crate::output::confirm::agrees;
use crate::output::stdout::{print_line, print_notice};
use crate::run_file::RunFile;
use crate::settings::{
    MEMBERSHIP, NO_SECRET, Origin, STATE_DIR, Setting, Settings, SettingsFile, ShownSetting, kept_secret,
    other_variables,
};

/// Shows the changes, asks, and applies them.
pub(crate) fn install(InstallArgs { mut launch, print, yes }: InstallArgs, settings: Settings) -> Result<()> {
    kept_secret::restore(&mut launch)?;
    let installation = Installation::plan(launch, settings)?;
    if print {
        print_line(format_args!("# {}", systemd::SERVICE_FILE))?;
        systemd::unit(&installation.launch)?.lines().try_for_each(print_line)?;
        installation.print_changes()?;
        installation.launch.page().map_or(Ok(()), check_address)?;
        return installation.check_settings();
    }
    installation.check()?;
    if let Runner::Systemd { unit } = &installation.runner
        && systemd::installed_unit().is_none()
    {
        unit.lines().try_for_each(print_line)?;
        if !yes
            && !agrees(&format!(
                "Create {} with this text, and start scope now and at each boot?",
                systemd::SERVICE_FILE
            ))?
        {
            return print_line("Nothing has changed.");
        }
    }
    installation.print_changes()?;
    let launch = installation.apply(|| Ok(()))?;
    let peer = local_peer::find(&launch.running)?;
    block_on(Announcement::new(&launch).print_with_lookups(&peer, launch.running.find()?.http_addr))
}

/// Checks that this host has the address of the page. The port cannot be checked, because a running peer may have it.
fn check_address(page: SocketAddr) -> Result<()> {
    let is_missing = TcpListener::bind((page.ip(), 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable);
    ensure!(!is_missing, "this host has no address {}: see --http-addr or SCOPE_HTTP_ADDR", page.ip());
    Ok(())
}

/// New settings that are not written yet.
pub(super) struct Installation {
    pub(super) launch: LaunchArgs,
    pub(super) file: SettingsFile,
    changes: Vec<ShownSetting>,
    runner: Runner,
    /// The peer that runs now.
    running: Option<RunFile>,
}

/// The program that keeps the peer running.
enum Runner {
    Systemd {
        unit: String,
    },
    Container,
    /// No program restarts the peer, so it runs until the next boot.
    Background,
}

impl Installation {
    pub(super) fn plan(launch: LaunchArgs, settings: Settings) -> Result<Self> {
        let Settings { mut file, mut given, turned_off, .. } = settings;
        let launch = launch.with_implied_flags();
        let running = launch.running.find().ok();
        let is_in_container =
            |run: &RunFile| block_on(async { container_of(run.pid).await.context("no container") }).is_ok();
        let runner = if launch.container || (!launch.detach && running.as_ref().is_some_and(is_in_container)) {
            Runner::Container
        } else if launch.detach || !systemd::is_booted() {
            Runner::Background
        } else {
            Runner::Systemd { unit: systemd::unit(&launch)? }
        };
        given
            .retain(|setting| setting.origin != Origin::File && (file.is_of_system() || setting.variable != STATE_DIR));
        for variable in turned_off {
            file.retain(|name| name != variable);
        }
        for setting in &given {
            file.set(&setting.variable, &setting.value());
        }
        // The flag can be a relative path.
        if let Some(key) = launch.service.operator()? {
            file.set("SCOPE_OPERATOR", &key.to_string());
        }
        Ok(Self { launch, file, changes: given.iter().map(Setting::shown).collect(), runner, running })
    }

    fn print_changes(&self) -> Result<()> {
        if !self.changes.is_empty() {
            print_line(format_args!("# New in {}:", self.file.path.display()))?;
        }
        let old = SettingsFile::read(self.file.path.clone())?;
        for ShownSetting { variable, value, .. } in &self.changes {
            let replaces = old.get(variable).is_some_and(|old| Some(old) != self.file.get(variable));
            let remark = if replaces { "    (replaces the earlier value)" } else { "" };
            print_line(format_args!("#   {variable}={value}{remark}"))?;
        }
        for (variable, _) in old.variables().into_iter().filter(|(variable, _)| self.file.get(variable).is_none()) {
            print_line(format_args!("# Removed from {}: {variable}", self.file.path.display()))?;
        }
        Ok(())
    }

    /// Reads the files that the settings name, as the peer will.
    fn check_settings(&self) -> Result<()> {
        let launch = &self.launch;
        launch.mesh.secret()?;
        launch.service.config()?;
        launch.control.config(Vec::new())?;
        launch.notifications.targets()?;
        launch.notifications.monitor()?;
        launch.probes()?;
        Ok(())
    }

    /// Finds the usual mistakes before a running peer is stopped.
    pub(super) fn check(&self) -> Result<()> {
        let launch = &self.launch;
        ensure!(geteuid().is_root() || launch.detach, "only root can install scope: use `sudo scope`");
        ensure!(launch.demo.is_none(), "a demo would replace the peer of this host: use `scope launch --demo`");
        if let Runner::Systemd { .. } = self.runner {
            systemd::check()?;
        }
        self.check_settings()?;
        if self.runs_as_service() {
            let keeps_runner = matches!(self.runner, Runner::Systemd { .. });
            ensure!(
                keeps_runner,
                "the peer runs as a service of systemd: omit --detach and --container, or run `sudo scope uninstall`"
            );
            return Ok(());
        }
        self.running.as_ref().map_or(Ok(()), |run| self.check_nothing_is_lost(run))
    }

    fn runs_as_service(&self) -> bool {
        self.file.is_of_system() && systemd::is_booted() && systemd::is_active()
    }

    /// A peer that somebody has launched with flags would lose them in the restart. It keeps only its secret.
    fn check_nothing_is_lost(&self, run: &RunFile) -> Result<()> {
        let stop = self.launch.running.command("stop");
        ensure!(
            run.settings.settings_file.is_some(),
            "a peer already runs, process {}: stop it with `sudo {stop}`, and give this command its flags and its secret",
            run.pid
        );
        let is_given = |variable: &str| self.changes.iter().any(|change| change.variable == variable);
        let secrets = kept_secret::read(&self.launch.running.state_dir()?).zip(self.launch.mesh.secret()?);
        let loses_secret = secrets.is_some_and(|(old, new)| old != new) && !MEMBERSHIP.into_iter().any(is_given);
        let is_lost = |ShownSetting { variable, value, origin }: &&ShownSetting| match variable.as_str() {
            _ if matches!(origin, Origin::File | Origin::EarlierStart) => false,
            variable if MEMBERSHIP.contains(&variable) => loses_secret,
            variable => variable != STATE_DIR && !is_given(variable) && self.file.get(variable) != Some(value),
        };
        let lost = Vec::from_iter(
            run.settings.origins.iter().filter(is_lost).map(|lost| format!("{}={}", lost.variable, lost.value)),
        );
        ensure!(
            lost.is_empty(),
            "the running peer would lose {}: add these flags to this command, or first run `sudo {stop}`",
            lost.join(", ")
        );
        Ok(())
    }

    /// Returns when the peer works with the new settings. If it does not start, `restore_keys` runs before the earlier peer returns.
    pub(super) fn apply(mut self, restore_keys: impl FnOnce() -> Result<()>) -> Result<LaunchArgs> {
        for warning in super::warnings(&self.launch, &self.file) {
            print_notice(&format!("Warning: {warning}"));
        }
        self.launch.running.create_state_dir()?;
        let (old_file, old_unit) = (SettingsFile::read(self.file.path.clone())?, systemd::installed_unit());
        let was_service = self.runs_as_service();
        let moves = self.moves_to_other_mesh()?;
        self.file.write()?;
        if let Some(peer) = local_peer::find(&self.launch.running).ok().filter(|_| moves) {
            stop::announce_leave(&peer);
        }
        if self.running.is_some() && !was_service {
            stop::stop(&self.launch.running)?;
        }
        if let Err(error) = self.start() {
            return Err(match restore_keys().and_then(|()| self.undo(&old_file, old_unit.as_deref(), was_service)) {
                Ok(outcome) => anyhow!("{error:#}\n{outcome}"),
                Err(second) => anyhow!("{error:#}\nThe earlier state cannot be restored: {second:#}"),
            });
        }
        // `--no-secret` applies to one start only.
        if self.file.get(NO_SECRET).is_some() {
            self.file.retain(|name| name != NO_SECRET);
            self.file.write()?;
        }
        let how = match self.runner {
            Runner::Systemd { .. } => "It also starts at each boot, and `journalctl -u scope` prints its log",
            Runner::Container => "Its container also starts at each boot",
            Runner::Background => {
                "It runs in the background until the next boot, so let the init system run `scope launch`"
            }
        };
        print_line(format_args!("Started scope with the settings in {}. {how}.", self.file.path.display()))?;
        Ok(self.launch)
    }

    /// Whether the peers or the service of the running peer would wait for its return in vain.
    fn moves_to_other_mesh(&self) -> Result<bool> {
        let old = kept_secret::read(&self.launch.running.state_dir()?).map(|secret| secret.cluster_label());
        let new = self.launch.mesh.secret()?.map(|secret| secret.cluster_label());
        let had_page = self.running.as_ref().is_some_and(|run| run.http_addr.is_some());
        Ok(old != new || had_page != self.launch.page().is_some())
    }

    /// Returns a sentence about the result.
    fn undo(&self, file: &SettingsFile, unit: Option<&str>, was_service: bool) -> Result<&'static str> {
        file.write()?;
        let is_systemd = matches!(self.runner, Runner::Systemd { .. });
        if is_systemd {
            systemd::write_unit(unit)?;
        }
        // Without its flags, a peer could allow more than before.
        let had_only_file = |run: &RunFile| {
            run.settings
                .origins
                .iter()
                .all(|it| matches!(it.origin, Origin::File | Origin::EarlierStart) || it.variable == STATE_DIR)
        };
        if was_service {
            systemd::restart_and_enable()?;
        } else if !is_systemd && self.running.as_ref().is_some_and(had_only_file) {
            self.start()?;
        } else {
            return Ok("The settings are as before, and no peer runs.");
        }
        Ok("The peer runs with its earlier settings.")
    }

    fn start(&self) -> Result<()> {
        let flag = match &self.runner {
            Runner::Systemd { unit } => {
                return systemd::write_unit(Some(unit)).and_then(|()| systemd::restart_and_enable());
            }
            Runner::Container => "--container",
            Runner::Background => "--detach",
        };
        let mut launch = Command::new(std::env::current_exe().context("cannot find this program")?);
        launch.args(["launch", flag]).envs(std::env::vars_os()).stdin(Stdio::null());
        if !self.file.is_of_system() {
            launch.arg("--state-dir").arg(self.launch.running.state_dir()?);
        }
        // The variables of this process would override the file.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("SCOPE_")) {
            launch.env_remove(name);
        }
        other_variables::remove_from(&mut launch);
        let output = launch.output().context("cannot start the peer")?;
        ensure!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr).trim().trim_start_matches("scope: ")
        );
        Ok(())
    }
}
