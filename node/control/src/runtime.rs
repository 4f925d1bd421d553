//! The interface of a container runtime.

use std::collections::BTreeMap;

use host_controls::{
    ContainerChange, ContainerState, ControlFuture, Environment, ExecOptions, HostAccess, LogOptions, OutputStream,
    Terminal, TerminalSize,
};
use topology::ContainerId;

use super::processes::SESSION_VARIABLE;

/// A program that runs containers, such as Docker. Its methods do the same as the methods of [`host_controls::HostControls`] with
/// the same names.
pub(super) trait ContainerRuntime: Send + Sync {
    /// The current state of a container.
    fn container(&self, id: ContainerId) -> ControlFuture<'_, ContainerState>;

    /// Changes the state of a container. Returns when the runtime has done it.
    fn change(&self, id: ContainerId, change: ContainerChange) -> ControlFuture<'_, ()>;

    /// Everything that the runtime knows of a container, with masked secrets.
    fn inspect(&self, id: ContainerId) -> ControlFuture<'_, serde_json::Value>;

    /// The environment variables of a container, with masked secrets.
    fn environment(&self, id: ContainerId) -> ControlFuture<'_, Environment>;

    /// The logs of a container.
    fn logs(&self, id: ContainerId, options: LogOptions) -> ControlFuture<'_, OutputStream>;

    /// Runs a command in a container. When the session is dropped, all processes of the command are killed.
    fn exec(&self, id: ContainerId, request: ExecRequest) -> ControlFuture<'_, Terminal>;

    /// Connects to the main process of a container. The process continues to run when the session is dropped.
    fn attach(&self, id: ContainerId, size: TerminalSize, host_access: HostAccess) -> ControlFuture<'_, Terminal>;
}

/// A command to run in a container.
#[derive(Clone, Debug)]
pub(super) struct ExecRequest {
    /// The program and its arguments. Empty: the shell of the container's user, see [`default_shell`].
    pub(super) command: Vec<String>,
    pub(super) options: ExecOptions,
    /// Whether the program gets a terminal.
    pub(super) tty: bool,
    /// Size of the terminal.
    pub(super) size: TerminalSize,
    /// Whether the command may control the host.
    pub(super) host_access: HostAccess,
}

impl ExecRequest {
    /// The variables that replace or extend those of the container. `mark` becomes the value of [`SESSION_VARIABLE`].
    pub(super) fn variables<'a>(&'a self, mark: &'a str) -> BTreeMap<&'a str, &'a str> {
        let wanted = self.options.variables.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        self.tty.then_some(("TERM", TERM)).into_iter().chain(wanted).chain([(SESSION_VARIABLE, mark)]).collect()
    }
}

/// Path of the shell. Every image that has a shell has one at this path.
pub(super) const SHELL: &str = "/bin/sh";

/// Value of `TERM` in terminals. It describes xterm.js and all usual terminals.
pub(super) const TERM: &str = "xterm-256color";

/// A command that starts the shell of the container's user. `/etc/passwd` in the container names this shell. If it names none,
/// the command starts [`SHELL`]. The script uses no program except `id`, because some images have few programs. For users who
/// may not log in, the file names a program such as `nologin`, so the script accepts only names that end with `sh`.
pub(super) fn default_shell() -> Vec<String> {
    const SCRIPT: &str = r#"user=$(id -u 2>/dev/null)
found=
if [ -n "$user" ] && [ -r /etc/passwd ]; then
    while [ -z "$found" ] && IFS=: read -r name password uid rest; do
        if [ "$uid" = "$user" ]; then found=${rest##*:}; fi
    done </etc/passwd
fi
case $found in *sh) [ -x "$found" ] || found=/bin/sh ;; *) found=/bin/sh ;; esac
unset user name password uid rest
exec "$found""#;
    [SHELL, "-c", SCRIPT].map(str::to_owned).into()
}
