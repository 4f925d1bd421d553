//! Compression of the data that peers send: the ratio, and the speed of compression and decompression. The facts are
//! randomized, see [`benches::randomized_facts`].

use std::time::Duration;

use benches::origins;
use benches::randomized_facts::FactRandomizer;
use criterion::{Criterion, Throughput, criterion_group, criterion_main};
use gossip::{EntryChange, Version, wire};
use topology::demo::synthetic::SyntheticHost;
use topology::model::graph::FactChange;

/// Maximum size of a dictionary, in bytes. If `scope` used a dictionary, the program would contain it, so it must be small.
const DICTIONARY_BYTES: usize = 8 * 1024;

fn config() -> Criterion {
    Criterion::default()
        .warm_up_time(Duration::from_millis(300))
        .measurement_time(Duration::from_millis(700))
        .sample_size(20)
}

/// The payload of these changes before compression. The first byte is left out, because it only names the compression
/// method.
fn plain(changes: impl IntoIterator<Item = FactChange>) -> Vec<u8> {
    let mut versions = (1_000_000..).map(Version);
    let change = |change| {
        let (key, value) = origins::encode(change);
        EntryChange { version: versions.next().expect("the range is infinite"), key, value }
    };
    let changes: Vec<_> = changes.into_iter().map(change).collect();
    let payload = wire::encode_payload(&changes);
    zstd::bulk::decompress(&payload[1..], wire::PAYLOAD_BYTES_MAX).expect("long enough to be compressed")
}

/// Two payloads of a host: the changes when 5 % of its facts change, and all its facts.
fn payloads(number: u32) -> [(&'static str, Vec<u8>); 2] {
    let host = SyntheticHost::new(number, 200);
    let put = |fact| FactChange::put(FactRandomizer(number.into()).of(fact));
    let churn = host.churn(3).into_iter().map(|change| match change {
        FactChange::Put(fact) => put(*fact),
        removal @ FactChange::Remove(_) => removal,
    });
    let all = host.facts().into_iter().map(put);
    [("delta", plain(churn)), ("snapshot", plain(all))]
}

/// A dictionary trained on other hosts. On real hosts, it would compress less, because they have less text in common
/// than synthetic hosts.
fn trained() -> Vec<u8> {
    let samples: Vec<_> =
        (100..164).flat_map(payloads).filter(|(name, _)| *name != "snapshot").map(|(_, payload)| payload).collect();
    zstd::dict::from_samples(&samples, DICTIONARY_BYTES).expect("enough samples")
}

type Transform = Box<dyn FnMut(&[u8]) -> Vec<u8>>;

/// One compression method.
struct Codec {
    name: &'static str,
    compress: Transform,
    decompress: Transform,
}

fn zstd_with(name: &'static str, dictionary: &[u8]) -> Codec {
    let mut compressor = zstd::bulk::Compressor::with_dictionary(1, dictionary).expect("level 1 exists");
    let mut decompressor = zstd::bulk::Decompressor::with_dictionary(dictionary).expect("enough memory");
    Codec {
        name,
        compress: Box::new(move |plain| compressor.compress(plain).expect("enough memory")),
        decompress: Box::new(move |bytes| decompressor.decompress(bytes, wire::PAYLOAD_BYTES_MAX).expect("valid")),
    }
}

fn codecs() -> Vec<Codec> {
    vec![
        Codec {
            name: "lz4",
            compress: Box::new(lz4_flex::compress_prepend_size),
            decompress: Box::new(|bytes| lz4_flex::decompress_size_prepended(bytes).expect("valid")),
        },
        Codec {
            name: "zstd-1-one-shot",
            compress: Box::new(|plain| zstd::bulk::compress(plain, 1).expect("enough memory")),
            decompress: Box::new(|bytes| {
                let size = zstd::bulk::Decompressor::upper_bound(bytes).expect("valid");
                zstd::bulk::decompress(bytes, size).expect("valid")
            }),
        },
        zstd_with("zstd-1", &[]),
        zstd_with("zstd-1-trained", &trained()),
    ]
}

fn compress(c: &mut Criterion) {
    for (payload, plain) in payloads(3) {
        let mut group = c.benchmark_group(format!("compress/{payload}"));
        group.throughput(Throughput::Bytes(plain.len() as u64));
        for Codec { name, mut compress, mut decompress } in codecs() {
            let compressed = compress(&plain);
            assert_eq!(decompress(&compressed), plain);
            println!("compress/{payload}/{name}: {} to {} bytes", plain.len(), compressed.len());
            group.bench_function(format!("{name}/compress"), |b| b.iter(|| compress(&plain)));
            group.bench_function(format!("{name}/decompress"), |b| b.iter(|| decompress(&compressed)));
        }
        group.finish();
    }
}

criterion_group! {
    name = benches;
    config = config();
    targets = compress
}
criterion_main!(benches);
