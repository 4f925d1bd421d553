//! The values that a release records. Each variant and each field that can be left out needs one.

use std::collections::HashMap;
use std::mem::discriminant;

use diagnosis::{
    Basis, Difference, DifferenceKind, KindClass, PathStep, Problem, ProblemEdge, QuotedLog, Severity, Silence,
};
use topology::demo::synthetic::SyntheticHost;
use topology::model::fact::{
    Anomaly, Candidacy, Certificate, Change, ChangeAction, ChangeDetail, CheckFailure, CompleteSet, ContainerExit,
    ContainerHealth, Degradation, Dependency, Edit, ExitCause, Expected, Fact, FailingEdge, Failure, IngressRoute,
    InterfaceAddress, LabelSilence, LastMessage, Limit, LogNote, Member, MessageKind, Monitoring, Mount, Namespace,
    Notifier, Object, ObjectKind, PageOffer, PodStatus, ProbeStatus, Protocol, RemoteName, Resource, ServicePort,
    ServiceSpec, SettingDifference, SettingList, SharedChecks, Shift, ShiftKind, Site, SiteSource, SiteState,
    SourceState, SourceStatus, Stall, Symptom, SymptomEndpoint, SymptomKind, Traffic, Trouble, TroubleKind,
    UnixListener, Visibility, WatchOffer, WorkloadReport, Worse,
};
use topology::model::kind::Kind;
use topology::model::metrics::{ErrorCode, MetricSummary, RequestProtocol};
use topology::model::services::{RulePattern, ServiceRule};
use topology::{ClusterId, ContainerId, HostId, Netns, Timestamp};

/// Number of facts of each kind that are taken from a synthetic host.
const FACTS_OF_A_KIND: usize = 3;

/// Some facts of each kind, with all of their fields.
pub(super) fn sample() -> Vec<Fact> {
    let host = SyntheticHost::new(0, 2);
    let others = [
        Fact::Member(Member {
            cluster: cluster(),
            node: "alpha".to_owned(),
            offer: WatchOffer::Watches,
            stale_since: None,
        }),
        Fact::CompleteSet(CompleteSet { cluster: cluster(), stale_since: None }),
        Fact::Namespace(Namespace {
            netns: Netns(4_026_532_000),
            networks: vec![InterfaceAddress::new("eth0", [172, 17, 0, 2].into(), 16)],
        }),
        Fact::RemoteName(RemoteName {
            address: [203, 0, 113, 9].into(),
            names: vec!["api.example.org".to_owned()],
            receivers: Vec::new(),
            reverse: Some("host9.example.org".to_owned()),
        }),
        Fact::UnixListener(UnixListener {
            address: UnixListener::address_of(7),
            path: "/run/db.sock".to_owned(),
            owner: topology::ProcessId { pid: 7, start: 70 },
        }),
        Fact::Expected(Expected { is_restarting: true }),
        Fact::Silence(LabelSilence { subject: "shop/db".to_owned(), from: Timestamp(1) }),
        Fact::Site(site()),
        Fact::Monitoring(Monitoring {
            shared_checks: SharedChecks::All,
            alerts: vec!["disk > 85% for 10m".to_owned()],
            shared_alerts: [7].into(),
        }),
        Fact::Notifier(Notifier {
            id: 7,
            kind: "ntfy".to_owned(),
            is_failing: true,
            last_message: Some(LastMessage { at: Timestamp(1), error: Some("status 500".to_owned()) }),
            url_proof: 9,
            candidacy: Some(Candidacy { is_leader: true, is_failing: true, digest: 3 }),
            page: Some(PageOffer {
                url: "https://scope.example.org/".to_owned(),
                is_public: true,
                since: Timestamp(1),
            }),
        }),
        Fact::Workload(workload_report()),
        Fact::Services(vec![ServiceRule {
            pattern: RulePattern::Suffix("example.org".to_owned()),
            name: Some("Example".to_owned()),
            icon: Some("storage".to_owned()),
            group: Some("Examples".to_owned()),
        }]),
        Fact::Summary(MetricSummary { at: Timestamp(1_800_000_000_000), cpu: 1234, memory_kib: 2_000_000, load1: 56 }),
        Fact::Status(ProbeStatus {
            stopped: ["docker".to_owned()].into(),
            is_starting: true,
            sources: [(
                "docker".to_owned(),
                SourceStatus { state: SourceState::Degraded, mode: "events".into(), reason: "it is slow".to_owned() },
            )]
            .into(),
        }),
    ];
    let mut facts: Vec<Fact> = host.facts().into_iter().chain(others).collect();
    for fact in &mut facts {
        if let Fact::Container(container) = fact {
            container.is_application = true;
            container.health = Some(ContainerHealth::Healthy);
            container.check_failed_at = Some(Timestamp(1));
            container.mounts = vec![Mount {
                target: "/data".to_owned(),
                kind: "volume".to_owned(),
                source: "shop".to_owned(),
                read_only: true,
            }];
        }
    }
    // The synthetic host has several flows with the same key.
    facts.sort_by_cached_key(|fact| fact.key().to_string());
    facts.dedup_by_key(|fact| fact.key());
    let mut counts = HashMap::new();
    facts.retain(|fact| {
        let count = counts.entry(discriminant(fact)).or_insert(0);
        *count += 1;
        *count <= FACTS_OF_A_KIND
    });
    facts.into_iter().chain(objects()).chain(symptoms()).collect()
}

