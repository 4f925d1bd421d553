//! The receivers of notifications, and their formats.

use data_encoding::BASE64;
use diagnosis::{Kind, Problem, Severity};
use gossip::identity::secret::ClusterSecret;
use probe::schedule::read_clocks;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use topology::{HostId, Timestamp};

use super::announcements::{Message, Occasion, REFRESH};
use crate::shared::config::NotifyTarget;
use crate::shared::config::notify::{Channel, Format, WebTarget};
use crate::shared::leader_election::short_hash;

/// Alertmanager resolves an alert after this number of missing refreshes, as with Prometheus.
const MISSED_REFRESHES_MAX: u64 = 4;

/// Maximum length of a text message without its link, in bytes. Discord refuses more than 2,000 characters.
const TEXT_BYTES_MAX: usize = 1700;

/// The flag `SUPPRESS_EMBEDS` of a message in Discord. Without it, Discord would fetch the link for a preview.
const NO_PREVIEW: u32 = 1 << 2;

/// Maximum number of further problems in a text message.
const LINES_MAX: usize = 8;

/// It is invisible, and keeps chat programs from turning `@everyone` into a mention, and `example.org` into a link.
const WORD_JOINER: char = '\u{2060}';

/// The page and the tenant that a notification names.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sender<'a> {
    /// The address of the page.
    pub(crate) link: Option<&'a str>,
    /// The tenant of a hosted service. Several tenants can have the same problem and the same target.
    pub(crate) tenant: Option<&'a str>,
}

impl Sender<'_> {
    /// The address that opens a problem, also after its end. A sample has no problem to open.
    fn link_to(self, problem: &Problem) -> Option<String> {
        let page = self.link?;
        Some(if problem.kind == Kind::Test {
            page.to_owned()
        } else {
            format!("{page}#/?problem={}", problem.reference)
        })
    }
}

impl NotifyTarget {
    /// Sends a sample message, with the address of the page in `link`.
    ///
    /// # Errors
    /// The reason as text for people, without the URL.
    pub async fn send_sample(&self, link: Option<&str>) -> Result<(), String> {
        let (now, subject) = (read_clocks().at, "scope/test".to_owned());
        let problem = Problem {
            id: format!("{:016x}", now.0),
            summary: "This is a test of scope".to_owned(),
            impact: format!(
                "Nothing is broken: somebody has asked {} for a test message",
                crate::shared::own_hostname()
            ),
            ..Problem::new(&subject, Kind::Test, Severity::Critical, now)
        };
        let message = Message { problem, subject, occasion: Occasion::Beginning, others: Vec::new() };
        let refusal = self.deliver(&message, Sender { link, tenant: None }, now).await?;
        refusal.map_or(Ok(()), |refusal| Err(format!("sent, but {refusal}")))
    }

    /// A viewer sees hashes of this text, so a password in it could be guessed offline.
    fn text_without_password(&self) -> String {
        let mut url = self.secret_url().clone();
        url.set_password(None).expect("the URL has a host");
        format!("{}+{url}", self.kind())
    }

    pub(crate) fn in_mesh(self, proof_key: Option<ClusterSecret>) -> Self {
        Self { proof_key, ..self }
    }

    /// Peers with the same ID elect one leader. A peer that sends no warnings cannot stand in for one that does.
    pub(super) fn id(&self, least: Severity) -> u32 {
        short_hash(&format!("{} {}", self.text_without_password(), least == Severity::Warning))
    }

    /// 64 bits that only somebody who knows the URL can compute, and that are valid only for one peer. They cover a
    /// password only together with the secret of the mesh, which viewers lack.
    pub(super) fn proof(&self, peer: &HostId) -> u64 {
        let text = match self.proof_key.as_ref().filter(|_| self.secret_url().password().is_some()) {
            Some(secret) => format!("{} {}", secret.reveal(), self.secret_text()),
            None => self.text_without_password(),
        };
        let hash = Sha256::digest(format!("offer of {peer} for {text}"));
        u64::from_be_bytes(*hash.first_chunk().expect("it has 32 bytes"))
    }

