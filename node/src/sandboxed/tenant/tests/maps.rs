//! The map of a tenant, with hosts that publish synthetic facts.

use std::collections::BTreeMap;

use access::{Issuer, TokenKey, TokenVerifier};
use gossip::Identity;
use probe::{ProbeUpdate, SourceId};
use state_dir::StateDir;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use topology::demo::synthetic::SyntheticHost;
use topology::model::fact::{CompleteSet, Fact, Member, Object, ObjectKind, Process, WatchOffer};
use topology::{Cluster, ClusterId, HostId, ProcessId};

use super::*;
use crate::sandboxed::hub::{CopiedKey, Farewell, Hub, HubChannels, RevokedTokenSync};
use crate::sandboxed::joiner::Joiner;
use crate::sandboxed::metrics::PeerMetrics;
use crate::shared::identity::SandboxedIdentity;

const NEW_PROCESS: ProcessId = ProcessId { pid: 99_999, start: 1 };

/// The hub and the network of a peer. The test takes the place of its probes. A dropped peer announces no leave.
struct TestPeer {
    id: HostId,
    hub: HubChannels,
    stop: CancellationToken,
    task: AbortOnDropHandle<()>,
    _directory: TempDir,
}

impl TestPeer {
    async fn start(service: &Service, role: UplinkRole) -> Self {
        let directory = TempDir::new().unwrap();
        let stop = CancellationToken::new();
        let state_dir = StateDir::create(&directory.path().join("state")).unwrap();
        let stored = Identity::open(state_dir.clone()).unwrap();
        let identity = SandboxedIdentity::of(&stored, stored.peer());
        let verifier = TokenVerifier::new(&TokenKey::new(&[1; 32], Issuer::Host("a".into())), None, Vec::new());
        let revoked_tokens = RevokedTokenSync::new(ui::RevokedTokens::default(), Arc::new(verifier.unwrap()));
        let keypair = identity.keypair();
        let joiner =
            Joiner { keypair, has_new_key: false, agent: String::new(), state_dir, revoked_tokens, stop: stop.clone() };
        let membership = service.membership(role, None);
        let joined = joiner.join(membership.clone()).await.unwrap();
        let mesh = identity.mesh(&membership, Vec::new());
        let id = crate::shared::host_id(mesh.origin().peer);
        let roster = SharedRoster::new(topology::Timing::REAL, ui::SharedSettings::default());
        let copied_key = CopiedKey::new(identity.run_statements());
        let (running, hub) = Hub::new(mesh, joined.hub, PeerMetrics::default(), copied_key, roster);
        let task = AbortOnDropHandle::new(tokio::spawn(running.run(stop.clone(), Arc::new(Farewell::Leave.into()))));
        Self { id, hub, stop, task, _directory: directory }
    }

    async fn host(service: &Service, number: u32) -> Self {
        let host = Self::start(service, UplinkRole::Publisher).await;
        host.publish(SourceId::Host, SyntheticHost::new(number, 3).facts()).await;
        host
    }

    async fn publish(&self, source: SourceId, facts: Vec<Fact>) {
        let facts = facts.into_iter().map(|fact| (fact.key(), fact)).collect();
        self.hub.updates.send(ProbeUpdate::Facts(source, facts)).await.unwrap();
    }

    /// Waits until `cluster` has all facts that this host shows itself.
    async fn is_shown_in(&self, cluster: &watch::Receiver<Cluster>) {
        let facts = |cluster: &watch::Receiver<Cluster>| Some(format!("{:?}", cluster.borrow().host(&self.id)?.graph));
        eventually("the facts arrive", async || (facts(cluster)? == facts(&self.hub.map.cluster)?).then_some(())).await;
    }

    async fn announce_leave(self) {
        self.stop.cancel();
        self.task.await.unwrap();
    }
}

/// For each host, whether it is live, its facts and its edges.
fn content(cluster: &watch::Receiver<Cluster>) -> BTreeMap<HostId, (bool, String, usize)> {
    let cluster = cluster.borrow();
    let hosts = cluster.hosts();
    hosts.map(|(id, host)| (id.clone(), (host.life.is_live(), format!("{:?}", host.graph), host.edges.len()))).collect()
}

#[tokio::test]
async fn a_map_is_complete_when_it_opens_and_then_stays_current() {
    let service = Service::start(3).await;
    let viewer = TestPeer::start(&service, UplinkRole::Viewer).await;
    let mut hosts = Vec::new();
    for number in 0..3 {
        hosts.push(TestPeer::host(&service, number).await);
    }
    // The service relays the facts, although it has no map.
    for host in &hosts {
        host.is_shown_in(&viewer.hub.map.cluster).await;
    }
    let (map, _guard) = service.peer.request_map().await.unwrap();
    assert_eq!(content(&map.cluster), content(&viewer.hub.map.cluster));
    let report = map.peers.borrow().clone();
    let names: Vec<_> = report.peers.iter().map(|peer| peer.host.is_empty()).collect();
    assert_eq!(names, [false; 3], "the report lists only the hosts");
    assert_eq!(report.mesh.problems, [""; 0]);

    hosts[0].publish(SourceId::Process, vec![Fact::Process(Process::new(NEW_PROCESS))]).await;
    let has_process = || map.cluster.borrow().host(&hosts[0].id).unwrap().graph.processes.contains_key(&NEW_PROCESS);
    eventually("the change arrives", async || has_process().then_some(())).await;
    assert_eq!(hosts[1].hub.map.cluster.borrow().hosts().len(), 1, "a host knows only itself");
}

