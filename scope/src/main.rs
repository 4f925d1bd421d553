//! The `scope` program: runs the subcommand from the command line and returns its exit code.

mod args;
mod auth;
mod client;
mod control;
mod hosted;
mod manual;
mod map;
mod output;
mod past;
mod peer;
mod process;
mod run_file;
mod secret_file;
mod settings;
mod version;

use std::process::ExitCode;

use anyhow::Result;

use args::{Cli, CliCommand, NotifyCommand, SecretCommand};
use output::stdout::print_notice;
use settings::{RawCommand, SettingsFile};

fn main() -> ExitCode {
    process::name_service::use_only_built_in_sources();
    let command_line = Vec::from_iter(std::env::args_os());
    // SAFETY: no other thread runs yet.
    let settings = match unsafe { settings::load(RawCommand(&command_line)) } {
        Ok(settings) => settings,
        Err(error) => return report(&error, ExitCode::FAILURE),
    };
    let command = match Cli::read(&command_line) {
        Ok(cli) => cli.command,
        Err(error) => {
            let _ = error.print();
            if RawCommand(&command_line).starts_peer() && !settings.variables().is_empty() {
                print_notice(&format!("The settings in {} apply too.", settings.path.display()));
            }
            std::process::exit(error.exit_code())
        }
    };
    // `scope exec` returns the exit code of its command, which is often 1. So errors of scope itself have another exit
    // code.
    let failed =
        if matches!(command, CliCommand::Exec(_)) { ExitCode::from(control::exec::FAILED) } else { ExitCode::FAILURE };
    run(command, settings).unwrap_or_else(|error| report(&error, failed))
}

fn report(error: &anyhow::Error, code: ExitCode) -> ExitCode {
    print_notice(&format!("scope: {error:#}"));
    code
}

fn run(command: CliCommand, settings: SettingsFile) -> Result<ExitCode> {
    match command {
        CliCommand::Launch(launch) => match launch.with_implied_flags() {
            launch if launch.container => peer::peer_container::launch(&peer::prepare(launch, &settings)?, &settings)?,
            launch if launch.detach => peer::detach::detach(&peer::prepare(launch, &settings)?, &settings)?,
            launch => peer::launch::launch(launch, &settings)?,
        },
        CliCommand::Init(launch) => peer::secure::init(*launch, settings)?,
        CliCommand::Join(launch) => peer::secure::join(*launch, settings)?,
        CliCommand::Stop(running) => peer::stop::stop(&running)?,
        CliCommand::Restart(running) => peer::restart::restart(&running, &settings)?,
        CliCommand::Status(wanted) => peer::status::status(&wanted)?,
        CliCommand::Doctor(wanted) => return peer::doctor::doctor(*wanted, &settings),
        CliCommand::Login(login) => auth::login::login(&login)?,
        CliCommand::Open(open) => map::open::open(*open)?,
        CliCommand::Silence(wanted) => map::silence::silence(&wanted)?,
        CliCommand::Scale(wanted) => control::objects::scale(&wanted)?,
        CliCommand::Pod(command) => control::objects::pod(&command)?,
        CliCommand::Problems(wanted) => map::problems::problems(&wanted)?,
        CliCommand::Notify(NotifyCommand::Test(wanted)) => peer::notify::test(&wanted)?,
        CliCommand::Ps(wanted) => map::ps::ps(&wanted)?,
        CliCommand::Top(wanted) => map::top::top(wanted)?,
        CliCommand::Edges(wanted) => map::edges::edges(&wanted)?,
        CliCommand::Map(wanted) => return map::diagram::map(&wanted),
        CliCommand::Changes(wanted) => return past::changes::changes(&wanted),
        CliCommand::Ports(wanted) => return past::ports::ports(&wanted),
        CliCommand::Unused(wanted) => return past::unused::unused(&wanted),
        CliCommand::Events(wanted) => return past::events::events(&wanted),
        CliCommand::Policy(wanted) => return past::policy::policy(&wanted),
        CliCommand::Export(wanted) => return past::export::export(&wanted),
        CliCommand::Show(wanted) => past::show::show(&wanted)?,
        CliCommand::Logs(wanted) => control::logs::logs(&wanted)?,
        CliCommand::Exec(command) => return control::exec::exec(&command).map(ExitCode::from),
        CliCommand::Container(command) => control::container::container(command)?,
        CliCommand::Secret(SecretCommand::New(wanted)) => auth::secret::new(&wanted)?,
        CliCommand::Secret(SecretCommand::Rotate(wanted)) => auth::secret::rotate(&wanted)?,
        CliCommand::Secret(SecretCommand::Public(wanted)) => auth::secret::public(&wanted)?,
        CliCommand::Tenant(wanted) => hosted::tenant::tenant(&wanted)?,
        CliCommand::Serve(service) => hosted::serve::serve(*service)?,
        CliCommand::Install(wanted) => peer::install::install(*wanted, settings)?,
        CliCommand::Uninstall(wanted) => peer::systemd::uninstall(&wanted)?,
        CliCommand::Version => version::version()?,
        CliCommand::Completions { shell } => manual::print_completions(shell)?,
        CliCommand::Manual(wanted) => manual::write(&wanted.dir)?,
    }
    Ok(ExitCode::SUCCESS)
}
