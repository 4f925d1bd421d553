//! `scope silence`: sets, ends and lists the silences of problems.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use api::client::encoded;
use api::map::{NewSilence, Problems};
use api::peers::{MeshReport, ReportedLiveness};
use api::printable::escaped;
use diagnosis::ActiveSilence;
use hyper::Method;
use node::probe::schedule::read_clocks;
use topology::describe::names::{NameMatch, is_host_called};
use topology::{HostId, Timestamp};

use crate::args::SilenceArgs;
use crate::client::host_requests::HostRequests;
use crate::client::host_responses::note;
use crate::client::local_peer::block_on;
use crate::output::age::precise_age;
use crate::output::json::print_list;
use crate::output::stdout::print_line;

/// A subject, and the hosts that it is on.
type Subject = (String, BTreeSet<HostId>);

pub(crate) fn silence(args: &SilenceArgs) -> Result<()> {
    block_on(async {
        let requests = HostRequests::new(&args.reach).await?;
        let known: Problems = requests.peer.get("/api/problems").await?;
        if args.json.is_set {
            return print_list("silences", known.silences);
        }
        let Some(name) = &args.name else { return list(&known.silences) };
        let mesh: MeshReport = requests.peer.get("/api/peers").await?;
        let (subject, hosts) = find(&requests, &known, &mesh, name).await?;
        let timed = || known.silences.iter().filter(|silence| silence.subject == subject && silence.until.is_some());
        ensure!(
            !args.end || timed().count() > 0,
            "{} has no timed silence; a silence by a label ends only without the label",
            escaped(&subject)
        );
        let hosts = if args.end { timed().filter_map(|silence| silence.host.clone()).collect() } else { hosts };
        let duration = if args.end { Duration::ZERO } else { args.duration };
        let from = read_clocks().at;
        let until = Timestamp(from.0.saturating_add(duration.as_millis().try_into()?));
        let path = format!("silences?subject={}&from={from}&until={until}", encoded(&subject));
        let done = if args.end {
            "is not silenced any more".to_owned()
        } else {
            format!("is silenced for {}", precise_age(duration))
        };
        for (host, host_name) in hosts_to_ask(&requests, &mesh, &hosts)? {
            let request = requests.signed_request(Method::POST, host.as_str(), &path).await?;
            let response = requests.peer.json::<NewSilence>(request).await;
            let is_for_all = response.map_err(|error| requests.explain(host.as_str(), error.into()))?.is_for_all_hosts;
            print_line(format_args!("{subject} {done} on {}.", if is_for_all { "all hosts" } else { host_name }))?;
            if is_for_all {
                break;
            }
        }
        Ok(())
    })
}

fn list(silences: &[ActiveSilence]) -> Result<()> {
    if silences.is_empty() {
        note("nothing is silenced");
    }
    silences.iter().try_for_each(|silence| {
        print_line(format_args!("{} is {}", silence.subject, describe(silence, read_clocks().at)))
    })
}

/// For example `silenced on all hosts for another 2 h, by anna`.
pub(crate) fn describe(silence: &ActiveSilence, now: Timestamp) -> String {
    let hosts = if silence.host.is_some() { &silence.host_name } else { "all hosts" };
    let Some(until) = silence.until else { return format!("silenced on {hosts} by a label") };
    let person = if silence.person.is_empty() { String::new() } else { format!(", by {}", silence.person) };
    format!("silenced on {hosts} for another {}{person}", precise_age(Duration::from_secs(now.seconds_until(until))))
}

/// The subject that a name means: that of a problem, a host, or the workload of containers.
async fn find(requests: &HostRequests, known: &Problems, mesh: &MeshReport, name: &str) -> Result<Subject> {
    let of_problems = known
        .problems
        .iter()
        .map(|problem| (problem.id.as_str(), &problem.subject, problem.hosts().cloned().collect()));
    let of_silences =
        known.silences.iter().map(|silence| ("", &silence.subject, silence.host.iter().cloned().collect()));
    let subjects: Vec<(&str, &String, BTreeSet<HostId>)> = of_problems.chain(of_silences).collect();
    let path = format!("/api/containers?name={}", encoded(name));
    let containers = requests.peer.get::<Vec<NameMatch>>(&path).await?.into_iter().flat_map(|found| found.containers);
    let mut found: Vec<Subject> = containers.map(|container| (container.subject, [container.host].into())).collect();
    let hosts = mesh.peers.iter().filter(|peer| is_host_called(&peer.id, &peer.host, name));
    found.extend(hosts.map(|peer| (peer.host.clone(), [peer.id.clone()].into())));
    // A removed container is only the subject of a problem.
    let referred = known
        .problems
        .iter()
        .find(|problem| problem.reference == name || problem.sites.iter().any(|url| url == name))
        .map(|problem| problem.id.as_str());
    let is_called = |id: &str, subject: &str| {
        id == referred.unwrap_or(name) || subject == name || subject.rsplit('/').next() == Some(name)
    };
    found.extend(
        subjects
            .into_iter()
            .filter(|(id, subject, _)| is_called(id, subject))
            .map(|(_, subject, hosts)| (subject.clone(), hosts)),
    );
    if found.iter().any(|(subject, _)| subject == name) {
        found.retain(|(subject, _)| subject == name);
    }
    let names: BTreeSet<String> = found.iter().map(|(subject, _)| subject.clone()).collect();
    match &Vec::from_iter(names)[..] {
        [] => bail!("no problem, workload or host is called {name}; see `scope problems` and `scope ps`"),
        [subject] => Ok((subject.clone(), found.into_iter().flat_map(|(_, hosts)| hosts).collect())),
        several => bail!("{name} is ambiguous: choose one of {}", escaped(&several.join(", "))),
    }
}

/// The live ones of `hosts`, with their names. Any host takes a silence for all hosts, also that of a lost one.
fn hosts_to_ask<'a>(
    requests: &HostRequests,
    mesh: &'a MeshReport,
    hosts: &BTreeSet<HostId>,
) -> Result<Vec<(&'a HostId, &'a str)>> {
    let live = || mesh.peers.iter().filter(|peer| peer.life == ReportedLiveness::Live && !peer.host.is_empty());
    let mut asked: Vec<_> = live().filter(|peer| hosts.contains(&peer.id) && !requests.has_key()).collect();
    if asked.is_empty() {
        asked.push(
            live().min_by_key(|peer| !peer.is_self).context("this peer reaches no host; `scope status` says why")?,
        );
    }
    Ok(asked.into_iter().map(|peer| (&peer.id, peer.host.as_str())).collect())
}
