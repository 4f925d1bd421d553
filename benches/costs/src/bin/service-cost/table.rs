//! Prints the results as a Markdown table.

use std::time::Duration;

pub(crate) fn head() {
    println!("| what | measured | target | machine's load |\n|{}", " --- |".repeat(4));
}

pub(crate) fn row(what: &str, measured: &str, target: &str) {
    let load = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    println!("| {what} | {measured} | {target} | {} |", load.split(' ').next().unwrap_or_default());
}

pub(crate) fn kilobytes(bytes: f64) -> String {
    format!("{:.1} KB", bytes / 1e3)
}

pub(crate) fn megabytes(bytes: f64) -> String {
    format!("{:.1} MB", bytes / 1e6)
}

/// The median and the 99th percentile, by the nearest-rank method.
pub(crate) fn quantiles(times: &[Duration]) -> String {
    let seconds = Vec::from_iter(times.iter().map(Duration::as_secs_f64));
    let [median, p99] = [0.5, 0.99].map(|share| costs::quantile(&seconds, share) * 1e3);
    format!("median {median:.1} ms, p99 {p99:.1} ms")
}
