//! The actions that are possible in the current state of a node, in the format of Weave Scope.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::model::fact::{Container, ContainerState};
use crate::model::id::HostId;
use crate::model::liveness::HostLiveness;
use crate::view::node::{Node, NodeId, NodeSubject};

/// Runtimes whose containers can be controlled.
const RUNTIMES: [&str; 2] = ["docker", "podman"];

/// A control of a node. `POST /api/control/{probe_id}/{node_id}/{id}` carries it out, if the caller's token allows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
#[serde(bound(deserialize = "'de: 'static"))]
pub struct NodeControl {
    /// Peer of the host that acts.
    pub probe_id: HostId,
    /// The node.
    pub node_id: NodeId,
    /// The action of the control.
    #[serde(flatten)]
    pub control: Control,
}

/// The action of a control, and its text and icon in clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Control {
    /// Identifies the control.
    pub id: &'static str,
    /// Name that people see.
    pub human: &'static str,
    /// Class of an icon in the font Font Awesome.
    pub icon: &'static str,
    /// Question that people have to confirm. Empty if there is none.
    #[serde(default, skip_serializing_if = "str::is_empty")]
    pub confirmation: &'static str,
    /// Place in the list of controls.
    pub rank: u8,
}

const fn control(rank: u8, id: &'static str, human: &'static str, icon: &'static str) -> Control {
    Control { id, human, icon, confirmation: "", rank }
}

const ATTACH: Control = control(1, "docker_attach_container", "Attach", "fa fa-desktop");
const EXEC: Control = control(2, "docker_exec_container", "Exec shell", "fa fa-terminal");
const START: Control = control(3, "docker_start_container", "Start", "fa fa-play");
const RESTART: Control = control(4, "docker_restart_container", "Restart", "fa fa-redo");
const PAUSE: Control = control(5, "docker_pause_container", "Pause", "fa fa-pause");
const UNPAUSE: Control = control(6, "docker_unpause_container", "Unpause", "fa fa-play");
const STOP: Control = control(7, "docker_stop_container", "Stop", "fa fa-stop");
const REMOVE: Control = Control {
    confirmation: "Remove this container and its files?",
    ..control(8, "docker_remove_container", "Remove", "fa fa-trash")
};
const HOST_EXEC: Control = control(1, "host_exec", "Exec shell", "fa fa-terminal");

/// The controls of a node. Empty if its host is gone or unknown, because nobody could carry them out.
pub(crate) fn of(node: &Node) -> Vec<NodeControl> {
    let (peer, controls) = match &node.subject {
        _ if matches!(node.life, HostLiveness::Gone { .. } | HostLiveness::Unknown) => return Vec::new(),
        NodeSubject::Host { peer, .. } => (peer, &[HOST_EXEC][..]),
        NodeSubject::Container { peer, container, .. } => (peer, of_container(container)),
        _ => return Vec::new(),
    };
    let of_node =
        |control: &Control| NodeControl { probe_id: peer.clone(), node_id: node.id.clone(), control: *control };
    controls.iter().map(of_node).collect()
}

fn of_container(container: &Container) -> &'static [Control] {
    if !RUNTIMES.contains(&container.runtime.as_str()) {
        return &[];
    }
    match container.state {
        ContainerState::Running => &[ATTACH, EXEC, RESTART, PAUSE, STOP],
        ContainerState::Paused => &[UNPAUSE],
        ContainerState::Restarting => &[STOP],
        ContainerState::Created | ContainerState::Exited(_) => &[START, REMOVE],
        ContainerState::Dead => &[REMOVE],
        ContainerState::Removing | ContainerState::Unknown => &[],
    }
}
