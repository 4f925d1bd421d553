//! The receivers of notifications, and their formats.

use std::fmt;
use std::str::FromStr;

use diagnosis::{Kind, Problem, Severity};
use outbound::{InvalidServiceUrl, Webhook};
use probe::schedule::read_clocks;
use serde_json::{Value, json};
use topology::Timestamp;

use super::announcements::{Message, REFRESH};
use crate::duty::short_hash;

/// The end of the path at which Alertmanager accepts alerts.
const ALERTS_PATH: &str = "/api/v2/alerts";

/// Alertmanager resolves an alert after this number of missing refreshes, as with Prometheus.
const MISSED_REFRESHES_MAX: u64 = 4;

/// Maximum length of a text message, in bytes. Discord refuses more.
const TEXT_BYTES_MAX: usize = 2000;

/// A receiver of notifications. Its text form is a URL, which can begin with its format: `ntfy+https://…`. `Display` and `Debug` do not
/// show the URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotifyTarget {
    format: Format,
    webhook: Webhook,
}

/// The page and the tenant that a notification names.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sender<'a> {
    /// The address of the page.
    pub(crate) link: Option<&'a str>,
    /// The tenant of a hosted service. Several tenants can have the same problem and the same target.
    pub(crate) tenant: Option<&'a str>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Format {
    Webhook,
    Ntfy,
    Slack,
    Alertmanager,
}

impl Format {
    const ALL: [Self; 4] = [Self::Webhook, Self::Ntfy, Self::Slack, Self::Alertmanager];

    fn name(self) -> &'static str {
        match self {
            Self::Webhook => "webhook",
            Self::Ntfy => "ntfy",
            Self::Slack => "slack",
            Self::Alertmanager => "alertmanager",
        }
    }
}

impl FromStr for NotifyTarget {
    type Err = InvalidServiceUrl;

    fn from_str(text: &str) -> Result<Self, InvalidServiceUrl> {
        let named = Format::ALL.into_iter().find_map(|it| Some((it, text.strip_prefix(it.name())?.strip_prefix('+')?)));
        let mut webhook: Webhook = named.map_or(text, |(_, url)| url).parse()?;
        let mut url = webhook.secret_url().clone();
        let format = match (named, url.host_str()) {
            (Some((format, _)), _) => format,
            (None, Some("hooks.slack.com")) => Format::Slack,
            (None, Some("ntfy.sh")) => Format::Ntfy,
            _ if url.path().ends_with(ALERTS_PATH) => Format::Alertmanager,
            _ => Format::Webhook,
        };
        if format == Format::Alertmanager && !url.path().ends_with(ALERTS_PATH) {
            url.set_path(&format!("{}{ALERTS_PATH}", url.path().trim_end_matches('/')));
            webhook = url.as_str().parse()?;
        }
        Ok(Self { format, webhook })
    }
}

/// Writes the format.
impl fmt::Display for NotifyTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())
    }
}

impl NotifyTarget {
    /// Sends a sample message.
    ///
    /// # Errors
    /// The reason as text for people, without the URL.
    pub async fn send_sample(&self) -> Result<(), String> {
        let (now, subject) = (read_clocks().at, "scope/test".to_owned());
        let problem = Problem {
            id: format!("{:016x}", now.0),
            summary: "This is a test of scope".to_owned(),
            impact: "Nothing is broken".to_owned(),
            evidence: vec![format!("somebody has run `scope notify test` on {}", crate::own_hostname())],
            ..Problem::new(&subject, Kind::Test, Severity::Critical, now)
        };
        self.send(&Message { problem, subject, is_refresh: false }, Sender::default(), now).await
    }

    pub(super) fn kind(&self) -> &'static str {
        self.format.name()
    }

    /// The name of the server. It can be a secret too.
    #[must_use]
    pub fn secret_host(&self) -> Option<String> {
        self.webhook.secret_url().host_str().map(str::to_owned)
    }

    pub(super) fn secret_text(&self) -> String {
        format!("{}+{}", self.kind(), self.webhook.secret_url())
    }

    /// Peers with the same ID share the duty. A peer that sends no warnings cannot stand in for one that does.
    pub(super) fn id(&self, least: Severity) -> u32 {
        short_hash(&format!("{} {}", self.secret_text(), least == Severity::Warning))
    }

    pub(super) fn needs_refresh(&self) -> bool {
        self.format == Format::Alertmanager
    }

    pub(super) async fn send(&self, message: &Message, sender: Sender<'_>, now: Timestamp) -> Result<(), String> {
        let (headers, body) = self.request(message, sender, now);
        self.webhook.post(&headers, body).await
    }

    /// The headers and the body.
    pub(super) fn request(
        &self,
        Message { problem, subject, .. }: &Message,
        Sender { link, tenant }: Sender<'_>,
        now: Timestamp,
    ) -> (Vec<(&'static str, String)>, String) {
        let (status, word, ntfy_priority) = match (problem.until, problem.severity) {
            (Some(_), _) => ("resolved", "Ended", "default"),
            (None, Severity::Critical) => ("firing", "Critical", "high"),
            (None, Severity::Warning) => ("firing", "Warning", "default"),
        };
        let document: Value = match self.format {
            Format::Webhook => {
                json!({ "status": status, "text": headline(word, problem), "link": link, "problem": problem })
            }
            Format::Slack => {
                // Otherwise a name such as `<!channel>` would be a command.
                let text = text(word, problem).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
                json!({ "text": ([text].into_iter().chain(link.map(str::to_owned)).collect::<Vec<_>>().join("\n")) })
            }
            Format::Alertmanager => {
                let expiry = Timestamp(now.0 + MISSED_REFRESHES_MAX * REFRESH.as_secs() * 1000);
                // The labels identify the alert, so they have nothing that a new diagnosis changes.
                let mut labels = json!({ "alertname": "ScopeProblem", "id": problem.id, "subject": subject, "severity": problem.severity });
                if let Some(tenant) = tenant {
                    labels["tenant"] = tenant.into();
                }
                json!([{
                    "labels": labels,
                    "annotations": { "summary": problem.summary, "description": text(word, problem), "kind": problem.kind },
                    "startsAt": problem.since.min(now).to_string(),
                    "endsAt": problem.until.unwrap_or(expiry).to_string(),
                    "generatorURL": link.unwrap_or_default(),
                }])
            }
            Format::Ntfy => {
                let title = format!("{word}: {subject}").replace(|it: char| !it.is_ascii_graphic(), " ");
                let mut headers = vec![("title", title), ("priority", ntfy_priority.to_owned())];
                headers.extend(link.map(|link| ("click", link.to_owned())));
                return (headers, text(word, problem));
            }
        };
        (vec![("content-type", "application/json".to_owned())], document.to_string())
    }
}

fn headline(word: &str, Problem { summary, impact, .. }: &Problem) -> String {
    if impact.is_empty() { format!("{word}: {summary}.") } else { format!("{word}: {summary}. {impact}.") }
}

/// The headline, and the evidence of an open problem.
fn text(word: &str, problem: &Problem) -> String {
    let evidence = problem.evidence.iter().filter(|_| problem.until.is_none());
    let mut text = evidence.fold(headline(word, problem), |text, line| text + "\n- " + line.as_str());
    text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
    text
}
