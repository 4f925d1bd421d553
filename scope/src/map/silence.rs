//! `scope silence`: silences a problem, plans maintenance, and ends and lists both. `scope dismiss` ends a problem.

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use api::printable::escaped;
use diagnosis::{Problem, Silence, SilenceKind};
use node::probe::schedule::read_clocks;
use shared_settings::Decision;
use topology::Timestamp;
use topology::model::units::precise_age;

use super::subjects::{Mesh, Subject};
use crate::args::{DismissArgs, SilenceArgs};
use crate::client::host_responses::note;
use crate::client::local_peer::block_on;
use crate::output::json::print_list;
use crate::output::stdout::print_line;

/// The length of maintenance without `--for`.
const MAINTENANCE_FOR: Duration = Duration::from_hours(2);

pub(crate) fn silence(args: &SilenceArgs) -> Result<()> {
    block_on(async {
        let mesh = Mesh::read(&args.reach).await?;
        if args.json.is_set {
            return print_list("silences", mesh.problems.silences);
        }
        let Some(name) = &args.name else { return list(&mesh.problems.silences) };
        let subject = mesh.subject(name).await?;
        let is_maintenance = args.from.is_some() || args.reason.is_some();
        match mesh.problem(name).or_else(|| mesh.problem(&subject.name)) {
            problem if args.end => end(&mesh, &subject, problem).await,
            Some(problem) if !is_maintenance => silence_problem(&mesh, problem, args.duration).await,
            _ => plan_maintenance(&mesh, &subject, args).await,
        }
    })
}

pub(crate) fn dismiss(args: &DismissArgs) -> Result<()> {
    block_on(async {
        let mesh = Mesh::read(&args.reach).await?;
        let problem = match mesh.problem(&args.name) {
            Some(problem) => Some(problem),
            None => mesh.problem(&mesh.subject(&args.name).await?.name),
        };
        let problem =
            problem.with_context(|| format!("{} has no problem; see `scope problems`", escaped(&args.name)))?;
        let hosts = mesh.write(&Subject::of(problem), Decision::Dismiss(problem.cause())).await?;
        print_line(format_args!("The problem of {} is dismissed on {hosts}.", problem.subject))
    })
}

async fn silence_problem(mesh: &Mesh, problem: &Problem, duration: Option<Duration>) -> Result<()> {
    let until = duration.map(|duration| after(read_clocks().at, duration));
    let hosts = mesh.write(&Subject::of(problem), Decision::Silence { cause: problem.cause(), until }).await?;
    let place = place(&problem.subject, &hosts);
    let limit = duration.map_or_default(|duration| format!(", for at most {}", precise_age(duration)));
    print_line(format_args!("{} is silenced{place} until it recovers{limit}.", problem.subject))
}

async fn plan_maintenance(mesh: &Mesh, subject: &Subject, args: &SilenceArgs) -> Result<()> {
    let now = read_clocks().at;
    let from = args.from.map_or(now, |from| from.after(now));
    let duration = args.duration.unwrap_or(MAINTENANCE_FOR);
    let until = after(from, duration);
    ensure!(until > now, "this maintenance would have ended already, at {until}");
    let reason = args.reason.clone().unwrap_or_default();
    let hosts = mesh.write(subject, Decision::Maintenance { from, until, reason }).await?;
    let start = if from > now { format!(", from {from}") } else { String::new() };
    let place = place(&subject.name, &hosts);
    print_line(format_args!("{} is under maintenance{place} for {}{start}.", subject.name, precise_age(duration)))
}

/// Ends the silences and the maintenance of a subject, also the planned one. A site can stand for the problem that it shows.
async fn end(mesh: &Mesh, subject: &Subject, problem: Option<&Problem>) -> Result<()> {
    let is_about = |silence: &&Silence| {
        silence.subject == subject.name || problem.is_some_and(|problem| problem.subject == silence.subject)
    };
    let written = mesh.problems.silences.iter().filter(|silence| silence.kind != SilenceKind::Label);
    let silences = Vec::from_iter(written.filter(is_about));
    ensure!(
        !silences.is_empty(),
        "{} has no silence that a person has set; `scope silence` lists all, and that of a label ends only without the label",
        escaped(&subject.name)
    );
    for Silence { kind, subject, host, from, reason, .. } in silences {
        let until = read_clocks().at.max(*from);
        let (decision, result) = match kind {
            SilenceKind::Maintenance => {
                (Decision::Maintenance { from: *from, until, reason: reason.clone() }, "under maintenance")
            }
            _ => (Decision::EndSilence, "silenced"),
        };
        let hosts =
            mesh.write(&Subject { name: subject.clone(), hosts: host.iter().cloned().collect() }, decision).await?;
        print_line(format_args!("{subject} is no longer {result}{}.", place(subject, &hosts)))?;
    }
    Ok(())
}

/// For example ` on all hosts`. Empty if the subject is that host.
fn place(subject: &str, hosts: &str) -> String {
    if subject == hosts { String::new() } else { format!(" on {hosts}") }
}

fn after(time: Timestamp, duration: Duration) -> Timestamp {
    Timestamp(time.0.saturating_add(duration.as_secs().saturating_mul(1000)))
}

fn list(silences: &[Silence]) -> Result<()> {
    if silences.is_empty() {
        note("nothing is silenced");
    }
    silences.iter().try_for_each(|silence| {
        print_line(format_args!("{} is {}", silence.subject, describe(silence, read_clocks().at)))
    })
}

/// For example `under maintenance on all hosts for another 2 h, by anna: new disk`.
pub(crate) fn describe(silence: &Silence, now: Timestamp) -> String {
    let Silence { kind, from, until, person, reason, .. } = silence;
    let hosts = if silence.host.is_some() { &silence.host_name } else { "all hosts" };
    let place = place(&silence.subject, hosts);
    let left = until.map(|until| precise_age(Duration::from_secs(now.max(*from).seconds_until(until))));
    let state = match (kind, left) {
        (SilenceKind::Label, _) => format!("silenced{place} by a label"),
        (SilenceKind::Maintenance, Some(left)) if *from > now => {
            format!("under maintenance{place} from {from} for {left}")
        }
        (SilenceKind::Maintenance, Some(left)) => format!("under maintenance{place} for another {left}"),
        (_, Some(left)) => format!("silenced{place} until it recovers, for at most another {left}"),
        (_, None) => format!("silenced{place} until it recovers"),
    };
    let person = if person.is_empty() { String::new() } else { format!(", by {person}") };
    let reason = if reason.is_empty() { String::new() } else { format!(": {reason}") };
    format!("{state}{person}{reason}")
}
