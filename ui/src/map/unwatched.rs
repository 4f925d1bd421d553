//! `GET /api/unwatched`: the machines that run no peer, and the command that adds one of them to the map.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use api::peers::{MeshReport, PeerReport, ReportedLiveness};
use axum::http::HeaderMap;
use axum::response::Response;
use serde::Serialize;
use topology::Cluster;
use topology::describe::unwatched::{Machine, Unwatched};
use topology::model::fact::{InterfaceAddress, LocalBridge};
use utoipa::ToSchema;

use crate::http::encoding::shared_json::SharedJson;
use crate::http::shared_params::At;
use crate::map::shown::Shown;
use crate::server::MapHosts;

/// The port that `scope launch` dials if an address has none.
const MESH_PORT: u16 = 4030;

/// Maximum number of peers in a command. The new peer needs only one that it can reach.
const PEERS_MAX: usize = 3;

#[derive(Serialize, ToSchema)]
struct UnwatchedResponse<'a> {
    #[serde(flatten)]
    unwatched: Unwatched<'a>,
    #[serde(flatten)]
    join: JoinCommand,
}

/// The command that adds a machine. It names the file of a secret, and never contains the secret.
#[derive(Default, Serialize, ToSchema)]
struct JoinCommand {
    /// Empty if no peer has an address that another machine can dial.
    command: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    hint: Option<&'static str>,
}

/// The machines that run no peer, and the command that adds them.
#[utoipa::path(get, path = "/api/unwatched", params(At), responses((status = 200, body = UnwatchedResponse<'_>)))]
pub(crate) async fn serve(shown: Shown, headers: HeaderMap) -> Response {
    let cluster = shown.cluster();
    let mesh = shown.mesh();
    let uses_service = shown.server().hosts == MapHosts::OfTenant || mesh.mesh.service.is_some();
    let response = || {
        let peers: BTreeSet<IpAddr> = mesh.peers.iter().flat_map(|peer| &peer.addresses).map(SocketAddr::ip).collect();
        let unwatched = Unwatched::of(&cluster, &peers);
        let join = if uses_service {
            JoinCommand::for_service()
        } else {
            JoinCommand::for_mesh(&mesh, &cluster, &unwatched.machines)
        };
        SharedJson::new(&UnwatchedResponse { unwatched, join })
    };
    shown.server().if_changed(&headers, shown.server().renders.run(response).await)
}

impl JoinCommand {
    fn for_service() -> Self {
        Self {
            command: "sudo scope launch --service-token-file service.token".to_owned(),
            hint: Some("First save the service token of the other hosts on the machine, in the file service.token."),
        }
    }

    fn for_mesh(mesh: &MeshReport, cluster: &Cluster, machines: &[Machine<'_>]) -> Self {
        let live = mesh.peers.iter().filter(|peer| peer.life == ReportedLiveness::Live);
        let mut addresses: Vec<_> = live.filter_map(|peer| best_address(peer, cluster, machines)).collect();
        addresses.sort_unstable();
        let arguments: Vec<_> = addresses.into_iter().take(PEERS_MAX).map(|(_, address)| argument(address)).collect();
        match (arguments.join(" ").as_str(), mesh.mesh.open) {
            ("", _) => Self::default(),
            (peers, true) => Self { command: format!("sudo scope launch {peers}"), hint: None },
            (peers, false) => Self {
                command: format!("sudo scope join {peers}"),
                hint: Some(
                    "It asks for the secret of this mesh. On any host of the mesh, `sudo scope status` names its file, usually /etc/scope/join.secret.",
                ),
            },
        }
    }
}

/// How well the machines can reach an address. The best is first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Distance {
    SameNetwork,
    Unknown,
}

/// The address at which the machines most likely reach a peer. The peer lists its best addresses first.
fn best_address(peer: &PeerReport, cluster: &Cluster, machines: &[Machine<'_>]) -> Option<(Distance, SocketAddr)> {
    let interfaces = cluster.host(&peer.id).map_or(&[][..], |entry| &entry.graph.host.networks);
    let has_machine = |interface: &InterfaceAddress| machines.iter().any(|machine| interface.contains(machine.address));
    let distance = |ip: IpAddr| match interfaces.iter().find(|interface| interface.address == ip) {
        _ if ip.is_loopback() || ip.is_unspecified() => None,
        _ if matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local()) => None,
        Some(own) if own.local_bridge() != Some(LocalBridge::Containers) && has_machine(own) => {
            Some(Distance::SameNetwork)
        }
        Some(own) if own.local_bridge().is_some() => None,
        _ => Some(Distance::Unknown),
    };
    let usable = peer.addresses.iter().filter_map(|address| Some((distance(address.ip())?, *address)));
    usable.min_by_key(|(distance, _)| *distance)
}

/// An address as an argument for a shell.
fn argument(address: SocketAddr) -> String {
    match (address.ip(), address.port()) {
        (ip, MESH_PORT) => ip.to_string(),
        (IpAddr::V4(ip), port) => format!("{ip}:{port}"),
        // Without quotes, a shell reads the brackets as a pattern of file names.
        (IpAddr::V6(ip), port) => format!("'[{ip}]:{port}'"),
    }
}
