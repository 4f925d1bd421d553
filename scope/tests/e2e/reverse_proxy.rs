//! Tests the web page behind nginx and Caddy, with the settings from `docs/guides/reverse-proxy.md`: below a path, with HTTPS and WebSockets.

use std::fs;

use testkit::hosts::host::Host;
use testkit::lab;
use testkit::logs::Log;
use testkit::peers::browser::{self, picture};
use testkit::peers::peer::Peer;
use testkit::process::Process;
use testkit::servers::nginx;

/// The documentation, which contains the settings for both proxies.
const DOCS: &str = include_str!("../../../docs/guides/reverse-proxy.md");

/// Name of the proxy in the settings.
const NAME: &str = "map.example.org";

#[test]
fn the_page_works_behind_nginx() {
    let lab = lab!();
    let host = lab.host("alpha");
    let _nginx = nginx::start(&host, &[NAME], sample("nginx"));
    check_page(&host, "nginx");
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
    let log = Log::create("caddy");
    caddy.stdout(log.writer()).stderr(log.writer());
    let _caddy = Process::spawn(caddy);
    check_page(&host, "caddy");
}

/// The settings for a proxy. `language` is the language of their code block in the documentation.
fn sample(language: &str) -> &'static str {
    let (_, after) = DOCS.split_once(&format!("```{language}\n")).expect("the page has settings for this proxy");
    after.split_once("```").expect("the settings have an end").0
}

/// Starts a peer behind the proxy. Then opens the page in a browser, which gets the nodes over a WebSocket.
#[track_caller]
fn check_page(host: &Host, name: &str) {
    let _peer = Peer::spawn(host, &["--no-docker", "--http-addr", "127.0.0.1:4040", "--allow-host", NAME]);
    let mut script = browser::script("live.mjs");
    script.args(["--url", &format!("https://{NAME}/scope/"), "--address", &host.address().to_string()]);
    script.args(["--topology", "hosts", "--nodes", "alpha", "--screenshot"]);
    browser::run(script.arg(picture(&format!("behind-{name}.png"))));
}
