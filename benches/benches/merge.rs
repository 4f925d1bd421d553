//! Merging: the time that a peer needs to apply the facts of other peers.

use std::sync::LazyLock;
use std::time::Duration;

use benches::origins::{self, HostOrigin, PlainKeyOrigin};
use benches::{HOSTS, whole_state};
use bytes::Bytes;
use criterion::{BatchSize, Criterion, Throughput, criterion_group, criterion_main};
use gossip::wire::{decode_payload, encode_payload};
use gossip::{ApplyOutcome, Digest, Interval, Replica, Version};
use topology::HostId;
use topology::cluster::ClusterWriter;
use topology::demo::synthetic::FACTS_PER_HOST;

/// Number of facts in a full report. Six of them are processes that the next report no longer has.
const FACTS_PER_REPORT: u64 = FACTS_PER_HOST as u64 + 6;

/// Number of full reports that each host sends in the benchmark `merge/cold`. Weave Scope's benchmark has the same
/// number.
const REPORTS_PER_HOST: u32 = 5;

fn config() -> Criterion {
    Criterion::default().warm_up_time(Duration::from_secs(1)).measurement_time(Duration::from_secs(2)).sample_size(30)
}

/// A report of a peer: the interval, and the payload as it is sent.
struct Report {
    peer: HostId,
    interval: Interval,
    payload: Bytes,
}

/// Five full reports from each host, ordered by round. 5 % of the facts differ from round to round.
fn reports() -> Vec<Report> {
    let mut origins: Vec<_> = (0..HOSTS).map(|number| HostOrigin::new(number, HOSTS)).collect();
    let mut reports = Vec::new();
    for round in 0..REPORTS_PER_HOST {
        for origin in &mut origins {
            origin.churn(round);
            let interval = origin.facts.snapshot();
            assert_eq!(interval.changes().len() as u64, FACTS_PER_REPORT);
            let payload = encode_payload(interval.changes());
            reports.push(Report { peer: origin.peer.clone(), interval, payload });
        }
    }
    reports
}

/// Decodes the payload of a report into an interval.
fn unpack(report: &Report) -> Interval {
    let changes = decode_payload(&report.payload).expect("a payload");
    let origin = report.interval.origin();
    let span = report.interval.span();
    Interval::new(origin, span, changes).expect("versions rise")
}

/// Merges the reports of all hosts into an empty replica and an empty cluster. Decodes only the facts that have changed since the host's
/// previous report.
fn cold(c: &mut Criterion) {
    let reports = LazyLock::new(reports);
    let mut group = c.benchmark_group("merge/cold");
    group.sample_size(20).measurement_time(Duration::from_secs(4));
    group.throughput(Throughput::Elements(u64::from(HOSTS * REPORTS_PER_HOST) * FACTS_PER_REPORT));
    group.bench_function("decode+merge", |b| {
        b.iter_with_large_drop(|| {
            let mut replica = Replica::new(origins::reader(), origins::limits());
            let mut writer = ClusterWriter::default();
            for report in reports.iter() {
                let news = origins::apply(&mut replica, &unpack(report));
                writer.apply(&report.peer, news.iter().map(origins::decode));
            }
            let cluster = writer.cluster();
            assert_eq!(cluster.hosts().len(), HOSTS as usize);
            (replica, cluster, writer)
        });
    });
    group.finish();
}

/// Applies a snapshot of a host to a replica that has an older state of this host.
fn snapshot(c: &mut Criterion) {
    let mut origin = HostOrigin::new(3, HOSTS);
    let mut replica = Replica::new(origins::reader(), origins::limits());
    replica.try_apply(&origin.facts.snapshot()).expect("the first interval of an origin");
    origin.churn(0);
    let snapshot = origin.facts.snapshot();
    let mut group = c.benchmark_group("merge");
    group.throughput(Throughput::Elements(snapshot.changes().len() as u64));
    group.bench_function("snapshot", |b| {
        b.iter_batched_ref(
            || replica.clone(),
            |replica| assert_eq!(replica.try_apply(&snapshot), Ok(ApplyOutcome::Replaced)),
            BatchSize::LargeInput,
        );
    });
    group.finish();
}

/// Comparison of two digests with a thousand origins, of which ten differ.
fn digest(c: &mut Criterion) {
    const ORIGINS: u32 = 1000;
    let mut replica = Replica::new(origins::reader(), origins::limits());
    let mut theirs = Vec::new();
    for number in 0..ORIGINS {
        let mut origin = PlainKeyOrigin::new(number);
        let interval = origin.write(10);
        replica.try_apply(&interval).expect("the first interval of an origin");
        let ahead = u64::from(number % 100 == 0);
        theirs.push((interval.origin(), Version(interval.span().until.0 + ahead)));
    }
    let theirs = Digest::new(theirs, ORIGINS as usize).expect("each peer once");
    let mut group = c.benchmark_group("merge/digest");
    group.throughput(Throughput::Elements(u64::from(ORIGINS)));
    group.bench_function("difference/origins=1000", |b| {
        b.iter(|| {
            let difference = replica.difference(&theirs);
            assert_eq!(difference.behind.len(), 10);
            difference
        });
    });
    group.finish();
}

/// One host changes 5 % of its facts, and the replicas exchange their whole state instead of an interval.
fn whole_state(c: &mut Criterion) {
    let mut group = c.benchmark_group("merge/whole-state");
    group.sample_size(10);
    let mut origins: Vec<_> = (0..HOSTS).map(|number| HostOrigin::new(number, HOSTS)).collect();
    let snapshots: Vec<_> = origins.iter().map(|origin| origin.facts.snapshot()).collect();
    let host = origins[3].host;
    let change = origins[3].facts.publish(host.churn(0));
    group.throughput(Throughput::Elements(change.changes().len() as u64));

    let mut ours = whole_state::OrderedMapState::default();
    snapshots.iter().for_each(|snapshot| ours.write(snapshot));
    let mut theirs = ours.clone();
    theirs.write(&change);
    group.bench_function(format!("BTreeMap/hosts={HOSTS}"), |b| {
        b.iter_batched_ref(
            || (ours.clone(), Some(theirs.clone())),
            |(ours, theirs)| ours.merge(theirs.take().expect("once")),
            BatchSize::LargeInput,
        );
    });

    let mut ours = whole_state::CrdtMapState::default();
    snapshots.iter().for_each(|snapshot| ours.write(snapshot));
    let mut theirs = ours.clone();
    theirs.write(&change);
    group.bench_function(format!("crdts::Map/hosts={HOSTS}"), |b| {
        b.iter_batched_ref(
            || (ours.clone(), Some(theirs.clone())),
            |(ours, theirs)| ours.merge(theirs.take().expect("once")),
            BatchSize::LargeInput,
        );
    });
    group.finish();
}

criterion_group! {
    name = benches;
    config = config();
    targets = cold, snapshot, digest, whole_state
}
criterion_main!(benches);
