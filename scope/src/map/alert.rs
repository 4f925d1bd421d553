//! `scope alert`: adds, removes and lists alert rules.

use anyhow::{Result, anyhow};
use api::alerts::{AlertRow, Alerts, NotifierRow};
use api::printable::escaped;
use shared_settings::{Decision, InvalidWrite};
use topology::search::AlertRule;

use super::subjects::{Mesh, Subject};
use crate::args::{AlertCommand, ListArgs, RuleArgs};
use crate::client::local_peer::{self, block_on};
use crate::output::stdout::{print_line, print_notice};

pub(crate) fn alert(command: &AlertCommand) -> Result<()> {
    match command {
        AlertCommand::Add(args) => block_on(add(args)),
        AlertCommand::Rm(args) => block_on(remove(args)),
        AlertCommand::Ls(args) => list(args),
    }
}

async fn add(args: &RuleArgs) -> Result<()> {
    let rule: AlertRule = args.rule.parse().map_err(|error| anyhow!(InvalidWrite::Alert(error)))?;
    let text = rule.to_string();
    let mesh = Mesh::read(&args.reach).await?;
    let hosts = mesh.write(&Subject::set_by(text.clone(), &[]), Decision::AddAlert(rule)).await?;
    print_line(format_args!("Added the alert on {hosts}."))?;
    let has_arrived = |alerts: &Alerts| alerts.rules.iter().any(|row| row.rule == text && row.has_reached_all);
    let Alerts { rules, advice, .. } = mesh.get_when("/api/alerts", has_arrived).await?;
    rules.iter().filter(|row| row.rule == text).try_for_each(print_details)?;
    mesh.note_reach(&hosts);
    advice.iter().for_each(|advice| print_notice(advice));
    Ok(())
}

async fn remove(args: &RuleArgs) -> Result<()> {
    let text = args.rule.trim();
    let mesh = Mesh::read(&args.reach).await?;
    let Alerts { rules, .. } = mesh.get("/api/alerts").await?;
    let wanted = text.parse::<AlertRule>().ok();
    let is_same =
        |row: &&AlertRow| row.rule.parse().is_ok_and(|rule| wanted.as_ref().is_some_and(|it| it.is_same(&rule)));
    let row = rules.iter().find(|row| row.rule == text).or_else(|| rules.iter().find(is_same));
    let (text, origins) = row.map_or((text, &[][..]), |row| (&row.rule, &row.origins));
    let hosts = mesh.write(&Subject::set_by(text.to_owned(), origins), Decision::RemoveAlert).await?;
    print_line(format_args!("Removed the alert on {hosts}."))
}

fn list(ListArgs { words, json, running }: &ListArgs) -> Result<()> {
    let peer = local_peer::find(running)?;
    let mut alerts: Alerts = block_on(async { Ok(peer.get("/api/alerts").await?) })?;
    alerts.rules.retain(|row| words.iter().all(|word| row.rule.contains(word)));
    if json.is_set {
        return print_line(serde_json::json!(alerts));
    }
    if alerts.rules.is_empty() && words.is_empty() {
        print_notice("There is no alert yet. `scope alert add 'disk > 85% for 10m'` adds one.");
    }
    for row in &alerts.rules {
        let origins = Vec::from_iter(row.origins.iter().map(ToString::to_string));
        print_line(format_args!("{}  ({})", row.rule, origins.join(", ")))?;
        print_details(row)?;
    }
    if !alerts.notifiers.is_empty() {
        print_line("Notifications")?;
    }
    for notifier in &alerts.notifiers {
        print_line(format_args!("  {} to {}: {}", notifier.host_name, notifier.kind, last_result(notifier)))?;
    }
    alerts.advice.iter().for_each(|advice| print_notice(&escaped(advice)));
    Ok(())
}

fn print_details(row: &AlertRow) -> Result<()> {
    for found in &row.matches {
        print_line(format_args!("  {:<8} {}", if found.is_firing { "FIRING" } else { "PENDING" }, found.text))?;
    }
    match row.match_count.saturating_sub(row.matches.len()) {
        0 if row.matches.is_empty() => print_line("  Nothing matches it now.")?,
        0 => {}
        more => print_line(format_args!("  and {more} more"))?,
    }
    row.notes.iter().try_for_each(|note| print_line(format_args!("  {note}.")))
}

fn last_result(notifier: &NotifierRow) -> String {
    match (notifier.last_at, &notifier.last_error) {
        _ if !notifier.is_live => "the host does not respond".to_owned(),
        (Some(at), Some(error)) => format!("the last message failed at {at}: {error}"),
        (Some(at), None) => format!("the last message was accepted at {at}"),
        (None, _) => "no message since the start of its peer".to_owned(),
    }
}
