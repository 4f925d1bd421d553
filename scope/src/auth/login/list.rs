//! `scope login list`.

use std::collections::BTreeMap;

use anyhow::{Context as _, Result};
use api::auth::KnownToken;
use api::peers::PeerReport;
use api::printable::{escaped, fitted};
use hyper::Method;
use jiff::Timestamp;
use serde_json::json;

use super::all_hosts::ask_all;
use crate::args::ReachArgs;
use crate::client::host_requests::HostRequests;
use crate::output::json::{JsonFlag, print_list};
use crate::output::stdout::print_line;
use crate::output::table::aligned;

/// Maximum width of a name, and of the list of hosts.
const COLUMNS_MAX: usize = 64;

/// Prints the tokens of this host or, with the operator key, of all hosts.
pub(super) async fn list(args: &ReachArgs, json: JsonFlag) -> Result<()> {
    let requests = HostRequests::new(args).await?;
    if args.key.read()?.is_none() {
        return print([(escaped(&requests.about.hostname), &tokens_of(&requests, &requests.about.id).await?)], json);
    }
    let hosts = ask_all(&requests.peer, async |host: &PeerReport| tokens_of(&requests, host.id.as_str()).await).await?;
    print(hosts.responses(), json)?;
    hosts.check().with_context(|| format!("the list covers only {}", hosts.share()))
}

/// The tokens that the peer `host` has issued or seen.
pub(super) async fn tokens_of(requests: &HostRequests, host: &str) -> Result<Vec<KnownToken>> {
    Ok(requests.peer.json(requests.request(Method::GET, host, "logins").await?).await?)
}

fn print<'a>(hosts: impl IntoIterator<Item = (String, &'a Vec<KnownToken>)>, json: JsonFlag) -> Result<()> {
    if json.is_set {
        let of_host = |(host, tokens)| json!({ "host": host, "tokens": tokens });
        return print_list("hosts", Vec::from_iter(hosts.into_iter().map(of_host)));
    }
    // Hosts that disagree about a token get separate rows, so one host cannot hide what another one knows.
    let mut merged = BTreeMap::<_, (Option<Timestamp>, Vec<String>)>::new();
    for (host, tokens) in hosts {
        for token in tokens {
            let (last_used, hosts) = merged
                .entry((token.id, &token.person, token.role, token.by_operator, token.expires, token.is_revoked))
                .or_default();
            *last_used = token.last_used.max(*last_used);
            hosts.push(host.clone());
        }
    }
    let mut rows = vec![["ID", "FOR", "ROLE", "ISSUER", "EXPIRES", "LAST USED", "HOSTS"].map(str::to_owned)];
    rows.extend(merged.into_iter().map(
        |((id, person, role, by_operator, expires, is_revoked), (last_used, hosts))| {
            [
                id.to_string(),
                fitted(person.as_deref().unwrap_or("-"), COLUMNS_MAX),
                role.to_string(),
                if by_operator { "operator" } else { "host" }.to_owned(),
                if is_revoked { "revoked".to_owned() } else { format!("{expires:.0}") },
                last_used.map_or("never".to_owned(), |time| format!("{time:.0}")),
                fitted(&hosts.join(", "), COLUMNS_MAX),
            ]
        },
    ));
    aligned(&rows).iter().try_for_each(print_line)
}
