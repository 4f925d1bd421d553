//! `scope tenant member` and `scope tenant notify`.

use accounts::{Accounts, TargetRecord};
use anyhow::{Context as _, Result, ensure};
use node::NotifyTarget;
use serde_json::{Value, json};

use super::explain;
use super::waiting::when_available;
use crate::args::{MemberArgs, MemberCommand, TargetCommand};
use crate::output::json::print_list;
use crate::output::stdout::print_line;

pub(super) async fn member(accounts: &Accounts, command: &MemberCommand) -> Result<()> {
    match command {
        MemberCommand::Add(MemberArgs { name, member }) => {
            when_available(|| accounts.add_member(name, member)).await?;
            let map = when_available(|| accounts.url()).await?.map(|url| super::map_url(&url, name));
            print_line(format_args!("{member} can sign in at {}", map.unwrap_or_else(|| format!("/t/{name}/"))))
        }
        MemberCommand::List { name, json } => {
            let members = when_available(|| accounts.tenant(name)).await?.members;
            if json.is_set {
                return print_list("members", Vec::from_iter(members.iter().map(|(_, member)| member.to_string())));
            }
            if members.is_empty() {
                explain(format_args!("The tenant has no members. `scope tenant member add {name} ADDRESS` adds one."));
            }
            members.iter().try_for_each(|(_, member)| print_line(member))
        }
        MemberCommand::Remove(MemberArgs { name, member }) => {
            when_available(|| accounts.remove_member(name, member, hosting::MEMBER_SESSION_MAX)).await?;
            print_line(format_args!("Removed {member}. People who match another member can still sign in."))
        }
    }
}

pub(super) async fn notify(accounts: &Accounts, command: &TargetCommand) -> Result<()> {
    match command {
        TargetCommand::Add { name, url, warnings } => {
            let url = if url == "-" {
                std::io::read_to_string(std::io::stdin()).context("cannot read standard input")?
            } else {
                url.clone()
            };
            let target: NotifyTarget = url.trim().parse()?;
            let id = when_available(|| accounts.add_target(name, url.trim(), *warnings)).await?;
            print_line(format_args!(
                "Added the target {id} ({target}). `scope tenant notify test {name}` sends a sample message."
            ))
        }
        TargetCommand::List { name, json } => {
            let targets = when_available(|| accounts.tenant(name)).await?.targets;
            if json.is_set {
                return print_list("targets", targets.iter().map(to_json).collect::<Result<Vec<_>>>()?);
            }
            if targets.is_empty() {
                explain(format_args!("The tenant has no targets. `scope tenant notify add {name} URL` adds one."));
            }
            targets.iter().try_for_each(|record| print_line(parse(record)?.1))
        }
        TargetCommand::Remove { name, id } => {
            when_available(|| accounts.remove_target(name, id)).await?;
            print_line(format_args!("Removed the target {id}."))
        }
        TargetCommand::Test { name } => {
            let targets = when_available(|| accounts.tenant(name)).await?.targets;
            let mut failures = 0;
            ensure!(
                !targets.is_empty(),
                "the tenant has no targets: add one with `scope tenant notify add {name} URL`"
            );
            for record in &targets {
                let (target, line) = parse(record)?;
                let result = target.send_sample(None).await.inspect_err(|_| failures += 1);
                print_line(format_args!("{line}: {}", result.err().as_deref().unwrap_or("accepted")))?;
            }
            ensure!(failures == 0, "{failures} of {} targets have not accepted the message", targets.len());
            Ok(())
        }
    }
}

/// The target, and its description for people.
fn parse(TargetRecord { id, url, with_warnings }: &TargetRecord) -> Result<(NotifyTarget, String)> {
    let target: NotifyTarget = url.parse().with_context(|| format!("the URL of the target {id} is invalid"))?;
    let severity = if *with_warnings { "also warnings" } else { "critical problems" };
    let line = format!("{id}  {target} at {}, {severity}", target.secret_host().unwrap_or_default());
    Ok((target, line))
}

/// A target without the secret parts of its URL.
fn to_json(record: &TargetRecord) -> Result<Value> {
    let (target, _) = parse(record)?;
    Ok(
        json!({ "id": record.id.to_string(), "format": target.to_string(), "host": target.secret_host(), "warnings": record.with_warnings }),
    )
}
