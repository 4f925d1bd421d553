//! Prints the results as a Markdown table.

use costs::load::Load;

use crate::cost::Cost;

/// Target for the peer's memory, the same for all loads.
const MEMORY_BAR: &str = "60 MB";

/// Titles of the columns after the load and the flags.
const COLUMNS: [&str; 8] = [
    "CPU of the peer",
    "target",
    "BPF in the kernel",
    "memory, mean / maximum",
    "target",
    "Weave Scope's probe",
    "lost",
    "machine's load",
];

pub(crate) fn head() {
    println!("| load | peer | {} |", COLUMNS.join(" | "));
    println!("|{}", " --- |".repeat(COLUMNS.len() + 2));
}

/// Prints a row of the table, and below it a line with the CPU time of each source.
pub(crate) fn row(load: &Load, peer: &str, cost: &Cost) {
    let rate = if cost.opened > 0.0 { format!(" ({:.0}/s)", cost.opened) } else { String::new() };
    let bpf = cost.sources.get("ebpf").copied().unwrap_or_default();
    let cells = [
        percent(cost.cpu_percent),
        load.cpu_bar.map_or_else(String::new, |bar| format!("{bar} %")),
        percent(bpf),
        format!("{} / {}", megabytes(cost.resident_bytes), megabytes(cost.peak_bytes)),
        MEMORY_BAR.to_owned(),
        load.ancestor.map_or_else(String::new, |(cpu, memory)| format!("{cpu} %, {memory} MB")),
        cost.lost.to_string(),
        cost.machine_load.clone(),
    ];
    println!("| {}{rate} | {peer} | {} |", load.title, cells.join(" | "));
    let sources: Vec<String> = cost.sources.iter().map(|(name, share)| format!("{name} {}", percent(*share))).collect();
    println!("    its sources: {}", sources.join(", "));
}

/// Formats a value that is already in percent.
pub(crate) fn percent(percent: f64) -> String {
    format!("{percent:.2} %")
}

pub(crate) fn megabytes(bytes: u64) -> String {
    // An `f64` is precise enough for three digits.
    #[expect(clippy::cast_precision_loss, reason = "far below 2^52")]
    let megabytes = bytes as f64 / 1e6;
    format!("{megabytes:.1} MB")
}

/// Formats a quantile of the sample, by the nearest-rank method. The sample is in seconds.
pub(crate) fn milliseconds(sample: &mut [f64], quantile: f64) -> String {
    sample.sort_by(f64::total_cmp);
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_precision_loss,
        clippy::cast_sign_loss,
        reason = "a rank within a short sample"
    )]
    let rank = (sample.len() as f64 * quantile).ceil() as usize;
    sample.get(rank.saturating_sub(1)).map_or_else(|| "none".to_owned(), |seconds| format!("{:.1} ms", seconds * 1e3))
}
