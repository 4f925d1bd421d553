//! Breaks real servers in ways that only their packets show. `benches/incidents` has the cases that need more hosts and minutes.

use std::fs;
use std::time::Duration;

use testkit::hosts::host::Host;
use testkit::lab;
use testkit::peers::api::encoded;
use testkit::peers::peer::{self, Peer};
use testkit::process::Process;
use testkit::servers::tls::CertificateAuthority;
use testkit::wait::{ensure, holds_for, wait_for};

use crate::host_workloads::{has_problems, repeat, wait_problems};
use crate::queries::wait_line;

const NGINX: &str = "daemon off; pid /run/nginx.pid; events {} http { access_log off;
    server { listen 443 ssl; ssl_certificate /run/tls.crt; ssl_certificate_key /run/tls.key; return 200; } }";

/// The detector needs 40 requests that are older than its window of 30 seconds.
const REQUESTS_FOR_A_PAST: u64 = 60;
const AGE_OF_A_PAST: Duration = Duration::from_secs(34);

#[test]
fn an_expired_certificate_and_the_code_of_an_error_are_named() {
    peer::at_double_speed();
    let lab = lab!();
    let host = lab.host("alpha");
    let address = host.address();
    let authority = CertificateAuthority::new();
    let trusted = tempfile::NamedTempFile::new().expect("a file");
    fs::write(&trusted, authority.pem()).expect("a writable file");
    install(&host, &authority.issue(address));
    host.run("mkdir", &["-p", "/var/lib/nginx"]);
    let _servers = [
        "exec nginx -e stderr -c /run/nginx.conf",
        "exec -a redis-server redis-check-rdb --protected-mode no --save '' >/dev/null",
    ]
    .map(|script| {
        let mut command = host.namespaces().command("bash");
        command.args(["-c", script]);
        Process::spawn(command)
    });
    let peer = Peer::launch(&host, &["--no-docker"]);
    let api = peer.api();
    let _clients = [
        repeat(&format!("curl --silent --noproxy '*' --cacert {} https://{address}/", trusted.path().display())),
        repeat(&format!("redis-cli -h {address} set key value")),
    ];

    wait_for("the certificate in the details", || {
        let id = encoded(api.view("containers")?.find("nginx")?["id"].as_str().unwrap_or_default());
        let details = api.json(&format!("/api/topology/containers/{id}"))?.to_string();
        ensure(details.contains("on port 443 until"), || details)
    });
    wait_for("the usual requests", || {
        let response = api.json("/api/topology/containers/edges")?;
        let edges = response["edges"].as_array().into_iter().flatten();
        let with_past = edges.filter(|edge| edge["requests"]["total"].as_u64() >= Some(REQUESTS_FOR_A_PAST));
        let protocols = Vec::from_iter(with_past.map(|edge| &edge["requests"]["protocol"]));
        ensure(["redis", "tls"].iter().all(|name| protocols.iter().any(|found| *found == name)), || {
            response.to_string()
        })
    });
    holds_for("no problem", AGE_OF_A_PAST, || has_problems(&api, &[]));

    install(&host, &authority.issue_expired(address));
    host.run("sh", &["-c", "kill -HUP $(cat /run/nginx.pid) && redis-cli config set maxmemory 1"]);
    wait_line(&host, "edges", &[], &["redis-server", "out-of-memory: OOM"]);
    let metrics = api.get("/metrics").expect("the peer responds").1;
    assert!(metrics.contains(r#"class="out-of-memory""#), "{metrics}");
    let expired = "critical: alpha/nginx has an expired TLS certificate";
    wait_problems(
        &api,
        &[expired, "critical: alpha/redis-server is out of memory at its maxmemory, and refuses writes (OOM)"],
    );
    wait_line(&host, "problems", &[], &["on port 443, valid until"]);
}

fn install(host: &Host, tls: &ui::Tls) {
    for (name, text) in [("nginx.conf", NGINX), ("tls.crt", &tls.certificate), ("tls.key", &tls.key)] {
        fs::write(host.namespaces().path(&format!("/run/{name}")), text).expect("/run has room");
    }
}
