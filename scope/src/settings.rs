//! The settings of a peer. A flag overrides a variable of the environment, and both override the settings file.
//!
//! [`load`] copies the file into the environment before the command line is parsed. So each way of starting reads it in the same way as
//! systemd does, including variables such as `HTTPS_PROXY`.
//!
//! | peer | settings file |
//! | --- | --- |
//! | the peer of the host, which root starts | `/etc/default/scope` |
//! | a further peer with its own `--state-dir`, or that of another user | `settings` in its state directory |

mod file;
mod given;
pub(crate) mod kept_secret;
mod typos;

use std::env;
use std::ffi::OsString;
use std::path::{Path, PathBuf};

use anyhow::Result;
use rustix::process::geteuid;

pub(crate) use file::SettingsFile;
pub(crate) use given::{Origin, Setting, ShownSetting, arguments, given, names_path};
pub(crate) use typos::warnings;

use crate::args::{SYSTEM_STATE_DIR, default_state_dir};
use crate::peer::systemd;
use crate::run_file::RunFile;

/// The settings of the peer of the host. They can contain secrets.
pub(crate) const SYSTEM_FILE: &str = "/etc/default/scope";

pub(crate) const STATE_DIR: &str = "SCOPE_STATE_DIR";
pub(crate) const SECRET: &str = "SCOPE_SECRET";
pub(crate) const SECRET_FILE: &str = "SCOPE_SECRET_FILE";
pub(crate) const NO_SECRET: &str = "SCOPE_NO_SECRET";
const SERVICE_TOKEN: &str = "SCOPE_SERVICE_TOKEN";
const SERVICE_TOKEN_FILE: &str = "SCOPE_SERVICE_TOKEN_FILE";

/// The settings that say where a peer belongs. Each of them replaces the others.
pub(crate) const MEMBERSHIP: [&str; 5] = [SECRET, SECRET_FILE, NO_SECRET, SERVICE_TOKEN, SERVICE_TOKEN_FILE];

/// The commands that write the file, and then start the peer.
const INSTALLING: [&str; 3] = ["install", "init", "join"];

/// A command line before it is parsed. clap cannot parse it yet, because a flag may need a setting of the file.
#[derive(Clone, Copy)]
pub(crate) struct RawCommand<'a>(pub(crate) &'a [OsString]);

impl RawCommand<'_> {
    fn is(self, name: &str) -> bool {
        self.0.get(1).is_some_and(|own| own == name)
    }

    fn installs(self) -> bool {
        INSTALLING.iter().any(|name| self.is(name))
    }

    pub(crate) fn starts_peer(self) -> bool {
        (self.is("launch") || self.installs()) && !self.has("--help") && !self.has("-h")
    }

    pub(crate) fn has(self, flag: &str) -> bool {
        self.value_of(flag).is_some()
    }

    /// The text after `FLAG=`, or the word after `FLAG`.
    fn value_of(self, flag: &str) -> Option<OsString> {
        self.0.iter().enumerate().find_map(|(index, word)| match word.to_str()?.strip_prefix(flag)? {
            "" => Some(self.0.get(index + 1).cloned().unwrap_or_default()),
            rest => rest.strip_prefix('=').map(OsString::from),
        })
    }

    /// Whether a setting has a value in the environment or as a flag.
    pub(crate) fn sets(self, variable: &str) -> bool {
        let flag = variable.replace("SCOPE_", "--").replace('_', "-").to_lowercase();
        self.has(&flag) || env::var(variable).is_ok_and(|value| !is_off(&value))
    }

    fn state_dir(self) -> Option<PathBuf> {
        self.value_of("--state-dir").or_else(|| env::var_os(STATE_DIR)).map(PathBuf::from)
    }
}

/// Whether clap reads this value of a switch as "off".
fn is_off(value: &str) -> bool {
    ["", "0", "f", "false", "n", "no", "off"].contains(&value.to_lowercase().as_str())
}

/// The settings of the file that the environment turns off. A switch has no flag for this.
pub(crate) fn turned_off(file: &SettingsFile) -> Vec<String> {
    let is_turned_off = |name: &str, value: &str| !is_off(value) && env::var(name).is_ok_and(|own| is_off(&own));
    file.variables()
        .into_iter()
        .filter(|(name, value)| is_turned_off(name, value))
        .map(|(name, _)| name.to_owned())
        .collect()
}

/// Finds the settings file, and sets the variables that the command needs from it. Most commands need only the state directory.
///
/// # Errors
/// If the command starts a peer, and the file exists but cannot be read.
///
/// # Safety
/// This changes the environment, so no other thread may run.
pub(crate) unsafe fn load(command: RawCommand<'_>) -> Result<SettingsFile> {
    let mut file = match find(command) {
        Err(error) if command.starts_peer() => return Err(error),
        found => found.unwrap_or_default(),
    };
    if MEMBERSHIP.iter().any(|variable| command.sets(variable)) {
        // A host of a service has no peers, but `scope join` has stored some.
        let leaves_mesh = command.sets(SERVICE_TOKEN) || command.sets(SERVICE_TOKEN_FILE);
        let is_replaced = |name: &str| MEMBERSHIP.contains(&name) || (leaves_mesh && name == "SCOPE_PEERS");
        file.retain(|name, value| !is_replaced(name) || env::var(name).is_ok_and(|own| own == value));
    }
    // The doctor takes the settings of a running peer from that peer.
    let has_peer = || {
        let state_dir =
            command.state_dir().or_else(|| file.get(STATE_DIR).map(PathBuf::from)).or_else(default_state_dir);
        state_dir.is_some_and(|state_dir| matches!(RunFile::find(&state_dir), Ok(Some(_))))
    };
    let needs_all = (command.starts_peer() && !command.has("--demo")) || (command.is("doctor") && !has_peer());
    for (name, value) in file.variables() {
        if (needs_all || name == STATE_DIR) && env::var_os(name).is_none() {
            // SAFETY: the caller guarantees that no other thread runs.
            unsafe { env::set_var(name, value) };
        }
    }
    Ok(file)
}

fn find(command: RawCommand<'_>) -> Result<SettingsFile> {
    let state_dir = command.state_dir();
    if geteuid().is_root() || command.has("--container") {
        let system = SettingsFile::read(SYSTEM_FILE.into());
        let own_dir = system.as_ref().ok().and_then(|file| file.get(STATE_DIR)).unwrap_or(SYSTEM_STATE_DIR);
        let creates_unit =
            command.installs() && systemd::is_booted() && !command.has("--detach") && !command.has("--container");
        if creates_unit || state_dir.as_deref().is_none_or(|state_dir| state_dir == Path::new(own_dir)) {
            return system;
        }
    }
    state_dir
        .or_else(default_state_dir)
        .map_or_else(|| Ok(SettingsFile::default()), |dir| SettingsFile::in_state_dir(&dir))
}