    pub(super) fn needs_refresh(&self) -> bool {
        matches!(self.channel, Channel::Web(WebTarget { format: Format::Alertmanager, .. }))
    }

    pub(super) async fn send(&self, message: &Message, sender: Sender<'_>, now: Timestamp) -> Result<(), String> {
        if let Some(refusal) = self.deliver(message, sender, now).await? {
            tracing::warn!("a notification has not reached everybody: {refusal}");
        }
        Ok(())
    }

    /// Returns a reason if only some of the recipients have got the message.
    async fn deliver(&self, message: &Message, sender: Sender<'_>, now: Timestamp) -> Result<Option<String>, String> {
        match &self.channel {
            Channel::Web(target) => {
                let (headers, body) = target.request(message, sender, now);
                target.webhook.post(&headers, body).await.map(|()| None)
            }
            Channel::Mail(mailer) => {
                let link = sender.link_to(&message.problem).unwrap_or_default();
                mailer
                    .send(&format!("[scope] {}", title(message)), format!("{}\n\n{link}", inert(&text(message))))
                    .await
            }
        }
    }
}

impl WebTarget {
    /// The headers and the body.
    pub(super) fn request(
        &self,
        message: &Message,
        sender: Sender<'_>,
        now: Timestamp,
    ) -> (Vec<(&'static str, String)>, String) {
        let Message { problem, others, .. } = message;
        let link = sender.link_to(problem);
        let with_link = |text: String| link.iter().fold(text, |text, link| format!("{text}\n{link}"));
        let (status, ntfy_priority) = match (problem.until, problem.severity) {
            (Some(_), _) => ("resolved", "default"),
            (None, Severity::Critical) => ("firing", "high"),
            (None, Severity::Warning) => ("firing", "default"),
        };
        let document: Value = match self.format {
            Format::Webhook if others.is_empty() => {
                json!({ "status": status, "text": headline(message), "link": link, "problem": problem })
            }
            Format::Webhook => {
                let others = Vec::from_iter(others.iter().map(|other| &other.problem));
                json!({ "status": status, "text": text(message), "link": link, "problem": problem, "others": others })
            }
            Format::Slack => {
                // Otherwise a name such as `<!channel>` would be a command.
                let text = inert(&text(message)).replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
                json!({ "text": with_link(text) })
            }
            Format::Discord => {
                json!({ "content": with_link(inert(&text(message))), "allowed_mentions": { "parse": [] }, "flags": NO_PREVIEW })
            }
            Format::Telegram => {
                let chat =
                    self.webhook.secret_url().query_pairs().find(|(name, _)| name == "chat_id").map(|(_, id)| id);
                let text = with_link(inert(&text(message)));
                json!({ "chat_id": chat, "text": text, "link_preview_options": { "is_disabled": true } })
            }
            Format::Alertmanager => [message].into_iter().chain(others).map(|it| alert(it, sender, now)).collect(),
            Format::Ntfy => {
                let mut headers = vec![("title", header_text(&title(message))), ("priority", ntfy_priority.to_owned())];
                headers.extend(link.map(|link| ("click", link)));
                return (headers, inert(&text(message)));
            }
        };
        (vec![("content-type", "application/json".to_owned())], document.to_string())
    }
}

/// A text that is not ASCII becomes an encoded word (RFC 2047), which ntfy has read since version 2.4.
fn header_text(text: &str) -> String {
    if text.is_ascii() { text.to_owned() } else { format!("=?UTF-8?B?{}?=", BASE64.encode(text.as_bytes())) }
}

/// The line that a locked phone shows.
fn title(message: &Message) -> String {
    let Message { problem, others, .. } = message;
    let more = if others.is_empty() { String::new() } else { format!(", and {} more", others.len()) };
    one_line(&format!("{}: {}{more}", word(message), problem.summary))
}

fn alert(message: &Message, sender: Sender<'_>, now: Timestamp) -> Value {
    let Message { problem, subject, .. } = message;
    let expiry = Timestamp(now.0 + MISSED_REFRESHES_MAX * REFRESH.as_secs() * 1000);
    // The labels identify the alert, so they have nothing that a new diagnosis changes.
    let mut labels =
        json!({ "alertname": "ScopeProblem", "id": problem.id, "subject": subject, "severity": problem.severity });
    if let Some(tenant) = sender.tenant {
        labels["tenant"] = tenant.into();
    }
    json!({
        "labels": labels,
        "annotations": { "summary": one_line(&problem.summary), "description": with_evidence(message), "kind": problem.kind },
        "startsAt": problem.since.min(now).to_string(),
        "endsAt": problem.until.unwrap_or(expiry).to_string(),
        "generatorURL": sender.link_to(problem).unwrap_or_default(),
    })
}

fn word(Message { problem, occasion, .. }: &Message) -> String {
    match (problem.until, problem.severity) {
        (Some(until), _) => format!("Ended after {}", duration(problem.since.seconds_until(until))),
        _ if *occasion == Occasion::Update => "Update".to_owned(),
        (None, Severity::Critical) => "Critical".to_owned(),
        (None, Severity::Warning) => "Warning".to_owned(),
    }
}

fn duration(seconds: u64) -> String {
    match seconds / 60 {
        ..2 => format!("{seconds} s"),
        minutes @ 2..60 => format!("{minutes} min"),
        minutes => format!("{} h {} min", minutes / 60, minutes % 60),
    }
}

fn headline(message: &Message) -> String {
    let Problem { summary, impact, .. } = &message.problem;
    let impact = if impact.is_empty() { String::new() } else { format!(" {impact}.") };
    one_line(&format!("{}: {summary}.{impact}", word(message)))
}

/// One problem with its evidence, or the headlines of several.
fn text(message: &Message) -> String {
    if message.others.is_empty() {
        return with_evidence(message);
    }
    let title = format!("{}\nAnd {} more:", headline(message), message.others.len());
    with_list(title, message.others.iter().map(headline))
}

/// The headline, and the suspects and the differences of an open problem. They have no text from logs.
fn with_evidence(message: &Message) -> String {
    let Problem { suspects, differences, since, until, .. } = &message.problem;
    if until.is_some() {
        return headline(message);
    }
    let mut title = headline(message);
    if suspects.len() > 1 {
        title += &format!("\nSuspects: {}", one_line(&suspects.join(", ")));
    }
    with_list(title, differences.iter().map(|difference| one_line(&difference.dated_text(*since))))
}

fn with_list(title: String, lines: impl Iterator<Item = String>) -> String {
    let mut text = lines.take(LINES_MAX).fold(title, |text, line| text + "\n- " + line.as_str());
    text.truncate(text.floor_char_boundary(TEXT_BYTES_MAX));
    text
}

/// A sentence without line breaks, and without the schemes that make URLs links. It has names that any member of the mesh can choose.
fn one_line(sentence: &str) -> String {
    let words =
        sentence.split(|letter: char| letter.is_whitespace() || letter.is_control()).filter(|word| !word.is_empty());
    words.map(|word| word.rsplit("://").next().unwrap_or(word)).collect::<Vec<_>>().join(" ")
}

/// A text in which chat programs find no mentions and no links.
fn inert(text: &str) -> String {
    let mut inert = String::new();
    for letter in text.chars() {
        if letter.is_alphabetic() && inert.ends_with(['@', '.']) || letter == '(' && inert.ends_with(']') {
            inert.push(WORD_JOINER);
        }
        inert.push(letter);
    }
    inert.truncate(inert.floor_char_boundary(TEXT_BYTES_MAX));
    inert
}
