//! The heap memory of a synthetic host in a packed replica. The test counts allocations, so it needs a binary of its own.

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use benches::origins::{HostOrigin, encode, reader};
use benches::randomized_facts::FactRandomizer;
use gossip::mesh::{Config, Input, Mesh, Output, Role, Time};
use gossip::wire::signing::{ClusterId, Ed25519};
use gossip::{Epoch, Interval, OriginId, PeerId, Replica, ReplicaLimits, Version};
use libp2p_identity::Keypair;
use topology::FactKey;
use topology::demo::synthetic::SyntheticHost;
use topology::model::graph::FactChange;

/// Steps of two seconds between two collections of tombstones, as in the mesh.
const STEPS_PER_COLLECTION: usize = 23;

#[test]
fn a_host_at_rest_takes_less_than_30_kb() {
    let mut origin = HostOrigin::new(3, 50);
    let mut intervals = vec![origin.facts.snapshot()];
    // The first change of each step writes one container again.
    intervals.extend((1..200).map(|step| origin.facts.publish(origin.host.churn(step * 25)[..1].to_vec())));
    assert_highest_bytes(&intervals, 30_000);
}

#[test]
fn a_busy_host_takes_less_than_40_kb() {
    let mut origin = HostOrigin::new(3, 50);
    let mut intervals = vec![origin.facts.snapshot()];
    intervals.extend((1..200).map(|step| origin.churn(step)));
    assert_highest_bytes(&intervals, 40_000);
}

#[test]
fn a_host_with_random_ids_takes_less_than_36_kb() {
    let mut origin = HostOrigin::new(3, 50);
    let facts = origin.host.facts();
    let removals = facts.iter().map(|fact| FactChange::Remove(fact.key()));
    let randomized = facts.iter().map(|fact| FactChange::put(FactRandomizer(3).of(fact.clone())));
    origin.facts.publish(removals.chain(randomized).collect());
    assert_highest_bytes(&[origin.facts.snapshot()], 36_000);
}

#[test]
fn the_memory_of_removed_facts_is_freed() {
    let mut origin = HostOrigin::new(3, 50);
    let snapshot = origin.facts.snapshot();
    let keys = origin.host.facts().into_iter().map(|fact| fact.key()).filter(|key| *key != FactKey::Host);
    let removals = origin.facts.publish(keys.map(FactChange::Remove).collect());
    let mut replica = Replica::packed(reader(), ReplicaLimits::default());
    replica.try_apply(&snapshot).expect("the first interval");
    replica.try_apply(&removals).expect("the next interval");
    replica.collect(removals.origin().peer, removals.span().until);
    let bytes = bytes_freed_by(|| assert!(replica.forget(snapshot.origin().peer)));
    assert!(bytes < 1000, "{bytes} bytes");
}

#[test]
fn the_mesh_of_a_service_with_three_hosts_takes_less_than_120_kb() {
    let mut meshes = vec![start(Role::Service)];
    let address = SocketAddr::from(([192, 0, 2, 1], 443));
    for number in 0..3 {
        let mut host = start(Role::Publisher);
        let changes = SyntheticHost::new(number, 3).changes();
        host.publish(Time::ZERO, changes.into_iter().map(encode)).expect("a host keeps within the limits");
        host.handle(Time::ZERO, Input::Up { peer: meshes[0].origin().peer, address, dialed: true });
        meshes[0].handle(Time::ZERO, Input::PublisherUp { peer: host.origin().peer, address });
        meshes.push(host);
    }
    for now in (0..1000).map(|tick| Time::from_millis(100 * tick)) {
        (0..meshes.len()).for_each(|from| run(&mut meshes, from, now));
    }
    let service = meshes.remove(0);
    for host in &meshes {
        assert_eq!(service.entries(host.origin().peer), host.entries(host.origin().peer));
    }
    let bytes = bytes_freed_by(|| drop(service));
    println!("{bytes} bytes");
    assert!(bytes < 120_000, "{bytes} bytes");
}

/// Applies the intervals, and checks the memory after each one.
fn assert_highest_bytes(intervals: &[Interval], bytes_max: isize) {
    let peer = intervals[0].origin().peer;
    let before = ALLOCATED.get();
    let mut replica = Replica::packed(reader(), ReplicaLimits::default());
    let mut highest = 0;
    let mut collect_next = Version::ZERO;
    for (step, interval) in intervals.iter().enumerate() {
        replica.try_apply(interval).expect("the intervals are in order");
        if step % STEPS_PER_COLLECTION == 0 {
            replica.collect(peer, std::mem::replace(&mut collect_next, interval.span().until));
        }
        assert!(replica.entries(peer).len() >= 500, "reading must leave nothing in memory");
        highest = highest.max(ALLOCATED.get() - before);
    }
    // The first origin allocates a node of the replica's map, which has room for further origins.
    replica.forget(peer);
    let bytes = highest - (ALLOCATED.get() - before);
    println!("at most {bytes} bytes");
    assert!(bytes < bytes_max, "{bytes} bytes");
}

fn start(role: Role) -> Mesh {
    let key = Keypair::generate_ed25519();
    let origin = OriginId { peer: PeerId::try_from(key.public()).expect("an Ed25519 key"), epoch: Epoch(1) };
    let config = Config {
        role,
        cluster: ClusterId::OPEN,
        agent: "scope/test".to_owned(),
        addresses: Vec::new(),
        limits: ReplicaLimits::default(),
        forget_after: Duration::from_secs(600),
    };
    Mesh::new(config, origin, Arc::new(Ed25519::try_from(&key).expect("an Ed25519 key")), [1; 32], Time::ZERO)
}

/// Lets the timers of the peer `from` run, and delivers its frames.
fn run(meshes: &mut [Mesh], from: usize, now: Time) {
    meshes[from].handle(now, Input::Tick);
    while let Some(output) = meshes[from].poll_output() {
        let Output::Send { to, frame } = output else { continue };
        meshes[from].handle(now, Input::Sent { to, bytes: frame.len() });
        let received = Input::Received { from: meshes[from].origin().peer, frame };
        meshes.iter_mut().find(|mesh| mesh.origin().peer == to).expect("a neighbour").handle(now, received);
    }
}

fn bytes_freed_by(free: impl FnOnce()) -> isize {
    let before = ALLOCATED.get();
    free();
    before - ALLOCATED.get()
}

thread_local! {
    /// The bytes that this thread has allocated, minus those that it has freed.
    static ALLOCATED: Cell<isize> = const { Cell::new(0) };
}

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

// SAFETY: the system's allocator does all the work, and the counter allocates nothing.
unsafe impl GlobalAlloc for CountingAllocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATED.set(ALLOCATED.get() + layout.size().cast_signed());
        // SAFETY: the caller keeps the same contract.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        ALLOCATED.set(ALLOCATED.get() - layout.size().cast_signed());
        // SAFETY: the caller keeps the same contract.
        unsafe { System.dealloc(pointer, layout) }
    }
}
