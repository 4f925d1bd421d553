//! The map as SVG, Mermaid and D2.

use axum::http::StatusCode;

use super::harness::{Served, extra};

#[tokio::test]
async fn a_diagram_has_its_media_type_runs_no_scripts_and_keeps_its_etag_until_its_text_changes() {
    let mut served = Served::start().await;
    let cases = [
        ("svg", "image/svg+xml; charset=utf-8", "<title>client (a) → web (a): 80</title>"),
        ("mmd", "text/plain; charset=utf-8", r#"n_client_a -->|"80"| n_web_a"#),
        ("d2", "text/plain; charset=utf-8", r#"n_client_a -> n_web_a: "80""#),
    ];
    for (ending, media_type, edge) in cases {
        let response = served.get(&format!("/api/map.{ending}")).await;
        let headers =
            ["content-type", "x-content-type-options", "content-security-policy"].map(|it| response.header(it));
        let policy = "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'; sandbox";
        assert_eq!(headers, [media_type, "nosniff", policy]);
        let text = String::from_utf8_lossy(&response.body);
        assert!(text.contains(edge) && !text.contains("old"), "{text}");
    }

    let path = "/api/map.d2?group=host&stopped=both&q=image:nginx";
    let first = served.get(path).await;
    let want = "# Map of containers\ndirection: right\ng_a: \"a\" {\n  n_a_old: \"old\"\n  n_a_web: \"web\"\n}\n";
    assert_eq!(first.body, want);
    let (etag, all) = ([("if-none-match", first.header("etag"))], served.get("/api/map.d2").await);
    served.put(extra("cache"));
    assert_eq!(served.ask("GET", path, &etag).await.status, StatusCode::NOT_MODIFIED);
    let changed = served.ask("GET", "/api/map.d2", &[("if-none-match", all.header("etag"))]).await;
    assert_eq!(changed.status, StatusCode::OK);

    for (query, status) in [("group=image", 400), ("q=port:x", 400), ("topology=volumes", 404)] {
        assert_eq!(served.get(&format!("/api/map.svg?{query}")).await.status, status, "{query}");
    }
}
