//! `scope tenant`: manages the tenants of the hosted service in its database. The service need not run.

mod lines;
mod team;
mod waiting;

use std::fmt::Display;
use std::io::{self, Write as _};
use std::path::Path;

use accounts::{Accounts, Database, Revoked, Tenant, TenantLimits};
use anyhow::{Context, Result, ensure};
use api::printable::escaped;
use jiff::Timestamp;
use node::service::ServiceUrl;
use serde_json::json;

use crate::args::{InviteArgs, LimitArgs, TenantArgs, TenantCommand, TokenArgs};
use crate::auth::login::end_of_token;
use crate::client::local_peer::block_on;
use crate::output::confirm::agrees;
use crate::output::json::{JsonFlag, print_list};
use crate::output::stdout::print_line;
use waiting::when_available;

/// Runs a subcommand.
pub(crate) fn tenant(args: &TenantArgs) -> Result<()> {
    args.database.become_owner()?;
    // Only these commands can come before the first `scope serve`. For the others, a missing file means a wrong flag.
    let database = match args.command {
        TenantCommand::Add { .. } | TenantCommand::Restore { .. } => args.database.database()?,
        _ => args.database.existing_database()?,
    };
    block_on(async {
        let is_new = matches!(&database, Database::Sqlite(file) if !file.exists());
        let accounts = when_available(|| Accounts::open(&database)).await?;
        if is_new {
            explain(format_args!("Created {database}. `scope serve` needs the same --state-dir."));
        }
        run(&accounts, &args.command).await
    })
}

async fn run(accounts: &Accounts, command: &TenantCommand) -> Result<()> {
    match command {
        TenantCommand::Add { name, limits } => add(accounts, name, limits).await,
        TenantCommand::List { name: None, json } => list(accounts, *json).await,
        TenantCommand::List { name: Some(name), json } | TenantCommand::Show { name, json } => {
            show(accounts, name, *json).await
        }
        TenantCommand::Token(args) => token(accounts, args).await,
        TenantCommand::Invite(args) => invite(accounts, args).await,
        TenantCommand::Member(command) => team::member(accounts, command).await,
        TenantCommand::Notify(command) => team::notify(accounts, command).await,
        TenantCommand::Revoke { name, credential } => revoke(accounts, name, credential).await,
        TenantCommand::Limit { name, limits } => limit(accounts, name, limits).await,
        TenantCommand::Rename { old, new } => rename(accounts, old, new).await,
        TenantCommand::Remove { name, yes } => remove(accounts, name, *yes).await,
        TenantCommand::Export { name } => export(accounts, name).await,
        TenantCommand::Backup { file } => back_up(accounts, file).await,
        TenantCommand::Restore { file, yes } => restore(accounts, file, *yes).await,
    }
}

async fn add(accounts: &Accounts, name: &str, flags: &LimitArgs) -> Result<()> {
    let limits = flags.apply_to(TenantLimits::default());
    when_available(|| accounts.add(name, limits)).await?;
    print_line(format_args!("Added the tenant {name}. Its limits are {}.", lines::limits(limits)))?;
    print_line(format_args!("  scope tenant token {name}    prints the service token for its hosts"))?;
    print_line(format_args!("  scope tenant invite {name}   prints a link to its map"))
}

async fn list(accounts: &Accounts, json: JsonFlag) -> Result<()> {
    let tenants = when_available(|| accounts.list()).await?;
    let usages = when_available(|| accounts.usage()).await?;
    if json.is_set {
        let row = |tenant: &Tenant| {
            let usage = usages.get(&tenant.id).copied().unwrap_or_default();
            json!({ "name": tenant.name, "usage": usage, "limits": tenant.limits })
        };
        return print_list("tenants", Vec::from_iter(tenants.iter().map(row)));
    }
    if tenants.is_empty() {
        explain("The service has no tenants. `scope tenant add NAME` adds one.");
        return Ok(());
    }
    lines::tenants(&tenants, &usages).iter().try_for_each(print_line)
}

async fn show(accounts: &Accounts, name: &str, json: JsonFlag) -> Result<()> {
    let report = when_available(|| accounts.report(name)).await?;
    if json.is_set {
        return print_line(json!(report));
    }
    let map = when_available(|| accounts.url()).await?.map(|url| map_url(&url, name));
    lines::tenant(&report, map, Timestamp::now()).iter().try_for_each(print_line)
}

