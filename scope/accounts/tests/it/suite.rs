//! Tests that run with both databases.

use std::net::SocketAddr;

use access::{Role, TokenVerifier};
use accounts::{AccountsError, Database, INVITATIONS_MAX, ProcessList, Revoked, TOKENS_MAX, Tenant, TenantLimits};
use jiff::Timestamp;
use service_token::ServiceUrl;
use service_token::UplinkRole::Publisher;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{by_hand, follow, in_hours, open, wait_until};

/// Runs each function as two tests. Those with PostgreSQL share nothing, so each starts its own server.
macro_rules! with_both_databases {
    ($($test:ident,)*) => {$(
        mod $test {
            use accounts::Database;

            #[tokio::test]
            async fn sqlite() {
                let dir = tempfile::tempdir().unwrap();
                super::$test(&Database::Sqlite(dir.path().join("service.db"))).await;
            }

            #[tokio::test]
            async fn postgres() {
                let server = testkit::servers::postgres::Postgres::start();
                super::$test(&Database::Postgres(server.url())).await;
            }
        }
    )*};
}

with_both_databases! {
    tenants_are_added_changed_and_removed,
    service_tokens_are_rotated_and_limited,
    invitations_are_revoked_limited_and_dropped,
    members_targets_and_problems_belong_to_one_tenant,
    processes_start_and_change_tenants_at_the_same_time,
    the_directory_follows_each_kind_of_change,
    processes_find_each_other_and_leave,
    a_database_of_a_newer_version_is_refused,
}

fn url() -> ServiceUrl {
    "https://scope.example.org".parse().unwrap()
}

async fn members_targets_and_problems_belong_to_one_tenant(database: &Database) {
    let accounts = open(database).await;
    let [own, other] = ["acme", "other"];
    let acme = accounts.add(own, TenantLimits::default()).await.unwrap();
    let before = accounts.add(other, TenantLimits::default()).await.unwrap();
    let member = "group:ops".parse().unwrap();
    let day = std::time::Duration::from_hours(24);
    for _ in 0..2 {
        accounts.add_member(own, &member).await.unwrap();
    }
    accounts.add_target(own, "https://example.org/secret", false).await.unwrap();
    let target = accounts.add_target(own, "https://example.org/secret", true).await.unwrap();
    for (state, is_needed) in [("old", false), ("new", true)] {
        accounts.store_problems(acme.id, state, is_needed).await.unwrap();
    }
    let usages = [(acme.id, accounts::Usage { hosts: 1, bytes: 2, browsers: 3, problems: 4 })].into();
    accounts.store_usage(&usages).await.unwrap();
    assert_ne!(
        accounts.token(own, Publisher).await.unwrap(),
        accounts.token(own, service_token::UplinkRole::Viewer).await.unwrap()
    );

    assert!(matches!(accounts.remove_member(other, &member, day).await, Err(AccountsError::Unknown { .. })));
    assert!(matches!(accounts.remove_target(other, &target).await, Err(AccountsError::Unknown { .. })));
    assert_eq!((accounts.tenant(other).await.unwrap(), accounts.problems(before.id).await.unwrap()), (before, None));
    let changed = accounts.tenant(own).await.unwrap();
    assert_eq!((changed.members.len(), changed.targets.len(), changed.targets[0].with_warnings), (1, 1, true));
    assert!(!format!("{changed:?} {:?}", accounts.report(own).await).contains("example.org"));
    assert_eq!(accounts.problems(acme.id).await.unwrap().as_deref(), Some("new"));
    assert_eq!((accounts.needed_tenants().await.unwrap(), &accounts.usage().await.unwrap()), (vec![acme.id], &usages));

    accounts.remove_member(own, &member, day).await.unwrap();
    accounts.add_member(own, &member).await.unwrap();
    let again = accounts.tenant(own).await.unwrap();
    assert!(again.revoked_tokens[0].0 == changed.members[0].0 && again.members[0].0 != changed.members[0].0);

    accounts.remove(own).await.unwrap();
    accounts.store_problems(acme.id, "late", true).await.unwrap();
    accounts.store_usage(&usages).await.unwrap();
    assert!(accounts.needed_tenants().await.unwrap().is_empty() && accounts.usage().await.unwrap().is_empty());
}

