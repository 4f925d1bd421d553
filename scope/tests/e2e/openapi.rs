//! Lets schemathesis send generated requests to a real peer, and compare the responses with the OpenAPI document.

use std::fs;

use testkit::lab;
use testkit::peers::api::encoded;
use testkit::peers::peer::{self, Peer};
use testkit::runtimes::dockerd::Dockerd;

/// These responses can be endless.
const STREAMS: &str = "^/api/(live|events)$|/logs$";

#[test]
fn the_responses_of_a_real_peer_match_the_openapi_document() {
    let lab = lab!();
    let host = lab.host("alpha");
    let docker = Dockerd::start(&host);
    docker.run_server("web", &[], 80);
    docker.run_client("client", &[], &docker.address("web", "bridge", "IPAddress"), 80);
    let peer = Peer::launch(&host, &[]);
    let view = peer.api().wait_view("containers", |view| view.has_exactly(&["client", "web"], &[("client", "web")]));
    let [client, web] =
        ["client", "web"].map(|name| view.find(name).expect("a node")["id"].as_str().expect("an id").to_owned());
    let own = peer.api().json("/api").expect("a response")["id"].clone();

    // Random IDs would give only 404. The role allows no changes. 502 is the response for a host that is not reachable.
    let token = String::from_utf8(peer::run(&host, "login", &["--role", "view", "--token"]).stdout).expect("a token");
    let container = web.trim_end_matches(";<container>");
    let [client, web] = [&client, &web].map(|id| encoded(id));
    let settings = format!(
        r#"headers = {{ Authorization = "Bearer {token}" }}
        parameters = {{ "path.host" = {own}, "path.source" = "{client}", "path.target" = "{web}", "query.topology" = "containers" }}
        checks.not_a_server_error.expected-statuses = ["2xx", "3xx", "4xx", 502]
        [[operations]]
        include-path-regex = "/containers/"
        parameters = {{ "path.id" = "{container}" }}
        [[operations]]
        include-path-regex = '[{{]t[}}]/[{{]id[}}]'
        parameters = {{ "path.t" = "containers", "path.id" = "{web}" }}"#,
        token = token.trim(),
    );
    fs::write(host.namespaces().path("/run/schemathesis.toml"), settings).expect("/run has room");

    let checks = "not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance";
    let mut run = host.namespaces().command("sh");
    run.args(["-c", r#"cd /run && exec schemathesis run "$@""#, "sh", "http://127.0.0.1:4040/api/openapi.json"]);
    run.args(["--checks", checks, "--exclude-path-regex", STREAMS, "--request-timeout", "30"]);
    run.args(["--max-examples", "30", "--generation-deterministic"]);
    let output = run.output().expect("`make setup-openapi` has installed schemathesis");
    let report = String::from_utf8_lossy(&output.stdout);
    println!("{report}{}", String::from_utf8_lossy(&output.stderr));
    assert!(output.status.success() && report.contains("generated"), "schemathesis has failed");
}
