//! The settings of notifications, and the text form of their targets.

use std::collections::BTreeMap;
use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use gossip::identity::secret::ClusterSecret;
use outbound::{InvalidMailUrl, InvalidServiceUrl, Mailer, Url, Webhook};
use serde::{Deserialize, Serialize};
use serde_with::As;
use topology::Timing;
use topology::model::fact::LastMessage;

use crate::shared::config::secret_text::WebhookText;

/// The end of the path at which Alertmanager accepts alerts.
pub(crate) const ALERTS_PATH: &str = "/api/v2/alerts";

/// Where a peer sends notifications.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NotifyConfig {
    /// Each one gets all messages.
    #[serde(with = "As::<Vec<TargetText>>")]
    pub targets: Vec<NotifyTarget>,
    /// Whether warnings cause messages too.
    pub with_warnings: bool,
    /// The page of this peer, if it has one.
    pub page: Option<PageAddress>,
    /// The monitor that expects regular calls from this peer.
    #[serde(with = "As::<Option<WebhookText>>")]
    pub heartbeat: Option<Webhook>,
    /// When an outage ends.
    pub timing: Timing,
    /// Begins empty.
    #[serde(skip)]
    pub samples: SampleResults,
}

impl NotifyConfig {
    /// The names of the servers. They are parts of secret URLs, so their failed look-ups must not become symptoms.
    pub(crate) fn dns_names(&self) -> Vec<String> {
        let monitor = self.heartbeat.as_ref().and_then(|monitor| monitor.secret_url().host_str());
        self.targets.iter().filter_map(NotifyTarget::secret_host).chain(monitor.map(str::to_owned)).collect()
    }
}

/// The results of test messages by the IDs of their targets, until the task of each target takes its own. All clones share them.
#[derive(Clone, Debug, Default)]
pub struct SampleResults(Arc<Mutex<BTreeMap<u32, LastMessage>>>);

impl SampleResults {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<u32, LastMessage>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Where people open the page of a peer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum PageAddress {
    /// The URL from `--public-url`.
    Public(String),
    /// The address on which the page listens. It can stand for all addresses of the host.
    Listener(SocketAddr),
}

/// A receiver of notifications. Its text form is a URL, which can begin with its format: `ntfy+https://…`. `Display` and `Debug` do not
/// show the URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NotifyTarget {
    pub(crate) channel: Channel,
    /// The secret of the mesh, with which a target proves to other peers that it has the same password.
    pub(crate) proof_key: Option<ClusterSecret>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Channel {
    Web(WebTarget),
    Mail(Mailer),
}

/// A receiver that accepts HTTP requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WebTarget {
    pub(crate) format: Format,
    pub(crate) webhook: Webhook,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Webhook,
    Ntfy,
    Slack,
    Discord,
    Telegram,
    Alertmanager,
}

/// Why a text is not a [`NotifyTarget`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidNotifyTarget {
    /// It is no URL of a web server.
    #[error(transparent)]
    Web(#[from] InvalidServiceUrl),
    /// It begins with `smtp`, but is no URL of a mail server.
    #[error(transparent)]
    Mail(#[from] InvalidMailUrl),
}

impl Format {
    const ALL: [Self; 6] = [Self::Webhook, Self::Ntfy, Self::Slack, Self::Discord, Self::Telegram, Self::Alertmanager];

    fn name(self) -> &'static str {
        match self {
            Self::Webhook => "webhook",
            Self::Ntfy => "ntfy",
            Self::Slack => "slack",
            Self::Discord => "discord",
            Self::Telegram => "telegram",
            Self::Alertmanager => "alertmanager",
        }
    }
}

impl FromStr for NotifyTarget {
    type Err = InvalidNotifyTarget;

    fn from_str(text: &str) -> Result<Self, InvalidNotifyTarget> {
        let channel = if text.starts_with("smtp") { Channel::Mail(text.parse()?) } else { Channel::Web(text.parse()?) };
        Ok(Self { channel, proof_key: None })
    }
}

impl FromStr for WebTarget {
    type Err = InvalidServiceUrl;

    fn from_str(text: &str) -> Result<Self, InvalidServiceUrl> {
        let named = Format::ALL.into_iter().find_map(|it| Some((it, text.strip_prefix(it.name())?.strip_prefix('+')?)));
        let mut webhook: Webhook = named.map_or(text, |(_, url)| url).parse()?;
        let mut url = webhook.secret_url().clone();
        let format = match (named, url.host_str()) {
            (Some((format, _)), _) => format,
            (None, Some("hooks.slack.com")) => Format::Slack,
            (None, Some("discord.com" | "ptb.discord.com" | "canary.discord.com" | "discordapp.com"))
                if !url.path().ends_with("/slack") =>
            {
                Format::Discord
            }
            (None, Some("api.telegram.org")) => Format::Telegram,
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

serde_with::serde_conv!(TargetText, NotifyTarget, NotifyTarget::secret_text, |text: String| {
    text.trim_start_matches("e-mail+").parse()
});

/// Writes the format.
impl fmt::Display for NotifyTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind())
    }
}

impl NotifyTarget {
    /// The name of the server. It can be a secret too.
    #[must_use]
    pub fn secret_host(&self) -> Option<String> {
        self.secret_url().host_str().map(str::to_owned)
    }

    pub(crate) fn secret_text(&self) -> String {
        format!("{}+{}", self.kind(), self.secret_url())
    }

    pub(crate) fn secret_url(&self) -> &Url {
        match &self.channel {
            Channel::Web(target) => target.webhook.secret_url(),
            Channel::Mail(mailer) => mailer.secret_url(),
        }
    }

    pub(crate) fn kind(&self) -> &'static str {
        match &self.channel {
            Channel::Web(target) => target.format.name(),
            Channel::Mail(_) => "e-mail",
        }
    }
}
