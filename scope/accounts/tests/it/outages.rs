//! PostgreSQL does not respond, or refuses the connection.

use accounts::{Accounts, AccountsError, Database, Directory, ProcessList, TenantLimits};
use testkit::servers::postgres::{PASSWORD, Postgres};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::{by_hand, open, wait_until};

#[tokio::test]
async fn the_service_keeps_its_tenants_while_the_server_is_stopped() {
    check_outage(Postgres::stop, Postgres::start_again).await;
}

#[tokio::test]
async fn the_service_keeps_its_tenants_while_the_server_is_frozen() {
    check_outage(|server| server.freeze(), |server| server.thaw()).await;
}

async fn check_outage(begin: fn(&mut Postgres), end: fn(&mut Postgres)) {
    let mut server = Postgres::start();
    let database = Database::Postgres(server.url());
    let accounts = open(&database).await;
    accounts.add("acme", TenantLimits::default()).await.unwrap();
    let directory = Directory::follow(accounts.clone(), CancellationToken::new()).await.unwrap();
    let [a, b, c] = ["192.0.2.1:1", "192.0.2.2:1", "192.0.2.3:1"].map(|address| address.parse().unwrap());
    let stop_b = CancellationToken::new();
    let of_b = ProcessList::join(accounts.clone(), b, stop_b.clone()).await.unwrap();
    let of_a = ProcessList::join(accounts.clone(), a, CancellationToken::new()).await.unwrap();

    begin(&mut server);
    // These are more calls than the pool has connections.
    let mut calls = JoinSet::new();
    for _ in 0..8 {
        let accounts = accounts.clone();
        calls.spawn(async move { accounts.remove("acme").await });
    }
    let (opened, removed) = tokio::join!(Accounts::open(&database), calls.join_all());
    for error in removed.into_iter().map(Result::unwrap_err).chain([opened.unwrap_err()]) {
        assert!(error.is_temporary(), "{error}");
    }
    wait_until("the directory reports the problem", || directory.problem().is_some()).await;
    directory.refresh().await;
    stop_b.cancel();
    of_b.task.await.unwrap();
    assert!(directory.by_name("acme").is_some());
    assert_eq!(*of_a.addresses.borrow(), [a, b].into());

    end(&mut server);
    wait_until("the problem has ended", || directory.problem().is_none()).await;
    accounts.rename("acme", "apex").await.unwrap();
    wait_until("the directory shows the change", || directory.by_name("apex").is_some()).await;
    let _of_c = ProcessList::join(accounts, c, CancellationToken::new()).await.unwrap();
    wait_until("the list shows a new process", || of_a.addresses.borrow().contains(&c)).await;
}

#[tokio::test]
async fn waiting_helps_against_a_lock_but_not_against_a_wrong_password_or_name() {
    let server = Postgres::start();
    let url = server.url();
    let cases =
        [(url.replace(PASSWORD, "hunter2"), "password authentication failed"), (format!("{url}x"), "does not exist")];
    for (url, want) in cases {
        let error = Accounts::open(&Database::Postgres(url)).await.unwrap_err();
        let text = format!("{error} {error:?}");
        assert!(matches!(error, AccountsError::Refused { .. }) && text.contains(want), "{text}");
        assert!(!text.contains("hunter2") && !text.contains(PASSWORD), "{text}");
    }

    let database = Database::Postgres(url);
    let accounts = open(&database).await;
    let other_change = by_hand(&database, "BEGIN; UPDATE service SET revision = 1").await;
    assert!(accounts.add("acme", TenantLimits::default()).await.unwrap_err().is_temporary());
    drop(other_change);
    accounts.add("acme", TenantLimits::default()).await.unwrap();
}
