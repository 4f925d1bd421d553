//! Generates `ui/api/openapi.json` from the routes. `make generate` writes it, and the test fails if it is outdated.

use std::sync::Arc;

use api::queries::{GapEvent, HostEvent};
use api::terminal::TerminalSize;
use axum::http::StatusCode;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use topology::ViewKind;
use utoipa::OpenApi;

use super::features::Features;
use super::router::routes;
use crate::{Access, App, PeerAbout, Registry};

/// The parts of the document that belong to no route.
#[derive(OpenApi)]
#[openapi(
    info(
        title = "scope",
        description = "The API of a peer. The body of a response with the status 101 is a WebSocket message."
    ),
    components(schemas(api::Error, GapEvent, HostEvent, TerminalSize))
)]
struct Base;

fn document() -> Value {
    let about = PeerAbout { id: String::new(), hostname: String::new(), version: "" };
    let (cluster, peers) = (watch::channel(Default::default()).1, watch::channel(Arc::default()).1);
    let features = Features::new(
        App::new(about, cluster, peers, Registry::default(), Access::default()),
        None,
        CancellationToken::new(),
    );
    let mut document = json!(Base::openapi().merge_from(routes(&features).into_openapi()));
    document["components"]["securitySchemes"]["token"] = json!({ "type": "http", "scheme": "bearer" });
    let Value::Object(paths) = document["paths"].take() else { panic!("the document has paths") };
    for (path, operations) in paths {
        let path = path.replace("{*", "{");
        for (method, operation) in operations.as_object().expect("an object") {
            document["paths"][&path][method] = completed(operation.clone(), method, &path);
        }
    }
    document
}

/// Adds what all operations have: an ID, the parameters of their path, and errors.
fn completed(mut operation: Value, method: &str, path: &str) -> Value {
    let names = path.split('/').filter_map(|part| part.strip_prefix('{')?.strip_suffix('}'));
    let of_query = operation["parameters"].as_array().cloned().unwrap_or_default();
    operation["parameters"] = names.map(path_parameter).chain(of_query).collect();
    for (status, response) in operation["responses"].as_object_mut().expect("each route names its responses") {
        response["description"] = json!(status.parse::<StatusCode>().expect("a status").canonical_reason());
    }
    let content = json!({ "application/json": { "schema": { "$ref": "#/components/schemas/Error" } } });
    operation["responses"]["default"] = json!({ "description": "An error.", "content": content });
    // The names of the handlers are not unique.
    let words = path.split(|it: char| !it.is_alphanumeric()).filter(|word| !word.is_empty());
    operation["operationId"] = words.fold(method.to_owned(), |id, word| format!("{id}_{word}")).into();
    operation
}

fn path_parameter(name: &str) -> Value {
    let text = json!({ "type": "string" });
    let one_of = |values: &[&str]| json!({ "type": "string", "enum": values });
    let (description, schema) = match name {
        "t" => ("The ID of a view.", one_of(&ViewKind::ALL.map(ViewKind::id))),
        "id" => ("The ID of a node. Below `/api/hosts`: the full ID of a container.", text),
        "source" | "target" | "node" => ("The ID of a node.", text),
        "host" => ("A peer ID. The peer forwards the request to this host.", text),
        "pid" => ("The ID of a process.", json!({ "type": "integer", "minimum": 0 })),
        "change" => ("What to do.", one_of(&["start", "stop", "restart", "pause", "unpause", "kill", "remove"])),
        "control" => ("The ID of a control.", text),
        "pipe" => ("From the response of a control.", text),
        _ => panic!("describe the parameter {name} here"),
    };
    json!({ "name": name, "in": "path", "required": true, "description": description, "schema": schema })
}

#[test]
fn generated_openapi_document_is_current() {
    let wanted = format!("{:#}\n", document());
    if std::env::var_os("SCOPE_ACCEPT").is_some() {
        std::fs::write(concat!(env!("CARGO_MANIFEST_DIR"), "/api/openapi.json"), wanted).expect("the file is writable");
    } else {
        assert!(api::OPENAPI == wanted, "ui/api/openapi.json is outdated: run `make generate`");
    }
}
