//! The `scope` program: runs the subcommand from the command line and returns its exit code.

mod age;
mod announcement;
mod args;
mod changes;
mod container;
mod detach;
mod doctor;
mod edges;
mod events;
mod exec;
mod export;
mod host_answers;
mod host_names;
mod host_requests;
mod launch;
mod local_peer;
mod log;
mod login;
mod logs;
mod manual;
mod map;
mod map_address;
mod memory;
mod name_service;
mod nodes;
mod open;
mod peer_container;
mod percent;
mod policy;
mod ports;
mod printable;
mod ps;
mod question;
mod raw_terminal;
mod run_file;
mod secret;
mod secret_file;
mod serve;
mod service_connection;
mod show;
mod size;
mod status;
mod stdout;
mod stop;
mod systemd;
mod table;
mod target;
mod tenant;
mod terminal_messages;
mod unused;
mod version;

use std::io::{self, Write};
use std::process::ExitCode;

use anyhow::Result;

use args::{Cli, CliCommand, SecretCommand};
use printable::escaped_lines;

fn main() -> ExitCode {
    name_service::use_only_built_in_sources();
    let command = Cli::read(std::env::args_os()).unwrap_or_else(|error| error.exit()).command;
    // `scope exec` returns the exit code of its command, which is often 1. So errors of scope itself have another exit
    // code.
    let failed = if matches!(command, CliCommand::Exec(_)) { ExitCode::from(exec::FAILED) } else { ExitCode::FAILURE };
    run(command).unwrap_or_else(|error| {
        // The whole message is one write. `podman logs --tail` omits text if a container has written a line in pieces.
        let message = format!("scope: {}\n", escaped_lines(&format!("{error:#}")));
        // If standard error is closed, the exit code still reports the failure.
        let _ = io::stderr().write_all(message.as_bytes());
        failed
    })
}

fn run(command: CliCommand) -> Result<ExitCode> {
    match command {
        CliCommand::Launch(launch) => match launch.adapted_to_demo() {
            launch if launch.container => peer_container::launch(&launch)?,
            launch if launch.detach => detach::detach(&launch)?,
            launch => launch::launch(launch)?,
        },
        CliCommand::Command(launch) => peer_container::print_commands(&launch)?,
        CliCommand::Stop(running) => stop::stop(&running)?,
        CliCommand::Status(wanted) => status::status(&wanted)?,
        CliCommand::Doctor(launch) => return doctor::doctor(&launch),
        CliCommand::Login(login) => login::login(&login)?,
        CliCommand::Open(open) => open::open(*open)?,
        CliCommand::Ps(wanted) => ps::ps(&wanted)?,
        CliCommand::Edges(wanted) => edges::edges(&wanted)?,
        CliCommand::Map(wanted) => return map::map(&wanted),
        CliCommand::Changes(wanted) => return changes::changes(&wanted),
        CliCommand::Ports(wanted) => return ports::ports(&wanted),
        CliCommand::Unused(wanted) => return unused::unused(&wanted),
        CliCommand::Events(wanted) => return events::events(&wanted),
        CliCommand::Policy(wanted) => return policy::policy(&wanted),
        CliCommand::Export(wanted) => return export::export(&wanted),
        CliCommand::Show(wanted) => show::show(&wanted)?,
        CliCommand::Logs(wanted) => logs::logs(&wanted)?,
        CliCommand::Exec(command) => return exec::exec(&command).map(ExitCode::from),
        CliCommand::Container(command) => container::container(command)?,
        CliCommand::Secret(SecretCommand::New(wanted)) => secret::new(&wanted)?,
        CliCommand::Secret(SecretCommand::Public(wanted)) => secret::public(&wanted)?,
        CliCommand::Tenant(wanted) => tenant::tenant(&wanted)?,
        CliCommand::Serve(service) => serve::serve(*service)?,
        CliCommand::Install(wanted) => systemd::install(&wanted)?,
        CliCommand::Uninstall(wanted) => systemd::uninstall(&wanted)?,
        CliCommand::Version => version::version()?,
        CliCommand::Manual(wanted) => manual::write(&wanted.dir)?,
    }
    Ok(ExitCode::SUCCESS)
}
