//! The scripted incidents of the first shop in a demo. They repeat every half hour, so a new demo shows the second half as its history.

use std::ops::Range;

use super::container::{DemoContainer, address};
use super::{Demo, DemoHost, Setup};
use crate::model::fact::{
    Change, ChangeAction, Degradation, Dependency, Fact, FailingEdge, Failure, LogNote, MessageKind, ResourceLimits,
    SettingDifference, Symptom, SymptomEndpoint, SymptomKind, Traffic, Visibility, WorkloadReport, Worse,
};
use crate::model::id::Timestamp;
use crate::model::kind::Kind;

const STORY_MS: u64 = 1_800_000;

/// The scenes, each with the second in which it begins.
const SCENES: [(u64, Scene); 5] = [
    (45, Scene::LowLimit),
    (60, Scene::DeadSearch),
    (720, Scene::Healthy),
    (1020, Scene::SlowApi),
    (1170, Scene::Healthy),
];

/// The seconds in which the last host is silent.
const SILENCE: Range<u64> = 420..690;

/// The image with which the api is slow.
pub(super) const SLOW_IMAGE: &str = "example.org/shop/api:5.3";

/// The usual and the low memory limit of the search server, in bytes.
pub(super) const SEARCH_LIMITS: [u64; 2] = [4 << 30, 2 << 30];

/// The way of a request to the api: each client with its server. Customers have no name.
pub(super) const PATH: [(&str, &str); 3] = [("", "proxy"), ("shop/proxy", "web"), ("shop/web", "api")];

/// The share of the requests on that way that fail without the search server.
pub(super) const ERROR_PERCENT: u8 = 35;

/// How many times longer they take with the slow image.
pub(super) const SLOWDOWN: u64 = 60;

/// The state of the shop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scene {
    Healthy,
    /// Somebody has lowered the memory limit of the search server.
    LowLimit,
    /// The kernel has killed the search server.
    DeadSearch,
    /// The api has a new image, until somebody rolls it back.
    SlowApi,
}

impl Setup {
    /// The scene at a time, and its beginning.
    pub(super) fn scene_at(self, now: Timestamp) -> (Scene, Timestamp) {
        let age_ms = |second: u64| (self.story_ms(now) + STORY_MS - second * 1000) % STORY_MS;
        let (second, scene) = SCENES.into_iter().min_by_key(|(second, _)| age_ms(*second)).expect("there are scenes");
        (scene, Timestamp(now.0.saturating_sub(age_ms(second))))
    }

    pub(super) fn has_silence_at(self, now: Timestamp) -> bool {
        SILENCE.contains(&(self.story_ms(now) / 1000))
    }

    fn story_ms(self, now: Timestamp) -> u64 {
        (now.0 + STORY_MS - self.started.0 % STORY_MS) % STORY_MS
    }
}

pub(super) fn memory_limit(bytes: u64) -> ResourceLimits {
    ResourceLimits { memory_bytes: Some(bytes), ..ResourceLimits::default() }
}

impl Demo {
    /// The reports and symptoms that the detector of a host would publish now.
    pub(super) fn evaluate(&self, host: &DemoHost) -> Vec<Fact> {
        let of_container = |container: &DemoContainer| {
            let subject = endpoint(host, container);
            let report = self.report(container, subject.clone());
            let symptoms = (2 * container.number..).zip(self.symptoms(container)).map(|(serial, kind)| {
                Fact::Symptom(Symptom {
                    is_in_use: true,
                    ..Symptom::new(serial, subject.clone(), kind, container.scene_since)
                })
            });
            Vec::from_iter(symptoms.chain([Fact::Workload(report)]))
        };
        host.containers.iter().filter(|container| container.is_in_story()).flat_map(of_container).collect()
    }

    /// At most two.
    fn symptoms(&self, container: &DemoContainer) -> impl Iterator<Item = SymptomKind> {
        let worse = match container.scene {
            Scene::DeadSearch => Some(Worse::Errors(ERROR_PERCENT, 0)),
            Scene::SlowApi => Some(Worse::Latency(36_000 * SLOWDOWN, 36_000)),
            Scene::Healthy | Scene::LowLimit => None,
        };
        let step = PATH.iter().find(|(_, server)| *server == container.service.name);
        let degraded = step.zip(worse).map(|((client, _), worse)| {
            SymptomKind::Degraded(Box::new(Degradation {
                client: (*client).to_owned(),
                server: None,
                port: container.service.port.unwrap_or_default(),
                is_severe: true,
                makes_wait: container.scene == Scene::SlowApi,
                is_from_start: container.image() == SLOW_IMAGE,
                has_good_replica: false,
                worse,
                error: None,
                waiting: None,
                is_sql: false,
                deadline_micros: None,
            }))
        });
        let dead = self.servers_of(container).find(|(_, server)| server.exit().is_some());
        let failing = dead.map(|(host, server)| {
            SymptomKind::Failing(Box::new(FailingEdge {
                failure: Failure::Unreachable,
                destination: format!("{}:{}", address(server.number), server.service.port.unwrap_or_default()),
                server: endpoint(host, server),
                server_host: String::new(),
                is_host_lost: false,
                has_worked: true,
                lost: Vec::new(),
            }))
        });
        container.exit().map(SymptomKind::Crashed).or(failing).into_iter().chain(degraded)
    }

    fn report(&self, container: &DemoContainer, subject: SymptomEndpoint) -> WorkloadReport {
        let since = container.scene_since;
        let mut report = WorkloadReport::new(subject);
        report.ports_serving_outside.extend(container.service.port.filter(|_| container.service.visitors > 0));
        report.servers.extend(self.servers_of(container).map(|(host, server)| Dependency {
            server: endpoint(host, server),
            port: server.service.port.unwrap_or_default(),
            address: None,
            visibility: Visibility::Errors,
            // Only the clients in `PATH` have symptoms. With steady traffic, the others would prove that a slow server works.
            traffic: if server.scene == Scene::SlowApi { Traffic::Irregular } else { Traffic::Steady },
        }));
        if container.image() == SLOW_IMAGE {
            let image = SettingDifference::Image(container.service.image.into(), SLOW_IMAGE.into());
            report.changes.push(Change::new(since, ChangeAction::Replaced, vec![image]));
        }
        if container.exit().is_some() {
            let (_, at) = self.setup.scene_at(Timestamp(since.0.saturating_sub(1)));
            let limits = SettingDifference::Limits(Box::new(SEARCH_LIMITS.map(memory_limit)));
            report.changes.push(Change::new(at, ChangeAction::Updated, vec![limits]));
            report.logs.push(LogNote {
                container: container.id(),
                number: since.0,
                since,
                kind: MessageKind::LastWords,
                class: Kind::OutOfMemory,
                count: 1,
                usual_per_hour: 0,
                is_repeated: false,
                goes_on: false,
            });
        }
        report
    }

    fn servers_of(&self, client: &DemoContainer) -> impl Iterator<Item = (&DemoHost, &DemoContainer)> {
        let all = self.hosts.iter().flat_map(|host| host.containers.iter().map(move |container| (host, container)));
        all.take_while(|(_, server)| server.is_in_story())
            .filter(|(_, server)| client.service.uses.contains(&server.service.name))
    }
}

pub(super) fn endpoint(host: &DemoHost, container: &DemoContainer) -> SymptomEndpoint {
    let name = format!("{}/{}", container.project(), container.service.name);
    SymptomEndpoint { name, host: Some(host.peer.clone()), container: Some(container.id()) }
}
