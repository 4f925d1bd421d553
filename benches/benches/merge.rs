//! Merging: the time that a peer needs to apply the facts of other peers.

use std::sync::LazyLock;
use std::time::Duration;

use benches::origins::{self, HostOrigin, KEYS, PlainKeyOrigin};
use benches::{HOSTS, whole_state};
use bytes::Bytes;
use criterion::{BatchSize, Criterion, Throughput, criterion_group, criterion_main};
use gossip::wire::signing::{ClusterId, Ed25519, SignedStateHash};
use gossip::wire::{decode_payload, encode_payload};
use gossip::{ApplyOutcome, Digest, Interval, OriginId, Replica, Version};
use topology::HostId;
use topology::cluster::ClusterWriter;
use topology::demo::synthetic::FACTS_PER_HOST;
use topology::model::graph::FactChange;

/// Number of facts in a full report. Six of them are processes that the next report no longer has.
const FACTS_PER_REPORT: u64 = FACTS_PER_HOST as u64 + 6;

/// Number of full reports that each host sends in the benchmark `merge/cold`. Weave Scope's benchmark has the same
/// number.
const REPORTS_PER_HOST: u32 = 5;

fn config() -> Criterion {
    Criterion::default().warm_up_time(Duration::from_secs(1)).measurement_time(Duration::from_secs(2)).sample_size(30)
}

/// Intervals of 1, 10 and 1000 changed keys. An origin has 3000 keys. If 100 origins change in turn, the data of the
/// next origin is no longer in the processor's caches.
fn keys(c: &mut Criterion) {
    let mut group = c.benchmark_group("merge/keys");
    for origins in [1, 100] {
        let mut replica = Replica::new(origins::reader(), origins::limits());
        let mut plain: Vec<_> = (0..origins).map(PlainKeyOrigin::new).collect();
        for origin in &mut plain {
            replica.try_apply(&origin.write(KEYS)).expect("the first interval of an origin");
        }
        let mut turn = (0..plain.len()).cycle();
        for keys in [1, 10, 1000] {
            group.throughput(Throughput::Elements(u64::from(keys)));
            group.bench_function(format!("keys={keys}/origins={origins}"), |b| {
                b.iter_batched_ref(
                    || turn.next().map(|turn| plain[turn].write(keys)).expect("at least one origin"),
                    |interval| {
                        let applied = replica.try_apply(interval).expect("in order");
                        assert!(matches!(applied, ApplyOutcome::Changed(changes) if changes.len() == keys as usize));
                    },
                    BatchSize::NumIterations(if keys < 1000 { 2000 } else { 100 }),
                );
            });
        }
    }
    group.finish();
}

/// One of N hosts changes 5 % of its facts. Measures the time to apply the interval and to publish the new cluster.
fn hosts(c: &mut Criterion) {
    let mut group = c.benchmark_group("merge");
    for hosts in [10, HOSTS, 1000] {
        group.throughput(Throughput::Elements(
            ChangingHost::new(HostOrigin::new(3, hosts)).next().changes().len() as u64
        ));
        group.bench_function(format!("hosts={hosts}"), |b| {
            let (mut replica, mut writer, origin) = origins::cluster(hosts);
            let peer = origin.peer.clone();
            let mut churn = ChangingHost::new(origin);
            replica.try_apply(&churn.first).expect("in order");
            b.iter_batched_ref(
                || churn.next(),
                |interval| {
                    let Ok(ApplyOutcome::Changed(changes)) = replica.try_apply(interval) else { panic!("in order") };
                    writer.apply(&peer, changes.iter().map(origins::decode));
                    writer.cluster()
                },
                BatchSize::SmallInput,
            );
        });
    }
    group.finish();
}

/// A host that changes in every step.
struct ChangingHost {
    origin: HostOrigin,
    step: u32,
    /// The interval of the first step. It is not measured, because it only adds processes. Each later step also removes the
    /// processes of the step before.
    first: Interval,
}