fn cluster() -> ClusterId {
    ClusterId::new("one").expect("an ID")
}

fn endpoint(name: &str) -> SymptomEndpoint {
    SymptomEndpoint {
        name: name.to_owned(),
        host: HostId::new("recorded").ok(),
        container: ContainerId::new("abc").ok(),
    }
}

fn objects() -> impl Iterator<Item = Fact> {
    use TroubleKind::{Evicted, MissingImage, NodeNotReady, NotReady, NotStarting, StuckRollout, Unschedulable};
    let [uid, workload, status] = ["1234", "web", "Pending"].map(str::to_owned);
    let pod = ObjectKind::Pod(Box::new(PodStatus { uid, workload, status, is_ready: true, has_ended: true }));
    let service = ServiceSpec {
        kind: "LoadBalancer".to_owned(),
        selector: String::new(),
        former_workload: None,
        addresses: vec![[10, 96, 0, 7].into()],
        load_balancer: vec!["192.0.2.7".to_owned()],
        external: vec!["lb.example.org".to_owned()],
        ports: vec![ServicePort {
            name: "http".to_owned(),
            protocol: Protocol::Tcp,
            port: 80,
            target: Some(8080),
            node_port: Some(30080),
        }],
        ready: Some(2),
        backends: vec!["web".to_owned()],
    };
    let route = IngressRoute {
        url: "shop.example.org/api".to_owned(),
        service: "web".to_owned(),
        port: "http".to_owned(),
        check: Some("/health".to_owned()),
        is_limited: true,
        address: Some("192.0.2.7".to_owned()),
        created_at: Some(Timestamp(1)),
    };
    let kinds = [
        (pod.clone(), MissingImage),
        (pod.clone(), Evicted),
        (pod, Unschedulable),
        (ObjectKind::Workload { controller: "Deployment".to_owned(), desired: Some(3), ready: 2 }, StuckRollout),
        (ObjectKind::Service(Box::new(service)), NotReady),
        (ObjectKind::Ingress(vec![route]), NotStarting),
        (ObjectKind::Node, NodeNotReady),
    ];
    kinds.into_iter().enumerate().map(|(number, (kind, trouble))| {
        let trouble = Some(Box::new(Trouble { kind: trouble, detail: "why".to_owned(), since: Timestamp(1) }));
        let object = Object { trouble, ..Object::new(&cluster(), "shop", &format!("web-{number}"), kind) };
        if object.pod().is_some() { Fact::Pod(object) } else { Fact::Object(object) }
    })
}

