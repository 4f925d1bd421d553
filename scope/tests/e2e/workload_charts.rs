//! Tests that the charts of a workload go on across its deployments and its hosts.

use jiff::Timestamp;
use serde_json::Value;
use testkit::lab;
use testkit::peers::api::{Api, encoded};
use testkit::peers::browser::{self, picture};
use testkit::peers::mesh::Mesh;
use testkit::peers::peer;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::IMAGE;
use testkit::wait::{ensure, wait_for};

const LABELS: [&str; 2] = ["--label=com.docker.compose.project=shop", "--label=com.docker.compose.service=web"];

#[test]
fn after_three_deployments_one_chart_has_all_samples_and_three_marks() {
    peer::at_double_speed();
    let lab = lab!();
    let hosts = Vec::from(["alpha", "beta"].map(|name| lab.host(name)));
    let docker = Dockerd::start(&hosts[1]);
    let deploy = |version: u32| {
        let image = format!("shop/web:{version}");
        docker.docker(&["tag", IMAGE, &image]);
        docker.docker(&["rm", "--force", "shop-web-1"]);
        let command = [&image, "sh", "-c", "echo listening; exec nc -ll -p 80 -e cat"];
        docker.docker(&[&["run", "--detach", "--name=shop-web-1", "--stop-timeout=0"], &LABELS[..], &command].concat());
        Timestamp::now()
    };
    let mut deployed_at = deploy(1);
    let mesh = Mesh::on(hosts, &["--no-ebpf"]);
    mesh.wait_met();
    // This peer has to ask the other one for the samples.
    let api = mesh.peers[0].api();
    let first_sample = wait_sample(&api, deployed_at);
    for version in 2..=4 {
        deployed_at = deploy(version);
        wait_sample(&api, deployed_at);
    }

    for topology in ["workloads", "containers"] {
        wait_for("three marks", || {
            let chart = chart(&api, topology)?;
            let marks = Vec::from_iter(list(&chart["marks"]).map(|mark| format!("{} {}", mark["kind"], mark["text"])));
            let is_deployment = |(mark, version): (&String, u32)| {
                mark.starts_with(r#""deployment""#) && mark.contains(&format!("shop/web:{version}"))
            };
            ensure(marks.len() == 3 && marks.iter().zip(2..).all(is_deployment), || format!("{marks:?}"))?;
            ensure(sample_times(&chart).first().is_some_and(|first| *first <= first_sample), || chart.to_string())
        });
    }
    let metrics = mesh.peers[1].api().get("/metrics").expect("the peer responds").1;
    assert!(metrics.contains(r#"scope_workload_memory_bytes{workload="shop/web"}"#), "{metrics}");
    browser::run(browser::script("live-workload.mjs").arg(api.url()).arg(picture("workload-charts.png")));
}

/// Waits until the workload has a stored sample that is newer than `since`, and returns its time.
fn wait_sample(api: &Api, since: Timestamp) -> Timestamp {
    wait_for("a stored sample", || {
        let chart = chart(api, "workloads")?;
        sample_times(&chart).into_iter().find(|at| *at > since).ok_or_else(|| chart.to_string())
    })
}

fn chart(api: &Api, topology: &str) -> Result<Value, String> {
    let id = encoded(
        api.view(topology)?.find(if topology == "workloads" { "web" } else { "shop-web-1" })?["id"]
            .as_str()
            .unwrap_or_default(),
    );
    api.json(&format!("/api/history/metrics/{topology}/{id}?from=1h"))
}

fn sample_times(chart: &Value) -> Vec<Timestamp> {
    let memory = list(&chart["metrics"]).filter(|series| series["id"] == "docker_memory_usage");
    memory
        .flat_map(|series| list(&series["samples"]))
        .filter_map(|sample| sample["date"].as_str()?.parse().ok())
        .collect()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}
