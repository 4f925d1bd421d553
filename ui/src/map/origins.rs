//! Says where a check or an alert was defined: by a flag on a host, or in the shared settings.

use api::alerts::Origin;
use shared_settings::Scoped;
use topology::Cluster;
use topology::cluster::HostEntry;

pub(super) fn of_flag(host: &HostEntry) -> Origin {
    Origin { is_flag: true, host: Some(host.graph.peer.clone()), host_name: host.graph.name().to_owned() }
}

/// `None` if the setting holds only for a host that has left.
pub(super) fn of_setting<T>(cluster: &Cluster, setting: &Scoped<T>) -> Option<Origin> {
    Some(match &setting.only_on {
        Some(peer) => Origin { is_flag: false, ..of_flag(cluster.host(peer)?) },
        None => Origin { is_flag: false, host: None, host_name: String::new() },
    })
}
