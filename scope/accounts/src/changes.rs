//! Logs each change of a tenant. Another process makes the changes, so this module finds them by comparing two versions of the tenant.

use std::collections::BTreeSet;

use service_token::UplinkRole;
use tracing::info;

use crate::Tenant;

/// Logs the differences between two versions of a tenant. `None` if it does not exist.
pub(crate) fn log(old: Option<&Tenant>, new: Option<&Tenant>) {
    let Some(Tenant { id, name: tenant, limits, .. }) = new.or(old) else { return };
    match (old, new) {
        (_, None) => return info!(tenant, %id, "tenant removed"),
        (None, _) => info!(tenant, %id, "tenant added"),
        (Some(old), Some(_)) => {
            if old.name != *tenant {
                info!(tenant, %id, before = old.name, "tenant renamed");
            }
            if old.limits != *limits {
                info!(tenant, %id, ?limits, "limits changed");
            }
        }
    }
    let [old, new] = [old, new].map(|tenant| tenant.map_or_default(parts));
    for (verb, (kind, which)) in
        new.difference(&old).map(|item| ("added", item)).chain(old.difference(&new).map(|item| ("ended", item)))
    {
        info!(tenant, %id, which, "{kind} {verb}");
    }
}

/// The kind and the public name of everything that gives access to a tenant.
fn parts(tenant: &Tenant) -> BTreeSet<(&'static str, String)> {
    let tokens = tenant.tokens.iter().filter(|token| token.secret.is_some());
    let tokens = tokens.map(|token| {
        (if token.role == UplinkRole::Viewer { "viewer token" } else { "service token" }, token.id.to_string())
    });
    let invitations = tenant.invitations.iter().map(|id| ("invitation", id.to_string()));
    let members = tenant.members.iter().map(|(_, member)| ("member", member.to_string()));
    let targets = tenant.targets.iter().map(|target| ("notification target", target.id.clone()));
    tokens.chain(invitations).chain(members).chain(targets).collect()
}
