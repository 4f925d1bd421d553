//! Generates `ui/api/openapi.json` and `docs/reference/routes.md` from the routes. `make generate` writes them, and the test fails if
//! they are outdated.

use std::fmt::Write as _;
use std::sync::Arc;

use api::ErrorCode;
use api::queries::{GapEvent, HostEvent};
use api::terminal::TerminalSize;
use axum::http::StatusCode;
use serde::Deserialize;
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
    let cluster = watch::channel(Default::default()).1;
    let peers = watch::channel(Arc::default()).1;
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
    let words = path.split(|character: char| !character.is_alphanumeric()).filter(|word| !word.is_empty());
    operation["operationId"] = words.fold(method.to_owned(), |id, word| format!("{id}_{word}")).into();
    operation
}

fn path_parameter(name: &str) -> Value {
    let text = json!({ "type": "string" });
    let one_of = |values: &[&str]| json!({ "type": "string", "enum": values });
    let (description, schema) = match name {
        "t" => ("The ID of a view.", one_of(&ViewKind::ALL.map(ViewKind::id))),
        "id" => ("The ID of a node. Below `/api/hosts`: the full ID of a container.", text),
        "source" | "target" => ("The ID of a node.", text),
        "host" => ("A peer ID. The peer forwards the request to this host.", text),
        "pid" => ("The ID of a process.", json!({ "type": "integer", "minimum": 0 })),
        "object" => ("An object of Kubernetes, as in the row `object_id` of its node.", text),
        "quote" => ("The field `quote` in the `logs` of a problem.", json!({ "type": "integer", "minimum": 0 })),
        "change" => ("What to do.", one_of(&["start", "stop", "restart", "pause", "unpause", "kill", "remove"])),
        _ => panic!("describe the parameter {name} here"),
    };
    json!({ "name": name, "in": "path", "required": true, "description": description, "schema": schema })
}

/// The tables of routes and of error codes.
fn reference(document: &Value) -> String {
    let mut page = "# Routes and error codes\n\n<!-- Generated from the routes: run `make generate`. -->\n\n\
        [openapi.json](../../ui/api/openapi.json) describes all parameters and fields. Each peer serves it at `/api/openapi.json`.\n\n\
        | route | role | purpose |\n| --- | --- | --- |\n".to_owned();
    for (path, operations) in document["paths"].as_object().expect("an object") {
        for (method, operation) in operations.as_object().expect("an object") {
            let texts = [&operation["security"][0]["token"][0], &operation["summary"], &operation["description"]];
            let [role, summary, details] = texts.map(|text| text.as_str().unwrap_or_default().replace('\n', " "));
            let _ = writeln!(
                page,
                "| `{} {path}` | {role} | {} |",
                method.to_uppercase(),
                [summary, details].join(" ").trim()
            );
        }
    }
    page += "\n## Error codes\n\n| `code` | status | meaning |\n| --- | --- | --- |\n";
    // utoipa leaves out the comments of variants.
    let source =
        include_str!("../../api/src/error.rs").split_once("pub enum ErrorCode").expect("the codes are there").1;
    let meanings = source.lines().filter_map(|line| line.strip_prefix("    /// "));
    for (name, meaning) in
        document["components"]["schemas"]["ErrorCode"]["enum"].as_array().expect("a list").iter().zip(meanings)
    {
        let code = ErrorCode::deserialize(name).expect("a code");
        if code != ErrorCode::Unknown {
            let _ = writeln!(page, "| `{}` | {} | {meaning} |", name.as_str().expect("a text"), code.status().as_u16());
        }
    }
    page
}

#[test]
fn generated_descriptions_of_the_api_are_current() {
    let document = document();
    for (file, wanted) in
        [("ui/api/openapi.json", format!("{document:#}\n")), ("docs/reference/routes.md", reference(&document))]
    {
        let path = format!("{}/../{file}", env!("CARGO_MANIFEST_DIR"));
        if std::env::var_os("SCOPE_ACCEPT").is_some() {
            std::fs::write(&path, &wanted).expect("the file is writable");
        }
        assert!(
            std::fs::read_to_string(path).is_ok_and(|text| text == wanted),
            "{file} is outdated: run `make generate`"
        );
    }
}
