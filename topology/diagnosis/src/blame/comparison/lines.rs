//! Writes one line for each thing that is different about a subject, and says how telling it is by itself.

use std::collections::BTreeSet;

use topology::model::fact::{
    Change, ChangeAction, Degradation, LogNote, MessageKind, Resource, Shift, ShiftKind, Worse,
};
use topology::model::kind::{Kind, KindClass, Weight};
use topology::model::units::size;
use topology::problem::{Difference, DifferenceKind, QuotedLog};
use topology::{HostId, Timestamp};

use crate::blame::finding::Finding;
use crate::blame::graph::{Graph, Node};
use crate::blame::subject::Subject;
use crate::closeness::is_just_before;
use crate::wording::cut;

/// The weights: of something that is often the cause, of something that can be, of an effect, and of a hint.
const CAUSE: f64 = 3.0;
const POSSIBLE_CAUSE: f64 = 2.0;
const EFFECT: f64 = 1.0;
const HINT: f64 = 0.6;

/// A difference before the ranking.
#[derive(Clone, Debug)]
pub(in crate::blame) struct Line<'g> {
    pub(in crate::blame) subject: &'g Subject,
    pub(in crate::blame) difference: Difference,
    pub(in crate::blame) weight: f64,
    pub(super) is_finding: bool,
    /// False for a log message that has ceased. It explains no later problem.
    pub(super) lasts: bool,
    /// The words with which a headline says the same.
    gist: Option<String>,
    /// The part that such a headline lacks.
    rest: Option<String>,
}

impl<'g> Line<'g> {
    fn new(subject: &'g Subject, kind: DifferenceKind, since: Timestamp, text: String, weight: f64) -> Self {
        let difference =
            Difference { subject: cut(subject.to_string()), kind, since, text: cut(text), weight: 0, log: None };
        Self { subject, difference, weight, is_finding: false, lasts: true, gist: None, rest: None }
    }

    /// A sentence that supports the verdict of a rule.
    pub(in crate::blame) fn of_reason(subject: &'g Subject, since: Timestamp, text: String) -> Self {
        Self::new(subject, DifferenceKind::Traffic, since, text, EFFECT)
    }

    /// This line without the part that the headline already says. `None` if nothing is left.
    pub(super) fn below(&self, headline: &str) -> Option<Self> {
        if !self.gist.iter().chain([&self.difference.text]).any(|words| headline.contains(words)) {
            return Some(self.clone());
        }
        let difference = Difference { text: cut(self.rest.clone()?), ..self.difference.clone() };
        Some(Self { difference, weight: self.weight.min(HINT), ..self.clone() })
    }

    /// Its text, and others that differ from it. Without their quotes, the messages of one log can look the same.
    pub(super) fn texts(&self) -> impl Iterator<Item = String> {
        let text = &self.difference.text;
        let articles = [" another ", " a third "].into_iter().filter(|_| self.difference.log.is_some());
        let first_article = if text.contains(" an error") { " an " } else { " a " };
        let others = articles.map(move |article| text.replacen(first_article, article, 1));
        [text.clone()].into_iter().chain(others)
    }
}

pub(super) fn of_subject<'g>(graph: &'g Graph<'g>, subject: &'g Subject) -> Vec<Line<'g>> {
    let node = graph.node(subject);
    let mut lines = of_findings(subject, node);
    // Of equal lines the first one wins, and a newer change can have undone an older one.
    lines.extend(node.changes.iter().rev().map(|change| of_change(graph, subject, change)));
    lines.extend(node.shifts.iter().filter_map(|shift| of_shift(subject, node, shift)));
    lines.extend(of_ended_traffic(graph, subject, node));
    // The replicas on other hosts log the same.
    let best_host_for = |kind| {
        let of_kind = node.logs.iter().filter(|log| log.note.kind == kind);
        of_kind.max_by_key(|log| (log.note.goes_on, log.note.since)).map(|log| &log.host)
    };
    let logs = node.logs.iter().filter(|log| best_host_for(log.note.kind) == Some(&log.host));
    lines.extend(logs.map(|log| of_log(subject, &log.host, &log.note)));
    lines
}

