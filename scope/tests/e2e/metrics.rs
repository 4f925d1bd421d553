//! The format of `/metrics`, with the metrics of all parts of a peer.

use std::collections::BTreeSet;

use testkit::lab;
use testkit::peers::peer::Peer;

#[test]
fn all_metrics_have_the_text_format_of_prometheus() {
    let lab = lab!();
    let host = lab.host("alpha");
    let peer = Peer::launch(&host, &[]);
    peer.api().wait_source("host", &["ok"]);
    let (_, text) = peer.api().get("/metrics").expect("a response");
    let body = text.strip_prefix("# HELP ").expect("the first line");
    let mut names = BTreeSet::new();
    for family in body.split("# HELP ") {
        let mut lines = family.lines();
        let (name, help) = lines.next().and_then(|line| line.split_once(' ')).expect("a help text");
        let kind = lines.next().and_then(|line| line.strip_prefix(&format!("# TYPE {name} "))).expect("a type");
        assert!(names.insert(name), "{name} is described twice");
        assert!(help.ends_with('.') && !help.ends_with(".."), "{name}: {help}");
        assert!(kind == "counter" || !help.contains(" since "), "{name} only grows, so it is a counter");
        assert_eq!(kind == "counter", name.ends_with("_total"), "promtool checks this for {name}");
        let suffixes: &[&str] = match kind {
            "counter" | "gauge" => &[""],
            "histogram" => &["_bucket", "_count", "_sum"],
            _ => panic!("{name} has the type {kind}"),
        };
        for line in lines {
            let (series, value) = line.rsplit_once(' ').expect("a value");
            let suffix = series.split('{').next().and_then(|series| series.strip_prefix(name));
            assert!(suffix.is_some_and(|suffix| suffixes.contains(&suffix)) && value.parse::<f64>().is_ok(), "{line}");
        }
    }
    assert!(names.contains("scope_source_ok") && names.contains("scope_request_duration_seconds"), "{names:?}");
}
