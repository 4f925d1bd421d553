//! Tests the web page behind nginx and Caddy, with the settings from `docs/guides/reverse-proxy.md`: below a path, with HTTPS and WebSockets.

use std::fs;
use std::process::Command;

use jiff::Timestamp;
use testkit::hosts::host::Host;
use testkit::lab;
use testkit::logs::Log;
use testkit::peers::browser::{self, picture};
use testkit::peers::peer::Peer;
use testkit::process::Process;

/// The documentation, which contains the settings for both proxies.
const DOCS: &str = include_str!("../../../docs/guides/reverse-proxy.md");

/// Name of the proxy in the settings.
const NAME: &str = "map.example.org";

#[test]
fn the_page_works_behind_nginx() {
    let lab = lab!();
    let host = lab.host("alpha");
    host.run("mount", &["-t", "tmpfs", "tmpfs", "/etc/nginx"]);
    let certificate = ui::Tls::create(&[NAME.to_owned()], Timestamp::now()).expect("random numbers");
    let main = "pid /run/nginx.pid;\ndaemon off;\nevents {}\nhttp { access_log off; include /etc/nginx/scope.conf; }\n";
    for (file, text) in [
        (format!("{NAME}.crt"), certificate.certificate.as_str()),
        (format!("{NAME}.key"), certificate.key.as_str()),
        ("scope.conf".to_owned(), sample("nginx")),
        ("nginx.conf".to_owned(), main),
    ] {
        fs::write(host.namespaces().path(&format!("/etc/nginx/{file}")), text).expect("the new file system has room");
    }
    let mut nginx = host.namespaces().command("nginx");
    nginx.args(["-e", "stderr", "-c", "/etc/nginx/nginx.conf"]);
    check_page(&host, "nginx", nginx);
}

#[test]
fn the_page_works_behind_caddy() {
    let lab = lab!();
    let host = lab.host("alpha");
    // Without these options, Caddy would get a certificate from an authority on the Internet.
    let options = "{\n local_certs\n skip_install_trust\n admin off\n storage file_system /run/caddy\n}\n";
    fs::write(host.namespaces().path("/run/Caddyfile"), [options, sample("caddy")].concat()).expect("/run has room");
    let mut caddy = host.namespaces().command("caddy");
    caddy.args(["run", "--config", "/run/Caddyfile", "--adapter", "caddyfile"]).env("HOME", "/run");
    check_page(&host, "caddy", caddy);
}

/// The settings for a proxy. `language` is the language of their code block in the documentation.
fn sample(language: &str) -> &'static str {
    let (_, after) = DOCS.split_once(&format!("```{language}\n")).expect("the page has settings for this proxy");
    after.split_once("```").expect("the settings have an end").0
}

/// Starts a peer and the proxy in front of it. Then opens the page in a browser, which gets the nodes over a WebSocket.
#[track_caller]
fn check_page(host: &Host, name: &str, mut proxy: Command) {
    let _peer = Peer::spawn(host, &["--no-docker", "--http-addr", "127.0.0.1:4040", "--allow-host", NAME]);
    let log = Log::create(name);
    proxy.stdout(log.writer()).stderr(log.writer());
    let _proxy = Process::spawn(proxy);
    let mut script = browser::script("live.mjs");
    script.args(["--url", &format!("https://{NAME}/scope/"), "--address", &host.address().to_string()]);
    script.args(["--topology", "hosts", "--nodes", "alpha", "--screenshot"]);
    browser::run(script.arg(picture(&format!("behind-{name}.png"))));
}
