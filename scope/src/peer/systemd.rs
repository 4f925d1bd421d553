//! `scope install` and `scope uninstall`: a systemd service that runs `scope launch` at each boot. [`report_ready`] is the part of
//! `scope launch` that talks to systemd.

use std::ffi::OsStr;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};

use crate::args::{InstallArgs, SYSTEM_STATE_DIR, UninstallArgs};
use crate::client::local_peer;
use crate::client::local_peer::block_on;
use crate::client::service_connection::ServiceConnection;
use crate::output::confirm::agrees;
use crate::output::stdout::print_line;
use crate::run_file::RunFile;
use crate::secret_file::shown;

/// The service of the Debian package. `scope install` changes only the command.
const SERVICE: &str = include_str!("systemd/scope.service");

/// The command in [`SERVICE`].
const COMMAND: &str = "/usr/bin/scope launch";

/// Name of the service.
const NAME: &str = "scope.service";

/// Path of the service. It has priority over the service of the Debian package.
const SERVICE_FILE: &str = "/etc/systemd/system/scope.service";

/// The variables of the service. They can contain secrets.
pub(crate) const SETTINGS_FILE: &str = "/etc/default/scope";

/// This directory exists if systemd is the init system of this host (sd_booted(3)).
const SYSTEMD: &str = "/run/systemd/system";

/// Shows the service, asks, creates it and starts it.
pub(crate) fn install(args: &InstallArgs) -> Result<()> {
    let program = std::env::current_exe().context("cannot find this program")?;
    let service = SERVICE.replace(COMMAND, &command(&program, args)?);
    if args.print {
        return service.lines().try_for_each(print_line);
    }
    check_host()?;
    ensure!(
        !fs::read_link(SERVICE_FILE).is_ok_and(|target| target == Path::new("/dev/null")),
        "the unit {NAME} is masked: run `sudo systemctl unmask {NAME}` first"
    );
    ensure!(
        only_root_can_change(&program).with_context(|| format!("cannot inspect {}", program.display()))?,
        "other users can change {0}, which the service would run as root: install it with `sudo install {0} \
         /usr/local/bin/`, and run `sudo /usr/local/bin/scope install`",
        program.display()
    );
    if !is_active()
        && let Some(run) = RunFile::find(Path::new(SYSTEM_STATE_DIR))?
    {
        bail!("a peer already runs, process {}: stop it with `sudo scope stop`", run.pid);
    }
    service.lines().try_for_each(print_line)?;
    if !args.yes && !agrees(&format!("Create {SERVICE_FILE} with this text, and start scope now and at each boot?"))? {
        return print_line("Nothing has changed.");
    }
    fs::write(SERVICE_FILE, service).with_context(|| format!("cannot write {SERVICE_FILE}"))?;
    // `restart` returns when the peer works.
    for arguments in [&["daemon-reload"][..], &["enable", NAME], &["restart", NAME]] {
        systemctl(arguments)?;
    }
    if args.service.connection.has_token() {
        let peer = local_peer::in_state_dir(Path::new(SYSTEM_STATE_DIR));
        block_on(ServiceConnection::after_first_attempt(&peer))?.print()?;
        return print_line("Started scope. `sudo scope status` prints its state, `journalctl -u scope` the log.");
    }
    print_line("Started scope. `sudo scope status` prints the address of the map, `journalctl -u scope` the log.")
}

/// Asks, stops the service and removes it.
pub(crate) fn uninstall(args: &UninstallArgs) -> Result<()> {
    ensure!(
        Path::new(SERVICE_FILE).exists(),
        "{SERVICE_FILE} does not exist, so `scope install` has created no service; `apt remove scope` removes a package"
    );
    check_host()?;
    if !args.yes && !agrees(&format!("Stop scope and remove {SERVICE_FILE}?"))? {
        return print_line("Nothing has changed.");
    }
    systemctl(&["disable", "--now", NAME])?;
    fs::remove_file(SERVICE_FILE).with_context(|| format!("cannot remove {SERVICE_FILE}"))?;
    systemctl(&["daemon-reload"])?;
    print_line(format_args!(
        "Removed the service. {SYSTEM_STATE_DIR} still contains the key and the logs of this peer."
    ))
}

/// Tells systemd that this peer works (sd_notify(3)). Does nothing if systemd has not started it.
pub(crate) fn report_ready() -> io::Result<()> {
    let Some(socket) = std::env::var_os("NOTIFY_SOCKET") else { return Ok(()) };
    UnixDatagram::unbound()?.send_to(b"READY=1", socket).map(drop)
}

