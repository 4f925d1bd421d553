//! `scope container`: changes the state of containers on any host.

use std::io::{self, IsTerminal as _, Write as _};

use anyhow::{Context, Result, bail, ensure};
use api::client::encoded;
use hyper::{Method, StatusCode};

use crate::args::{ContainerArgs, ContainerCommand};
use crate::client::host_requests::HostRequests;
use crate::client::local_peer::block_on;
use crate::client::target::{self, Container, find_container};
use crate::output::stdout::print_line;

/// A change of containers.
struct Change {
    /// The end of the route, with its query.
    route: String,
    /// Start of the message about the success, for example `Stopped`.
    done: &'static str,
}

/// Changes containers one after another. If one fails, the others are changed nevertheless.
pub(crate) fn container(command: ContainerCommand) -> Result<()> {
    let change = |route: &str, done| Change { route: route.to_owned(), done };
    let (change, args, must_ask) = match command {
        ContainerCommand::Start(args) => (change("start", "Started"), args, false),
        ContainerCommand::Stop(args) => (change("stop", "Stopped"), args, false),
        ContainerCommand::Restart(args) => (change("restart", "Restarted"), args, false),
        ContainerCommand::Pause(args) => (change("pause", "Paused"), args, false),
        ContainerCommand::Unpause(args) => (change("unpause", "Unpaused"), args, false),
        ContainerCommand::Kill { signal, containers } => {
            (change(&format!("kill?signal={}", encoded(&signal)), "Sent the signal to"), containers, false)
        }
        ContainerCommand::Rm { force, containers } => (change("remove", "Removed"), containers, !force),
    };
    block_on(apply(&change, &args, must_ask))
}

async fn apply(change: &Change, args: &ContainerArgs, must_ask: bool) -> Result<()> {
    let requests = HostRequests::new(&args.reach).await?;
    let all = target::containers(&requests.peer).await?;
    // All containers are found before the first one is changed. So a typing error in one name changes nothing.
    let wanted: Vec<&Container> = args.nodes.iter().map(|name| find_container(&all, name)).collect::<Result<_>>()?;
    if must_ask && !confirm_removal(&wanted)? {
        bail!("nothing was removed");
    }
    let mut failed = 0;
    for container in &wanted {
        match apply_to(&requests, change, container).await {
            Ok(StatusCode::ACCEPTED) => print_line(format_args!(
                "The host is still busy with {}: `scope ps --all` shows the result",
                container.label()
            ))?,
            Ok(_) => print_line(format_args!("{} {}", change.done, container.label()))?,
            Err(error) if wanted.len() == 1 => return Err(error),
            Err(error) => {
                failed += 1;
                // If standard error is closed, the exit code still reports the failure.
                let _ = writeln!(io::stderr(), "{}: {error:#}", container.label());
            }
        }
    }
    ensure!(failed == 0, "{failed} of {} containers could not be changed", wanted.len());
    Ok(())
}

/// Returns the status of the response. [`StatusCode::ACCEPTED`]: the change takes long, for example because a container does
/// not end.
async fn apply_to(requests: &HostRequests, change: &Change, container: &Container) -> Result<StatusCode> {
    let host = &container.host.id;
    let path = format!("containers/{}/{}", encoded(&container.id), change.route);
    let response = async {
        let request = requests.request(Method::POST, host, &path).await?;
        Ok(requests.peer.send(request).await?)
    };
    response.await.map(|response| response.status()).map_err(|error| requests.explain(host, error))
}

/// Asks whether to remove the containers.
///
/// # Errors
/// If nobody can answer, because standard input is no terminal.
fn confirm_removal(containers: &[&Container]) -> Result<bool> {
    ensure!(
        io::stdin().is_terminal(),
        "nobody can confirm the removal, because standard input is no terminal: use --force"
    );
    let names: Vec<String> = containers.iter().map(|container| container.label()).collect();
    let mut stderr = io::stderr();
    write!(stderr, "Remove {}, with everything written outside of volumes? [y/N] ", names.join(", "))
        .and_then(|()| stderr.flush())
        .context("cannot ask")?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).context("cannot read the answer")?;
    Ok(is_yes(&answer))
}

fn is_yes(answer: &str) -> bool {
    ["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_clear_yes_removes_containers() {
        for (answer, want) in
            [("y\n", true), ("Yes\n", true), ("\n", false), ("", false), ("n\n", false), ("yy\n", false)]
        {
            assert_eq!(is_yes(answer), want, "{answer:?}");
        }
    }
}
