//! Lists the notification targets of all hosts, and gives advice if too few hosts can send notifications.

use api::alerts::NotifierRow;
use topology::Cluster;
use topology::cluster::HostEntry;
use topology::model::fact::Notifier;

/// The targets of all hosts, ordered by the names of these.
pub(super) fn rows(cluster: &Cluster) -> Vec<NotifierRow> {
    let row = |host: &HostEntry, notifier: &Notifier| NotifierRow {
        host: host.graph.peer.clone(),
        host_name: host.graph.name().to_owned(),
        is_live: host.life.is_live(),
        target: format!("notify-{:08x}", notifier.id),
        kind: notifier.kind.clone(),
        is_failing: notifier.is_failing,
        last_at: notifier.last_message.as_ref().map(|last| host.clock.ours(last.at)),
        last_error: notifier.last_message.as_ref().and_then(|last| last.error.clone()),
    };
    let hosts = cluster.hosts().map(|(_, host)| host);
    let mut rows = Vec::from_iter(hosts.flat_map(|host| notifiers(host).map(move |notifier| row(host, notifier))));
    rows.sort_by(|one, other| one.host_name.cmp(&other.host_name));
    rows
}

/// `None` if at least two hosts could send a message.
pub(super) fn advice(cluster: &Cluster) -> Option<String> {
    let hosts = || cluster.hosts().map(|(_, host)| host);
    let can_tell = |host: &&HostEntry| host.life.is_live() && notifiers(host).any(|notifier| !notifier.is_failing);
    Some(match Vec::from_iter(hosts().filter(can_tell))[..] {
        [] if hosts().all(|host| host.graph.notifiers.is_empty()) => {
            "Nobody would be told about a problem, because no \
            host sends notifications. Run `sudo scope install --notify URL`, best on two hosts."
                .to_owned()
        }
        [] => "Nobody would be told about a problem: each host with --notify is lost, or its messages fail.".to_owned(),
        [only] if has_heartbeat(only) => format!(
            "Only {} could tell you about a problem. If it dies, the monitor of its --heartbeat notices that.",
            only.graph.name()
        ),
        [only] => format!(
            "Only {0} could tell you about a problem, so nobody would report its own death. Give a second host the same \
             --notify URL, or give {0} a --heartbeat.",
            only.graph.name()
        ),
        _ => return None,
    })
}

/// `None` unless a single host sends notifications, and no monitor expects its heartbeat.
pub(super) fn single_sender_advice(cluster: &Cluster) -> Option<String> {
    let mut senders = cluster.hosts().map(|(_, host)| host).filter(|host| !host.graph.notifiers.is_empty());
    senders.next().filter(|host| senders.next().is_none() && !has_heartbeat(host))?;
    advice(cluster)
}

fn notifiers(host: &HostEntry) -> impl Iterator<Item = &Notifier> {
    host.graph.notifiers.values().take(Notifier::PER_HOST_MAX).map(AsRef::as_ref)
}

fn has_heartbeat(host: &HostEntry) -> bool {
    host.graph.status.sources.contains_key("heartbeat")
}