impl ChangingHost {
    fn new(mut origin: HostOrigin) -> ChangingHost {
        let first = origin.churn(0);
        ChangingHost { origin, step: 0, first }
    }

    fn next(&mut self) -> Interval {
        self.step += 1;
        self.origin.churn(self.step)
    }
}

/// A signed change of one host. `apply` measures the merge and the check of the state hash, which covers all facts of the
/// host. `sign` and `verify` measure only the ed25519 signature.
fn signed(c: &mut Criterion) {
    let mut group = c.benchmark_group("merge/signed");
    let mut replica = Replica::new(origins::reader(), origins::limits());
    let origin = HostOrigin::new(3, HOSTS);
    replica.try_apply(&origin.facts.snapshot()).expect("the first interval of an origin");
    let mut churn = ChangingHost::new(origin);
    replica.try_apply(&churn.first).expect("in order");
    let mut churn = || (churn.next(), churn.origin.facts.state_hash());
    let (interval, state) = churn();
    replica.apply_signed(&interval, &state).expect("in order");
    group.throughput(Throughput::Elements(interval.changes().len() as u64));
    group.bench_function("apply", |b| {
        b.iter_batched_ref(
            &mut churn,
            |(interval, state)| {
                assert!(matches!(replica.apply_signed(interval, state), Ok(ApplyOutcome::Changed(_))));
            },
            BatchSize::SmallInput,
        );
    });
    let keypair = libp2p_identity::Keypair::generate_ed25519();
    let signatures = Ed25519::try_from(&keypair).expect("an ed25519 key");
    let peer = gossip::PeerId::try_from(keypair.public()).expect("an ed25519 key");
    let id = OriginId { peer, ..interval.origin() };
    let head = SignedStateHash::sign(&signatures, ClusterId::OPEN, id, interval.span().until, state);
    group.throughput(Throughput::Elements(1));
    group.bench_function("verify", |b| {
        b.iter(|| assert!(head.verify(&signatures, ClusterId::OPEN, id)));
    });
    group.bench_function("sign", |b| {
        b.iter(|| SignedStateHash::sign(&signatures, ClusterId::OPEN, id, interval.span().until, state));
    });
    group.finish();
}

/// A report of a peer: the interval, the payload as it is sent, and the changes since the peer's previous report. `news` is
/// empty in the reports of [`as_sent`].
struct Report {
    peer: HostId,
    interval: Interval,
    payload: Bytes,
    news: Vec<FactChange>,
}

/// Five full reports from each host, ordered by round. 5 % of the facts differ from round to round.
fn reports() -> Vec<Report> {
    let mut replica = Replica::new(origins::reader(), origins::limits());
    let mut origins: Vec<_> = (0..HOSTS).map(|number| HostOrigin::new(number, HOSTS)).collect();
    let mut reports = Vec::new();
    for round in 0..REPORTS_PER_HOST {
        for origin in &mut origins {
            origin.churn(round);
            let interval = origin.facts.snapshot();
            assert_eq!(interval.changes().len() as u64, FACTS_PER_REPORT);
            let news = origins::apply(&mut replica, &interval).iter().map(origins::decode).collect();
            let payload = encode_payload(interval.changes());
            reports.push(Report { peer: origin.peer.clone(), interval, payload, news });
        }
    }
    reports
}

/// The facts of [`reports`], as the peers of `scope` send them: first a snapshot of each host, then only the changes.
fn as_sent() -> Vec<Report> {
    let mut origins: Vec<_> = (0..HOSTS).map(|number| HostOrigin::new(number, HOSTS)).collect();
    let mut reports = Vec::new();
    for round in 0..REPORTS_PER_HOST {
        for origin in &mut origins {
            let change = origin.churn(round);
            let interval = if round == 0 { origin.facts.snapshot() } else { change };
            let payload = encode_payload(interval.changes());
            reports.push(Report { peer: origin.peer.clone(), interval, payload, news: Vec::new() });
        }
    }
    reports
}

