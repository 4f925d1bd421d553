//! The systemd service that runs `scope launch` at each boot, and `scope uninstall`. [`report_ready`] and [`report_progress`] are the
//! part of `scope launch` that talks to systemd.

use std::ffi::OsStr;
use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::stop;
use crate::args::{LaunchArgs, SYSTEM_STATE_DIR, UninstallArgs};
use crate::client::local_peer;
use crate::output::confirm::agrees;
use crate::output::stdout::print_line;
use crate::settings::SYSTEM_FILE;

/// The service of the Debian package. `scope install` changes only the program and the writable paths.
const SERVICE: &str = include_str!("systemd/scope.service");

/// The command in [`SERVICE`].
const COMMAND: &str = "/usr/bin/scope launch";

/// Name of the service.
const NAME: &str = "scope.service";

/// Path of the service. It has priority over the service of the Debian package.
pub(super) const SERVICE_FILE: &str = "/etc/systemd/system/scope.service";

/// Its permissions, whatever the umask is.
const SERVICE_MODE: u32 = 0o644;

/// This directory exists if systemd is the init system of this host (sd_booted(3)).
const SYSTEMD: &str = "/run/systemd/system";

/// A busy systemd must not stop the peer for longer than this.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The text of the service for this program.
pub(super) fn unit(launch: &LaunchArgs) -> Result<String> {
    let program = std::env::current_exe().context("cannot find this program")?;
    let mut lines = vec![format!("{} launch", quoted(program)?.replace('$', "$$"))];
    let state_dir = Some(launch.running.state_dir_of_root()).filter(|dir| dir != Path::new(SYSTEM_STATE_DIR));
    for path in state_dir.iter().chain(&launch.record_diagnosis) {
        lines.push(format!("ReadWritePaths={}", quoted(std::path::absolute(path)?)?));
    }
    Ok(SERVICE.replace(COMMAND, &lines.join("\n")))
}

/// The text of the service that `scope install` has created.
pub(super) fn installed_unit() -> Option<String> {
    fs::read_to_string(SERVICE_FILE).ok()
}

/// Whether the command of a service has flags. They may protect the host, so a new service must not drop them.
fn has_flags(unit: &str) -> bool {
    let command = unit.lines().rfind(|line| line.starts_with("ExecStart="));
    command.is_some_and(|command| !command.trim_end().ends_with(" launch"))
}

/// Checks that a service can run this program.
pub(super) fn check() -> Result<()> {
    let program = std::env::current_exe().context("cannot find this program")?;
    check_host()?;
    ensure!(
        !fs::read_link(SERVICE_FILE).is_ok_and(|target| target == Path::new("/dev/null")),
        "the unit {NAME} is masked: run `sudo systemctl unmask {NAME}` first"
    );
    ensure!(
        !installed_unit().is_some_and(|unit| has_flags(&unit)),
        "the flags in {SERVICE_FILE} would be lost: remove them from its ExecStart, and add them to this command"
    );
    ensure!(
        only_root_can_change(&program).with_context(|| format!("cannot inspect {}", program.display()))?,
        "other users can change {0}, which the service would run as root: install it with `sudo install {0} \
         /usr/local/bin/`, and repeat the command with that program",
        program.display()
    );
    Ok(())
}

/// Replaces the service. `None` removes it, so that the service of the Debian package applies again.
pub(super) fn write_unit(unit: Option<&str>) -> Result<()> {
    let write = |unit: &str| {
        let mut file =
            fs::File::options().write(true).create(true).truncate(true).mode(SERVICE_MODE).open(SERVICE_FILE)?;
        file.set_permissions(fs::Permissions::from_mode(SERVICE_MODE))?;
        file.write_all(unit.as_bytes())
    };
    let written = unit.map_or_else(|| fs::remove_file(SERVICE_FILE), write);
    written.with_context(|| format!("cannot change {SERVICE_FILE}"))?;
    systemctl(&["daemon-reload"])
}

/// Starts the service now and at each boot. Returns when the peer works.
pub(super) fn restart_and_enable() -> Result<()> {
    restart()?;
    systemctl(&["reenable", "--quiet", NAME])
}

/// Returns when the peer works.
pub(super) fn restart() -> Result<()> {
    // systemd allows only five starts in ten seconds, unless its counter is reset.
    let _ = Command::new("systemctl").args(["reset-failed", NAME]).output();
    // Without the stop, systemd would start a failing peer again and again.
    systemctl(&["restart", NAME]).inspect_err(|_| drop(systemctl(&["stop", NAME])))
}