fn symptoms() -> impl Iterator<Item = Fact> {
    use Failure::{LookupError, LookupTimedOut, NoSuchName, Refused, TimedOut, Unreachable};
    use Limit::{AcceptQueue, Conntrack, Cpu, Inodes, Memory, OpenFiles, Pids, Space};
    use SymptomKind::{
        CrashLoop, Crashed, Frozen, LargePacketsLost, OomKill, OomKills, Paused, RuntimeDown, Unhealthy, WrongClock,
    };
    let failing = [Refused, TimedOut, Unreachable, NoSuchName, LookupError, LookupTimedOut].map(|failure| {
        SymptomKind::Failing(Box::new(FailingEdge {
            failure,
            destination: "10.0.0.7:5432".to_owned(),
            server: endpoint("shop/db"),
            server_host: "db1".to_owned(),
            is_host_lost: true,
            has_worked: true,
            lost: vec!["shop/cache".to_owned()],
        }))
    });
    let degraded = [Worse::Errors(50, 1), Worse::Latency(900, 10), Worse::Rejections(90, 1)].map(|worse| {
        SymptomKind::Degraded(Box::new(Degradation {
            error: Some(ErrorCode { protocol: RequestProtocol::Http, number: 503 }),
            waiting: Some(3),
            is_sql: false,
            deadline_micros: Some(2_000_000),
            client: "shop/api".to_owned(),
            server: Some(endpoint("shop/db")),
            port: 5432,
            is_severe: true,
            makes_wait: true,
            is_from_start: true,
            has_good_replica: true,
            worse,
        }))
    });
    let exhausted = [Cpu, Memory, Pids, OpenFiles, AcceptQueue, Space, Inodes, Conntrack]
        .map(|limit| SymptomKind::Exhausted { limit, object: "/data".to_owned(), max: 64 });
    let exit = |cause| ContainerExit { at: Timestamp(1), code: 137, cause };
    let stalled = |stall| SymptomKind::Stalled { other: endpoint("shop/db"), is_client: true, stall };
    let traffic = |anomaly| SymptomKind::TrafficAnomaly {
        server: endpoint("shop/db"),
        port: 5432,
        anomaly,
        is_error_of_server: true,
    };
    let others = [
        Crashed(exit(ExitCause::OutOfMemory)),
        CrashLoop(exit(ExitCause::Requested)),
        Crashed(exit(ExitCause::Killed)),
        Crashed(exit(ExitCause::FailedStart)),
        Crashed(exit(ExitCause::StartLimit)),
        stalled(Stall::Unacknowledged),
        stalled(Stall::Unread),
        SymptomKind::Filling { object: "/data".to_owned(), max: 64 },
        SymptomKind::PortClosed(80),
        SymptomKind::PacketLoss { to: endpoint("db1"), percent: 20 },
        SymptomKind::Starved(endpoint("batch/job")),
        SymptomKind::CertificateOverdue { certificate: certificate(), has_expired: true },
        OomKill,
        OomKills,
        RuntimeDown,
        Unhealthy,
        Paused,
        Frozen,
        WrongClock,
        LargePacketsLost,
        traffic(Anomaly::Ended),
        traffic(Anomaly::Moved(22)),
        traffic(Anomaly::Short),
        SymptomKind::Alert {
            rule: "cpu > 50% for 1m".to_owned(),
            metric: "CPU usage on".to_owned(),
            values: "is 70%".to_owned(),
        },
        SymptomKind::WorkCeased,
        SymptomKind::LockWait { has_idle_transaction: true },
    ];
    (1..).zip(failing.into_iter().chain(degraded).chain(exhausted).chain(others)).map(|(serial, kind)| {
        let subject = endpoint("shop/api");
        let servers = vec![endpoint("shop/db")];
        Fact::Symptom(Symptom {
            serial,
            subject,
            kind,
            since: Timestamp(1),
            is_in_use: true,
            is_outage: true,
            is_early: false,
            quiet_since: Some(Timestamp(2)),
            servers,
        })
    })
}

fn certificate() -> Certificate {
    Certificate {
        not_before: Timestamp(1),
        not_after: Timestamp(2),
        name: "shop.example.org".to_owned(),
        port: 443,
        other_names: vec!["example.org".to_owned()],
    }
}

fn site() -> Site {
    Site {
        workload: Some(endpoint("shop/api")),
        proxy: Some(endpoint("shop/proxy")),
        address: Some(([10, 0, 0, 1], 443).into()),
        state: SiteState::Down,
        failure: Some(CheckFailure::Status(502)),
        certificate: Some(certificate()),
        ..Site::new("https://shop.example.org".to_owned(), SiteSource::Label, Timestamp(1))
    }
}

fn log_note() -> LogNote {
    LogNote {
        container: ContainerId::new("abc").expect("an ID"),
        since: Timestamp(1),
        class: Kind::LoginRefused,
        count: 3,
        number: 1,
        kind: MessageKind::LastWords,
        usual_per_hour: 2,
        is_repeated: true,
        goes_on: true,
    }
}

