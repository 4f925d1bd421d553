//! Tests that failing connections and look-ups become problems, and nothing else does.

use std::collections::BTreeSet;

use testkit::lab;
use testkit::peers::peer::{self, Peer};
use testkit::runtimes::dockerd::Dockerd;
use testkit::servers::scripted_dns::{Reply, serve};
use testkit::wait::{ensure, wait_for};

#[test]
fn refused_and_dropped_connections_and_wrong_names_are_problems_of_their_clients() {
    peer::at_double_speed();
    let lab = lab!();
    let host = lab.host("alpha");
    let address = host.address();
    serve(53, move |name| {
        let addresses = Vec::from_iter(["found.two.test", "wrong.example"].contains(&name).then_some(address));
        (!name.starts_with("silent")).then(|| Reply { addresses, ..Reply::default() })
    });
    host.filter_input("tcp dport 82 drop");
    let docker = Dockerd::start(&host);
    let peer = Peer::launch(&host, &[]);
    docker.docker(&["network", "create", "shop"]);
    let repeat = |name: &str, options: &[&str], commands: &str| {
        let search = ["--dns-search", "one.test", "--dns-search", "two.test"];
        docker.run(
            name,
            &[options, &search].concat(),
            &["sh", "-c", &format!("while true; do {commands}; sleep 1; done")],
        );
    };
    let shop = ["--network", "shop"];
    repeat("refused", &shop, &format!("nc {address} 81"));
    repeat("impatient", &shop, &format!("nc -w 1 {address} 82"));
    // The kernel gives up only after two minutes.
    repeat("patient", &shop, &format!("nc {address} 82"));
    repeat("embedded", &shop, "nc wrong.test 81");
    repeat("direct", &[], "nc found 81; nc wrong.test 81; nc wrong.example 81");
    repeat("waiting", &[], "nc silent.test 81");
    // With this option, Docker does not forward the query for a name without a dot.
    repeat("inside", &["--network", "shop", "--dns-option", "ndots:1"], "nc gone 81");

    let want = BTreeSet::from([
        format!("alpha/refused {address}:81 refused"),
        format!("alpha/impatient {address}:82 timed-out"),
        format!("alpha/patient {address}:82 timed-out"),
        "alpha/embedded wrong.test no-such-name".to_owned(),
        format!("alpha/direct {address}:81 refused"),
        "alpha/direct wrong.test no-such-name".to_owned(),
        "alpha/waiting silent.test lookup-timed-out".to_owned(),
        "alpha/inside gone no-such-name".to_owned(),
    ]);
    wait_for("the failing edges", || {
        let response = peer.api().json("/api/problems")?;
        let problems = response["problems"].as_array().into_iter().flatten();
        let edges = problems.filter_map(|problem| problem["edges"].as_array()).flatten().map(|edge| {
            let words = [&edge["client"]["name"], &edge["destination"], &edge["failure"]];
            words.map(|word| word.as_str().unwrap_or_default()).join(" ")
        });
        let edges: BTreeSet<String> = edges.collect();
        ensure(edges == want, || format!("{edges:#?}"))
    });
    let view = peer.api().view("containers").expect("the view of the containers");
    assert_eq!(view.edges().iter().find(|(client, _)| ["refused", "impatient", "patient"].contains(client)), None);
}
