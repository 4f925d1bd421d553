//! `scope policy`: prints what Compose projects do not need, or rules for a firewall.

use std::process::ExitCode;

use anyhow::{Result, ensure};
use api::client::ApiRequest;
use history::policy::{PERIOD, WARNING};
use hyper::Method;

use crate::args::{PolicyArgs, PolicyFormat};
use crate::client::host_responses::{INCOMPLETE, note, parameter};
use crate::client::local_peer;
use crate::client::local_peer::block_on;
use crate::output::stdout::print_bytes;

/// Prints the rules. Repeats their warnings on standard error, because the rules usually go to a file.
pub(crate) fn policy(args: &PolicyArgs) -> Result<ExitCode> {
    let request = ApiRequest::new(Method::GET, path(args)?);
    // The peer has replaced all characters that are not printable ASCII.
    let text = block_on(async { Ok(local_peer::find(&args.running)?.read(request).await?) })?.into_body();
    let text = String::from_utf8_lossy(&text);
    ensure!(text.contains(PERIOD), "the peer runs an older version, whose policies can break connections; restart it");
    print_bytes(text.as_bytes())?;
    let warnings: Vec<&str> = text.lines().filter_map(|line| line.strip_prefix(WARNING)).collect();
    warnings.iter().copied().for_each(note);
    Ok(if warnings.is_empty() { ExitCode::SUCCESS } else { INCOMPLETE.into() })
}

fn path(args: &PolicyArgs) -> Result<String> {
    let format = match args.format {
        PolicyFormat::Compose => {
            ensure!(!args.enforce, "--enforce needs --format nftables");
            "compose"
        }
        PolicyFormat::Nftables => {
            ensure!(
                args.project.is_none(),
                "rules of nftables are for a whole host, so --project needs --format compose"
            );
            if args.enforce { "nftables&enforce=true" } else { "nftables" }
        }
    };
    let [host, project] =
        [("host", &args.host), ("project", &args.project)].map(|(name, value)| parameter(name, value.as_ref()));
    Ok(format!("/api/policy?format={format}&since={}{host}{project}", args.since))
}

#[cfg(test)]
mod tests {
    use clap::Parser as _;

    use super::*;
    use crate::args::{Cli, CliCommand};

    #[test]
    fn the_query_contains_the_flags() {
        let cases: [(&[&str], Option<&str>); 6] = [
            (&[], Some("format=compose&since=604800s")),
            (&["--project", "a&b", "--since", "1h"], Some("format=compose&since=3600s&project=a%26b")),
            (&["--format", "nftables", "--host", "db1"], Some("format=nftables&since=604800s&host=db1")),
            (&["--format", "nftables", "--project", "shop"], None),
            (&["--format", "nftables", "--enforce"], Some("format=nftables&enforce=true&since=604800s")),
            (&["--enforce"], None),
        ];
        for (flags, want) in cases {
            let cli = Cli::try_parse_from([&["scope", "policy"], flags].concat()).expect("valid flags");
            let CliCommand::Policy(args) = cli.command else { panic!("not a policy") };
            assert_eq!(path(&args).ok(), want.map(|query| format!("/api/policy?{query}")));
        }
    }
}
