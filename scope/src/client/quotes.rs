//! Fetches the log messages that differences refer to, and prints differences with them.

use std::time::Duration;

use anyhow::{Result, anyhow};
use api::client::encoded;
use api::printable::fitted;
use diagnosis::{Difference, QuotedLog};
use futures_util::{StreamExt as _, stream};
use hyper::Method;
use logs::QuotedMessage;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::host_requests::HostRequests;

/// Maximum width of a sentence.
pub(crate) const SENTENCE_COLUMNS_MAX: usize = 700;

/// Maximum number of quotes that are requested at the same time, and the time limit of each. A silent host must not delay the list.
const REQUESTS_MAX: usize = 16;
const QUOTE_DEADLINE: Duration = Duration::from_secs(3);

/// Each message, or the reason why it is missing.
#[derive(Debug, Default)]
pub(crate) struct Quotes(Vec<(QuotedLog, Result<QuotedMessage, String>)>);

impl Quotes {
    pub(crate) async fn fetch<'a>(requests: &HostRequests, differences: impl Iterator<Item = &'a Difference>) -> Self {
        let fetch = async |log: QuotedLog| {
            let silent = |_| Err(anyhow!("its host does not respond"));
            let message = timeout(QUOTE_DEADLINE, quote(requests, &log)).await.unwrap_or_else(silent);
            let message = message.map_err(|error| format!("{:#}", requests.explain(log.host.as_str(), error)));
            (log, message)
        };
        let logs = stream::iter(differences.filter_map(|difference| difference.log.clone()));
        Self(logs.map(fetch).buffered(REQUESTS_MAX).collect().await)
    }

    /// One line for each difference, with its message below it. Neither a message nor a reason is repeated.
    pub(crate) fn lines(&self, differences: &[Difference], prefix_of: impl Fn(&Difference) -> String) -> Vec<String> {
        let mut lines = Vec::new();
        let mut shown = Vec::new();
        for difference in differences {
            let prefix = prefix_of(difference);
            lines.push(format!("{prefix}{}", fitted(&difference.text, SENTENCE_COLUMNS_MAX)));
            let below = match self.of(difference.log.as_ref()) {
                Some(Ok(message)) => format!("> {}", message.gist),
                Some(Err(reason)) => format!("(the message is not shown: {reason})"),
                None => continue,
            };
            if !shown.contains(&below) {
                lines.push(format!("{:1$}{2}", "", prefix.chars().count(), fitted(&below, SENTENCE_COLUMNS_MAX)));
                shown.push(below);
            }
        }
        lines
    }

    /// Adds the field `message` or `error` to each `log` in a document.
    pub(crate) fn add_to(&self, document: &mut Value) {
        if let Some(log) = document.get_mut("log") {
            match self.of(serde_json::from_value(log.clone()).ok().as_ref()) {
                Some(Ok(message)) => log["message"] = json!(message),
                Some(Err(reason)) => log["error"] = json!(reason),
                None => {}
            }
        } else if let Some(fields) = document.as_object_mut() {
            fields.values_mut().for_each(|field| self.add_to(field));
        } else if let Some(items) = document.as_array_mut() {
            items.iter_mut().for_each(|item| self.add_to(item));
        }
    }

    fn of(&self, log: Option<&QuotedLog>) -> Option<&Result<QuotedMessage, String>> {
        self.0.iter().find(|(known, _)| Some(known) == log).map(|(_, message)| message)
    }
}

async fn quote(requests: &HostRequests, log: &QuotedLog) -> Result<QuotedMessage> {
    let path = format!("containers/{}/quotes/{}", encoded(log.container.as_str()), log.quote);
    let request = requests.request(Method::GET, log.host.as_str(), &path).await?;
    Ok(serde_json::from_slice(requests.peer.read(request).await?.body())?)
}
