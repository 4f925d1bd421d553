//! Decides whether a peer may join a tenant.
//!
//! A new connection of a peer usually replaces the old one, which may be dead. But if a state directory was copied, two
//! machines have the same key, and would replace each other for ever. So the service refuses the younger of two runs as soon
//! as it knows that both are alive. That run then acts as described in [`gossip::identity::key_conflict`].

use gossip::identity::key_conflict::KeyConflict;

use super::TenantNetworkConfig;
use crate::service::UplinkRole;
use crate::service::handshake::{Admission, Refusal};
use crate::service::links::{Connection, LinkTable};

pub(super) fn evaluate(config: &TenantNetworkConfig, table: &LinkTable, new: &Connection) -> Admission {
    if !table.ban(new.peer).is_zero() {
        return Err(Refusal::Text("the peer has violated the protocol, and is refused for a while".to_owned()));
    }
    if let Some(old) = table.connection(new.peer).filter(|old| !new.hello.is_check && keeps_key(old, new)) {
        return Err(Refusal::SameKey { other: old.hello.run.age(), address: old.address });
    }
    let others = table
        .connections()
        .filter(|connection| connection.hello.role == new.hello.role && connection.peer != new.peer)
        .count();
    let TenantNetworkConfig { hosts_max, viewers_max, .. } = *config;
    match new.hello.role {
        UplinkRole::Publisher if others >= hosts_max => Err(Refusal::Text(format!(
            "the tenant is full (limit of hosts: {hosts_max}): stop scope on another host, or raise the limit with \
             `scope tenant limit NAME --max-hosts N` on the service"
        ))),
        UplinkRole::Viewer if others >= viewers_max => Err(Refusal::Text(format!(
            "the tenant is full (limit of viewers: {viewers_max}): end another `scope open`"
        ))),
        _ => Ok(()),
    }
}

/// The text that the tenant's page shows about a refused peer.
pub(super) fn problem(refused: &Connection, refusal: &Refusal) -> String {
    let ip = refused.address.ip();
    match refusal {
        Refusal::Text(text) => format!("{ip} cannot connect: {text}"),
        Refusal::SameKey { address, .. } => format!(
            "{ip} was refused: it had the same key as {}, because a state directory was copied. If it stays missing, restart \
             scope there",
            address.ip()
        ),
    }
}

fn keeps_key(old: &Connection, new: &Connection) -> bool {
    let old = old.hello.run;
    let new = new.hello.run;
    new.overlaps(old) && KeyConflict { own: old.age(), other: new.age() }.keeps_key()
}
