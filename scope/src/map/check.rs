//! `scope check`: adds and removes checks, and lists the sites.

use anyhow::{Context as _, Result, bail, ensure};
use api::printable::{escaped, fitted};
use api::sites::{FoundSite, SiteRow, Sites};
use shared_settings::{CheckOptions, Decision, GivenCheck, SharedCheck, SiteChoice};
use topology::model::units::latency;

use super::subjects::{ALL_HOSTS, Mesh, Subject};
use crate::args::{AddCheckArgs, CheckCommand, ListArgs, RemoveCheckArgs};
use crate::client::local_peer::{self, block_on};
use crate::output::json::print_list;
use crate::output::stdout::{print_line, print_notice};
use crate::output::table::aligned;

/// Maximum width of a cell. The reason why a site is not checked must fit.
const CELL_COLUMNS_MAX: usize = 200;

pub(crate) fn check(command: &CheckCommand) -> Result<()> {
    match command {
        CheckCommand::Add(args) => block_on(add(args)),
        CheckCommand::Rm(args) => block_on(remove(args)),
        CheckCommand::Ls(args) => list(args),
    }
}

async fn add(args: &AddCheckArgs) -> Result<()> {
    let mesh = Mesh::read(&args.reach).await?;
    let Sites { sites } = mesh.get("/api/sites").await?;
    let found = matching(&sites, &args.url).into_iter().find_map(|site| site.found.as_ref());
    if let Some(path) = &args.path {
        let found = found.with_context(|| {
            format!("scope has not found the site {}: write the path into its URL instead", escaped(&args.url))
        })?;
        let hosts = choose(&mesh, found, Some(SiteChoice::Path(path.clone()))).await?;
        return print_line(format_args!(
            "Set the path of {} to {path} on {hosts}. `scope check ls` shows the result.",
            found.route
        ));
    }
    let check = given_check(args)?;
    let has_options = *check.options() != CheckOptions::default() || args.host.is_some();
    if let Some(found) = found.filter(|found| found.is_off && !has_options) {
        let hosts = choose(&mesh, found, None).await?;
        return print_line(format_args!("{} is turned on again on {hosts}.", found.route));
    }
    let host = match (&args.host, &mesh.peers[..]) {
        (Some(name), _) => Some(full_host_name(&mesh, name)?),
        (None, [only]) if check.is_on_loopback() => Some(only.host.clone()),
        (None, _) => None,
    };
    ensure!(
        host.is_some() || !check.is_on_loopback(),
        "a URL on loopback means another server on each host: add --host NAME"
    );
    let subject = Subject::set_by(check.url().to_string(), &[]);
    let shared = SharedCheck { check, host };
    let url = shared.site_url();
    let exists = sites.iter().any(|site| site.url == url && site.options.is_some());
    let hosts = mesh.write(&subject, Decision::AddCheck(shared.clone())).await?;
    let runners = match &shared.host {
        Some(name) => format!("{name} runs it"),
        None if hosts == ALL_HOSTS => "Up to two hosts run it".to_owned(),
        None => format!("{hosts} runs it"),
    };
    let done = if exists { "Replaced" } else { "Added" };
    print_line(format_args!("{done} the check of {url}. {runners}, and `scope check ls` shows the result."))?;
    if shared.host.is_none() {
        mesh.note_reach(&hosts);
    }
    Ok(())
}

/// The URL can be followed by options, as in `--check`. The flags count more.
fn given_check(args: &AddCheckArgs) -> Result<GivenCheck> {
    let written: GivenCheck = args.url.parse()?;
    let CheckOptions { name, status, text, max_time } = written.options().clone();
    let options = CheckOptions {
        name: args.name.clone().or(name),
        status: args.status.or(status),
        text: args.text.clone().or(text),
        max_time: args.max_time.or(max_time),
    };
    Ok(GivenCheck::new(written.url().as_str(), options)?)
}

fn full_host_name(mesh: &Mesh, name: &str) -> Result<String> {
    let mut names = Vec::from_iter(mesh.hosts_called(name).map(|peer| peer.host.as_str()));
    names.dedup();
    match names[..] {
        [] => bail!("no host is called {}; `scope ps hosts` lists all", escaped(name)),
        [only] => Ok(only.to_owned()),
        _ => bail!("{} is ambiguous: choose one of {}", escaped(name), escaped(&names.join(", "))),
    }
}

