//! The database of the hosted service, with the tokens and the stored problems of a tenant.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use accounts::{Accounts, Database};
use diagnosis::Problem;
use node::tenant::{ProblemWatch, TenantConfig, TenantPeer, TenantTarget};
use serde_json::{Value, json};

use super::{compatible_versions, contains, copy_of, read_json, samples, versions, write_json};
use crate::command::{run, said, scope};

/// A state directory.
const SERVICE: &str = "service";
const DATABASE: &str = "service.db";

/// File with the output of `scope tenant export` and `scope tenant token` of that release.
const TENANT: &str = "tenant.json";

const TOKEN: &str = "token acme --url https://scope.example.org";
const TARGET: &str = "https://hooks.example.org/acme";

#[test]
fn a_tenant_of_an_older_service_keeps_its_account_and_its_token() {
    for version in versions() {
        let was = read_json(&version.join(TENANT));
        let is = printed(copy_of(&version.join(SERVICE)).path());
        assert!(contains(&is, &was), "{}: the tenant was {was}, and is read as {is}", version.display());
    }
}

#[tokio::test]
async fn a_service_goes_on_with_the_problems_of_an_older_one() {
    let own = tempfile::tempdir().expect("a directory");
    let path = own.path().to_owned();
    tokio::task::spawn_blocking(move || record(&path)).await.expect("a recording");
    for version in compatible_versions().chain([own.path().to_owned()]) {
        let state_dir = copy_of(&version.join(SERVICE));
        let accounts = open(state_dir.path()).await;
        let tenant = accounts.tenant("acme").await.expect("the recorded tenant");
        let stored = accounts.problems(tenant.id).await.expect("a readable file").expect("stored problems");
        resumed(&stored, &tenant);
    }
}

pub(super) fn record(version: &Path) {
    let state_dir = tempfile::tempdir().expect("a directory");
    let target = format!("notify add acme {TARGET} --warnings");
    let viewer = format!("{TOKEN} --viewer");
    let invitation = "invite acme --for anna --url https://scope.example.org";
    for arguments in ["add acme --max-hosts 7", TOKEN, &viewer, invitation, "member add acme group:ops", &target] {
        tenant(state_dir.path(), arguments);
    }
    fs::create_dir(version.join(SERVICE)).expect("the source code is writable");
    tokio::runtime::Runtime::new().expect("a runtime").block_on(async {
        let accounts = open(state_dir.path()).await;
        let tenant = accounts.tenant("acme").await.expect("the new tenant");
        let target = &tenant.targets[0].id;
        let problem = Problem { until: None, end_note: None, ..samples::problem() };
        let outage = json!({ "first": problem, "newest": problem, "ended": 2 });
        let state = json!({ "problems": [problem], "outages": { target: [outage] } });
        accounts.store_problems(tenant.id, &resumed(&state.to_string(), &tenant), true).await.expect("our own file");
        accounts.back_up(&version.join(SERVICE).join(DATABASE)).await.expect("the source code is writable");
    });
    write_json(&version.join(TENANT), &printed(state_dir.path()));
}

/// The state as this version stores it again. Panics if a problem is lost.
fn resumed(stored: &str, tenant: &accounts::Tenant) -> String {
    let id = tenant.targets[0].id.clone();
    let target = TenantTarget { id: id.clone(), target: TARGET.parse().expect("a URL"), with_warnings: true };
    let peer = TenantPeer::start(TenantConfig {
        id: tenant.id,
        keypair: libp2p_identity::Keypair::generate_ed25519(),
        hosts_max: 1,
        viewers_max: 1,
        fact_bytes_max: 1 << 20,
        version: "test",
    });
    let saved = ProblemWatch::resume(Some(stored), vec![target], &peer, Arc::default()).saved();
    let problems = |text: &str| {
        let state: Value = serde_json::from_str(text).expect("JSON");
        json!([state["problems"], state["outages"][&id][0]["newest"]])
    };
    let [was, is] = [stored, &saved].map(problems);
    assert!(contains(&is, &was), "the problems were {was}, and are read as {is}");
    saved
}

fn printed(state_dir: &Path) -> Value {
    let export: Value = serde_json::from_str(&tenant(state_dir, "export acme")).expect("JSON");
    json!({ "export": export, "token": tenant(state_dir, TOKEN).trim() })
}

fn tenant(state_dir: &Path, arguments: &str) -> String {
    let output = run(scope("tenant", state_dir).args(arguments.split(' ')));
    assert!(output.status.success(), "{arguments}: {}", said(&output));
    String::from_utf8(output.stdout).expect("text")
}

async fn open(state_dir: &Path) -> Accounts {
    Accounts::open(&Database::Sqlite(state_dir.join(DATABASE))).await.expect("a valid database")
}