/// Asks, stops the service and removes it.
pub(crate) fn uninstall(args: &UninstallArgs) -> Result<()> {
    ensure!(
        Path::new(SERVICE_FILE).exists(),
        "{SERVICE_FILE} does not exist, so `scope install` has created no service; `scope stop` stops a peer, and `apt remove scope` removes a package"
    );
    check_host()?;
    if !args.yes && !agrees(&format!("Stop scope and remove {SERVICE_FILE}?"))? {
        return print_line("Nothing has changed.");
    }
    if let Ok(peer) = local_peer::find(&args.running) {
        stop::announce_leave(&peer);
    }
    systemctl(&["disable", "--now", NAME])?;
    write_unit(None)?;
    print_line(format_args!(
        "Removed the service. {SYSTEM_STATE_DIR} still contains the key and the logs of this peer, {SYSTEM_FILE} its settings, and /etc/scope the secrets from `scope init` or `scope join`."
    ))
}

/// Tells systemd that this peer works (sd_notify(3)). Does nothing if systemd has not started it.
pub(crate) fn report_ready() -> io::Result<()> {
    report(b"READY=1")
}

/// Resets the watchdog of the service.
pub(crate) fn report_progress() -> io::Result<()> {
    report(b"WATCHDOG=1")
}

fn report(state: &[u8]) -> io::Result<()> {
    let Some(path) = std::env::var_os("NOTIFY_SOCKET") else { return Ok(()) };
    let socket = UnixDatagram::unbound()?;
    socket.set_write_timeout(Some(REPORT_TIMEOUT))?;
    socket.send_to(state, path).map(drop)
}

/// A path or another text as one word of a command in a service (systemd.service(5), "Command lines").
fn quoted(word: impl AsRef<OsStr>) -> Result<String> {
    let word = word.as_ref();
    let text = word.to_str().filter(|text| !text.contains(char::is_control));
    let text = text.with_context(|| format!("a service cannot use {}: rename it", word.display()))?;
    if text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-+,:".contains(&byte)) {
        return Ok(text.to_owned());
    }
    let escaped = text.replace('\\', r"\\").replace('"', "\\\"").replace('%', "%%");
    Ok(format!("\"{escaped}\""))
}

pub(crate) fn is_booted() -> bool {
    Path::new(SYSTEMD).is_dir()
}

fn check_host() -> Result<()> {
    ensure!(
        is_booted(),
        "systemd does not run on this host: let its init system run `scope launch`, or use `scope launch --detach`"
    );
    ensure!(rustix::process::geteuid().is_root(), "only root can change services: use `sudo scope`");
    Ok(())
}

/// Whether the file and all directories above it belong to root, and other users cannot write to them. A group may have this
/// permission, because on some systems `/usr/local` belongs to a group of administrators.
fn only_root_can_change(path: &Path) -> io::Result<bool> {
    let path: PathBuf = fs::canonicalize(path)?;
    for part in path.ancestors() {
        let metadata = fs::metadata(part)?;
        if metadata.uid() != 0 || metadata.mode() & 0o002 != 0 {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether systemd runs the service.
pub(super) fn is_active() -> bool {
    unit_is("is-active")
}

/// Whether systemd starts the service at each boot.
pub(super) fn is_enabled() -> bool {
    unit_is("is-enabled")
}

fn unit_is(query: &str) -> bool {
    Command::new("systemctl").args([query, NAME]).output().is_ok_and(|output| output.status.success())
}

fn systemctl(arguments: &[&str]) -> Result<()> {
    let status = Command::new("systemctl").args(arguments).status();
    let status = status.map_err(|error| match error.kind() {
        ErrorKind::NotFound => anyhow::anyhow!("systemctl was not found"),
        _ => anyhow::Error::new(error).context("cannot start systemctl"),
    })?;
    ensure!(status.success(), "`systemctl {}` failed: see `journalctl -u scope`", arguments.join(" "));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_in_a_unit_are_noticed() {
        assert!(!has_flags(SERVICE));
        assert!(has_flags(&SERVICE.replace(COMMAND, "scope launch --local")));
    }

    #[test]
    fn special_characters_are_quoted() {
        assert_eq!(quoted(r#"/100% "secret" key"#).expect("a word"), r#""/100%% \"secret\" key""#);
        quoted(Path::new("/a\nExecStart=/b")).expect_err("a line break would start another setting");
    }

    #[test]
    fn a_program_that_another_user_can_replace_is_not_installed() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("scope");
        fs::write(&file, "").expect("a new file");
        // Everybody can write to the temporary directory.
        assert!(!only_root_can_change(&file).expect("the file exists"));
        assert!(only_root_can_change(Path::new("/usr")).expect("Linux has this directory"));
    }
}
