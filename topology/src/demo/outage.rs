//! The problem of a demo: the kernel has killed the search server of the first shop, and its clients cannot connect.

use super::container::{DemoContainer, address};
use super::{Demo, DemoHost};
use crate::model::fact::{ContainerExit, ExitCause, Fact, FailingEdge, Failure, Symptom, SymptomEndpoint, SymptomKind};
use crate::model::graph::FactChange;
use crate::model::id::Timestamp;

/// The number of the killed container. Smaller demos have no problem.
pub(super) const KILLED: u32 = 15;

/// Age of the problem when a demo starts.
const AGE_MS: u64 = 40_000;

/// The exit of the killed container, in a demo that starts at `start`.
pub(super) fn exit(start: Timestamp) -> ContainerExit {
    let at = Timestamp(start.0.saturating_sub(AGE_MS));
    ContainerExit { at, code: ContainerExit::KILLED, cause: ExitCause::OutOfMemory }
}

impl Demo {
    /// Adds the symptoms of the killed container and of its clients.
    pub(super) fn add_symptoms(&mut self) {
        let all = || self.hosts.iter().flat_map(|host| host.containers.iter().map(move |container| (host, container)));
        let Some((host, killed)) = all().find(|(_, container)| container.number == KILLED) else { return };
        let exit = exit(self.setup.started);
        let failing = SymptomKind::Failing(Box::new(FailingEdge {
            failure: Failure::Unreachable,
            destination: format!("{}:{}", address(KILLED), killed.service.port.unwrap_or_default()),
            server: endpoint(host, killed),
            server_host: String::new(),
            server_change: String::new(),
            is_host_lost: false,
            has_worked: true,
            lost: Vec::new(),
        }));
        let is_client = |container: &DemoContainer| {
            container.project() == killed.project() && container.service.uses.contains(&killed.service.name)
        };
        let clients =
            all().filter(|(_, container)| is_client(container)).map(|(host, client)| (host, client, failing.clone()));
        for (host, container, kind) in clients.chain([(host, killed, SymptomKind::Crashed(exit))]) {
            let symptom = Symptom::new(container.number, endpoint(host, container), kind, exit.at);
            let symptom = Symptom { is_in_use: true, ..symptom };
            self.writer.apply(&host.peer, [FactChange::put(Fact::Symptom(symptom))]);
        }
    }
}

fn endpoint(host: &DemoHost, container: &DemoContainer) -> SymptomEndpoint {
    let name = format!("{}/{}", container.project(), container.service.name);
    SymptomEndpoint { name, host: Some(host.peer.clone()), container: Some(container.id()) }
}