async fn tenants_are_added_changed_and_removed(database: &Database) {
    let accounts = open(database).await;
    assert_eq!(accounts.url().await.unwrap(), None);
    accounts.set_url(&url()).await.unwrap();
    assert_eq!(accounts.url().await.unwrap(), Some(url()));

    let limits = TenantLimits { hosts: 1, bytes: 5 << 30, browsers: 3, requests_per_second: 4 };
    let acme = accounts.add("acme", limits).await.unwrap();
    let other = accounts.add(&"9-".repeat(31), TenantLimits::default()).await.unwrap();
    assert_eq!(acme.limits, limits);
    assert_eq!(accounts.list().await.unwrap(), [other.clone(), acme.clone()]);
    for name in ["", "Acme", "a/b", "a.b", "ä", "a\0", &"a".repeat(64)] {
        assert!(matches!(accounts.add(name, limits).await, Err(AccountsError::InvalidName)), "{name}");
        assert!(matches!(accounts.rename("acme", name).await, Err(AccountsError::InvalidName)), "{name}");
    }
    assert!(matches!(accounts.add("acme", limits).await, Err(AccountsError::NameTaken(_))));
    assert!(matches!(accounts.rename("acme", &other.name).await, Err(AccountsError::NameTaken(_))));

    let token = accounts.token("acme", Publisher).await.unwrap();
    accounts.invite("acme", access::Role::View, in_hours(1), "").await.unwrap();
    accounts.rename("acme", "apex").await.unwrap();
    assert_eq!(accounts.token("apex", Publisher).await.unwrap(), token);
    assert!(matches!(accounts.token("acme", Publisher).await, Err(AccountsError::UnknownTenant(_))));
    accounts.change_limits("apex", |limits| limits.hosts = 7).await.unwrap();
    assert_eq!(accounts.report("apex").await.unwrap().limits, TenantLimits { hosts: 7, ..limits });

    accounts.remove("apex").await.unwrap();
    assert_eq!(accounts.list().await.unwrap(), [other]);
    let left = sqlx::query_scalar("SELECT (SELECT COUNT(*) FROM tokens) + (SELECT COUNT(*) FROM invitations)");
    let left: i64 = left.fetch_one(&mut by_hand(database, "SELECT 1").await).await.unwrap();
    assert_eq!(left, 0);
    let again = accounts.add("apex", limits).await.unwrap();
    assert!(again.id != acme.id && again.token_key().public() != acme.token_key().public());
}

async fn service_tokens_are_rotated_and_limited(database: &Database) {
    let accounts = open(database).await;
    for name in ["acme", "other"] {
        accounts.add(name, TenantLimits::default()).await.unwrap();
    }
    let first = accounts.token("acme", Publisher).await.unwrap();
    assert_eq!(accounts.token("acme", Publisher).await.unwrap(), first);
    let second = accounts.new_token("acme", Publisher).await.unwrap();
    assert_ne!(second.secret, first.secret);
    assert_eq!(accounts.token("acme", Publisher).await.unwrap(), second);

    let text = second.clone().for_service(url()).reveal();
    for text in [&text, &second.id.to_string()] {
        assert!(matches!(accounts.revoke("other", text).await, Err(AccountsError::UnknownCredential(_))));
        assert_eq!(accounts.revoke("acme", text).await.unwrap(), Revoked::Token(second.id));
    }
    assert_eq!(accounts.token("acme", Publisher).await.unwrap(), first);
    accounts.revoke("acme", &first.id.to_string()).await.unwrap();
    let third = accounts.token("acme", Publisher).await.unwrap();
    let secrets =
        |tenant: &Tenant| tenant.tokens.iter().map(|token| (token.id, token.secret.clone())).collect::<Vec<_>>();
    let want = [(first.id, None), (second.id, None), (third.id, Some(third.secret))];
    assert_eq!(secrets(&accounts.list().await.unwrap()[0]), want);

    let mut valid = vec![third.id];
    while valid.len() < TOKENS_MAX {
        valid.push(accounts.new_token("acme", Publisher).await.unwrap().id);
    }
    assert!(matches!(accounts.new_token("acme", Publisher).await, Err(AccountsError::TooManyTokens)));
    accounts.new_token("other", Publisher).await.unwrap();
    for id in &valid {
        accounts.revoke("acme", &id.to_string()).await.unwrap();
    }
    let want: Vec<_> = valid.into_iter().map(|id| (id, None)).collect();
    assert_eq!(secrets(&accounts.list().await.unwrap()[0]), want, "only the last revoked tokens remain");
}

