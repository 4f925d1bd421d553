//! A mesh with a secret. People need a token to see its map, and the operator key to control its hosts.

use std::fs;
use std::process::Command;

use super::mesh::Mesh;
use super::peer::{STATE_DIR, binary};
use crate::hosts::host::{Host, Namespaces};

/// Directory with the new secret, on the machine of the operator.
const KEYS: &str = "/run/keys";

/// Path of the operator key, on the machine of the operator.
pub const OPERATOR_KEY: &str = "/run/keys/operator.key";

/// Path of the secret on each host.
pub const JOIN_SECRET: &str = "/run/join.secret";

/// Creates a secret on the machine of the `operator`, which can be one of the hosts, and starts peers with it.
#[track_caller]
pub fn launch(operator: &Namespaces, hosts: Vec<Host>) -> Mesh {
    launch_with(operator, hosts, &[])
}

/// Like [`launch`], with further arguments for each peer.
#[track_caller]
pub fn launch_with(operator: &Namespaces, hosts: Vec<Host>, arguments: &[&str]) -> Mesh {
    operator.run(binary(), &["secret", "new", KEYS]);
    for host in &hosts {
        fs::copy(operator.path(&format!("{KEYS}/join.secret")), host.namespaces().path(JOIN_SECRET))
            .expect("a host's own /run is writable");
    }
    let mut mesh = Mesh::on(hosts, &[&["--secret-file", JOIN_SECRET], arguments].concat());
    let token = operator.run(binary(), &["login", "--key", OPERATOR_KEY, "--role", "view", "--token"]);
    mesh.peers.iter_mut().for_each(|peer| peer.log_in(&token));
    mesh
}

/// A `scope` command that controls containers through the peer on this machine, with the operator key. It is not started yet.
/// `subcommand` is for example `["container", "stop"]`.
pub fn control(machine: &Namespaces, subcommand: &[&str], arguments: &[&str]) -> Command {
    let mut command = machine.command(binary());
    command.args(subcommand).args(["--state-dir", STATE_DIR, "--key", OPERATOR_KEY]).args(arguments);
    command
}
