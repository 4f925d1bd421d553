//! Rows and tables that clients of Weave Scope expect, and that `/api/live` leaves out. They repeat what other rows say.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use super::{MetadataRow, MetadataTable, NUMBER, TEXT, join, partial_table, port, row, table, with_more};
use crate::cluster::Cluster;
use crate::model::fact::{Container, Host, InterfaceAddress, Port};
use crate::model::image_name::{image_name, image_tag};
use crate::model::units::whole_size;
use crate::view::node::{Node, NodeId, NodeSubject};

/// Id and title of the table that describes the image of a container.
pub(crate) const IMAGE_TABLE: (&str, &str) = ("image_table", "Image");

/// The rows of [`IMAGE_TABLE`]: the name of each value in the report, and its label. Weave Scope sorts rows by label, so three labels
/// begin with a space.
pub(crate) const IMAGE_ROWS: [(&str, &str); 5] = [
    ("docker_image_id", " ID"),
    ("docker_image_name", " Name"),
    ("docker_image_tag", " Tag"),
    ("docker_image_size", "Size"),
    ("docker_image_virtual_size", "Virtual size"),
];

/// Id and title of the table of an image's labels.
pub(crate) const IMAGE_LABELS: (&str, &str) = ("docker_image_label_", "Docker labels");

/// The row with the number of an image's containers, without its value.
pub(crate) const CONTAINER_COUNT: MetadataRow = MetadataRow {
    id: "container",
    label: "# Containers",
    value: String::new(),
    priority: 2.0,
    data_type: NUMBER,
    truncate: 0,
};

/// Maximum number of addresses for which a published port is repeated. A host with more addresses shows `0.0.0.0`.
const PORT_ADDRESSES_MAX: usize = 16;

/// Adds the rows of Weave Scope to the rows of a node, and gives values the form that they have there.
pub(crate) fn extend_rows(rows: &mut Vec<MetadataRow>, node: &Node) {
    match (&node.id, &node.subject) {
        (_, NodeSubject::Host { .. }) => {
            let os = row("os", "OS", "linux", 12.0, TEXT);
            rows.insert(rows.partition_point(|row| row.priority < os.priority), os);
        }
        (_, NodeSubject::Container { host, container, .. }) => {
            if let Some(row) = rows.iter_mut().find(|row| row.id == "docker_container_ports") {
                row.value = with_more(ports(container, host), container.omitted.ports);
            }
        }
        (NodeId::ImageName(_), NodeSubject::Group { members, .. }) => {
            rows.push(MetadataRow { value: members.to_string(), ..CONTAINER_COUNT });
        }
        _ => {}
    }
}

/// The image of a container, or the labels of a group's image.
pub(crate) fn image_table(node: &Node, cluster: &Cluster) -> Option<MetadataTable> {
    match &node.subject {
        NodeSubject::Container { peer, container, .. } => {
            let image = cluster.host(peer).and_then(|entry| entry.graph.image_of(container));
            let size = size(image.map_or(0, |image| image.size_bytes));
            let id = container.image_id.as_ref().map_or_default(ToString::to_string);
            let values =
                [id, image_name(&container.image).into(), image_tag(&container.image).into(), size.clone(), size];
            let rows = IMAGE_ROWS.iter().map(|(_, label)| (*label).to_owned()).zip(values);
            table(IMAGE_TABLE, rows.filter(|(_, value)| !value.is_empty()))
        }
        NodeSubject::Group { hosts, .. } => {
            let image = hosts.iter().find_map(|host| host.image.as_ref())?;
            let labels = image.labels.iter().map(|(name, value)| (name.clone(), value.clone()));
            partial_table(IMAGE_LABELS, labels, image.omitted.labels)
        }
        _ => None,
    }
}

/// The ports of a container. A port that is published on all IPv4 addresses appears once for each address of the host.
fn ports(container: &Container, host: &Host) -> String {
    let is_listed = |net: &&InterfaceAddress| net.address.is_ipv4() && !net.interface.starts_with("docker");
    let networks: Vec<_> = host.networks.iter().filter(is_listed).take(PORT_ADDRESSES_MAX + 1).collect();
    let mut texts = BTreeSet::new();
    for mapping in &container.ports {
        match mapping.published {
            Some(SocketAddr::V4(all))
                if all.ip().is_unspecified() && (1..=PORT_ADDRESSES_MAX).contains(&networks.len()) =>
            {
                let at =
                    |net: &&InterfaceAddress| Port { published: Some((net.address, all.port()).into()), ..*mapping };
                texts.extend(networks.iter().map(|net| port(&at(net))));
            }
            // Weave Scope writes IPv6 addresses without brackets.
            _ => texts.extend([port(mapping).replace(['[', ']'], "")]),
        }
    }
    join(texts)
}

/// A size such as `2.0 MB` or `276 MB`. Empty for 0, which means that the size is unknown.
pub(crate) fn size(bytes: u64) -> String {
    if bytes == 0 { String::new() } else { whole_size(bytes) }
}
