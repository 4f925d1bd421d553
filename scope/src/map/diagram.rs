//! `scope map`: prints the map as a diagram, or compares it with a file.

use std::collections::HashSet;
use std::fs;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context as _, Result, bail};
use api::client::ApiRequest;
use api::map::DIAGRAM_NODES_HEADER;
use api::printable::escaped_lines;
use hyper::Method;

use crate::args::MapArgs;
use crate::client::host_responses::{note, parameter};
use crate::client::local_peer;
use crate::client::local_peer::block_on;
use crate::output::stdout::{print_bytes, print_line};

/// Exit code if the file differs. Errors have 1, so a script can tell a changed map from a peer that does not respond.
const DIFFERS: u8 = 4;

pub(crate) fn map(args: &MapArgs) -> Result<ExitCode> {
    args.check_format()?;
    let request = ApiRequest::new(Method::GET, path(args));
    let response = block_on(async { Ok(local_peer::find(&args.running)?.read(request).await?) })?;
    let diagram = escaped_lines(&String::from_utf8_lossy(response.body())).to_string();
    if let Some(file) = &args.check {
        return check(file, &diagram);
    }
    // A mistake in the search must not empty a file.
    if response.headers().get(DIAGRAM_NODES_HEADER).is_some_and(|count| count == "0") {
        bail!("the diagram has no nodes: check the search and --at, or add --all");
    }
    match args.output.as_deref().filter(|file| *file != Path::new("-")) {
        Some(file) => fs::write(file, diagram).with_context(|| format!("cannot write {}", file.display()))?,
        None => print_bytes(diagram.as_bytes())?,
    }
    Ok(ExitCode::SUCCESS)
}

fn path(args: &MapArgs) -> String {
    let options = if args.all { "&system=all&stopped=both&pseudo=show" } else { "" };
    let search = parameter("q", (!args.words.is_empty()).then(|| args.words.join(" ")));
    let time = parameter("timestamp", args.at);
    format!("/api/map.mmd?topology={}&group={}{options}{search}{time}", args.topology, args.group)
}

/// Compares lines, because Git may have changed the line breaks.
fn check(file: &Path, diagram: &str) -> Result<ExitCode> {
    let name = file.display();
    let stored = fs::read_to_string(file).with_context(|| format!("cannot read {name}"))?;
    if stored.lines().eq(diagram.lines()) {
        return Ok(ExitCode::SUCCESS);
    }
    for (sign, text, other) in [('-', &*stored, diagram), ('+', diagram, &*stored)] {
        let others: HashSet<&str> = other.lines().collect();
        text.lines()
            .filter(|line| !others.contains(line))
            .try_for_each(|line| print_line(format_args!("{sign}{line}")))?;
    }
    note(&format!("the map (+) differs from {name} (-); to update the file, replace --check by --output"));
    Ok(DIFFERS.into())
}
