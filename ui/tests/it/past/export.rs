//! `/api/history/export`, and a server that shows the file.

use std::fs;

use super::*;

#[tokio::test]
async fn an_exported_file_shows_its_period_and_has_no_present() {
    let (served, stores) = recorded().await;
    let response = served.get(&format!("/api/history/export?from={}&to={}", at(5), at(25))).await;
    assert_eq!(response.header("content-disposition"), "attachment; filename=\"scope-20250615T151025Z.sqlite\"");
    assert_eq!(response.header("content-length"), response.body.len().to_string());
    assert!(!stores.directory.path().join("export.tmp").exists());

    let path = stores.directory.path().join("incident");
    fs::write(&path, response.body).expect("a writable directory");
    let recording = Some(Arc::new(Recording::open_export(&path).expect("an export")));
    let shown = serve(History { recording, is_file: true, ..History::default() }).await;
    let about = shown.get("/api").await.json();
    assert_eq!(about["file"], json!({ "from": at(5).to_string(), "to": at(25).to_string() }));
    assert_eq!(about["time"], about["file"]["to"]);
    assert_eq!(about["capabilities"]["changes"], false);
    assert_eq!(shown.get("/api/changes").await.status, StatusCode::CONFLICT);
    assert_eq!(containers_at(&shown, "timestamp=10s").await, "cache client old system web");
    assert_eq!(shown.get("/api/topology/hosts/peer-a%3B%3Chost%3E").await.status, StatusCode::OK);
}

#[tokio::test]
async fn a_failed_export_names_the_cause_and_does_not_prevent_the_next() {
    let (served, stores) = recorded().await;
    assert_eq!(served.get("/api/history/export?to=2020-01-01T00:00:00Z").await.status, StatusCode::NOT_FOUND);
    let temporary = stores.directory.path().join("export.tmp");
    fs::create_dir(&temporary).expect("a writable directory");
    assert_eq!(served.get("/api/history/export").await.status, StatusCode::INTERNAL_SERVER_ERROR);
    assert_eq!(served.get("/api/history/export").await.status, StatusCode::OK);
    assert!(!temporary.exists());
}

#[tokio::test]
async fn a_start_removes_the_file_of_an_interrupted_export() {
    let stores = Stores::new(peer().as_str());
    let temporary = stores.directory.path().join("export.tmp");
    fs::create_dir(&temporary)
        .and_then(|()| fs::write(temporary.join("export"), "half"))
        .expect("a writable directory");
    serve(stores.history()).await.get("/api").await;
    assert!(!temporary.exists());
}
