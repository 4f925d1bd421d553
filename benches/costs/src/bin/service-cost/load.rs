//! Tenants with connected hosts.

use std::sync::Arc;
use std::time::Duration;

use testkit::synthetic::host::{HostContent, TestHost};
use testkit::synthetic::process::TestTenant;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};
use topology::demo::synthetic::SyntheticHost;

pub(crate) struct ConnectedTenant {
    pub(crate) tenant: TestTenant,
    /// Number of containers on all hosts.
    pub(crate) containers: usize,
    hosts: Vec<(SyntheticHost, Arc<TestHost>)>,
    changes: JoinSet<()>,
}

impl ConnectedTenant {
    /// Starts synthetic hosts, and waits until they are connected.
    pub(crate) async fn start(tenant: TestTenant, hosts: usize) -> Self {
        let mut connected = Self { tenant, containers: 0, hosts: Vec::new(), changes: JoinSet::new() };
        for number in 0..hosts {
            let shape = SyntheticHost::new(number as u32, hosts as u32);
            let content = HostContent::from(shape);
            connected.containers += content.containers();
            let host = connected.tenant.start_host(content);
            host.connected().await;
            connected.hosts.push((shape, Arc::new(host)));
        }
        connected
    }

    /// Lets each host change 5 % of its facts at this interval.
    pub(crate) fn keep_changing(&mut self, every: Duration) {
        for (shape, host) in self.hosts.clone() {
            self.changes.spawn(async move {
                let mut ticks = interval(every);
                ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
                for step in 0..u32::MAX {
                    ticks.tick().await;
                    host.publish(shape.churn(step)).await;
                }
            });
        }
    }
}
