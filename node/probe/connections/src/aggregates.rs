//! Connects the tracker's aggregates of Internet addresses to the rest of the peer. See [`topology::cluster::aggregates`].

use std::sync::Arc;

use flows::{ClockReading, InternetTest, Tracker};

use crate::DnsNames;
use tokio::sync::watch;
use topology::cluster::aggregates::{AggregatedAddresses, InternetAddresses};
use topology::model::fact::Direction;

/// The inputs and the output of the aggregates.
#[derive(Clone, Debug)]
pub struct AggregateChannels {
    /// The addresses and the known services of the cluster are never aggregated.
    pub internet: watch::Receiver<Arc<InternetAddresses>>,
    /// Receives the most important addresses of each aggregate.
    pub addresses: watch::Sender<Arc<AggregatedAddresses>>,
}

/// Remembers which state of the cluster the tracker knows.
#[derive(Default)]
pub(super) struct Aggregates {
    internet: Option<Arc<InternetAddresses>>,
}

impl Aggregates {
    /// Gives the tracker a new test if the public addresses or the services of the cluster have changed.
    pub(super) fn before_round(
        &mut self,
        channels: &AggregateChannels,
        names: &Arc<dyn DnsNames>,
        tracker: &mut Tracker,
    ) {
        let internet = channels.internet.borrow().clone();
        if self.internet.as_ref().is_none_or(|known| !Arc::ptr_eq(known, &internet)) {
            self.internet = Some(Arc::clone(&internet));
            tracker.set_internet_test(internet_test(internet, Arc::clone(names)));
        }
    }
}

impl AggregateChannels {
    /// Sends the tracker's list of aggregated addresses, if it has a new one.
    pub(super) fn send_addresses(&self, tracker: &mut Tracker, now: ClockReading) {
        if let Some(addresses) = tracker.aggregated_addresses_if_due(now) {
            self.addresses.send_replace(Arc::new(addresses));
        }
    }
}

/// Names count only for servers, as in the resolution of edges. The test uses the names of all namespaces. A false name can
/// only cause that a flow is published.
fn internet_test(internet: Arc<InternetAddresses>, names: Arc<dyn DnsNames>) -> InternetTest {
    Box::new(move |flow, now| {
        let has_service_name = || {
            let names = names.of(flow.remote, now);
            !names.is_empty() && !internet.contains(flow.remote, &names.iter().map(AsRef::as_ref).collect::<Vec<_>>())
        };
        internet.contains(flow.remote, &[]) && !(flow.direction == Direction::Outgoing && has_service_name())
    })
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;
    use std::time::Instant;

    use topology::Netns;
    use topology::model::fact::{FlowKey, FlowOwner, Protocol};

    use super::*;
    use crate::netns::{NetnsProcesses, NetnsScan};

    #[derive(Debug)]
    struct Answers(Vec<(IpAddr, &'static str)>);

    impl DnsNames for Answers {
        fn of(&self, address: IpAddr, _: Instant) -> Vec<Arc<str>> {
            self.0.iter().filter(|(known, _)| *known == address).map(|(_, name)| Arc::from(*name)).collect()
        }

        fn set_namespaces(&self, _: &[NetnsScan], _: &NetnsProcesses) {}
    }

    #[test]
    fn a_server_with_the_name_of_a_known_service_is_not_aggregated() {
        let now = Instant::now();
        let [service, other, unnamed] = [1, 2, 3].map(|last| IpAddr::from([203, 0, 113, last]));
        let names = Answers(vec![(service, "api.github.com"), (other, "example.org")]);
        let test = internet_test(Arc::default(), Arc::new(names));
        let is_internet = |direction, remote| {
            let owner = FlowOwner::Netns(Netns(1));
            test(&FlowKey { owner, direction, protocol: Protocol::Tcp, remote, port: 443 }, now)
        };
        assert_eq!(
            [service, other, unnamed].map(|server| is_internet(Direction::Outgoing, server)),
            [false, true, true]
        );
        assert!(is_internet(Direction::Incoming, service));
    }
}
