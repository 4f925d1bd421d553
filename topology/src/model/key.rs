//! Keys of facts, as text: `process/4711.88301`, `flow/4711.88301/outgoing/tcp/10.0.0.2/80`. Replicas store and order
//! keys without knowing their meaning. The keys are text because people read them in dumps.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use crate::model::fact::{Direction, Fact, FlowKey, FlowOwner, ListenerKey, Protocol};
use crate::model::id::{ClusterId, ContainerId, ImageId, Netns, ProcessId};

/// Identifies a fact within its origin.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FactKey {
    /// The host itself.
    Host,
    /// A container.
    Container(ContainerId),
    /// An image.
    Image(ImageId),
    /// A process.
    Process(ProcessId),
    /// A listening socket.
    Listener(ListenerKey),
    /// A listening Unix socket.
    UnixListener(IpAddr),
    /// A flow. Peers that do not know its protocol cannot parse the key, so they only relay the fact.
    Flow(FlowKey),
    /// A symptom, by its serial number.
    Symptom(u32),
    /// The report about a workload, by a hash of its name.
    Workload(u64),
    /// The host is expected to stay.
    Expected,
    /// A silence that comes from a label.
    Silence(u64),
    /// A site, by a hash of its URL.
    Site(u64),
    /// The flags about checks and alerts.
    Monitoring,
    /// A target of notifications, by its ID.
    Notifier(u32),
    /// A network namespace.
    Namespace(Netns),
    /// DNS names of a remote address.
    RemoteName(IpAddr),
    /// Rules that name services outside the cluster.
    Services,
    /// The membership in a cluster.
    Member(ClusterId),
    /// A pod of the host, by its [number](crate::model::fact::Object::number).
    Pod(u64),
    /// An object of a cluster, by its number.
    Object(u64),
    /// The end of the objects of a cluster. It is ordered after them, so it is published after them.
    CompleteSet(ClusterId),
    /// The summary of the metrics.
    Summary,
    /// The probe's status.
    Status,
}

impl Fact {
    /// The key under which this fact is stored.
    #[must_use]
    pub fn key(&self) -> FactKey {
        match self {
            Self::Host(_) => FactKey::Host,
            Self::Container(container) => FactKey::Container(container.id.clone()),
            Self::Image(image) => FactKey::Image(image.id.clone()),
            Self::Process(process) => FactKey::Process(process.id),
            Self::Listener(listener) => FactKey::Listener(listener.key),
            Self::UnixListener(listener) => FactKey::UnixListener(listener.address),
            Self::Symptom(symptom) => FactKey::Symptom(symptom.serial),
            Self::Workload(report) => FactKey::Workload(report.key()),
            Self::Silence(silence) => FactKey::Silence(silence.key()),
            Self::Site(site) => FactKey::Site(site.key()),
            Self::Monitoring(_) => FactKey::Monitoring,
            Self::Notifier(notifier) => FactKey::Notifier(notifier.id),
            Self::Flow(flow) => FactKey::Flow(flow.key),
            Self::Namespace(namespace) => FactKey::Namespace(namespace.netns),
            Self::RemoteName(name) => FactKey::RemoteName(name.address),
            Self::Services(_) => FactKey::Services,
            Self::Member(member) => FactKey::Member(member.cluster.clone()),
            Self::Pod(pod) => FactKey::Pod(pod.number()),
            Self::Object(object) => FactKey::Object(object.number()),
            Self::CompleteSet(set) => FactKey::CompleteSet(set.cluster.clone()),
            Self::Summary(_) => FactKey::Summary,
            Self::Expected(_) => FactKey::Expected,
            Self::Status(_) => FactKey::Status,
        }
    }
}

impl fmt::Display for FactKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host => f.write_str("host"),
            Self::Expected => f.write_str("expected"),
            Self::Status => f.write_str("status"),
            Self::Services => f.write_str("services"),
            Self::Namespace(netns) => write!(f, "netns/{}", netns.0),
            Self::RemoteName(address) => write!(f, "name/{address}"),
            Self::Symptom(serial) => write!(f, "symptom/{serial}"),
            Self::Workload(key) => write!(f, "workload/{key}"),
            Self::Silence(key) => write!(f, "silence/{key}"),
            Self::Site(key) => write!(f, "site/{key}"),
            Self::Monitoring => f.write_str("monitoring"),
            Self::Notifier(id) => write!(f, "notifier/{id}"),
            Self::UnixListener(address) => write!(f, "unix/{address}"),
            Self::Container(id) => write!(f, "container/{id}"),
            Self::Image(id) => write!(f, "image/{id}"),
            Self::Process(id) => write!(f, "process/{id}"),
            Self::Member(cluster) => write!(f, "member/{cluster}"),
            Self::Pod(number) => write!(f, "pod/{number}"),
            Self::Object(number) => write!(f, "object/{number}"),
            Self::CompleteSet(cluster) => write!(f, "complete/{cluster}"),
            Self::Summary => f.write_str("summary"),
            Self::Listener(ListenerKey { netns, protocol, address, port }) => {
                write!(f, "listener/{}/{}/{address}/{port}", netns.0, protocol.as_str())
            }
            Self::Flow(flow) => {
                f.write_str("flow/")?;
                match flow.owner {
                    FlowOwner::Process(id) => write!(f, "{id}")?,
                    FlowOwner::Netns(netns) => write!(f, "net.{}", netns.0)?,
                    FlowOwner::Forwarded(server) => write!(f, "to.{server}")?,
                }
                let direction = match flow.direction {
                    Direction::Incoming => "incoming",
                    Direction::Outgoing => "outgoing",
                };
                write!(f, "/{direction}/{}/{}/{}", flow.protocol.as_str(), flow.remote, flow.port)
            }
        }
    }
}