/// Decodes the payload of a report into an interval.
fn unpack(report: &Report) -> Interval {
    let changes = decode_payload(&report.payload).expect("a payload");
    let (origin, span) = (report.interval.origin(), report.interval.span());
    Interval::new(origin, span, changes).expect("versions rise")
}

/// Merges the reports of all hosts into an empty replica and an empty cluster.
///
/// - `merge` applies changes that are already decoded.
/// - `decode` decodes all facts of all reports.
/// - `decode+merge` does both, but decodes only the facts that have changed since the host's previous report.
/// - `as-sent` does the same with the reports of [`as_sent`]: after the first report, the hosts send only changes.
fn cold(c: &mut Criterion) {
    let reports = LazyLock::new(reports);
    let mut group = c.benchmark_group("merge/cold");
    group.sample_size(20).measurement_time(Duration::from_secs(4));
    group.throughput(Throughput::Elements(u64::from(HOSTS * REPORTS_PER_HOST) * FACTS_PER_REPORT));
    group.bench_function("merge", |b| {
        b.iter_batched(
            || reports.iter().map(|report| report.news.clone()).collect::<Vec<_>>(),
            |news| {
                let mut replica = Replica::new(origins::reader(), origins::limits());
                let mut writer = ClusterWriter::default();
                for (report, news) in reports.iter().zip(news) {
                    origins::apply(&mut replica, &report.interval);
                    writer.apply(&report.peer, news);
                }
                (replica, writer.cluster(), writer)
            },
            BatchSize::PerIteration,
        );
    });
    group.bench_function("decode", |b| {
        let decode = |report| unpack(report).changes().iter().map(origins::decode).collect::<Vec<_>>();
        b.iter_with_large_drop(|| reports.iter().map(decode).collect::<Vec<_>>());
    });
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
    group.bench_function("as-sent", |b| {
        let as_sent = as_sent();
        b.iter_with_large_drop(|| {
            let mut replica = Replica::new(origins::reader(), origins::limits());
            let mut writer = ClusterWriter::default();
            for report in &as_sent {
                let news = origins::apply(&mut replica, &unpack(report));
                writer.apply(&report.peer, news.iter().map(origins::decode));
            }
            (replica, writer.cluster(), writer)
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
    let ours = replica.digest();
    group.bench_function("hash/origins=1000", |b| b.iter(|| ours.hash()));
    group.finish();
}

/// One host changes 5 % of its facts, and the replicas exchange their whole state instead of an interval.
fn whole_state(c: &mut Criterion) {
    let mut group = c.benchmark_group("merge/whole-state");
    group.sample_size(10);
    for hosts in [10, HOSTS] {
        let mut origins: Vec<_> = (0..hosts).map(|number| HostOrigin::new(number, hosts)).collect();
        let snapshots: Vec<_> = origins.iter().map(|origin| origin.facts.snapshot()).collect();
        let host = origins[3].host;
        let change = origins[3].facts.publish(host.churn(0));
        group.throughput(Throughput::Elements(change.changes().len() as u64));

        let mut ours = whole_state::OrderedMapState::default();
        snapshots.iter().for_each(|snapshot| ours.write(snapshot));
        let mut theirs = ours.clone();
        theirs.write(&change);
        group.bench_function(format!("BTreeMap/hosts={hosts}"), |b| {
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
        group.bench_function(format!("crdts::Map/hosts={hosts}"), |b| {
            b.iter_batched_ref(
                || (ours.clone(), Some(theirs.clone())),
                |(ours, theirs)| ours.merge(theirs.take().expect("once")),
                BatchSize::LargeInput,
            );
        });
    }
    group.finish();
}

criterion_group! {
    name = benches;
    config = config();
    targets = keys, hosts, signed, cold, snapshot, digest, whole_state
}
criterion_main!(benches);