async fn remove(args: &RemoveCheckArgs) -> Result<()> {
    let mesh = Mesh::read(&args.reach).await?;
    let Sites { sites } = mesh.get("/api/sites").await?;
    let site = match matching(&sites, &args.url)[..] {
        [] => bail!("no site is called {}; `scope check ls` lists all", escaped(&args.url)),
        [only] => only,
        ref several => {
            let urls = Vec::from_iter(several.iter().map(|site| site.url.as_str()));
            bail!("{} is ambiguous: choose one of {}", escaped(&args.url), escaped(&urls.join(", ")))
        }
    };
    if let Some(found) = site.found.as_ref().filter(|_| site.origins.is_empty()) {
        let hosts = choose(&mesh, found, Some(SiteChoice::Off)).await?;
        return print_line(format_args!("Turned {} off on {hosts}. `scope check add` turns it on again.", found.route));
    }
    let hosts = mesh.write(&Subject::set_by(site.url.clone(), &site.origins), Decision::RemoveCheck).await?;
    print_line(format_args!("Removed the check of {} on {hosts}.", site.url))
}

/// Returns the hosts on which the choice holds.
async fn choose(mesh: &Mesh, site: &FoundSite, choice: Option<SiteChoice>) -> Result<String> {
    let subject = Subject { name: site.route.clone(), hosts: site.hosts.iter().cloned().collect() };
    mesh.write(&subject, Decision::ChooseSite(choice)).await
}

/// The sites with this URL, or else those with this name or route, or with this URL on loopback.
fn matching<'a>(sites: &'a [SiteRow], wanted: &str) -> Vec<&'a SiteRow> {
    let normal = wanted.parse().map_or_else(|_| wanted.to_owned(), |check: GivenCheck| check.shown_url());
    let url = if sites.iter().any(|site| site.url == wanted) { wanted } else { &normal };
    let place = url.split_once("://").map_or(url, |(_, place)| place);
    let is_meant = |site: &&SiteRow| {
        site.name.as_deref() == Some(wanted)
            || site.url.split('#').next() == Some(url)
            || site.found.as_ref().is_some_and(|found| found.route == place)
    };
    match sites.iter().find(|site| site.url == url) {
        Some(exact) => vec![exact],
        None => sites.iter().filter(is_meant).collect(),
    }
}

fn list(ListArgs { words, json, running }: &ListArgs) -> Result<()> {
    let peer = local_peer::find(running)?;
    let Sites { mut sites } = block_on(async { Ok(peer.get("/api/sites").await?) })?;
    sites.retain(|site| words.iter().all(|word| cells(site).iter().any(|cell| cell.contains(word))));
    if json.is_set {
        return print_list("sites", sites);
    }
    if sites.is_empty() && words.is_empty() {
        print_notice(
            "No site has been found yet. That of a new container takes a minute. `scope check add URL` adds one.",
        );
    }
    let header =
        ["SITE", "NAME", "STATE", "DAY", "30 DAYS", "RESPONSE", "CERTIFICATE", "WORKLOAD", "CHECKED BY", "ORIGIN", ""];
    let rows = Vec::from_iter([header.map(str::to_owned)].into_iter().chain(sites.iter().map(cells)));
    aligned(&rows).iter().try_for_each(print_line)
}

fn cells(site: &SiteRow) -> [String; 11] {
    // Rounding up would hide a short outage.
    let percent = |uptime: f64| format!("{}%", (uptime * 10_000.0).floor() / 100.0);
    let status = site.status.map_or_default(|status| format!("{status} in "));
    let origins = Vec::from_iter(site.origins.iter().map(ToString::to_string));
    let cells = [
        Some(site.url.clone()),
        site.name.clone(),
        Some(site.state.to_string()),
        site.uptime_day.map(percent),
        site.uptime_month.map(percent),
        site.response_micros.map(|micros| format!("{status}{}", latency(micros))),
        site.certificate_end.map(|end| end.exact().strftime("until %F").to_string()),
        site.workload.as_ref().map(|workload| workload.name.clone()),
        Some(site.hosts.join(", ")).filter(|hosts| !hosts.is_empty()),
        Some(if origins.is_empty() { "found".to_owned() } else { origins.join(", ") }),
        Some(site.reason.clone()),
    ];
    cells.map(|cell| fitted(cell.as_deref().unwrap_or("-"), CELL_COLUMNS_MAX))
}