/// A malformed key, or a key of an unknown kind. Newer peers can send keys of kinds that this version does not know, so
/// the caller skips the fact.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid fact key: {0:?}")]
pub struct InvalidFactKey(pub String);

impl FromStr for FactKey {
    type Err = InvalidFactKey;

    fn from_str(text: &str) -> Result<Self, InvalidFactKey> {
        parse(text).ok_or_else(|| InvalidFactKey(text.chars().take(120).collect()))
    }
}

fn parse(text: &str) -> Option<FactKey> {
    let (kind, rest) = split_at(text, b'/').unwrap_or((text, ""));
    let key = match kind {
        "host" if text == "host" => FactKey::Host,
        "expected" if text == "expected" => FactKey::Expected,
        "status" if text == "status" => FactKey::Status,
        "services" if text == "services" => FactKey::Services,
        "netns" => FactKey::Namespace(Netns(rest.parse().ok()?)),
        "name" => FactKey::RemoteName(rest.parse().ok()?),
        "symptom" => FactKey::Symptom(rest.parse().ok()?),
        "workload" => FactKey::Workload(rest.parse().ok()?),
        "monitoring" if text == "monitoring" => FactKey::Monitoring,
        "notifier" => FactKey::Notifier(rest.parse().ok()?),
        "silence" => FactKey::Silence(rest.parse().ok()?),
        "site" => FactKey::Site(rest.parse().ok()?),
        "member" => FactKey::Member(ClusterId::new(rest).ok()?),
        "pod" => FactKey::Pod(rest.parse().ok()?),
        "object" => FactKey::Object(rest.parse().ok()?),
        "complete" => FactKey::CompleteSet(ClusterId::new(rest).ok()?),
        "unix" => FactKey::UnixListener(rest.parse().ok()?),
        "container" => FactKey::Container(ContainerId::new(rest).ok()?),
        "image" => FactKey::Image(ImageId::new(rest).ok()?),
        "process" => FactKey::Process(process(rest)?),
        "summary" if text == "summary" => FactKey::Summary,
        "listener" => {
            let [netns, protocol, address, port] = parts(rest)?;
            FactKey::Listener(ListenerKey {
                netns: Netns(netns.parse().ok()?),
                protocol: self::protocol(protocol)?,
                address: address.parse().ok()?,
                port: port.parse().ok()?,
            })
        }
        "flow" => {
            let [owner, direction, protocol, remote, port] = parts(rest)?;
            FactKey::Flow(FlowKey {
                owner: self::owner(owner)?,
                direction: match direction {
                    "incoming" => Direction::Incoming,
                    "outgoing" => Direction::Outgoing,
                    _ => return None,
                },
                protocol: self::protocol(protocol)?,
                remote: remote.parse().ok()?,
                port: port.parse().ok()?,
            })
        }
        _ => return None,
    };
    Some(key)
}

/// Splits a text at each `/`. `None` if it has fewer than `N` parts. Further parts stay in the last one, so the caller cannot parse it.
fn parts<const N: usize>(text: &str) -> Option<[&str; N]> {
    let mut parts = [text; N];
    for next in 1..N {
        (parts[next - 1], parts[next]) = split_at(parts[next - 1], b'/')?;
    }
    Some(parts)
}

/// Like [`str::split_once`] for an ASCII character, but faster for the short parts of a key.
fn split_at(text: &str, separator: u8) -> Option<(&str, &str)> {
    let at = text.bytes().position(|byte| byte == separator)?;
    Some((&text[..at], &text[at + 1..]))
}

fn process(text: &str) -> Option<ProcessId> {
    let (pid, start) = split_at(text, b'.')?;
    Some(ProcessId { pid: pid.parse().ok()?, start: start.parse().ok()? })
}

fn owner(text: &str) -> Option<FlowOwner> {
    match split_at(text, b'.')? {
        ("net", netns) => Some(FlowOwner::Netns(Netns(netns.parse().ok()?))),
        ("to", server) => Some(FlowOwner::Forwarded(server.parse().ok()?)),
        _ => process(text).map(FlowOwner::Process),
    }
}

fn protocol(text: &str) -> Option<Protocol> {
    [Protocol::Tcp, Protocol::Udp, Protocol::Sctp, Protocol::Unix, Protocol::Other]
        .into_iter()
        .find(|protocol| protocol.as_str() == text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_the_same_after_printing_and_parsing() {
        let keys = [
            "host",
            "status",
            "container/4f5e",
            "image/77aa",
            "process/4711.88301",
            "summary",
            "listener/4026531840/tcp/0.0.0.0/80",
            "flow/4711.88301/outgoing/tcp/fe80::1/443",
            "flow/net.4026532000/incoming/udp/10.0.0.2/53",
            "flow/4711.88301/outgoing/unix/febf::7/0",
            "unix/febf::7",
            "symptom/3",
            "workload/7",
            "netns/4026532000",
            "name/2606:2800:220:1::",
            "services",
        ];
        for text in keys {
            assert_eq!(text.parse::<FactKey>().map(|key| key.to_string()), Ok(text.to_owned()));
        }
    }

    #[test]
    fn the_error_for_an_invalid_key_contains_the_key() {
        let texts = [
            "",
            "host/x",
            "services/x",
            "netns/",
            "name/web",
            "volume/1",
            "process/1",
            "flow/1.2/outgoing/tcp/10.0.0.2",
            "flow/1.2/up/tcp/::1/1/9",
        ];
        for text in texts {
            assert_eq!(text.parse::<FactKey>(), Err(InvalidFactKey(text.to_owned())));
        }
    }
}
