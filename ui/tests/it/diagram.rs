//! The map as a diagram for Mermaid.

use axum::http::StatusCode;

use super::harness::{Served, extra};

#[tokio::test]
async fn a_diagram_has_its_media_type_runs_no_scripts_and_keeps_its_etag_until_its_text_changes() {
    let mut served = Served::start().await;
    let response = served.get("/api/map.mmd").await;
    let headers =
        ["content-type", "x-content-type-options", "content-security-policy"].map(|name| response.header(name));
    let policy = "default-src 'none'; frame-ancestors 'none'; sandbox";
    assert_eq!(headers, ["text/plain; charset=utf-8", "nosniff", policy]);
    let text = String::from_utf8_lossy(&response.body);
    assert!(text.contains(r#"n_client_a -->|"80"| n_web_a"#) && !text.contains("old"), "{text}");

    let path = "/api/map.mmd?group=host&stopped=both&q=image:nginx";
    let first = served.get(path).await;
    let want = r#"flowchart LR
  accTitle: Map of containers
  subgraph g_a["a"]
    n_a_old["old"]
    n_a_web["web"]
  end
"#;
    assert_eq!(first.body, want);
    let etag = [("if-none-match", first.header("etag"))];
    let all = served.get("/api/map.mmd").await;
    served.put(extra("cache"));
    assert_eq!(served.ask("GET", path, &etag).await.status, StatusCode::NOT_MODIFIED);
    let changed = served.ask("GET", "/api/map.mmd", &[("if-none-match", all.header("etag"))]).await;
    assert_eq!(changed.status, StatusCode::OK);

    for (query, status) in [("group=image", 400), ("q=port:x", 400), ("topology=volumes", 404)] {
        assert_eq!(served.get(&format!("/api/map.mmd?{query}")).await.status, status, "{query}");
    }
}
