//! Two tenants that are equal in everything that a customer can choose: the keys, names and addresses of hosts, the ids of containers,
//! the invited person, a member and the serials of symptoms. Only a marker differs: in their facts, a further member and their webhook.

use std::net::Ipv4Addr;
use std::sync::mpsc::Receiver;

use access::TokenClaims;
use accounts::TenantLimits;
use gossip::PeerId;
use gossip_net::service::{Keypair, UplinkRole};
use serde_json::Value;
use testkit::servers::webhook;
use testkit::synthetic::host::{HostContent, TestHost};
use testkit::synthetic::process::{Service, TestTenant, view_login};
use testkit::synthetic::{random, wait_for};
use topology::demo::synthetic::SyntheticHost;
use topology::model::fact::{
    Container, Fact, ProbeStatus, SourceMode, SourceState, SourceStatus, Symptom, SymptomEndpoint, SymptomKind,
};
use topology::model::graph::FactChange;
use topology::{HostId, Timestamp};

/// The person who is a member of both tenants.
pub(super) const COMMON_MEMBER: &str = "anna";

/// One of the two tenants.
pub(super) struct Twin {
    pub(super) tenant: TestTenant,
    pub(super) hosts: Vec<TestHost>,
    /// The token of [`COMMON_MEMBER`], after a sign-in to this tenant.
    pub(super) member_token: String,
    /// The messages to its webhook.
    pub(super) notifications: Receiver<Value>,
    /// Ten digits, so that it fits into texts and into numbers.
    marker: u32,
}

/// Creates the tenants, and waits until both maps are complete.
pub(super) async fn twins(service: &Service, names: [&str; 2], hosts: u32) -> [Twin; 2] {
    let keys: Vec<_> = (0..hosts).map(|_| Keypair::generate_ed25519()).collect();
    let person = view_login();
    [Twin::start(service, names[0], &keys, &person).await, Twin::start(service, names[1], &keys, &person).await]
}

impl Twin {
    async fn start(service: &Service, name: &str, keys: &[Keypair], person: &TokenClaims) -> Self {
        let limits = TenantLimits { requests_per_second: 100_000, browsers: 200, ..TenantLimits::default() };
        let mut tenant = service.add_tenant(name, limits).await;
        tenant.login = tenant.key.sign(person);
        let marker = 2_000_000_000 + u32::from_le_bytes(random()) % 2_000_000_000;
        let (url, notifications) = webhook::start((Ipv4Addr::LOCALHOST, 0), &format!("hook-{marker}"));
        service.accounts.add_target(name, &url, true).await.expect("a known tenant");
        let mut twin = Self { tenant, hosts: Vec::new(), member_token: String::new(), notifications, marker };
        for person in [COMMON_MEMBER, &twin.own_member()] {
            let member = format!("{person}@example.org").parse().expect("an address");
            service.accounts.add_member(name, &member).await.expect("a known tenant");
        }
        let mut containers = 0;
        for (number, key) in (0..).zip(keys) {
            containers += twin.add_host(key.clone(), SyntheticHost::new(number, keys.len() as u32));
        }
        // The service may still know a removed tenant with this name.
        wait_for("the new tenant", async || service.client().send(twin.tenant.get("/api")).await.json()).await;
        twin.tenant.watch_containers(containers).await;
        // The report about the peers follows the map with a delay.
        let has_names = async || {
            let report = service.client().send(twin.tenant.get("/api/peers")).await.body;
            if report.contains(&twin.marker()) { Ok(()) } else { Err(report) }
        };
        wait_for("the names of the hosts in the report", has_names).await;
        let signed_in = wait_for("the member", async || service.sign_in(name, COMMON_MEMBER).await.json()).await;
        signed_in["token"].as_str().expect("a token").clone_into(&mut twin.member_token);
        twin.hosts[0].publish(vec![FactChange::put(twin.symptom())]).await;
        let has_problem = async || {
            let problems = service.client().send(twin.tenant.get("/api/problems")).await.body;
            if problems.contains(&twin.marker()) { Ok(()) } else { Err(problems) }
        };
        wait_for("the problem", has_problem).await;
        twin
    }

    fn symptom(&self) -> Fact {
        let name = format!("m{}-paused", self.marker);
        let host = HostId::new(&self.first_peer().to_string()).ok();
        Fact::Symptom(Symptom {
            serial: 1,
            subject: SymptomEndpoint { name, host, container: containers().next().map(|container| container.id) },
            kind: SymptomKind::Paused,
            since: Timestamp(jiff::Timestamp::now().as_millisecond().unsigned_abs()),
            is_in_use: true,
            is_outage: false,
            is_early: false,
            quiet_since: None,
            servers: Vec::new(),
        })
    }

    /// The person who is a member of only this tenant.
    pub(super) fn own_member(&self) -> String {
        format!("m{}", self.marker)
    }

    /// Starts a host with marked facts. Returns the number of its containers.
    pub(super) fn add_host(&mut self, key: Keypair, shape: SyntheticHost) -> usize {
        let content = marked_content(shape, self.marker);
        let containers = content.containers();
        self.hosts.push(TestHost::start(self.tenant.uplink(key, UplinkRole::Publisher), content));
        containers
    }

    pub(super) fn marker(&self) -> String {
        self.marker.to_string()
    }

    /// The used memory of each host, in bytes.
    pub(super) fn marker_in_metrics(&self) -> String {
        (u64::from(self.marker) * 1024).to_string()
    }

    /// The peer of the first host. Both tenants have it.
    pub(super) fn first_peer(&self) -> PeerId {
        self.hosts[0].peer
    }

    /// The texts that would reveal this tenant.
    pub(super) fn secrets(&self) -> [String; 5] {
        let token = &self.tenant.token;
        [
            self.marker(),
            self.marker_in_metrics(),
            self.tenant.name.clone(),
            token.tenant.to_string(),
            token.id.to_string(),
        ]
    }
}

/// The containers of the first host, without markers.
pub(super) fn containers() -> impl Iterator<Item = Container> {
    SyntheticHost::new(0, 1).facts().into_iter().filter_map(|fact| match fact {
        Fact::Container(container) => Some(container),
        _ => None,
    })
}

fn marked_content(shape: SyntheticHost, marker: u32) -> HostContent {
    let source = SourceStatus { state: SourceState::Ok, mode: SourceMode::None, reason: String::new() };
    let status = ProbeStatus::of([(format!("source-{marker}"), source)].into());
    let mut facts = shape.facts();
    facts.iter_mut().for_each(|fact| mark(fact, marker));
    facts.push(Fact::Status(status));
    HostContent { shape, facts, agent: format!("scope/{marker}"), memory_kib: marker.into() }
}

fn mark(fact: &mut Fact, marker: u32) {
    let texts = match fact {
        Fact::Host(host) => vec![&mut host.os, &mut host.kernel, &mut host.scope_version],
        Fact::Image(image) => image.tags.iter_mut().chain(image.labels.values_mut()).collect(),
        Fact::Container(Container { name, image, command, hostname, labels, env, .. }) => {
            labels.insert(format!("label-{marker}"), String::new());
            [name, image, command, hostname].into_iter().chain(env.values_mut().flatten()).collect()
        }
        Fact::Process(process) => vec![&mut process.name, &mut process.command_line, &mut process.user],
        _ => Vec::new(),
    };
    texts.into_iter().for_each(|text| *text = format!("m{marker}-{text}"));
}