async fn invitations_are_revoked_limited_and_dropped(database: &Database) {
    let accounts = open(database).await;
    let acme = accounts.add("acme", TenantLimits::default()).await.unwrap();
    let other = accounts.add("other", TenantLimits::default()).await.unwrap();
    let verify = |tenant: &Tenant, token: &str| {
        TokenVerifier::new(&tenant.token_key(), None, Vec::new()).unwrap().verify(token, Timestamp::now())
    };
    accounts.invite("acme", access::Role::View, in_hours(-1), "expired").await.unwrap();
    let (id, token) = accounts.invite("acme", access::Role::View, in_hours(1), "Zoë's phone").await.unwrap();
    let login = verify(&acme, &token).unwrap().claims;
    assert_eq!((login.id, login.role), (id, Role::View));
    assert!(verify(&other, &token).is_err());
    assert!(matches!(
        accounts.invite("acme", access::Role::View, in_hours(1), "a\nb").await,
        Err(AccountsError::InvalidNote)
    ));

    for text in [id.to_string(), format!("https://scope.example.org/t/acme/#token={token}\n"), token] {
        assert!(matches!(accounts.revoke("other", &text).await, Err(AccountsError::UnknownCredential(_))));
        assert_eq!(accounts.revoke("acme", &text).await.unwrap(), Revoked::Invitation(id));
    }
    assert_eq!(accounts.list().await.unwrap()[0].revoked_tokens, [(id, login.expires)]);
    let invitations = accounts.report("acme").await.unwrap().invitations;
    let notes: Vec<_> =
        invitations.iter().map(|invitation| (invitation.note.as_str(), invitation.revoked.is_some())).collect();
    assert_eq!(notes, [("Zoë's phone", true)]);

    let row = |id| format!("('{}', '{id:016x}', '', 0, {}, 0)", acme.id, login.expires.as_second());
    let rows: Vec<_> = (2..INVITATIONS_MAX).map(row).collect();
    by_hand(database, &format!("INSERT INTO invitations VALUES {}", rows.join(", "))).await;
    accounts.invite("acme", access::Role::View, in_hours(1), "the last one").await.unwrap();
    assert!(matches!(
        accounts.invite("acme", access::Role::View, in_hours(1), "").await,
        Err(AccountsError::TooManyInvitations)
    ));
    by_hand(database, &format!("UPDATE invitations SET expires = {}", in_hours(-25).as_second())).await;
    accounts.invite("acme", access::Role::View, in_hours(1), "").await.unwrap();
    assert_eq!(accounts.report("acme").await.unwrap().invitations.len(), 1);
}

