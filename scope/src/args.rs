//! The command line.
#![allow(rustdoc::bare_urls, rustdoc::broken_intra_doc_links, reason = "these comments are the help, not Markdown")]

mod container;
mod help;
pub(crate) mod hosted;
mod install;
mod key;
mod launch;
mod list;
mod login;
mod monitoring;
pub(crate) mod parse;
pub(crate) mod provider;
mod queries;
mod role;
mod running_peer;
mod time;

use std::path::PathBuf;

use clap::{Args, Parser, Subcommand};
use clap_complete::Shell;

use crate::output::json::JsonFlag;

pub(crate) use container::{ContainerArgs, ContainerCommand, ExecArgs, LogsArgs, PodCommand, ReachArgs, ScaleArgs};
pub(crate) use hosted::serve::ServeArgs;
pub(crate) use hosted::service::ServiceArgs;
pub(crate) use hosted::tenant::{
    InviteArgs, LimitArgs, MemberArgs, MemberCommand, TargetCommand, TenantArgs, TenantCommand, TokenArgs,
};
pub(crate) use install::{InstallArgs, UninstallArgs};
pub(crate) use launch::control::read_certificate;
pub(crate) use launch::notify::{NotifyCommand, NotifyTestArgs};
pub(crate) use launch::{HTTP_PORT, LaunchArgs, LogFormat};
pub(crate) use list::{DismissArgs, EdgesArgs, HostCommand, Listed, ProblemsArgs, PsArgs, SilenceArgs, SortKey};
pub(crate) use login::{LoginArgs, LoginCommand, NewLoginArgs, OpenArgs, RevokeArgs, TOKEN_DURATION};
pub(crate) use monitoring::{AddCheckArgs, AlertCommand, CheckCommand, ListArgs, RemoveCheckArgs, RuleArgs};
pub(crate) use queries::{AskArgs, ChangesArgs};
pub(crate) use running_peer::{RunningPeerArgs, SYSTEM_STATE_DIR, default_state_dir, is_read_only};
pub(crate) use time::PastTime;

