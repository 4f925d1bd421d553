//! `scope tenant`, without a running service.

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use node::service::ServiceToken;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::command::{run, said, scope};
use testkit::servers::postgres::{PASSWORD, Postgres};

const URL: &str = "https://scope.example.org";

/// A state directory that does not exist yet.
struct Service(TempDir);

impl Service {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a temporary directory"))
    }

    fn with_acme() -> Self {
        let service = Self::new();
        service.prints("add acme");
        service
    }

    fn state_dir(&self) -> PathBuf {
        self.0.path().join("state")
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = scope("tenant", &self.state_dir());
        command.args(arguments.split(' ')).current_dir(self.0.path());
        command
    }

    /// The standard output of a command that succeeds.
    fn prints(&self, arguments: &str) -> String {
        let output = run(&mut self.command(arguments));
        assert!(output.status.success(), "{arguments}: {}", said(&output));
        String::from_utf8(output.stdout).expect("text").trim_end().to_owned()
    }

    #[track_caller]
    fn refuses(&self, arguments: &str, want: &str) {
        let output = run(&mut self.command(arguments));
        assert!(!output.status.success() && output.stdout.is_empty(), "{arguments}: {output:?}");
        assert!(said(&output).contains(want), "{arguments}: {}", said(&output));
    }

    fn export(&self, name: &str) -> Value {
        serde_json::from_str(&self.prints(&format!("export {name}"))).expect("JSON")
    }

    fn names(&self) -> Vec<String> {
        self.prints("list").lines().skip(1).filter_map(|line| Some(line.split_once(' ')?.0.to_owned())).collect()
    }
}

#[test]
fn a_wrong_state_directory_is_reported_and_not_created() {
    let service = Service::new();
    for arguments in ["list", "token acme", "invite acme", "remove acme --yes", "backup file"] {
        service.refuses(arguments, "give the same --state-dir");
    }
    assert!(!service.state_dir().exists());
    assert!(said(&run(&mut service.command("add acme"))).contains("Created the database"));
    assert_eq!(said(&run(&mut service.command("add other"))), "");
}

#[test]
fn a_tenant_is_added_limited_renamed_and_removed() {
    let service = Service::new();
    service.prints("add acme --max-hosts 3 --max-bytes 1GB");
    service.refuses("add acme", "exists already");
    service.refuses("add Acme", "lower-case letters");
    service.refuses("limit acme --max-hosts 0", "--max-hosts");
    service.prints("limit acme --max-browsers 4 --max-requests 5");
    let want = json!({ "hosts": 3, "bytes": 1 << 30, "browsers": 4, "requests_per_second": 5 });
    assert_eq!(service.export("acme")["limits"], want);

    service.prints("rename acme apex");
    service.refuses("remove acme", "no tenant has the name acme");
    service.refuses("remove apex", "use --yes");
    assert_eq!(service.names(), ["apex"]);
    service.prints("remove apex --yes");
    assert_eq!(service.prints("list"), "");
}

#[test]
fn standard_output_is_only_the_token_and_it_stays_the_same_until_it_is_revoked() {
    let service = Service::with_acme();
    service.refuses("token acme", "--url");
    let token = || service.prints(&format!("token acme --url {URL}"));
    let first = token();
    let parsed: ServiceToken = first.parse().expect("only a token");
    assert_eq!(parsed.url.to_string(), URL);
    assert_eq!(token(), first);
    let second = service.prints(&format!("token acme --new --url {URL}"));
    assert_ne!(second, first);

    service.prints(&format!("revoke acme {}", parsed.id));
    service.prints(&format!("revoke acme {second}"));
    assert!(service.prints("show acme").contains(&format!("{}  revoked", parsed.id)));
    assert!(![first, second].contains(&token()));
}

#[test]
fn an_invitation_can_only_view_and_is_found_by_its_note() {
    let service = Service::with_acme();
    service.refuses("invite acme --role exec", "scope open");
    service.refuses("invite acme", "--url");
    let link = service.prints(&format!("invite acme --role view --expires 1d --for alice --url {URL}"));
    assert!(link.starts_with("https://scope.example.org/t/acme/#token=v4.public.") && !link.contains('\n'), "{link}");
    assert!(service.prints("invite acme --token --for script").starts_with("v4.public."));

    let row = |note| {
        let shown = service.prints("list acme");
        let row = shown.lines().find(|line| line.ends_with(note)).expect("the invitation is listed");
        row.split_whitespace().map(str::to_owned).collect::<Vec<_>>()
    };
    service.prints(&format!("revoke acme {link}"));
    assert_eq!([&row("alice")[1], &row("script")[1]], ["revoked", "valid"]);
    service.prints(&format!("revoke acme {}", row("script")[0]));
    assert_eq!(row("script")[1], "revoked");
    service.refuses("revoke acme 0000000000000000", "scope tenant show acme");
}

#[test]
fn the_export_has_no_secrets() {
    let service = Service::with_acme();
    service.prints(&format!("token acme --url {URL}"));
    service.prints("invite acme --token");
    let export = service.export("acme");
    let keys = |value: &Value| {
        let mut keys: Vec<_> = value.as_object().expect("an object").keys().cloned().collect();
        keys.sort();
        keys.join(" ")
    };
    assert_eq!(keys(&export), "created id invitations limits members name problems targets tokens");
    assert_eq!(keys(&export["tokens"][0]), "created id is_viewer revoked");
    assert_eq!(keys(&export["invitations"][0]), "created expires id note revoked");
}

#[test]
fn a_backup_is_restored_here_or_on_a_new_machine() {
    let service = Service::with_acme();
    let token = service.prints(&format!("token acme --url {URL}"));
    service.prints("backup copy.db");
    service.prints("add later");
    service.refuses("restore copy.db", "use --yes");
    service.prints("restore copy.db --yes");
    assert_eq!(service.names(), ["acme"]);

    let new = Service::new();
    new.prints(&format!("restore {}", service.0.path().join("copy.db").display()));
    assert_eq!(new.prints(&format!("token acme --url {URL}")), token);
}

#[test]
fn a_change_waits_for_postgresql_but_a_wrong_password_fails() {
    let service = Service::new();
    let mut server = Postgres::start();
    service.refuses(&format!("list --database {}", server.url().replace(PASSWORD, "wrong")), "password authentication");
    service.refuses("list --database mysql://db/scope", "postgres://");
    service.refuses(&format!("backup file --database {}", server.url()), "pg_dump");

    server.stop();
    let mut add = service.command("add acme");
    add.env("SCOPE_DATABASE", server.url()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut add = add.spawn().expect("cargo has built scope");
    let mut progress = String::new();
    BufReader::new(add.stderr.take().expect("a pipe")).read_line(&mut progress).expect("text");
    server.start_again();
    assert!(add.wait().expect("a child").success());
    assert!(progress.starts_with("Waiting") && !progress.contains(PASSWORD), "{progress}");
    assert!(service.prints(&format!("list --database {}", server.url())).contains("acme"));
    assert!(!service.state_dir().exists());
}