async fn processes_start_and_change_tenants_at_the_same_time(database: &Database) {
    let mut processes = JoinSet::new();
    for process in 0..4 {
        let database = database.clone();
        processes.spawn(async move {
            let accounts = open(&database).await;
            let directory = follow(&database).await;
            let secret = accounts.process_secret().await.unwrap();
            let has_added = accounts.add("shared", TenantLimits { hosts: 0, ..TenantLimits::default() }).await.is_ok();
            let token = accounts.token("shared", Publisher).await.unwrap();
            for number in 0..10 {
                accounts.add(&format!("t{process}-{number}"), TenantLimits::default()).await.unwrap();
                accounts.change_limits("shared", |limits| limits.hosts += 1).await.unwrap();
            }
            (has_added, (secret, token), directory)
        });
    }
    let results = processes.join_all().await;
    assert_eq!(results.iter().filter(|(has_added, ..)| *has_added).count(), 1);
    let tenants = open(database).await.list().await.unwrap();
    assert_eq!((tenants.len(), tenants[0].limits.hosts), (41, 40));
    for (_, secrets, directory) in &results {
        assert_eq!(*secrets, results[0].1);
        let is_known = |tenant: &Tenant| directory.by_id(tenant.id).as_deref() == Some(tenant);
        wait_until("the directory equals the database", || tenants.iter().all(is_known)).await;
    }
}

async fn the_directory_follows_each_kind_of_change(database: &Database) {
    let accounts = open(database).await;
    let first = accounts.add("first", TenantLimits::default()).await.unwrap();
    let directory = follow(database).await;
    assert_eq!(directory.by_name("first").as_deref(), Some(&first));
    let changes = directory.changes();
    directory.refresh().await;
    assert!(!changes.has_changed().unwrap());

    let id = accounts.add("acme", TenantLimits::default()).await.unwrap().id;
    let shows = async |what, is_shown: &dyn Fn(&Tenant) -> bool| {
        wait_until(what, || directory.by_id(id).is_some_and(|tenant| is_shown(&tenant))).await;
    };
    shows("the tenant is there", &|_| true).await;
    assert!(changes.has_changed().unwrap());
    let token = accounts.token("acme", Publisher).await.unwrap();
    shows("the token is there", &|tenant| tenant.tokens.len() == 1).await;
    accounts.revoke("acme", &token.id.to_string()).await.unwrap();
    shows("the token is revoked", &|tenant| tenant.tokens[0].secret.is_none()).await;
    let (login, _) = accounts.invite("acme", access::Role::View, in_hours(1), "").await.unwrap();
    accounts.revoke("acme", &login.to_string()).await.unwrap();
    shows("the token is revoked", &|tenant| tenant.revoked_tokens.len() == 1).await;

    for (name, new_name) in [("first", "between"), ("acme", "first"), ("between", "acme")] {
        accounts.rename(name, new_name).await.unwrap();
    }
    let named = |name| directory.by_name(name).map(|tenant| tenant.id);
    let names = || [named("first"), named("acme"), named("between")];
    wait_until("the names are swapped", || names() == [Some(id), Some(first.id), None]).await;
    accounts.remove("first").await.unwrap();
    wait_until("the tenant is gone", || directory.by_id(id).is_none() && named("first").is_none()).await;
}

async fn processes_find_each_other_and_leave(database: &Database) {
    let [a, b]: [SocketAddr; 2] = ["192.0.2.1:4041", "[2001:db8::1]:4041"].map(|address| address.parse().unwrap());
    let stop = CancellationToken::new();
    let first = ProcessList::join(open(database).await, a, CancellationToken::new()).await.unwrap();
    assert_eq!(*first.addresses.borrow(), [a].into());
    let second = ProcessList::join(open(database).await, b, stop.clone()).await.unwrap();
    assert_eq!(*second.addresses.borrow(), [a, b].into());
    wait_until("the first knows the second", || first.addresses.borrow().contains(&b)).await;
    stop.cancel();
    second.task.await.unwrap();
    wait_until("the second has left", || *first.addresses.borrow() == [a].into()).await;
}

async fn a_database_of_a_newer_version_is_refused(database: &Database) {
    open(database).await;
    by_hand(database, "INSERT INTO migrations VALUES (1000)").await;
    let error = accounts::Accounts::open(database).await.unwrap_err();
    assert!(matches!(error, AccountsError::NewerSchema { found: 1000, .. }), "{error}");
}