async fn token(accounts: &Accounts, TokenArgs { name, new, viewer, url }: &TokenArgs) -> Result<()> {
    let role = if *viewer { node::service::UplinkRole::Viewer } else { node::service::UplinkRole::Publisher };
    let url = service_url(accounts, url.as_ref()).await?;
    let token = match new {
        true => when_available(|| accounts.new_token(name, role)).await?,
        false => when_available(|| accounts.token(name, role)).await?,
    };
    let id = token.id;
    explain(format_args!("Service token {id} for {url}. `scope tenant revoke {name} {id}` ends it."));
    explain(match viewer {
        true => "Keep it secret, and do not give it to hosts. Run `scope open --service-token-file FILE`.",
        false => "Keep it secret. On each host, run `sudo scope launch --service-token-file FILE`.",
    });
    print_line(token.for_service(url).reveal())
}

async fn invite(accounts: &Accounts, args: &InviteArgs) -> Result<()> {
    let name = &args.name;
    let before_token = match args.token {
        true => String::new(),
        false => format!("{}#token=", map_url(&service_url(accounts, args.url.as_ref()).await?, name)),
    };
    let expires = end_of_token(args.expires)?;
    let (id, token) =
        when_available(|| accounts.invite(name, args.role, expires, args.note.as_deref().unwrap_or_default())).await?;
    explain(format_args!("Invitation {id}. `scope tenant revoke {name} {id}` ends it."));
    let further = if args.role == access::Role::View { "" } else { ", silence its problems and remove lost hosts" };
    explain(format_args!(
        "Everyone who has it can see the map{further} until {expires:.0}, so send it only in private."
    ));
    print_line(format_args!("{before_token}{token}"))
}

async fn revoke(accounts: &Accounts, name: &str, credential: &str) -> Result<()> {
    match when_available(|| accounts.revoke(name, credential)).await? {
        Revoked::Token(id) => print_line(format_args!("Service token {id} is no longer valid.")),
        Revoked::Invitation(id) => print_line(format_args!("Invitation {id} is no longer valid.")),
    }
}

async fn limit(accounts: &Accounts, name: &str, flags: &LimitArgs) -> Result<()> {
    let limits = when_available(|| accounts.change_limits(name, |limits| *limits = flags.apply_to(*limits))).await?;
    print_line(format_args!("The limits of {name} are {}.", lines::limits(limits)))
}

async fn rename(accounts: &Accounts, old: &str, new: &str) -> Result<()> {
    when_available(|| accounts.rename(old, new)).await?;
    print_line(format_args!(
        "Renamed {old} to {new}. Its hosts need no change. In links, replace /t/{old}/ by /t/{new}/."
    ))
}

async fn remove(accounts: &Accounts, name: &str, is_confirmed: bool) -> Result<()> {
    // A wrong name is reported before the question.
    when_available(|| accounts.report(name)).await?;
    let query = format!("Remove the tenant {name}? All its service tokens and invitations will end.");
    ensure!(is_confirmed || agrees(&query)?, "nothing was removed");
    when_available(|| accounts.remove(name)).await?;
    print_line(format_args!("Removed the tenant {name}."))
}

async fn export(accounts: &Accounts, name: &str) -> Result<()> {
    let report = when_available(|| accounts.report(name)).await?;
    let id = when_available(|| accounts.tenant(name)).await?.id;
    let mut report = serde_json::to_value(report)?;
    report["problems"] =
        serde_json::from_str(when_available(|| accounts.problems(id)).await?.as_deref().unwrap_or("null"))?;
    serde_json::to_string_pretty(&report)?.lines().try_for_each(print_line)
}

async fn back_up(accounts: &Accounts, file: &Path) -> Result<()> {
    when_available(|| accounts.back_up(file)).await?;
    print_line(format_args!("Wrote {}. It contains the secrets of all tenants.", file.display()))
}

async fn restore(accounts: &Accounts, file: &Path, is_confirmed: bool) -> Result<()> {
    let has_tenants = !when_available(|| accounts.list()).await?.is_empty();
    let query = format!("Replace all tenants by those in {}?", file.display());
    ensure!(is_confirmed || !has_tenants || agrees(&query)?, "nothing was restored");
    when_available(|| accounts.restore(file)).await?;
    print_line("Restored the backup. Tokens and invitations that were revoked after the backup are valid again.")
}

/// The URL from the flag, else the one that `scope serve` has stored.
async fn service_url(accounts: &Accounts, flag: Option<&ServiceUrl>) -> Result<ServiceUrl> {
    if let Some(url) = flag {
        return Ok(url.clone());
    }
    when_available(|| accounts.url()).await?.context(
        "the address of the service is unknown, because `scope serve` has not run with this database yet: start it, or \
         give the address, as in --url https://scope.example.org",
    )
}

fn map_url(service: &ServiceUrl, name: &str) -> String {
    format!("{service}/t/{name}/")
}

/// Prints a line to standard error, so that standard output contains only the result.
fn explain(line: impl Display) {
    // An error here is ignored, because the user still needs the result.
    let _ = writeln!(io::stderr(), "{}", escaped(&line.to_string()));
}