/// The command of the service.
fn command(program: &Path, args: &InstallArgs) -> Result<String> {
    let mut words = vec![quoted(program)?, "launch".to_owned()];
    let connection = &args.service.connection;
    ensure!(
        connection.token_text().is_none(),
        "every user can read {SERVICE_FILE}: put the token into a file, and use --service-token-file"
    );
    ensure!(
        !connection.service_proxy.as_ref().is_some_and(|proxy| proxy.contains('@')),
        "every user can read {SERVICE_FILE}: put a proxy with a password into /etc/default/scope, as SCOPE_SERVICE_PROXY=URL, \
         and run `chmod 600 /etc/default/scope`"
    );
    let files = [
        ("--secret-file", &args.secret_file),
        ("--service-token-file", &connection.service_token_file),
        ("--service-ca", &connection.service_ca),
    ];
    for (flag, file) in files {
        let Some(file) = file else { continue };
        // The service starts in another directory.
        let file = fs::canonicalize(file).with_context(|| format!("{flag} {}", shown(file)))?;
        words.extend([flag.to_owned(), quoted(&file)?]);
    }
    let texts = [
        ("--service-proxy", connection.service_proxy.clone()),
        ("--operator", args.service.operator()?.map(|key| key.to_string())),
        ("--service-redact", args.service.redacted()),
    ];
    for (flag, text) in texts {
        let Some(text) = text else { continue };
        words.extend([flag.to_owned(), quoted(&text)?]);
    }
    words.extend(args.allow_from.iter().map(|network| format!("--allow-from {network}")));
    words.extend(args.local.then(|| "--local".to_owned()));
    // systemd would replace the `%e` in `fe80::1%eth0`.
    words.extend(args.peers.iter().map(|peer| peer.to_string().replace('%', "%%")));
    Ok(words.join(" "))
}

/// A path or another text as one word of a command in a service (systemd.service(5), "Command lines").
fn quoted(word: impl AsRef<OsStr>) -> Result<String> {
    let word = word.as_ref();
    let text = word.to_str().filter(|text| !text.contains(char::is_control));
    let text = text.with_context(|| format!("a service cannot use {}: rename it", word.display()))?;
    if text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._-+,:".contains(&byte)) {
        return Ok(text.to_owned());
    }
    let escaped = text.replace('\\', r"\\").replace('"', "\\\"").replace('%', "%%").replace('$', "$$");
    Ok(format!("\"{escaped}\""))
}

fn check_host() -> Result<()> {
    ensure!(
        Path::new(SYSTEMD).is_dir(),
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
fn is_active() -> bool {
    Command::new("systemctl").args(["is-active", "--quiet", NAME]).status().is_ok_and(|status| status.success())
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
    use crate::args::{Cli, CliCommand};

    fn args(arguments: &[&str]) -> InstallArgs {
        match Cli::read([&["scope", "install"], arguments].concat()).expect("valid arguments").command {
            CliCommand::Install(args) => *args,
            _ => panic!("not an install"),
        }
    }

    #[test]
    fn the_service_runs_this_program_with_the_given_peers() {
        assert_eq!(SERVICE.matches(COMMAND).count(), 1);
        let command = |peers: &[&str]| command(Path::new("/usr/local/bin/scope"), &args(peers)).expect("a command");
        assert_eq!(command(&[]), "/usr/local/bin/scope launch");
        assert_eq!(command(&["db1", "2001:db8::1"]), "/usr/local/bin/scope launch db1:4030 [2001:db8::1]:4030");
        assert_eq!(command(&["fe80::1%eth0"]), "/usr/local/bin/scope launch [fe80::1%%eth0]:4030");
        assert_eq!(command(&["--allow-from=192.0.2.7"]), "/usr/local/bin/scope launch --allow-from 192.0.2.7/32");
        assert_eq!(command(&["--local"]), "/usr/local/bin/scope launch --local");
    }

    #[test]
    fn the_path_of_the_secret_is_complete_and_quoted() {
        let dir = tempfile::tempdir().expect("a directory");
        let file = dir.path().join("100% $secret \"key\"");
        fs::write(&file, "").expect("a new file");
        let args = args(&["--secret-file", file.to_str().expect("UTF-8")]);
        let command = command(Path::new("/usr/bin/scope"), &args).expect("a command");
        assert!(command.ends_with(r#"/100%% $$secret \"key\"""#), "{command}");
        assert!(command.starts_with("/usr/bin/scope launch --secret-file \"/"), "{command}");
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
