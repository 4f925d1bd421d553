//! Names the programs that run outside of containers, and recognises those that are no applications.

use crate::model::fact::Process;

/// The runtime of a host workload that has no systemd unit.
pub const PROGRAM: &str = "process";

/// The runtime of a systemd unit.
pub const SYSTEMD: &str = "systemd";

/// Programs that run a script. A version can follow the name.
const INTERPRETERS: [&str; 9] = ["bun", "dotnet", "java", "node", "nodejs", "perl", "php", "python", "ruby"];

/// The endings of scripts.
const SCRIPT_ENDINGS: [&str; 9] = [".dll", ".jar", ".js", ".mjs", ".php", ".pl", ".py", ".rb", ".ts"];

const SHELLS: [&str; 9] = ["ash", "bash", "busybox", "csh", "dash", "fish", "ksh", "sh", "zsh"];

/// Programs that start the sessions of people, or scheduled jobs.
const SESSION_STARTERS: [&str; 10] =
    ["agetty", "anacron", "atd", "cron", "crond", "dropbear", "login", "screen", "sshd*", "tmux*"];

/// Programs that belong to the operating system, to a container runtime or to an orchestrator, or that only start other programs.
#[rustfmt::skip]
const INFRASTRUCTURE: [&str; 53] = [
    "aardvark-dns", "auditd", "avahi-*", "buildkitd", "chronyd", "conmon", "containerd*", "cri-dockerd", "crio", "dbus-*", "dhclient",
    "dhcpcd*", "dockerd", "firewalld", "flanneld", "fwupd", "incusd", "inetd", "init", "k0s", "k3s*", "kube-*", "kubelet", "kubelite",
    "libvirtd", "lxd", "networkmanager", "nomad", "nscd", "ntpd", "openvpn", "packagekitd", "pm2", "podman", "polkitd", "rke2*", "rpc.*",
    "rpcbind", "runsv", "runsvdir", "s6-*", "scope", "snapd", "sssd", "sssd_*", "supervisord", "systemd", "systemd-*", "tailscaled",
    "tini", "virtqemud", "wpa_supplicant", "xinetd",
];

/// The units of infrastructure whose names differ from those of their programs.
const INFRASTRUCTURE_UNITS: [&str; 3] = ["dbus", "docker", "ssh"];

/// Servers of applications that often have only a Unix socket.
const APPLICATION_SERVERS: [&str; 6] = ["fcgiwrap", "gunicorn*", "php-fpm*", "puma", "uvicorn", "uwsgi*"];

/// The name of a process without any part of its arguments.
///
/// The usual name is not safe. A process can replace its arguments with one title, such as `sshd: anna@pts/0` or
/// `node app.js --dir=/a/b`. The usual name is then the whole title, or its end. Only the first word always names the program.
pub(crate) fn executable<'a>(name: &'a str, command_line: &'a str) -> &'a str {
    let first_word = |text: &'a str| text.split(' ').next().unwrap_or_default();
    let program = match first_word(command_line) {
        // The name is from the kernel. It can still be the beginning of a title.
        "" => first_word(name),
        path => base_name(path),
    };
    // A login shell begins with a dash.
    limited(program.trim_start_matches('-').trim_end_matches(':'))
}

/// A short name that all processes of a program have, whatever their titles are: `postgres` for `postgres: checkpointer`, and `shop`
/// for `python3 /srv/shop.py`.
#[must_use]
pub fn program_name(process: &Process) -> &str {
    let has_title = process.name.contains(' ');
    let program = if has_title { executable(&process.name, &process.command_line) } else { &process.name };
    let is_interpreter =
        INTERPRETERS.contains(&program.trim_end_matches(|last: char| last.is_ascii_digit() || last == '.'));
    is_interpreter.then(|| script(&process.command_line)).flatten().map_or(program, limited)
}

/// The script, archive or module that an interpreter runs, without its version.
fn script(command_line: &str) -> Option<&str> {
    let mut arguments = command_line.split(' ').skip(1).take_while(|argument| !matches!(*argument, "-c" | "-e"));
    let script = loop {
        let argument = arguments.next()?;
        let file = base_name(argument);
        if argument == "-m" {
            break arguments.next()?;
        } else if argument.starts_with('-') || argument.contains([':', '=']) {
            continue;
        } else if let Some(stem) = SCRIPT_ENDINGS.iter().find_map(|ending| file.strip_suffix(ending)) {
            break stem;
        } else if argument.contains('/') && !file.contains(['.', '*']) {
            break file;
        }
    };
    let mut dashes = script.match_indices('-').map(|(at, _)| at);
    let version = dashes.find(|at| script[at + 1..].starts_with(|first: char| first.is_ascii_digit()));
    Some(&script[..version.unwrap_or(script.len())]).filter(|name| !name.is_empty())
}