fn of_findings<'g>(subject: &'g Subject, node: &Node) -> Vec<Line<'g>> {
    // Pending findings are only needed while there are no others.
    let has_lasting = node.findings.iter().any(|finding| finding.severity.is_some());
    let has_loop = node.findings.iter().any(|finding| finding.statement.kind == Kind::CrashLoop);
    let is_needed = |finding: &&Finding| {
        let is_part_of_loop = has_loop && finding.statement.kind.class() == KindClass::Ended;
        (finding.severity.is_some() || finding.is_fault() || !has_lasting) && !is_part_of_loop
    };
    // Replicas and clients count in different periods, so only the first figure stays.
    let mut with_figure = BTreeSet::new();
    let has_own_figure = |it: &&Finding| it.requests().is_none() || with_figure.insert(it.statement.kind);
    let mut lines = Vec::new();
    for finding in node.findings.iter().filter(is_needed).filter(has_own_figure) {
        let statement = &finding.statement;
        let is_traffic = finding.requests().is_some() || finding.edge().is_some();
        let kind = if is_traffic { DifferenceKind::Traffic } else { DifferenceKind::State };
        let weight = match statement.weight {
            _ if finding.is_fault() => CAUSE,
            _ if finding.error_class().is_some() => POSSIBLE_CAUSE,
            Weight::Harmless => HINT,
            _ => EFFECT,
        };
        for (position, text) in finding.evidence.iter().enumerate() {
            // Further sentences only support the first one.
            let weight = if position == 0 { weight } else { weight.min(POSSIBLE_CAUSE) };
            // Its text names the replica, which matters if the others are well.
            let says_statement = match finding.requests() {
                Some(requests) => !requests.has_good_replica,
                None => text.ends_with(&statement.predicate),
            };
            let gist = says_statement.then(|| statement.about(&finding.endpoint.name));
            let rest = finding.requests().and_then(|requests| usual_share(subject, requests));
            lines.push(Line {
                is_finding: true,
                gist,
                rest,
                ..Line::new(subject, kind, finding.since, text.clone(), weight)
            });
        }
    }
    lines
}

fn usual_share(server: &Subject, requests: &Degradation) -> Option<String> {
    let (verb, usual) = match requests.worse {
        Worse::Errors(_, usual) => ("failed", usual),
        Worse::Rejections(_, usual) => ("rejected", usual),
        Worse::Latency(..) => return None,
    };
    Some(format!("before, {server} {verb} {usual} % of the requests to port {}", requests.port))
}

fn of_change<'g>(graph: &Graph<'_>, subject: &'g Subject, change: &Change) -> Line<'g> {
    let (text, weight) = match (change.action, graph.sharers_of(change)) {
        (_, sharers @ 2..) => (format!("{}, which {sharers} workloads mount", change.parts()), CAUSE / sharers as f64),
        (ChangeAction::Load | ChangeAction::Booted, _) => (change.sentence(subject.name()), POSSIBLE_CAUSE),
        _ => (change.sentence(subject.name()), if change.is_specific() { CAUSE } else { POSSIBLE_CAUSE }),
    };
    let kind = if change.action == ChangeAction::Load { DifferenceKind::Traffic } else { DifferenceKind::Change };
    Line::new(subject, kind, change.at, text, weight)
}

/// `None` if a finding or a change says the same.
fn of_shift<'g>(subject: &'g Subject, node: &Node, shift: &Shift) -> Option<Line<'g>> {
    let is_its_replacement =
        |change: &Change| change.action == ChangeAction::Replaced && is_just_before(change.at, shift.at);
    let (kind, predicate, weight) = match &shift.kind {
        ShiftKind::Started(_) if node.changes.iter().any(is_its_replacement) => return None,
        ShiftKind::Started(image) => {
            let is_routine = node.shifts.iter().any(|earlier| earlier.at < shift.at && earlier.kind == shift.kind);
            let image = if image.is_empty() { String::new() } else { format!(", with the image {image}") };
            let again = if is_routine { " again" } else { "" };
            (
                DifferenceKind::Change,
                format!("has started{again}{image}"),
                if is_routine { EFFECT } else { POSSIBLE_CAUSE },
            )
        }
        ShiftKind::Ended(_) if node.findings.iter().any(Finding::is_fault) => return None,
        ShiftKind::Ended(None) => (DifferenceKind::Change, "has ended, and was removed".to_owned(), EFFECT),
        ShiftKind::Ended(Some(exit)) => {
            let weight = if exit.is_failure() { POSSIBLE_CAUSE } else { EFFECT };
            (DifferenceKind::Change, format!("has ended with {exit}"), weight)
        }
        ShiftKind::NewServer { server, port } => {
            (DifferenceKind::Traffic, format!("has a new server: {server} on port {port}"), EFFECT)
        }
        ShiftKind::NewStatus { code, .. }
            if node.findings.iter().filter_map(Finding::requests).any(|requests| requests.error == Some(*code)) =>
        {
            return None;
        }
        ShiftKind::NewStatus { server: None, code } => {
            (DifferenceKind::Traffic, format!("has a new kind of response: {}", code.with_name()), EFFECT)
        }
        ShiftKind::NewStatus { server: Some(server), code } => (
            DifferenceKind::Traffic,
            format!("gets a new kind of response from {server}: {}", code.with_name()),
            EFFECT,
        ),
        &ShiftKind::Usage { resource, usual, now } => {
            let (bound, weight) = if now > usual { ("at most", POSSIBLE_CAUSE) } else { ("at least", HINT) };
            let predicate =
                format!("began to use {}, instead of {bound} {}", amount(resource, now), figure(resource, usual));
            (DifferenceKind::Usage, predicate, weight)
        }
    };
    Some(Line::new(subject, kind, shift.at, format!("{subject} {predicate}"), weight))
}