#[tokio::test]
async fn the_cluster_is_freed_after_its_guard_is_dropped() {
    let service = Service::start(3).await;
    let host = TestPeer::host(&service, 0).await;
    let (mut map, guard) = service.peer.request_map().await.unwrap();
    host.is_shown_in(&map.cluster).await;
    drop(guard);
    eventually("the hub closes the map", async || map.cluster.has_changed().err()).await;
    let graph = Arc::downgrade(&map.cluster.borrow_and_update().host(&host.id).unwrap().graph);
    drop(map);
    assert!(graph.upgrade().is_none());
}

#[tokio::test]
async fn a_reopened_map_equals_one_that_stayed_open() {
    let service = Service::start(3).await;
    let (map, guard) = service.peer.request_map().await.unwrap();
    let [live, killed, stopped] =
        [TestPeer::host(&service, 0).await, TestPeer::host(&service, 1).await, TestPeer::host(&service, 2).await];
    for host in [&live, &killed, &stopped] {
        host.is_shown_in(&map.cluster).await;
    }
    let want = BTreeMap::from([(live.id.clone(), true), (killed.id.clone(), false)]);
    drop(killed);
    stopped.announce_leave().await;
    let lives =
        || content(&map.cluster).into_iter().map(|(id, (is_live, ..))| (id, is_live)).collect::<BTreeMap<_, _>>();
    let has_two_hosts = || map.cluster.borrow().hosts().len() == 2;
    eventually("the stopped host leaves", async || (has_two_hosts() && lives() == want).then_some(())).await;
    drop(guard);
    let (reopened, _guard) = service.peer.request_map().await.unwrap();
    assert_eq!(content(&reopened.cluster), content(&map.cluster));
}

#[tokio::test]
async fn a_tenant_is_empty_after_a_leave_message_but_remembers_a_silent_host() {
    let service = Service::start(3).await;
    assert!(service.peer.is_empty());
    let (map, _guard) = service.peer.request_map().await.unwrap();
    let stopped = TestPeer::host(&service, 0).await;
    let viewer = TestPeer::start(&service, UplinkRole::Viewer).await;
    stopped.is_shown_in(&viewer.hub.map.cluster).await;
    assert!(!service.peer.is_empty());
    stopped.announce_leave().await;
    drop(viewer);
    eventually("the tenant is empty", async || service.peer.is_empty().then_some(())).await;

    let killed = TestPeer::host(&service, 1).await;
    killed.is_shown_in(&map.cluster).await;
    let id = killed.id.clone();
    drop(killed);
    let is_silent = || !map.cluster.borrow().host(&id).unwrap().life.is_live();
    eventually("the host is silent", async || is_silent().then_some(())).await;
    assert_eq!((service.peer.acceptor().links(), service.peer.is_empty()), (0, false));
}

#[tokio::test]
async fn a_ready_node_without_a_peer_is_a_warning_although_nothing_else_is_wrong() {
    let service = Service::start(3).await;
    let log = Arc::<ui::ProblemLog>::default();
    let mut watch = ProblemWatch::resume(None, Vec::new(), &service.peer, log.clone());
    let cluster = ClusterId::new("1a2b3c4d").unwrap();
    let member = |node: &str| {
        Fact::Member(Member {
            cluster: cluster.clone(),
            node: node.into(),
            offer: WatchOffer::Watches,
            stale_since: None,
        })
    };
    let node = |name| Fact::Object(Object::new(&cluster, "", name, ObjectKind::Node));
    let complete = Fact::CompleteSet(CompleteSet { cluster: cluster.clone(), stale_since: None });
    let mut wait_for = async |wanted: &[&str]| {
        let facts = async || Some(service.peer.request_map().await?.0.cluster.borrow().clone());
        eventually("the tenant has the wanted problems", async || {
            watch.observe(&service.peer.summary(), facts()).await;
            log.tracker().current().iter().map(|problem| &problem.subject).eq(wanted).then_some(())
        })
        .await;
    };

    let first = TestPeer::host(&service, 0).await;
    first.publish(SourceId::Kubernetes, vec![member("one"), node("one"), node("two"), complete]).await;
    wait_for(&["two"]).await;
    let second = TestPeer::host(&service, 1).await;
    second.publish(SourceId::Kubernetes, vec![member("two")]).await;
    wait_for(&[]).await;
    assert!(service.peer.summary().is_quiet());
}

#[tokio::test]
async fn a_full_tenant_is_a_problem_on_its_map_and_on_the_refused_host() {
    let service = Service::start(1).await;
    let (map, _guard) = service.peer.request_map().await.unwrap();
    let accepted = TestPeer::host(&service, 0).await;
    accepted.is_shown_in(&map.cluster).await;
    let refused = TestPeer::host(&service, 1).await;
    for peers in [&map.peers, &refused.hub.map.peers] {
        let problem = eventually("a problem", async || peers.borrow().mesh.problems.first().cloned()).await;
        assert!(problem.contains("host"), "{problem}");
    }
    let report = |host: &TestPeer| host.hub.map.peers.borrow().mesh.service.clone().unwrap();
    eventually("the host reports its link", async || report(&accepted).connected.then_some(())).await;
    assert_eq!(report(&refused), api::peers::ServiceReport { url: service.token.url.to_string(), connected: false });
}

#[tokio::test]
async fn dropping_the_peer_closes_its_connections() {
    let service = Service::start(1).await;
    let host = TestPeer::host(&service, 0).await;
    let is_connected = || host.hub.map.peers.borrow().mesh.service.as_ref().is_some_and(|service| service.connected);
    eventually("the host connects", async || is_connected().then_some(())).await;
    drop(service.peer);
    eventually("the connection ends", async || (!is_connected()).then_some(())).await;
}