/// Whether the program with this name is a shell.
#[must_use]
pub fn is_shell(program: &str) -> bool {
    SHELLS.contains(&program)
}

/// Whether the children of the program with this name are sessions of people, or scheduled jobs.
#[must_use]
pub fn starts_sessions(program: &str) -> bool {
    is_one_of(&SESSION_STARTERS, program)
}

/// Whether the program with this name keeps its host running and reachable, as sshd, the container runtime and scope itself do. Such a
/// program is never an application, even if it has connections.
#[must_use]
pub fn is_infrastructure(program: &str) -> bool {
    is_one_of(&INFRASTRUCTURE, program) || starts_sessions(program) || Process::is_forwarder(program)
}

/// Whether the systemd unit with this name is [infrastructure](is_infrastructure), whatever runs in it now.
#[must_use]
pub fn is_infrastructure_unit(unit: &str) -> bool {
    let name = unit.split(['@', '.']).next().unwrap_or_default();
    INFRASTRUCTURE_UNITS.contains(&name) || is_infrastructure(name)
}

/// Whether the program with this name serves a web application, usually behind a proxy.
#[must_use]
pub fn is_application_server(program: &str) -> bool {
    is_one_of(&APPLICATION_SERVERS, program)
}

/// A `*` at the end of a name stands for any text.
fn is_one_of(names: &[&str], program: &str) -> bool {
    names.iter().any(|name| match name.strip_suffix('*') {
        Some(start) => program.get(..start.len()).is_some_and(|own| own.eq_ignore_ascii_case(start)),
        None => program.eq_ignore_ascii_case(name),
    })
}

fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

fn limited(name: &str) -> &str {
    &name[..name.floor_char_boundary(Process::NAME_BYTES_MAX)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ProcessId;

    #[test]
    fn the_name_of_a_program_has_neither_a_title_nor_a_version() {
        let title = "postgres: shop postgres 10.65.0.7(47346) idle";
        // Columns: the name of the process, its command line, the name of its program.
        let cases = [
            ("postgres", "/usr/lib/postgresql/15/bin/postgres -D /data", "postgres"),
            (title, title, "postgres"),
            (title, "", "postgres"),
            ("0.0.0.0:3000) [app]", "puma 6.4 (tcp://0.0.0.0:3000) [app]", "puma"),
            ("redis-server", "/usr/bin/redis-server 127.0.0.1:6379", "redis-server"),
            ("python3.11", "python3.11 -W ignore /srv/shop.py --port 80", "shop"),
            ("python3", "/usr/bin/python3 /usr/bin/gunicorn shop.wsgi", "gunicorn"),
            ("python3", "python3 -m http.server 80", "http.server"),
            ("python3", "python3 -c print(1) /a/b", "python3"),
            ("java", "java -Dlog=/var/log/x -jar /opt/web-shop-1.2.jar", "web-shop"),
            ("java", "java -cp /opt/lib/* org.example.Main", "java"),
        ];
        for (name, command_line, want) in cases {
            let process = Process::new(ProcessId { pid: 1, start: 1 });
            let process = Process { name: name.to_owned(), command_line: command_line.to_owned(), ..process };
            assert_eq!(program_name(&process), want, "{command_line:?}");
        }
    }

    #[test]
    fn infrastructure_is_recognised_but_not_applications_with_similar_names() {
        for name in ["sshd", "sshd-session", "systemd-resolved", "containerd-shim-runc-v2", "docker-proxy", "CRON"] {
            assert!(is_infrastructure(name), "{name}");
        }
        for name in ["nginx", "cronicle", "login-service", "rpc_server"] {
            assert!(!is_infrastructure(name), "{name}");
        }
        assert_eq!(
            ["ssh.socket", "sshd@1.service", "docker-shop.service"].map(is_infrastructure_unit),
            [true, true, false]
        );
    }
}
