//! People sign in at a real identity provider, in a browser. `ui/web/e2e/live-sign-on.mjs` has the steps.

use std::process::Command;

use testkit::hosts::host::Host;
use testkit::hosts::lab::OUTSIDE;
use testkit::lab;
use testkit::logs::{self, Log};
use testkit::peers::browser::{self};
use testkit::peers::peer::{self, Peer, STATE_DIR};
use testkit::peers::service::{FEW_SOURCES, Service, write_private};
use testkit::process::Process;
use testkit::servers::tls::CertificateAuthority;
use testkit::wait::{ensure, wait_for};

/// The certificate of the provider's authority on each host.
const AUTHORITY_FILE: &str = "/run/provider-ca.pem";

/// Gives the provider a certificate that `hosts` trust. Returns its URL, and the script that runs it and the browser.
fn prepare(hosts: &[Host], check: &str, url: &str) -> (String, Command) {
    let authority = CertificateAuthority::new();
    let issuer = format!("https://{OUTSIDE}:8443");
    hosts.iter().for_each(|host| write_private(host, AUTHORITY_FILE, &authority.pem()));
    let tls = authority.issue(OUTSIDE);
    let mut script = browser::script("live-sign-on.mjs");
    script
        .args([check, &issuer])
        .arg(logs::directory())
        .arg(url)
        .env("TLS_CERT", tls.certificate)
        .env("TLS_KEY", tls.key);
    (issuer, script)
}

