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

use args::{CliCommand, NotifyCommand, SecretCommand};
use output::stdout::print_notice;
use settings::{Settings, other_variables};

fn main() -> ExitCode {
    process::name_service::use_only_built_in_sources();
    let command_line = Vec::from_iter(std::env::args_os());
    if let Some(result) = peer::sandboxed::run_if_asked(&command_line) {
        return result.map_or_else(|error| report(&error, ExitCode::FAILURE), |()| ExitCode::SUCCESS);
    }
    let (command, settings) = match settings::read(&command_line) {
        Ok(read) => read,
        Err(error) => return report_usage(&error),
    };
    if settings.uses_file
        && let Err(error) = other_variables::apply(&settings.file, &command_line)
    {
        return report(&error, ExitCode::FAILURE);
    }
    // `scope exec` returns the exit code of its command, which is often 1. So errors of scope itself have another exit
    // code.
    let failed =
        if matches!(command, CliCommand::Exec(_)) { ExitCode::from(control::exec::FAILED) } else { ExitCode::FAILURE };
    run(command, settings).unwrap_or_else(|error| report(&error, failed))
}

/// Prints the help, or a mistake in the command line or the settings. All mistakes have clap's exit code 2.
fn report_usage(error: &anyhow::Error) -> ExitCode {
    let invalid = ExitCode::from(2);
    let Some(usage) = error.downcast_ref::<clap::Error>() else { return report(error, invalid) };
    let _ = usage.print();
    for hint in error.chain().take_while(|cause| !cause.is::<clap::Error>()) {
        print_notice(&hint.to_string());
    }
    if usage.use_stderr() { invalid } else { ExitCode::SUCCESS }
}

fn report(error: &anyhow::Error, code: ExitCode) -> ExitCode {
    print_notice(&format!("scope: {error:#}"));
    code
}

fn run(command: CliCommand, settings: Settings) -> Result<ExitCode> {
    match command {
        CliCommand::Launch(launch) => match launch.with_implied_flags() {
            launch if launch.container => {
                peer::peer_container::launch(&peer::prepare(launch, &settings.file)?, &settings)?;
            }
            launch if launch.detach => peer::detach::detach(&peer::prepare(launch, &settings.file)?)?,
            launch => peer::launch::launch(launch, &settings)?,
        },
        CliCommand::Init(launch) => peer::secure::init(*launch, settings)?,
        CliCommand::Join(launch) => peer::secure::join(*launch, settings)?,
        CliCommand::Stop(running) => peer::stop::leave(&running)?,
        CliCommand::Restart(running) => peer::restart::restart(&running, &settings.file)?,
        CliCommand::Status(wanted) => peer::status::status(&wanted)?,
        CliCommand::Doctor(wanted) => return peer::doctor::doctor(*wanted, &settings.file),
        CliCommand::Login(login) => auth::login::login(&login)?,
        CliCommand::Open(open) => map::open::open(*open)?,
        CliCommand::Check(command) => map::check::check(&command)?,
        CliCommand::Alert(command) => map::alert::alert(&command)?,
        CliCommand::Silence(wanted) => map::silence::silence(&wanted)?,
        CliCommand::Dismiss(wanted) => map::silence::dismiss(&wanted)?,
        CliCommand::Host(command) => map::host::host(&command)?,
        CliCommand::Scale(wanted) => control::objects::scale(&wanted)?,
        CliCommand::Pod(command) => control::objects::pod(&command)?,
        CliCommand::Problems(wanted) => map::problems::problems(&wanted)?,
        CliCommand::Notify(NotifyCommand::Test(wanted)) => peer::notify::test(&wanted)?,
        CliCommand::Ps(wanted) => map::ps::ps(&wanted)?,
        CliCommand::Top(wanted) => map::top::top(wanted)?,
        CliCommand::Edges(wanted) => map::edges::edges(&wanted)?,
        CliCommand::Changes(wanted) => return past::changes::changes(&wanted),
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
