//! `scope logs`: prints the logs of a container on any host.

mod color_filter;

use std::io::{self, ErrorKind, Write};

use anyhow::{Context, Result, anyhow};
use api::client::{ApiRequest, encoded};
use api::control::MULTIPLEXED;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::{Method, StatusCode};
use node::control::{OutputChannel, OutputDecoder};

use crate::args::LogsArgs;
use crate::client::host_requests::HostRequests;
use crate::client::local_peer::block_on;
use crate::client::target::{self, find_container};
use color_filter::ColorFilter;

/// Prints the logs. What the container has written to standard error goes to standard error.
pub(crate) fn logs(args: &LogsArgs) -> Result<()> {
    block_on(async {
        let requests = HostRequests::new(&args.reach).await?;
        let containers = target::containers(&requests.peer).await?;
        let container = find_container(&containers, &args.node)?;
        let host = &container.host.id;
        let path = format!("containers/{}/logs{}", encoded(&container.id), query(args));
        let response = async {
            let request = requests.request(Method::GET, host, &path).await?;
            Ok(requests.peer.send(ApiRequest { accept: Some(MULTIPLEXED), ..request }).await?)
        };
        let response = response.await.map_err(|error| requests.explain(host, error))?;
        debug_assert_eq!(response.status(), StatusCode::OK);
        print(response.into_body()).await
    })
}

fn query(args: &LogsArgs) -> String {
    let switches = [("follow", args.follow), ("timestamps", args.timestamps)];
    let mut parts: Vec<String> =
        switches.iter().filter(|(_, is_on)| *is_on).map(|(name, _)| format!("{name}=1")).collect();
    parts.extend(args.since.map(|since| format!("since={since}")));
    parts.extend(args.tail.map(|tail| format!("tail={tail}")));
    if parts.is_empty() { String::new() } else { format!("?{}", parts.join("&")) }
}

/// Prints the frames of a response. The writes block, which slows down the host if the reader of the output is slow.
async fn print(mut body: Incoming) -> Result<()> {
    let mut decoder = OutputDecoder::new(false);
    let (mut stdout, mut stderr) = (LogOutput::new(io::stdout()), LogOutput::new(io::stderr()));
    while let Some(frame) = body.frame().await {
        let frame =
            frame.map_err(|error| anyhow!("the logs end too early, because the connection was lost: {error}"))?;
        let Ok(mut bytes) = frame.into_data() else { continue };
        let mut print = || {
            while let Some(piece) = decoder.next(&mut bytes)? {
                match piece.channel {
                    OutputChannel::Stdout => stdout.write(&piece.bytes)?,
                    // The buffer of standard output can contain the start of a line, which was written before this piece.
                    OutputChannel::Stderr => stdout.to.flush().and_then(|()| stderr.write(&piece.bytes))?,
                }
            }
            stdout.to.flush()
        };
        match print() {
            // The reader has seen enough, as in `scope logs web | head`.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(()),
            written => written.context("cannot print the logs")?,
        }
    }
    Ok(())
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
            (&["-f"], "?follow=1"),
            (
                &["-ft", "-n", "10", "--since", "2026-11-22T09:30:00Z"],
                "?follow=1&timestamps=1&since=1795339800&tail=10",
            ),
        ];
        for (flags, want) in cases {
            let cli = Cli::try_parse_from([&["scope", "logs", "web"], flags].concat()).expect("valid flags");
            let CliCommand::Logs(args) = cli.command else { panic!("not logs") };
            assert_eq!(query(&args), want);
        }
    }
}