/// A live map of your containers, processes and hosts, which names the cause of an outage
#[derive(Debug, Parser)]
#[command(name = "scope", version, arg_required_else_help = true)]
#[command(after_help = "\
To begin, run `sudo scope launch` and open http://localhost:4040/ in a browser.
`scope help COMMAND` explains a command, with examples.")]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub(crate) command: CliCommand,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CliCommand {
    /// Observe this host, and serve the map as a web page
    ///
    /// Open http://localhost:4040/ in a browser to see the map. The peer runs until Ctrl-C or `scope stop`. Run it as
    /// root: without root, connections of other users' processes are missing.
    ///
    /// Example: `sudo scope launch db1` shows this host, the host db1 and all hosts that db1 knows. Each of them must
    /// run scope, and port 4030 must be open between them.
    ///
    /// Flags override the settings in /etc/default/scope, which `scope install` writes.
    ///
    /// With a service token, this host only sends its observations to a hosted service, and opens no port: `sudo scope
    /// launch --service-token-file FILE`.
    #[command(
        mut_args(help::only_common),
        after_help = "`scope launch --help` explains all flags.",
        after_long_help = ""
    )]
    Launch(Box<LaunchArgs>),
    /// Start the first host of a secured mesh
    ///
    /// This creates the secret and the operator key in /etc/scope, and then works like `scope install`. It prints how to add other
    /// hosts and how to log in, and takes all flags of `scope launch`.
    ///
    /// Example: `sudo scope init`.
    #[command(mut_args(install::hide_most), mut_arg("secret_file", |flag| flag.hide(true)))]
    Init(Box<LaunchArgs>),
    /// Add this host to a secured mesh
    ///
    /// This asks for the secret from `scope init`, or reads it from standard input or --secret-file. It stores the secret in /etc/scope,
    /// and then works like `scope install`. It takes all flags of `scope launch`. The exit code is 1 if no PEER accepts this host.
    ///
    /// Examples: `sudo scope join db1`; `ssh db1 sudo cat /etc/scope/join.secret | sudo scope join db1`.
    #[command(mut_args(install::hide_most))]
    Join(Box<LaunchArgs>),
    /// Stop the peer that runs on this host
    ///
    /// This host leaves the mesh, so the other peers do not report its loss. Returns when the peer has ended. Example: `sudo scope stop`.
    Stop(RunningPeerArgs),
    /// Restart the peer on this host, for example with new settings
    ///
    /// This works for the service of systemd, a running container of scope, and a peer from `scope launch --detach`. The peer keeps its flags, and reads
    /// its settings file again. Example: `sudo scope restart`.
    Restart(RunningPeerArgs),
    /// Show the state of the peer that runs on this host
    ///
    /// Prints the addresses of the map, the settings, the other peers, the size of each view, and for each source of data whether it
    /// works, or why not. Example: `sudo scope status`.
    Status(StatusArgs),
    /// Check this host and the network, and explain each problem
    ///
    /// Checks permissions, kernel features, container runtimes, ports and DNS names. For each PEER it checks the mesh port in
    /// both directions, the secret, the MTU and the clock. The other hosts must run scope, but this one need not. The exit code is 1
    /// if a check fails.
    ///
    /// This takes the flags of `scope launch`, and changes nothing. If a peer runs on this host, its flags apply. Only a PEER and a
    /// secret replace those of the peer. With a service token, this connects to the hosted service once, and checks no ports.
    ///
    /// Examples: `sudo scope doctor`; `sudo scope doctor --secret-file join.secret db1`.
    #[command(mut_args(install::hide_most))]
    Doctor(Box<DoctorArgs>),
    /// Create a link with which people can log in to the web page
    ///
    /// Without --key, the link works once, within 24 hours, and the token is valid on this host. With --key, the link
    /// works on the page of every host until the token expires, so keep it secret. `scope login --key` needs no running
    /// peer.
    ///
    /// Examples: `sudo scope login`; `scope login --key operator.key --role view --expires 90d` for a colleague who
    /// only looks.
    Login(LoginArgs),
    /// Open the map of other hosts on this machine, and control them
    ///
    /// Starts a peer that does not observe this machine. Ctrl-C ends the peer. All traffic to the other hosts is
    /// encrypted.
    ///
    /// Examples: `scope open db1 --key operator.key`; `scope open --service-token-file FILE --key operator.key` for the
    /// hosts of a hosted service.
    Open(Box<OpenArgs>),
    /// List what is broken on all hosts, and why
    ///
    /// Each problem is one cause, with its evidence and the workloads that it affects. The worst one comes first.
    Problems(ProblemsArgs),
    /// Add, remove and list the checks of sites
    ///
    /// Examples: `sudo scope check add https://example.org`; `scope check ls`.
    #[command(subcommand)]
    Check(CheckCommand),
    /// Add, remove and list alert rules
    ///
    /// Examples: `sudo scope alert add 'disk > 85% for 10m'`; `scope alert ls`.
    #[command(subcommand)]
    Alert(AlertCommand),
    /// Pause the notifications about a problem, or plan maintenance
    ///
    /// A problem is silenced until it recovers or gets another cause. If NAME has no problem, or with `--from` or `--reason`, this plans
    /// maintenance: it covers all problems of NAME, and does not count against the uptime. The problems stay visible.
    ///
    /// With the operator key, also that of `scope open`, a silence covers all hosts. Otherwise it covers only this host.
    ///
    /// Examples: `scope silence shop/db`; `scope silence db1 --from 3h --for 30m --reason "new disk"`; `scope silence shop/db --end`;
    /// `scope silence` lists the silences.
    Silence(SilenceArgs),
    /// End a problem although scope has seen no recovery
    ///
    /// This is for something that is broken on purpose, or that nobody uses any more. A later problem is reported as usual.
    ///
    /// Example: `scope dismiss shop/old-api`.
    Dismiss(DismissArgs),
    /// Remove a lost host
    ///
    /// Example: `sudo scope host rm db1`.
    #[command(subcommand)]
    Host(HostCommand),
    /// Set the number of replicas of a Deployment or a StatefulSet
    ///
    /// Example: `scope scale shop/web 3`.
    Scale(ScaleArgs),
    /// Delete a pod of Kubernetes
    ///
    /// Example: `scope pod delete shop/web-0`.
    #[command(subcommand)]
    Pod(PodCommand),
    /// Check the notifications of `scope launch --notify`
    ///
    /// Example: `sudo scope notify test`.
    #[command(subcommand)]
    Notify(NotifyCommand),
    /// List containers, hosts, processes or images of all hosts
    ///
    /// Examples: `scope ps --sort memory`; `scope ps --all nginx`; `scope ps processes port:5432`.
    Ps(PsArgs),
    /// Watch the containers, hosts or processes that use the most CPU
    ///
    /// This finds the same nodes as `scope ps`, and shows their usage every two seconds, until Ctrl-C. Examples: `scope top`; `scope top processes --sort memory`.
    #[command(override_usage = "scope top [OPTIONS] [containers|workloads|pods|hosts|processes] [WORDS]...")]
    Top(PsArgs),
    /// List the connections between containers, also the failing ones
    ///
    /// Examples: `scope edges`; `scope edges web`.
    Edges(EdgesArgs),
    /// List changes of containers, images, ports and connections
    ///
    /// Each host keeps its own history, and this command asks all of them. A connection is new if its two ends have not talked on this
    /// port before. A replaced container keeps its connections. The exit code is 3 if a host has not responded or rows are missing.
    ///
    /// Examples: `scope changes --since 2h`; `scope changes --new-outside --since 1d` for new destinations in the Internet;
    /// `scope changes --follow --json | jq .subject.name`.
    Changes(ChangesArgs),
    /// Print the logs of a container or a workload
    ///
    /// In a terminal, control characters other than colors are escaped.
    ///
    /// Examples: `sudo scope logs -f web`; `scope logs --key operator.key --since 10m db1/postgres`.
    Logs(LogsArgs),
    /// Run a command in a container, or open a shell there
    ///
    /// Returns the exit code of the command, or 125 if it could not be started or the connection was lost.
    ///
    /// Examples: `sudo scope exec web`; `sudo scope exec web -- ls -l /etc`; `echo 'select 1' | sudo scope exec -i db
    /// -- psql`.
    Exec(ExecArgs),
    /// Start, stop, restart, pause, kill or remove containers
    ///
    /// Example: `sudo scope container restart web`.
    #[command(subcommand)]
    Container(ContainerCommand),
    /// Create a secret, so that only your own peers can connect
    ///
    /// Without a secret, everyone with a private address who can reach port 4030 of a peer can join and see all hosts.
    #[command(subcommand)]
    Secret(SecretCommand),
    /// Manage the tenants of a hosted service
    ///
    /// A tenant is one customer of `scope serve`, with its own hosts and its own map. These commands change the database of
    /// the service. A running service follows within a second. While the database is away, they wait for up to three minutes.
    ///
    /// Example: `sudo scope tenant add acme`, then `sudo scope tenant token acme` for its hosts and `sudo scope tenant invite
    /// acme` for a person.
    Tenant(TenantArgs),
    /// Run a hosted service: show the maps of other people's hosts
    ///
    /// Each customer is a tenant with its own map at /t/NAME/. Its hosts connect to this port, and need no open port
    /// themselves. The service observes nothing, and cannot control the hosts. `scope tenant` creates tenants, tokens
    /// for their hosts, and invitations for people. docs/guides/hosted-service.md explains how to run it.
    ///
    /// Example: `scope serve --url https://scope.example.com --http-addr :443 --tls-cert cert.pem --tls-key key.pem`.
    Serve(Box<ServeArgs>),
    /// Save settings, and start scope with them now and at each boot
    ///
    /// This takes all flags of `scope launch`, and adds them to /etc/default/scope. Earlier settings stay; edit the file to remove one.
    /// A running peer is restarted. The first time, this shows a systemd service and asks before it creates it. Without systemd, the
    /// peer runs in the background until the next boot.
    ///
    /// Examples: `sudo scope install db1`; `sudo scope install --controls lifecycle`.
    #[command(mut_args(install::hide_most))]
    Install(Box<InstallArgs>),
    /// Stop and remove the service that `scope install` has created
    Uninstall(UninstallArgs),
    /// Print the version, the commit, and what this program contains
    Version,
    /// Print the script with which a shell completes commands
    ///
    /// The Debian package installs these scripts. Example: add `source <(scope completions bash)` to ~/.bashrc.
    Completions {
        /// The shell
        shell: Shell,
    },
    /// Write the manual pages and the shell completions to a directory, for packages
    #[command(hide = true)]
    Manual(ManualArgs),
}

