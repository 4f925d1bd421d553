//! `scope logs`: prints the logs of a container, a workload, a project or a problem, from all hosts.

mod color_filter;
mod merge;

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Write};
use std::time::Duration;

use anyhow::{Context, Error, Result, anyhow, ensure};
use api::client::{ApiRequest, ClientError, encoded};
use api::control::MULTIPLEXED;
use api::printable::fitted;
use futures_util::future::join_all;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use http_body_util::BodyExt as _;
use hyper::{Method, StatusCode};
use node::control::OutputChannel;
use tokio::time::{Instant, sleep_until};
use topology::ContainerId;
use topology::describe::names::{NameMatch, NamedContainer};

use crate::args::LogsArgs;
use crate::client::host_requests::HostRequests;
use crate::client::host_responses::note;
use crate::client::local_peer::block_on;
use crate::client::target::{self, NAME_COLUMNS_MAX, label};
use color_filter::ColorFilter;
use merge::{LogBody, LogMerge, MergeOptions, Merged};

/// Maximum number of logs that are read at the same time. A host allows another peer as many.
const LOGS_MAX: usize = 32;

/// Number of containers that are remembered, so that no log is printed twice.
const KNOWN_MAX: usize = 4096;

/// Interval of the search for successors and new replicas.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// Time to wait for the successor of a container that no orchestrator has started. It is enough for `docker rm` and `docker run`.
const SUCCESSOR_DEADLINE: Duration = Duration::from_secs(10);

/// Prints the logs. What a container has written to standard error goes to standard error.
pub(crate) fn logs(args: &LogsArgs) -> Result<()> {
    let printed = block_on(async {
        let requests = HostRequests::new(&args.reach).await?;
        let found = target::only(target::meanings_or_group(&requests.peer, &args.node).await?, &args.node)?;
        let NameMatch { name, mut containers } = target::in_pods(found, &args.node, args.container.as_deref())?;
        if args.previous {
            containers = containers
                .into_iter()
                .filter_map(|container| Some(NamedContainer { id: container.previous.clone()?, ..container }))
                .collect();
            ensure!(
                !containers.is_empty(),
                "{} has no container from before a restart",
                fitted(&name, NAME_COLUMNS_MAX)
            );
        }
        ensure!(
            containers.len() <= LOGS_MAX,
            "scope reads at most {LOGS_MAX} logs at once: name a host, a workload or one of these containers\n{}",
            target::listed(&containers)
        );
        let is_merged = containers.len() > 1;
        let options =
            MergeOptions { follow: args.follow, has_times: args.timestamps || is_merged, keeps_times: args.timestamps };
        let mut reader = LogReader {
            requests,
            name,
            container: args.container.clone(),
            first: containers[0].clone(),
            merge: LogMerge::new(options, is_merged),
            query: query(args, options.has_times),
            follow: args.follow,
            known: VecDeque::new(),
            failure: None,
        };
        reader.open(containers, args.tail).await;
        reader.print().await
    });
    match printed {
        // The reader has seen enough, as in `scope logs web | head`.
        Err(error) if error.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == ErrorKind::BrokenPipe) => {
            Ok(())
        }
        printed => printed,
    }
}

/// The parameters that are the same for all containers.
fn query(args: &LogsArgs, has_times: bool) -> Vec<String> {
    let switches = [("follow", args.follow), ("timestamps", has_times)];
    let switches = switches.iter().filter(|(_, is_on)| *is_on).map(|(name, _)| format!("{name}=1"));
    let values = [
        ("since", args.since.map(|since| since.to_string())),
        ("grep", args.grep.clone()),
        ("level", args.level.clone()),
    ];
    switches
        .chain(values.iter().filter_map(|(name, value)| Some(format!("{name}={}", encoded(value.as_ref()?)))))
        .collect()
}

struct LogReader {
    requests: HostRequests,
    /// The name that finds successors and new replicas.
    name: String,
    /// The name of the wanted containers in their pods.
    container: Option<String>,
    first: NamedContainer,
    merge: LogMerge,
    query: Vec<String>,
    /// Whether to wait for new lines, successors and new replicas.
    follow: bool,
    /// The containers whose logs were requested.
    known: VecDeque<ContainerId>,
    /// Why the output is incomplete.
    failure: Option<Error>,
}

impl LogReader {
    /// Prints the merged logs. The writes block, which slows down the hosts if the reader of the output is slow.
    async fn print(mut self) -> Result<()> {
        let mut stdout = LogOutput::new(io::stdout());
        let mut stderr = LogOutput::new(io::stderr());
        let mut next_search = Instant::now() + SEARCH_INTERVAL;
        let mut last_end = Instant::now();
        loop {
            if self.follow && Instant::now() >= next_search {
                self.search().await?;
                next_search = Instant::now() + SEARCH_INTERVAL;
            }
            let event = match self.merge.next().now_or_never() {
                Some(event) => event,
                None => {
                    stdout.to.flush().context("cannot print the logs")?;
                    tokio::select! {
                        event = self.merge.next() => event,
                        () = sleep_until(next_search), if self.follow => continue,
                    }
                }
            };
            let written = match event {
                Some(Merged::Output(OutputChannel::Stdout, bytes)) => stdout.write(&bytes),
                // The buffer of standard output can contain the start of a line, which was written before these bytes.
                Some(Merged::Output(_, bytes)) => stdout.to.flush().and_then(|()| stderr.write(&bytes)),
                Some(Merged::Ended(name, end)) => {
                    last_end = Instant::now();
                    match end {
                        Err(error) => self
                            .fail(&name, anyhow!("the logs end too early, because the connection was lost: {error}")),
                        Ok(()) if self.follow && self.merge.ids().len() == 0 => {
                            note(&format!("the log of {name} has ended; waiting for a successor"));
                        }
                        Ok(()) => {}
                    }
                    stdout.to.flush()
                }
                None if !self.follow || self.failure.is_some() => return self.failure.map_or(Ok(()), Err),
                None if self.first.workload.is_none() && last_end.elapsed() > SUCCESSOR_DEADLINE => {
                    note(&format!("{} has no successor", self.name));
                    return Ok(());
                }
                None => {
                    sleep_until(next_search).await;
                    Ok(())
                }
            };
            written.context("cannot print the logs")?;
        }
    }

