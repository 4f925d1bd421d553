//! The files of SQLite: their permissions, and backups.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt};

use accounts::{AccountsError, Database, Revoked, TenantLimits};
use service_token::UplinkRole::Publisher;

use crate::{follow, in_hours, open, wait_until};

#[tokio::test]
async fn only_the_owner_can_read_the_files() {
    let dir = tempfile::Builder::new().prefix("a b?c#d%41").tempdir().unwrap();
    let database = Database::Sqlite(dir.path().join("service.db"));
    let accounts = open(&database).await;
    accounts.back_up(&dir.path().join("backup")).await.unwrap();
    accounts.add("acme", TenantLimits::default()).await.unwrap();
    let mode = |name| fs::metadata(dir.path().join(name)).unwrap().mode() & 0o777;
    assert_eq!(["service.db", "service.db-wal", "service.db-shm", "backup"].map(mode), [0o600; 4]);

    fs::set_permissions(dir.path().join("service.db"), Permissions::from_mode(0o644)).unwrap();
    open(&database).await;
    assert_eq!(mode("service.db"), 0o600);
}

#[tokio::test]
async fn a_running_directory_notices_a_restore_that_as_many_changes_follow_as_it_has_undone() {
    let dir = tempfile::tempdir().unwrap();
    let database = Database::Sqlite(dir.path().join("service.db"));
    let backup = dir.path().join("backup");
    let accounts = open(&database).await;
    accounts.add("acme", TenantLimits::default()).await.unwrap();
    let token = accounts.token("acme", Publisher).await.unwrap();
    accounts.back_up(&backup).await.unwrap();
    assert!(
        matches!(accounts.back_up(&backup).await, Err(AccountsError::File { .. })),
        "a backup is never overwritten"
    );
    let (login, link) = accounts.invite("acme", access::Role::View, in_hours(1), "").await.unwrap();
    accounts.rename("acme", "apex").await.unwrap();
    accounts.add("later", TenantLimits::default()).await.unwrap();
    let directory = follow(&database).await;

    accounts.restore(&backup).await.unwrap();
    assert_eq!(accounts.token("acme", Publisher).await.unwrap(), token);
    assert_eq!(accounts.revoke("acme", &link).await.unwrap(), Revoked::Invitation(login));
    let is_restored = || directory.by_name("acme").is_some_and(|acme| acme.revoked_tokens.len() == 1);
    wait_until("the directory shows the backup", is_restored).await;
    assert_eq!([directory.by_name("apex"), directory.by_name("later")], [None, None]);
}

#[tokio::test]
async fn a_restore_keeps_the_present_problems_of_the_tenants_that_stay() {
    let dir = tempfile::tempdir().unwrap();
    let accounts = open(&Database::Sqlite(dir.path().join("service.db"))).await;
    let backup = dir.path().join("backup");
    let acme = accounts.add("acme", TenantLimits::default()).await.unwrap().id;
    accounts.store_problems(acme, "old", false).await.unwrap();
    accounts.back_up(&backup).await.unwrap();
    let later = accounts.add("later", TenantLimits::default()).await.unwrap().id;
    for tenant in [acme, later] {
        accounts.store_problems(tenant, "present", true).await.unwrap();
    }

    accounts.restore(&backup).await.unwrap();
    assert_eq!(accounts.problems(acme).await.unwrap().as_deref(), Some("present"));
    assert_eq!(accounts.needed_tenants().await.unwrap(), [acme]);
}

#[tokio::test]
async fn a_running_directory_notices_that_the_files_were_replaced() {
    let dir = tempfile::tempdir().unwrap();
    let [state, old, new] = ["state", "old", "new"].map(|name| dir.path().join(name));
    [&state, &new].into_iter().try_for_each(fs::create_dir).unwrap();
    let database = Database::Sqlite(state.join("service.db"));
    let accounts = open(&database).await;
    accounts.add("acme", TenantLimits::default()).await.unwrap();
    accounts.back_up(&new.join("service.db")).await.unwrap();
    accounts.remove("acme").await.unwrap();
    let directory = follow(&database).await;

    fs::rename(&state, old).unwrap();
    fs::rename(new, &state).unwrap();
    wait_until("the directory shows the backup", || directory.by_name("acme").is_some()).await;
}

#[tokio::test]
async fn a_file_that_is_no_backup_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let own = dir.path().join("service.db");
    let file = dir.path().join("file");
    let accounts = open(&Database::Sqlite(own.clone())).await;
    let acme = accounts.add("acme", TenantLimits::default()).await.unwrap();
    assert!(matches!(accounts.restore(&file).await, Err(AccountsError::File { .. })));
    for content in ["", "some text"] {
        fs::write(&file, content).unwrap();
        assert!(matches!(accounts.restore(&file).await, Err(AccountsError::InvalidBackup { .. })), "{content}");
    }
    assert!(matches!(accounts.restore(&own).await, Err(AccountsError::InvalidBackup { .. })));
    assert_eq!(accounts.list().await.unwrap(), [acme]);
}
