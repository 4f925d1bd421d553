//! Formats tenants for people.

use accounts::{InvitationReport, Tenant, TenantLimits, TenantReport, TokenReport};
use api::printable::escaped;
use jiff::Timestamp;
use topology::model::units::size;

use crate::output::table::{aligned, indented};

/// The limits, as a part of a sentence.
pub(super) fn limits(TenantLimits { hosts, bytes, browsers, requests_per_second }: TenantLimits) -> String {
    let bytes = size(bytes as f64);
    format!("{hosts} hosts, {bytes} of facts, {browsers} browsers and {requests_per_second} requests a second")
}

/// A table with one row for each tenant.
pub(super) fn tenants(
    tenants: &[Tenant],
    usages: &std::collections::BTreeMap<node::service::TenantId, accounts::Usage>,
) -> Vec<String> {
    let heading = ["NAME", "HOSTS", "FACTS", "BROWSERS", "PROBLEMS", "MEMBERS", "TOKENS", "MAX REQUESTS"];
    let row = |Tenant { id, name, tokens, members, limits, .. }: &Tenant| {
        let usage = usages.get(id).copied().unwrap_or_default();
        [
            name.clone(),
            format!("{} of {}", usage.hosts, limits.hosts),
            format!("{} of {}", size(usage.bytes as f64), size(limits.bytes as f64)),
            format!("{} of {}", usage.browsers, limits.browsers),
            usage.problems.to_string(),
            members.len().to_string(),
            tokens.iter().filter(|token| token.secret.is_some()).count().to_string(),
            format!("{}/s", limits.requests_per_second),
        ]
    };
    aligned(&with_heading(heading, tenants.iter().map(row)))
}

/// One tenant with its service tokens and invitations. `map` is the URL of its page, if that is known.
pub(super) fn tenant(report: &TenantReport, map: Option<String>, now: Timestamp) -> Vec<String> {
    let fields = [
        ("Tenant", Some(report.name.clone())),
        ("ID", Some(report.id.clone())),
        ("Created", Some(report.created.to_string())),
        ("Map", map),
        ("Limits", Some(limits(report.limits))),
        ("Members", Some(escaped(&report.members.join(", "))).filter(|all| !all.is_empty())),
        ("Notifies", Some(report.targets.join(", ")).filter(|all| !all.is_empty())),
    ];
    let fields: Vec<_> = fields.into_iter().filter_map(|(name, value)| Some([name.to_owned(), value?])).collect();
    let invitations = report.invitations.iter().map(|invitation| invitation_row(invitation, now));
    [
        aligned(&fields),
        section("Service tokens", ["ID", "STATE", "CREATED", "FOR"], report.tokens.iter().map(token_row)),
        section("Invitations", ["ID", "STATE", "CREATED", "EXPIRES", "FOR"], invitations),
    ]
    .concat()
}

fn token_row(token: &TokenReport) -> [String; 4] {
    let state = if token.revoked.is_some() { "revoked" } else { "valid" };
    [
        token.id.clone(),
        state.to_owned(),
        token.created.to_string(),
        if token.is_viewer { "scope open" } else { "hosts" }.to_owned(),
    ]
}

fn invitation_row(
    InvitationReport { id, note, created, expires, revoked }: &InvitationReport,
    now: Timestamp,
) -> [String; 5] {
    let state = match revoked {
        Some(_) => "revoked",
        None if *expires <= now => "expired",
        None => "valid",
    };
    [id.clone(), state.to_owned(), created.to_string(), expires.to_string(), escaped(note)]
}

fn section<const CELLS: usize>(
    title: &str,
    heading: [&str; CELLS],
    rows: impl ExactSizeIterator<Item = [String; CELLS]>,
) -> Vec<String> {
    let table = if rows.len() == 0 { vec!["  none".to_owned()] } else { indented(&with_heading(heading, rows)) };
    [vec![String::new(), title.to_owned()], table].concat()
}

fn with_heading<const CELLS: usize>(
    heading: [&str; CELLS],
    rows: impl Iterator<Item = [String; CELLS]>,
) -> Vec<[String; CELLS]> {
    std::iter::once(heading.map(str::to_owned)).chain(rows).collect()
}
