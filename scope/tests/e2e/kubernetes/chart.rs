//! Installs the Helm chart as docs/guides/kubernetes.md says, and uses the page and the controls.

use std::path::Path;

use testkit::command::{output, succeed};
use testkit::lab;
use testkit::peers::api::Api;
use testkit::peers::browser::{self, picture};
use testkit::peers::closed_mesh::OPERATOR_KEY;
use testkit::peers::peer::binary;
use testkit::peers::service::Service;
use testkit::runtimes::kubernetes::Kubernetes;
use testkit::wait::{ensure, wait_for};

use super::{deploy_shop, pod_of, wait_row, wait_shop};

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/chart");

/// Installs or upgrades the chart, and returns what Helm prints.
fn install(cluster: &Kubernetes, values: &str) -> String {
    let line = format!(
        "helm upgrade --install scope {CHART} --namespace scope --create-namespace --wait --set image=scope:1{values}"
    );
    let notes = succeed(&mut cluster.control_plane.command(&line));
    // After an upgrade, Helm does not wait for the last pod.
    cluster.control_plane.wait("--namespace scope rollout status --timeout 60s daemonset/scope");
    notes
}

#[test]
fn the_chart_creates_a_closed_mesh_that_shows_all_edges() {
    let lab = lab!();
    let cluster = Kubernetes::start(&lab, "iptables");
    let plane = &cluster.control_plane;
    cluster.import("scope:1", Path::new(binary()));
    assert!(install(&cluster, "").contains("kubectl -n scope exec daemonset/scope -- scope login"));
    deploy_shop(&cluster);

    let api = Api::at(cluster.nodes[0].address());
    assert_eq!(api.get("/api/topology/pods").map(|(status, _)| status), Ok(401));
    let pod = plane.kubectl("--namespace scope get pods --field-selector spec.nodeName=alpha --output name");
    let login = |flags: &str| plane.kubectl(&format!("--namespace scope exec {pod} -- scope login {flags}"));
    let api = api.with_token(Some(login("--role view --token")));
    wait_shop(&api);
    for node in ["alpha", "beta"] {
        assert_eq!(api.source_of(node, "kubernetes").map(|source| source["state"].clone()), Ok("ok".into()), "{node}");
    }

    let links = login("");
    let link = links.split_whitespace().find(|word| word.starts_with("http://localhost")).expect("a link");
    let mut script = browser::script_on(cluster.nodes[0].namespaces(), "live.mjs");
    script.args(["--login", link, "--url", "http://localhost:4040", "--topology", "workloads", "--open", "web"]);
    script.args(["--edges", "client>web,client>db,outsider>db", "--absent", "dns", "--calm", "--screenshot"]);
    browser::run(script.arg(picture("workloads.png")));

    // The image has no authorities, so the pod must use those of its node.
    let machine = lab.host("https");
    let server = Service::on(&machine).with_tls();
    let _process = server.serve(&machine, &[]);
    let post = || {
        let line = format!("kubectl --namespace scope exec {pod} -- scope notify test --notify {}/none", server.url());
        let output = output(&mut plane.command(&line));
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
    };
    assert!(post().contains("the certificate is not trusted"), "{}", post());
    let authority = server.trust(&cluster.nodes[0])[1];
    cluster.nodes[0].run("mount", &["--bind", authority, "/etc/ssl/certs/ca-certificates.crt"]);
    assert!(post().contains("the server responded with 404"), "{}", post());

    let secret = || plane.kubectl("--namespace scope get secret scope-generated --output jsonpath={.data}");
    let before = secret();
    install(&cluster, "");
    assert_eq!(secret(), before, "an upgrade keeps the secret");
}

#[test]
fn the_controls_need_their_cluster_role() {
    let lab = lab!();
    let cluster = Kubernetes::start(&lab, "nftables");
    let plane = &cluster.control_plane;
    let alpha = &cluster.nodes[0];
    cluster.import("scope:1", Path::new(binary()));
    alpha.run(binary(), &["secret", "new", "/run/keys"]);
    plane.kubectl("create namespace scope");
    plane.kubectl("--namespace scope create secret generic keys --from-file /run/keys/join.secret --from-literal notify=http://127.0.0.1:9/");
    install(&cluster, ",existingSecret=keys,args={--notify-file=/etc/scope/notify}");
    deploy_shop(&cluster);
    let token = alpha.run(binary(), &["login", "--key", OPERATOR_KEY, "--role", "view", "--token"]);
    let api = Api::at(alpha.address()).with_token(Some(token));
    wait_row(&api, "workloads", "web", "kind", "Deployment");
    let scope = |line: &str| {
        let output = output(alpha.namespaces().command(binary()).args(line.split(' ')).args(["--key", OPERATOR_KEY]));
        ensure(output.status.success(), || String::from_utf8_lossy(&output.stderr).into_owned())
    };

    let refusal = scope("scale shop/web 3").expect_err("the role is off by default");
    assert!(refusal.contains("--set controls=true"), "{refusal}");
    let limit = || alpha.run(binary(), &["status"]);
    assert!(limit().contains("SCOPE_CONTROLS=lifecycle"), "shells are off too: {}", limit());
    assert!(limit().contains("webhook"), "the peer has read the URL in the Secret: {}", limit());
    install(&cluster, ",existingSecret=keys,controls=true");
    wait_for("the new role", || scope("scale shop/web 3"));
    wait_row(&api, "workloads", "web", "state", "3 of 3 ready");

    assert!(limit().contains("SCOPE_CONTROLS=exec"), "{}", limit());
    let pod = pod_of(plane, "client");
    scope(&format!("pod delete shop/{pod}")).expect("the role allows it");
    plane.wait(&format!("--namespace shop wait --for delete pod/{pod}"));
}