fn amount(resource: Resource, value: u64) -> String {
    let name = match resource {
        Resource::Cpu => "a CPU core",
        Resource::Memory => "memory",
        Resource::DiskIo => "disk IO",
    };
    format!("{} of {name}", figure(resource, value))
}

fn figure(resource: Resource, value: u64) -> String {
    match resource {
        Resource::Cpu => format!("{} %", value / 10),
        Resource::Memory => size(value as f64),
        Resource::DiskIo => format!("{}/s", size(value as f64)),
    }
}

/// Traffic ends with most faults, so it is only news for a server that has no finding. A client that waits may be waiting for that server.
fn of_ended_traffic<'g>(graph: &Graph<'_>, server: &'g Subject, node: &Node) -> Option<Line<'g>> {
    let edges = node.clients.iter().filter(|_| node.findings.is_empty()).map(|client| {
        let of_client = graph.node(client);
        (client, of_client, &of_client.servers[server])
    });
    let ended = edges
        .filter_map(|(client, node, edge)| Some((client, node, edge.ended_at.filter(|_| edge.steady.is_empty())?)));
    let (client, of_client, at) = ended.max_by_key(|(.., at)| *at)?;
    let (weight, text) = if of_client.findings.iter().any(Finding::makes_wait) {
        (POSSIBLE_CAUSE, format!("after steady traffic, {client} had no responses from {server} for at least 15 s"))
    } else {
        (HINT, format!("the steady traffic from {client} to {server} has ceased for at least 15 s"))
    };
    Some(Line::new(server, DifferenceKind::Traffic, at, text, weight))
}

/// The line about a message. The time of the note must be by the clock of this peer.
pub(in crate::blame) fn of_log<'g>(subject: &'g Subject, host: &HostId, note: &LogNote) -> Line<'g> {
    let (what, weight) = match note.kind {
        MessageKind::LastWords | MessageKind::HealthCheck | MessageKind::LastLine => ("", CAUSE),
        MessageKind::Error if note.class == Kind::Other => ("error", 0.8 * CAUSE),
        MessageKind::Error => ("error", CAUSE),
        MessageKind::Warning => ("warning", 1.5 * EFFECT),
        MessageKind::Other => ("message", EFFECT),
    };
    let times = match note.count {
        ..2 => String::new(),
        count => format!(", at least {count} times"),
    };
    let sentence = match (note.kind, note.usual_per_hour) {
        (MessageKind::LastWords, _) => format!("{subject} logged a message just before it ended"),
        (MessageKind::HealthCheck, _) => format!("the health check of {subject} reports a failure"),
        (MessageKind::LastLine, _) => format!("the last line in the log of {subject} may say what it waits for"),
        (_, 0) if note.goes_on => format!("{subject} keeps logging a new {what}{times}"),
        (_, 0) => format!("{subject} logged a new {what}{times}"),
        (_, usual) => {
            let article = if note.kind == MessageKind::Error { "an" } else { "a" };
            format!("{subject} logged {article} {what} much more often than the usual {usual} an hour{times}")
        }
    };
    let words = note.class.words().filter(|_| note.kind <= MessageKind::Error).map(|words| format!(": {words}"));
    // Busy logs have single new messages all the time.
    let certainty = match note.count {
        _ if what.is_empty() || note.goes_on => 1.0,
        ..2 => 0.5,
        _ => 0.8,
    };
    let text = sentence + &words.unwrap_or_default();
    let mut line = Line::new(subject, DifferenceKind::Log, note.since, text, certainty * weight);
    line.lasts = note.goes_on || what.is_empty();
    line.difference.log = Some(QuotedLog { host: host.clone(), container: note.container.clone(), quote: note.number });
    line
}