#[test]
fn a_person_signs_in_and_opens_a_shell_on_another_host() {
    let lab = lab!();
    let hosts = ["alpha", "beta", "other-issuer", "other-client", "other-group"].map(|name| lab.host(name));
    let page = format!("https://{}:4040/", hosts[0].address());
    let (issuer, mut script) = prepare(&hosts, "mesh", &page);
    let launch = |host: &Host| {
        let name = host.namespaces().name();
        let unless = |odd_host: &str, odd: &str, usual: &str| (if name == odd_host { odd } else { usual }).to_owned();
        let mut command = peer::command(host, "launch");
        command.env("SSL_CERT_FILE", AUTHORITY_FILE).args(FEW_SOURCES).args(["--controls", "host"]);
        command.args(["--oidc-issuer", &unless("other-issuer", &format!("{issuer}/other"), &issuer)]);
        command.args(["--oidc-client-id", &unless("other-client", "wiki", "scope")]);
        command.args([
            "--oidc-role",
            &unless("other-group", "host=group:finance", "host=group:ops,view=carol@example.org"),
        ]);
        command.arg(if name == "alpha" { format!("--oidc-page={page}") } else { hosts[0].address().to_string() });
        let mut peer = Peer::start(host, command);
        peer.wait_serving();
        peer
    };
    let mut peers = hosts.each_ref().map(launch);
    assert_eq!(peers[0].api().get("/api/peers").expect("a response").0, 401, "the map needs a login");
    // The provider does not run yet.
    let token = peer::run(&hosts[0], "login", &["--token", "--role", "view"]).stdout;
    peers[0].log_in(String::from_utf8_lossy(&token).trim());
    wait_for("all hosts", || {
        hosts.iter().try_for_each(|host| peers[0].api().member(host.namespaces().name()).map(drop))
    });

    browser::run(&mut script);
    let audit = hosts[1].run("cat", &[&format!("{STATE_DIR}/audit.log")]);
    assert!(
        audit.lines().any(|line| line.contains(r#""action":"shell""#) && line.contains("alice@example.org")),
        "{audit}"
    );
}

#[test]
fn only_members_see_a_tenant_until_they_are_removed() {
    let lab = lab!();
    let [machine, host] = ["service", "alpha"].map(|name| lab.host(name));
    let service = Service::on(&machine).with_tls().with_variable("SSL_CERT_FILE", AUTHORITY_FILE);
    let (issuer, mut page) = prepare(std::slice::from_ref(&machine), "service", &service.url());
    let process = service.serve(&machine, &["--oidc-issuer", &issuer, "--oidc-client-id", "scope"]);
    let [acme, _] = ["acme", "other"].map(|name| service.add_tenant(name, &[]));
    service.tenant(&["member", "add", "acme", "Carol@example.org"]);
    service.tenant(&["member", "add", "other", "group:ops"]);
    assert_eq!(service.tenant(&["member", "list", "acme"]), "carol@example.org");
    let _peer = service.launch(&host, &acme.token, &FEW_SOURCES);

    let log = Log::create("browser");
    page.stdout(log.writer()).stderr(log.writer());
    let mut page = Process::spawn(page);
    wait_for("the member", || {
        ensure(log.text().contains("the member sees the map") || page.status().is_some(), || log.text())
    });
    service.tenant(&["member", "remove", "acme", "carol@example.org"]);
    assert!(page.wait_exit().success(), "{}", log.text());
    for line in ["tenant added", "service token added", "member added", "host joined", "signed in", "member ended"] {
        assert!(process.output().contains(line), "{line}: {}", process.output());
    }
}

/// `make test-gitea` runs this, because Debian has no Gitea.
mod gitea {
    use serde_json::{Value, json};
    use testkit::command::{output, succeed};

    use super::*;

    const PAGE: &str = "http://localhost:4040/";
    const PASSWORD: &str = "a-Password-1";
    const SETTINGS: &str = "\
        I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
        [server]\nROOT_URL = http://localhost:3000/\nDISABLE_SSH = true
        [database]\nDB_TYPE = sqlite3
        [security]\nINSTALL_LOCK = true
        [oauth2]\nACCESS_TOKEN_EXPIRATION_TIME = 30";

    #[test]
    fn a_member_of_an_organization_signs_in_with_a_confidential_client() {
        let lab = lab!();
        let host = lab.host("alpha");
        write_private(&host, "/run/gitea.ini", SETTINGS);
        let gitea = |line: &str| {
            let mut command = host.namespaces().command("gitea");
            command.args(["--work-path=/run/gitea", "--config=/run/gitea.ini"]).args(line.split(' '));
            command
        };
        succeed(&mut gitea("migrate"));
        succeed(&mut gitea(&format!(
            "admin user create --admin --username alice --email alice@example.org --password {PASSWORD}"
        )));
        let log = Log::create("gitea");
        let mut server = gitea("web");
        server.stdout(log.writer()).stderr(log.writer());
        let _server = Process::spawn(server);
        let ask = |path: &str, flags: &[&str]| {
            let url = format!("http://alice:{PASSWORD}@localhost:3000/{path}");
            let response = output(host.namespaces().command("curl").args(["-sf", &url]).args(flags));
            serde_json::from_slice::<Value>(&response.stdout).map_err(|_| log.text())
        };
        let discovery = wait_for("Gitea", || ask(".well-known/openid-configuration", &[]));
        ask("api/v1/orgs", &["--json", r#"{"username":"ops"}"#]).expect("an organization");
        let client = json!({ "name": "scope", "confidential_client": true, "redirect_uris": [PAGE] }).to_string();
        let client = ask("api/v1/user/applications/oauth2", &["--json", &client]).expect("a client");
        let [issuer, id, secret] = [&discovery["issuer"], &client["client_id"], &client["client_secret"]]
            .map(|value| value.as_str().expect("a text"));
        write_private(&host, "/run/client.secret", secret);
        let flags = format!(
            "--oidc-issuer {issuer} --oidc-client-id {id} --oidc-client-secret-file /run/client.secret --oidc-page {PAGE} --oidc-role exec=group:ops"
        );
        let _peer = Peer::without_probes(&host, &Vec::from_iter(flags.split(' ')));
        browser::run(browser::script_on(host.namespaces(), "live-gitea.mjs").args([PAGE, PASSWORD]));
    }
}
