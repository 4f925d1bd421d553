//! The embedded page, or the notice if the page was not built.

use axum::http::StatusCode;

use serde_json::json;
use ui::{Access, History, Listeners};

use super::harness::Served;

#[tokio::test]
async fn the_page_is_html_and_supports_etags() {
    let served = Served::start().await;
    for path in ["/", "/index.html"] {
        let page = served.get(path).await;
        assert_eq!((page.status, page.header("content-type")), (StatusCode::OK, "text/html; charset=utf-8"), "{path}");
        assert!(page.body.starts_with(b"<!doctype html>"), "{path}");
        let again = served.ask("GET", path, &[("if-none-match", page.header("etag"))]).await;
        assert_eq!((again.status, again.body.len()), (StatusCode::NOT_MODIFIED, 0), "{path}");
    }
}

#[tokio::test]
async fn all_links_of_the_page_work() {
    let served = Served::start().await;
    let page = served.get("/").await;
    let text = String::from_utf8(page.body.to_vec()).expect("UTF-8");
    let links: Vec<_> =
        text.split(['"', '\'']).filter(|part| part.starts_with("./") || part.starts_with("api/")).collect();
    assert!(!links.is_empty(), "{text}");
    for link in links {
        let response = served.get(&format!("/{}", link.trim_start_matches("./"))).await;
        assert_eq!(response.status, StatusCode::OK, "{link}");
        assert!(!response.header("content-type").contains("octet-stream"), "{link}");
    }
}

#[tokio::test]
async fn the_named_sites_may_embed_the_page_and_nothing_else() {
    const POLICY: &str = "content-security-policy";
    let origins = ["https://wiki.example.org", "http://10.0.0.1:8099"];
    let access =
        Access { embed_origins: origins.map(|origin| origin.parse().expect("an origin")).into(), ..Access::default() };
    let embedded = Served::start_with_access("peer-a", None, History::default(), Listeners::from, access).await;
    let usual = Served::start().await;
    assert_eq!(embedded.get("/api").await.json()["embedOrigins"], json!(origins));
    assert_eq!(usual.get("/api").await.json()["embedOrigins"], json!([]));

    let usual_page = usual.get("/").await;
    let (others, ancestors) = usual_page.header(POLICY).split_once("frame-ancestors ").expect("a directive");
    assert_eq!(ancestors, "'none'");
    for headers in [&[][..], &[("if-none-match", usual_page.header("etag"))]] {
        let page = embedded.ask("GET", "/?screen=embed", headers).await;
        assert_eq!(page.header(POLICY), format!("{others}frame-ancestors {}", origins.join(" ")));
        assert_eq!(page.header("x-frame-options"), "");
    }
    for path in ["/api", "/api/report", "/api/hosts/peer-a/access", "/nothing"] {
        assert!(embedded.get(path).await.header(POLICY).contains("frame-ancestors 'none'"), "{path}");
    }
    let socket = embedded.open("/api/live", &[("origin", origins[0])]).await;
    assert!(socket.is_err(), "the site itself cannot read the map");
}