fn shifts() -> Vec<Shift> {
    let code = ErrorCode { protocol: RequestProtocol::Http, number: 404 };
    let kinds = [
        ShiftKind::Started("shop/job:1".to_owned()),
        ShiftKind::Ended(Some(ContainerExit { at: Timestamp(1), code: 1, cause: ExitCause::Unknown })),
        ShiftKind::NewServer { server: "shop/db".to_owned(), port: 5432 },
        ShiftKind::NewStatus { server: Some("example.org".to_owned()), code },
        ShiftKind::Usage { resource: Resource::Memory, usual: 1, now: 2 },
    ];
    kinds.map(|kind| Shift { at: Timestamp(1), kind }).into()
}

fn workload_report() -> WorkloadReport {
    let dependency = |(visibility, traffic)| Dependency {
        server: endpoint("shop/db"),
        port: 5432,
        address: Some([10, 0, 0, 7].into()),
        visibility,
        traffic,
    };
    let states = [
        (Visibility::Errors, Traffic::Steady),
        (Visibility::Responses, Traffic::Ended(Timestamp(1))),
        (Visibility::Connections, Traffic::Irregular),
    ];
    let image_id = |digits| topology::ImageId::new(digits).expect("an ID");
    let differences = vec![
        SettingDifference::Image("api:1".to_owned(), "api:2".to_owned()),
        SettingDifference::ImageId("api:1".to_owned(), image_id("11"), image_id("22")),
        SettingDifference::Command,
        SettingDifference::Limits(Box::default()),
        SettingDifference::Entries {
            list: SettingList::Variables,
            edit: Edit::Changed,
            names: vec!["MODE".to_owned()],
            more: 1,
        },
    ];
    WorkloadReport {
        certificates: vec![certificate()],
        logs: vec![log_note()],
        has_unreadable_log: true,
        shifts: shifts(),
        subject: endpoint("shop/api"),
        servers: states.map(dependency).into(),
        ports_serving_outside: vec![443],
        changes: vec![
            Change::new(Timestamp(1), ChangeAction::Replaced, differences),
            Change::of_detail(Timestamp(2), ChangeDetail::NewClient("shop/web".to_owned())),
        ],
        pending: vec![Symptom::new(0, endpoint("shop/api"), SymptomKind::Paused, Timestamp(1))],
    }
}

pub(super) fn problem() -> Problem {
    let subject = "shop/db".to_owned();
    let from = Timestamp(1);
    let until = Some(Timestamp(2));
    let client = endpoint("shop/api");
    let server = endpoint(&subject);
    let LogNote { container, .. } = log_note();
    let host = HostId::new("recorded").expect("an ID");
    Problem {
        sites: vec![site().url],
        id: "0123456789abcdef".to_owned(),
        severity: Severity::Critical,
        reference: "0123456789abcdef-0".to_owned(),
        kind: Kind::Paused,
        class: KindClass::Other,
        basis: Basis::Fault,
        suspects: vec![subject.clone(), client.name.clone()],
        path: vec![subject.clone(), client.name.clone()],
        steps: vec![PathStep { endpoint: server.clone(), impact: "is paused".to_owned() }],
        notified: Some(from),
        explains: vec![client.name.clone()],
        subject: subject.clone(),
        summary: "shop/db is paused".to_owned(),
        impact: "shop/api cannot reach it".to_owned(),
        differences: vec![Difference {
            subject: subject.clone(),
            kind: DifferenceKind::Log,
            since: from,
            text: "shop/db logged a new error".to_owned(),
            weight: 100,
            log: Some(QuotedLog { host, container, quote: 1 }),
        }],
        affected: vec![client.name.clone()],
        since: from,
        until,
        parties: vec![server.clone()],
        end_note: Some("anna has dismissed it".to_owned()),
        quiet_since: until,
        silence: Some(Silence {
            subject,
            host: server.host.clone(),
            host_name: "db1".to_owned(),
            from,
            until,
            person: "anna".to_owned(),
            ..Silence::default()
        }),
        edges: vec![ProblemEdge {
            client,
            server,
            destination: "10.0.0.7:5432".to_owned(),
            failure: Failure::TimedOut,
        }],
    }
}
