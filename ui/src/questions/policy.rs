//! `GET /api/policy`: rules that allow the relations that were seen. See [`history::policy`].

use std::sync::Arc;

use axum::extract::State;
use axum::response::Response;
use history::policy::{Evidence, compose, nftables};
use history::relations::SeenRelation;
use topology::Timestamp;

use super::ask::AskedHost;
use super::fan_out::{MergedAnswer, ask_all};
use super::question::Question;
use super::rows::Row as _;
use super::shared_answers::SharedAnswer;
use super::{QuestionError, bad_parameter, check_possible, time};
use crate::api::Params;
use crate::client::Client;
use crate::error::ApiError;
use crate::server_state::ServerState;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Compose,
    Nftables,
}

/// `GET /api/policy`.
pub(crate) async fn policy(
    State(server): State<Arc<ServerState>>,
    client: Client,
    Params(query): Params,
) -> Result<Response, ApiError> {
    check_possible(&server)?;
    let format = match query.get("format").map_or("compose", String::as_str) {
        "compose" => Format::Compose,
        "nftables" => Format::Nftables,
        other => return Err(bad_parameter("format", other, "it is compose or nftables")),
    };
    let since = time(&query, "since", "7d")?;
    let hosts = hosts(&server, format, query.get("host").map(String::as_str))?;
    let create = async {
        let evidence = evidence(ask_all(&server, Question::Relations { since }, hosts.clone()).await, since);
        let cluster = server.cluster.borrow().clone();
        let graphs: Vec<_> = hosts.iter().filter_map(|host| Some(&*cluster.host(&host.id)?.graph)).collect();
        let write = || match format {
            Format::Compose => compose(&evidence, &graphs, query.get("project").map(String::as_str)),
            Format::Nftables => graphs.iter().map(|graph| nftables(&evidence, graph, cluster.internet())).collect(),
        };
        SharedAnswer::Text(server.renders.run(write).await.into())
    };
    server.questions.answers.get((SeenRelation::FIELD, query.clone()), client, create).await
}

/// The hosts of a policy. For nftables this is exactly one, by default this host.
fn hosts(server: &ServerState, format: Format, wanted: Option<&str>) -> Result<Vec<AskedHost>, QuestionError> {
    let selected = |wanted| AskedHost::selected(&server.cluster.borrow(), wanted);
    let hosts = match (format, wanted) {
        (Format::Compose, _) => return selected(wanted),
        (Format::Nftables, Some(_)) => selected(wanted)?,
        (Format::Nftables, None) => {
            selected(Some(&server.about.id)).map_err(|_| QuestionError::WhichHost("this peer observes no host"))?
        }
    };
    if hosts.len() == 1 { Ok(hosts) } else { Err(QuestionError::WhichHost("several hosts have this name")) }
}

fn evidence(merged: MergedAnswer<SeenRelation>, since: Timestamp) -> Evidence {
    let silent = merged.silent_hosts.iter().map(|host| format!("{} gave no answer: {}", host.name, host.reason));
    let problems =
        merged.problems.iter().map(|host| format!("the history of {} is incomplete: {}", host.name, host.reason));
    let omitted = (merged.omitted > 0).then(|| format!("{} relations did not fit into the answer", merged.omitted));
    let short = merged.known_since.filter(|known_since| *known_since > since);
    let short = short
        .map(|known_since| format!("the history begins only at {known_since}, so rare connections may be missing"));
    let warnings = silent.chain(problems).chain(omitted).chain(short).collect();
    Evidence { relations: merged.rows, since, warnings }
}