#[derive(Debug, Subcommand)]
pub(crate) enum SecretCommand {
    /// Print a new secret, or write a secret and an operator key to files
    ///
    /// With DIR, this creates three files. `join.secret` is for every host: `sudo scope launch --secret-file
    /// join.secret`. `operator.key` stays with people, who can control all hosts with it: `scope open HOST --key
    /// operator.key`. `operator.pub` is its public half, which hosts of a hosted service get instead of `join.secret`:
    /// `sudo scope launch --service-token-file FILE --operator operator.pub`.
    ///
    /// Without DIR, it prints a secret that has no operator key. You can then control a host only with commands on the
    /// host itself, or with a token that `sudo scope login` has created there.
    ///
    /// Example: `scope secret new ~/scope-keys`.
    New(NewSecretArgs),
    /// Create a secret and an operator key that replace the current ones, host by host
    ///
    /// This writes the same files as `scope secret new DIR`, and `overlap.secret`. First restart each peer with
    /// `overlap.secret`: it then accepts the old and the new secret. Then restart each peer with the new `join.secret`.
    /// The old secret, the old operator key and its tokens work until then.
    ///
    /// Example: `scope secret rotate keys/join.secret new-keys`.
    Rotate(RotateSecretArgs),
    /// Print the public half of an operator key, for `scope launch --operator`
    ///
    /// The public half is not secret. It is the same text as in the file `operator.pub`.
    ///
    /// Example: `scope secret public operator.key`.
    Public(PublicKeyArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ManualArgs {
    /// An existing directory
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct NewSecretArgs {
    /// Directory for the files. It is created if it does not exist
    #[arg(value_name = "DIR")]
    pub(crate) dir: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct RotateSecretArgs {
    /// The file join.secret that the hosts use now
    #[arg(value_name = "FILE")]
    pub(crate) secret: PathBuf,

    /// Directory for the new files. It is created if it does not exist
    #[arg(value_name = "DIR")]
    pub(crate) dir: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct PublicKeyArgs {
    /// File operator.key from `scope secret new DIR`
    #[arg(value_name = "FILE")]
    pub(crate) key: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(crate) running: RunningPeerArgs,

    #[command(flatten)]
    pub(crate) json: JsonFlag,
}

#[derive(Debug, Args)]
pub(crate) struct DoctorArgs {
    #[command(flatten)]
    pub(crate) json: JsonFlag,

    #[command(flatten)]
    pub(crate) launch: LaunchArgs,
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_flag_of_launch_has_an_environment_variable() {
        let command = Cli::command();
        let launch = command.find_subcommand("launch").expect("a subcommand");
        let has_none = ["help", "detach", "container", "peers"];
        for argument in launch.get_arguments().filter(|argument| !has_none.contains(&argument.get_id().as_str())) {
            let long = argument.get_long().expect("a long flag");
            let variable = argument.get_env().and_then(|name| name.to_str());
            assert_eq!(variable, Some(&*format!("SCOPE_{}", long.to_uppercase().replace('-', "_"))));
        }
    }

    #[test]
    fn the_error_for_an_invalid_secret_does_not_contain_the_secret() {
        for text in ["scope1-mistyped", "hunter2hunter2hunter2"] {
            let cli = Cli::try_parse_from(["scope", "launch", "--secret", text]).expect("clap accepts any text");
            let CliCommand::Launch(launch) = cli.command else { panic!("not a launch") };
            let error = launch.mesh.secret().expect_err("an invalid secret");
            assert!(!format!("{error:#}").contains(text), "{error:#}");
        }
    }

    #[test]
    fn a_launch_without_flags_has_the_defaults() {
        let cli = Cli::parse_from(["scope", "launch", "one", "[2001:db8::1]:4031"]);
        let CliCommand::Launch(launch) = cli.command else { panic!("not a launch") };
        let peers: Vec<String> = launch.peers.iter().map(ToString::to_string).collect();
        assert_eq!(
            (launch.http_addr.to_string(), peers.join(" ")),
            ("0.0.0.0:4040".into(), "one:4030 [2001:db8::1]:4031".into())
        );
        assert_eq!(launch.control.controls, access::Role::Exec);
    }

    #[test]
    fn flags_of_launch_that_need_each_other_are_refused_alone() {
        let parse = |arguments: &[&str]| Cli::try_parse_from([&["scope", "launch"], arguments].concat());
        let cases: [(&[&str], bool); 4] = [
            (&["--tls-cert", "a"], false),
            (&["--tls-key", "a"], false),
            (&["--tls-cert", "a", "--tls-key", "b"], true),
            (&["--controls", "root"], false),
        ];
        for (arguments, want) in cases {
            assert_eq!(parse(arguments).is_ok(), want, "{arguments:?}");
        }
    }

    #[test]
    fn the_command_of_exec_may_follow_two_dashes_or_not() {
        let cases: [(&[&str], &[&str]); 4] = [
            (&["web"], &[]),
            (&["web", "ls", "-l"], &["ls", "-l"]),
            (&["web", "--", "ls", "-l"], &["ls", "-l"]),
            (&["-it", "web", "--", "sh", "-c", "echo -- x"], &["sh", "-c", "echo -- x"]),
        ];
        for (arguments, want) in cases {
            let cli = Cli::try_parse_from([&["scope", "exec"], arguments].concat()).expect("valid arguments");
            let CliCommand::Exec(exec) = cli.command else { panic!("not an exec") };
            let command: Vec<&str> = exec.command.iter().map(String::as_str).collect();
            assert_eq!((exec.node.as_str(), command.as_slice()), ("web", want));
        }
    }

    #[test]
    fn the_first_word_of_ps_can_say_what_to_list() {
        let cases: [(&[&str], Listed, &[&str]); 4] = [
            (&[], Listed::Containers, &[]),
            (&["web", "hosts"], Listed::Containers, &["web", "hosts"]),
            (&["hosts"], Listed::Hosts, &[]),
            (&["processes", "java"], Listed::Processes, &["java"]),
        ];
        for (arguments, kind, words) in cases {
            let cli = Cli::try_parse_from([&["scope", "ps"], arguments].concat()).expect("valid arguments");
            let CliCommand::Ps(ps) = cli.command else { panic!("not a ps") };
            let (listed, left) = ps.wanted();
            assert_eq!((listed, left.iter().map(String::as_str).collect::<Vec<_>>()), (kind, words.to_vec()));
        }
    }

    #[test]
    fn a_token_is_created_or_revoked() {
        let parse = |arguments: &[&str]| Cli::try_parse_from([&["scope", "login"], arguments].concat());
        let of = |arguments: &[&str]| match parse(arguments).expect("valid arguments").command {
            CliCommand::Login(login) => login,
            _ => panic!("not a token"),
        };
        let new = of(&["--role", "view", "--expires", "90d"]).new;
        assert_eq!((new.role, new.expires.as_secs()), (access::Role::View, 90 * 86_400));
        let Some(LoginCommand::Revoke(revoke)) = of(&["revoke", "00000000000000ff"]).command else {
            panic!("not a revocation")
        };
        assert_eq!(revoke.id, Some(access::AccessTokenId(255)));
        for wrong in
            [&["--expires", "400d"][..], &["--host", "db1"], &["revoke", "ff"], &["revoke"], &["--role", "all"]]
        {
            assert!(parse(wrong).is_err(), "{wrong:?}");
        }
    }
}
