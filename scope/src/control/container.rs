//! `scope container`: changes the state of containers on any host.

use std::io::{self, Write as _};

use anyhow::{Context as _, Result, anyhow, ensure};
use api::client::encoded;
use api::control::StillWorking;
use api::printable::{REASON_COLUMNS_MAX, fitted};
use hyper::{Method, StatusCode};
use topology::describe::names::NamedContainer;

use crate::args::{ContainerArgs, ContainerCommand};
use crate::client::host_requests::HostRequests;
use crate::client::host_responses::note;
use crate::client::local_peer::block_on;
use crate::client::target::{self, label};
use crate::output::confirm::agrees;
use crate::output::stdout::print_line;

/// Maximum size of the response about a slow change.
const RESULT_BYTES_MAX: usize = 16 << 10;

/// A change of containers.
struct Change {
    /// The end of the route, with its query.
    route: String,
    /// Start of the question, for example `Stop`.
    verb: &'static str,
    /// Start of the message about the success, for example `Stopped`.
    done: &'static str,
    removal: Option<Removal>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Removal {
    OfStopped,
    Forced,
}

/// Changes containers one after another. If one fails, the others are changed nevertheless.
pub(crate) fn container(command: ContainerCommand) -> Result<()> {
    let change = |route: &str, verb, done| Change { route: format!("{route}?wait=1"), verb, done, removal: None };
    let (change, args) = match command {
        ContainerCommand::Start(args) => (change("start", "Start", "Started"), args),
        ContainerCommand::Stop(args) => (change("stop", "Stop", "Stopped"), args),
        ContainerCommand::Restart(args) => (change("restart", "Restart", "Restarted"), args),
        ContainerCommand::Pause(args) => (change("pause", "Pause", "Paused"), args),
        ContainerCommand::Unpause(args) => (change("unpause", "Unpause", "Unpaused"), args),
        ContainerCommand::Kill { signal, containers } => {
            let mut change = change("kill", "Send the signal to", "Sent the signal to");
            change.route += &format!("&signal={}", encoded(&signal));
            (change, containers)
        }
        ContainerCommand::Rm { force, containers } => {
            let removal = Some(if force { Removal::Forced } else { Removal::OfStopped });
            (Change { removal, ..change("remove", "Remove", "Removed") }, containers)
        }
    };
    block_on(apply(&change, &args))
}

async fn apply(change: &Change, args: &ContainerArgs) -> Result<()> {
    let requests = HostRequests::new(&args.reach).await?;
    let is_forced = change.removal == Some(Removal::Forced);
    // All containers are found before the first one is changed. So a typing error in one name changes nothing.
    let mut wanted = Vec::<NamedContainer>::new();
    let mut must_ask = change.removal == Some(Removal::OfStopped);
    for name in &args.nodes {
        let meanings = target::meanings(&requests.peer, name).await?;
        if meanings.is_empty() && is_forced {
            note(&format!("there is no container or workload {name}"));
            continue;
        }
        let mut containers = target::only(meanings, name)?.containers;
        must_ask |= containers.len() > 1;
        containers.retain(|container| !wanted.contains(container));
        wanted.extend(containers);
    }
    let running = wanted.iter().find(|container| ["running", "paused", "restarting"].contains(&&*container.state));
    if let Some(running) = running.filter(|_| change.removal == Some(Removal::OfStopped)) {
        return Err(anyhow!("{} runs: stop it first, or use --force", label(running)));
    }
    if must_ask && !args.yes {
        // The question follows, also if standard error is closed.
        let _ = writeln!(io::stderr(), "{}", target::listed(&wanted));
        let loss = if change.removal.is_some() { ", with everything written outside of volumes" } else { "" };
        ensure!(agrees(&format!("{} these containers{loss}?", change.verb))?, "nothing was changed");
    }
    let mut failed = 0;
    for container in &wanted {
        let result = apply_to(&requests, change, container).await;
        match result.map_err(|error| requests.explain(container.host.as_str(), error)) {
            Ok(()) => print_line(format_args!("{} {}", change.done, label(container)))?,
            Err(error) if wanted.len() == 1 => return Err(error),
            Err(error) => {
                failed += 1;
                // If standard error is closed, the exit code still reports the failure.
                let _ = writeln!(io::stderr(), "{}: {error:#}", label(container));
            }
        }
    }
    ensure!(failed == 0, "{failed} of {} containers could not be changed", wanted.len());
    Ok(())
}

/// Returns when the runtime has made the change.
async fn apply_to(requests: &HostRequests, change: &Change, container: &NamedContainer) -> Result<()> {
    let path = format!("containers/{}/{}", encoded(container.id.as_str()), change.route);
    let request = requests.request(Method::POST, container.host.as_str(), &path).await?;
    let response = requests.peer.send(request).await?;
    if response.status() != StatusCode::ACCEPTED {
        return Ok(());
    }
    let unknown = "the result is unknown: `scope ps --all` shows the state";
    let body =
        http1::read(response.into_body(), RESULT_BYTES_MAX).await.map_err(|error| anyhow!("{error}; {unknown}"))?;
    let StillWorking { message, succeeded } = serde_json::from_slice(&body).context(unknown)?;
    let message = fitted(&message, REASON_COLUMNS_MAX);
    ensure!(succeeded.with_context(|| format!("{message}; {unknown}"))?, message);
    Ok(())
}