    /// Opens the logs of successors and new replicas, from their beginning.
    async fn search(&mut self) -> Result<()> {
        let mut meanings = target::meanings_or_group(&self.requests.peer, &self.name).await?;
        // While the containers are missing, the name can mean other ones.
        meanings.retain(|meaning| meaning.name == self.name);
        let Ok([NameMatch { mut containers, .. }]) = <[_; 1]>::try_from(meanings) else { return Ok(()) };
        target::keep_called(&mut containers, self.container.as_deref());
        // Swarm keeps old containers, so their logs never end.
        let replaced = self.merge.ids().find(|id| containers.iter().all(|container| container.id.as_str() != *id));
        if let Some(replaced) = replaced.filter(|_| self.merge.ids().len() >= LOGS_MAX).map(str::to_owned) {
            self.merge.remove(&replaced);
        }
        containers.retain(|container| {
            !self.known.contains(&container.id) && self.merge.ids().all(|id| id != container.id.as_str())
        });
        self.open(containers, None).await;
        Ok(())
    }

    async fn open(&mut self, mut containers: Vec<NamedContainer>, tail: Option<u32>) {
        // Compose gives a container its name only just before the start.
        containers.retain(|container| !self.follow || container.state != "created");
        let room = LOGS_MAX.saturating_sub(self.merge.ids().len());
        let bodies = join_all(containers.iter().take(room).map(|container| self.request(container, tail))).await;
        let too_many = std::iter::repeat_with(|| Err(anyhow!("scope reads at most {LOGS_MAX} logs at once")));
        for (container, body) in containers.into_iter().zip(bodies.into_iter().chain(too_many)) {
            self.merge.has_prefixes |= container.place != self.first.place;
            match body {
                Ok(body) => self.merge.add(container.id.to_string(), label(&container), body),
                Err(error) if self.follow && is_missing(&error) => note(&format!("{} was removed", label(&container))),
                Err(error) => self.fail(&label(&container), self.requests.explain(container.host.as_str(), error)),
            }
            if self.known.len() == KNOWN_MAX {
                self.known.pop_front();
            }
            self.known.push_back(container.id);
        }
    }

    async fn request(&self, container: &NamedContainer, tail: Option<u32>) -> Result<LogBody> {
        let query: Vec<String> = self.query.iter().cloned().chain(tail.map(|tail| format!("tail={tail}"))).collect();
        let path = format!("containers/{}/logs?{}", encoded(container.id.as_str()), query.join("&"));
        let request = self.requests.request(Method::GET, container.host.as_str(), path.trim_end_matches('?')).await?;
        let response = self.requests.peer.send(ApiRequest { accept: Some(MULTIPLEXED), ..request }).await?;
        Ok(response.into_body().into_data_stream().map_err(io::Error::other).boxed_local())
    }

    /// Reports that the log of a container is missing or incomplete. The other logs continue.
    fn fail(&mut self, container: &str, error: Error) {
        if self.merge.has_prefixes {
            note(&format!("{container}: {error:#}"));
            self.failure = Some(anyhow!("the logs of {} are incomplete", fitted(&self.name, NAME_COLUMNS_MAX)));
        } else {
            self.failure = Some(error);
        }
    }
}

fn is_missing(error: &Error) -> bool {
    matches!(error.downcast_ref(), Some(ClientError::Refused { status: StatusCode::NOT_FOUND, .. }))
}

/// Standard output or standard error.
struct LogOutput<W> {
    to: W,
    /// `None` if the output is no terminal. Files and other programs get the logs unchanged.
    filter: Option<ColorFilter>,
}

impl<W: Write + io::IsTerminal> LogOutput<W> {
    fn new(to: W) -> Self {
        let filter = to.is_terminal().then(ColorFilter::default);
        Self { to, filter }
    }
}

impl<W: Write> LogOutput<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match &mut self.filter {
            Some(filter) => self.to.write_all(filter.filter(bytes).as_bytes()),
            None => self.to.write_all(bytes),
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, CliCommand};

    #[test]
    fn the_query_contains_only_what_was_asked_for() {
        let cases: [(&[&str], &str); 3] = [
            (&[], ""),
            (&["-f"], "follow=1"),
            (&["-ft", "--since", "2026-11-22T09:30:00Z"], "follow=1&timestamps=1&since=1795339800"),
        ];
        for (flags, want) in cases {
            let cli = Cli::try_parse_from([&["scope", "logs", "web"], flags].concat()).expect("valid flags");
            let CliCommand::Logs(args) = cli.command else { panic!("not logs") };
            assert_eq!(query(&args, args.timestamps).join("&"), want);
        }
    }
}
