//! Runs the browser tests in `ui/web/e2e/views` against real containers. They share two hosts, because starting these takes longer than
//! most of the tests.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use testkit::hosts::host::Host;
use testkit::peers::browser;
use testkit::peers::closed_mesh::{self, OPERATOR_KEY};
use testkit::peers::peer::binary;
use testkit::process::Process;
use testkit::runtimes::dockerd::Dockerd;
use testkit::runtimes::image::traffic;
use testkit::{lab, logs};

/// A browser test serves a page here that shows the map in a frame.
const EMBEDDING_SITE: &str = "http://10.77.0.1:8099";

/// Uses a few percent of a core.
const COMPUTE: &str = "while true; do i=0; while [ $i -lt 5000 ]; do i=$((i+1)); done; sleep 0.5; done";

/// Writes 1 MiB per second to the disk, past the page cache.
const WRITE: &str =
    "while true; do busybox dd if=/dev/zero of=/disk/new bs=1M count=1 oflag=direct 2>&-; sleep 1; done";

#[test]
fn each_view_of_the_page_shows_real_containers() {
    let lab = lab!();
    let [alpha, beta, stranger] = ["alpha", "beta", "stranger"].map(|name| lab.host(name));
    let docker = [&alpha, &beta].map(Dockerd::start);
    // The volumes of a test host are in memory.
    let disk = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory on a disk");
    start_gallery(&docker[0], disk.path());
    let proxy = format!("{}:8080", alpha.address());
    run(&docker[1], "reports", "cruncher", &["--memory=64m"], &format!("traffic hold 1 {proxy} & {COMPUTE}"));
    // No peer runs on this machine.
    let mut visitor = stranger.namespaces().command(&traffic().to_string_lossy());
    visitor.args(["hold", "1", &proxy]);
    let _visitor = Process::spawn(visitor);

    let operator = alpha.namespaces().clone();
    let mesh = closed_mesh::launch_with(&operator, vec![alpha, beta], &["--allow-embed", EMBEDDING_SITE]);
    mesh.wait_met();
    mesh.peers[0].api().wait_view("containers", |view| view.has(&["proxy", "cruncher"]));

    let links = ["view", "logs"].map(|role| login_link(&mesh.hosts[0], role));
    let tests = fs::read_dir(Path::new(browser::SCRIPTS).join("views")).expect("the tests exist");
    let names: BTreeSet<_> = tests.map(|entry| entry.expect("a file").file_name().display().to_string()).collect();
    let failures: Vec<_> = names.iter().filter_map(|name| run_in_browser(name, &links).err()).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

/// `proxy` connects to `web`, which connects to `db`. `backup` could connect to `db`, but does not. `web` and `backup` share a volume.
/// `download` uses the network namespace of `vpn`.
fn start_gallery(docker: &Dockerd, disk: &Path) {
    for network in ["front", "back"] {
        docker.docker(&["network", "create", network]);
    }
    let address = |name, network, port| format!("{}:{port}", docker.address(name, network, "IPAddress"));
    run(docker, "gallery", "db", &["--network=back"], "exec traffic serve 5432");

    let host_name = "--label=traefik.http.routers.web.rule=Host(`photos.example.org`)";
    let options = ["--network=back", "--volume=photos:/photos", host_name, "--label=traefik.http.routers.web.tls=true"];
    let push = format!("traffic push {} 200000 &", address("db", "back", 5432));
    run(docker, "gallery", "web", &options, &format!("echo listening; {push} exec traffic answer 80"));
    docker.docker(&["network", "connect", "front", "web"]);

    let script = format!("traffic hold 1 {} & exec traffic answer 8080", address("web", "front", 80));
    run(docker, "gallery", "proxy", &["--network=front", "--publish=8080:8080"], &script);
    let disk = format!("--volume={}:/disk", disk.display());
    run(docker, "gallery", "backup", &["--network=back", "--volume=photos:/photos:ro", &disk], WRITE);
    run(docker, "media", "vpn", &["--label=caddy=media.example.org"], "exec sleep 100000");
    run(docker, "media", "download", &["--network=container:vpn"], "exec sleep 100000");
}

fn run(docker: &Dockerd, project: &str, name: &str, options: &[&str], script: &str) {
    let project = format!("--label=com.docker.compose.project={project}");
    docker.run(name, &[options, &[&project]].concat(), &["sh", "-c", script]);
}

fn login_link(host: &Host, role: &str) -> String {
    let printed = host.run(binary(), &["login", "--key", OPERATOR_KEY, "--role", role]);
    let link = printed.split_whitespace().find(|word| word.starts_with("https://HOST:")).expect("a link");
    link.replace("HOST", &host.address().to_string())
}

/// The error has the output of the test.
fn run_in_browser(name: &str, [view_link, logs_link]: &[String; 2]) -> Result<(), String> {
    let mut script = browser::script(&format!("views/{name}"));
    script.env("VIEW_LINK", view_link).env("LOGS_LINK", logs_link).env("PICTURES", logs::directory());
    browser::try_run(&mut script).map_err(|said| format!("{name}: {said}"))
}
