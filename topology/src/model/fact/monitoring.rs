//! The facts about a peer's configuration of checks, alerts and notifications.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::model::id::Timestamp;
use crate::model::text;

/// The part of a peer's settings that decides about the checks and the alerts of its host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Monitoring {
    /// Which checks it takes from the shared settings.
    pub shared_checks: SharedChecks,
    /// The rules of `--alert`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub alerts: Vec<String>,
    /// The [IDs](Self::alert_id) of the rules that it has from the shared settings.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub shared_alerts: BTreeSet<u32>,
}

/// The checks of the shared settings that a host runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SharedChecks {
    /// Those that name it, and its share of the others.
    All,
    /// Only those that name it, because it has `--ephemeral`.
    Named,
    /// None, because it has `--no-checks`, or `--controls` below `lifecycle`.
    #[default]
    #[serde(other)]
    Refused,
}

/// One target of `--notify` on one host. It has nothing of the URL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Notifier {
    /// The same on all hosts with this target.
    pub id: u32,
    /// The format of the target, such as `ntfy` or `e-mail`.
    pub kind: String,
    /// Whether the target has not accepted the last message, or one that is due.
    pub is_failing: bool,
    /// `None` if this run of the peer has sent nothing.
    pub last_message: Option<LastMessage>,
    /// Shows that this host knows the URL, and is valid only for this host. Readers ignore `candidacy` and `page` if it is wrong.
    pub url_proof: u64,
    /// Its part in the election of the sender. `None` while the peer starts.
    pub candidacy: Option<Candidacy>,
    /// The page that this host offers for the links in messages.
    pub page: Option<PageOffer>,
}

/// The state of a [`Notifier`] in the election of the one host that sends to its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Candidacy {
    /// Whether it is the sender.
    pub is_leader: bool,
    /// Whether it cannot deliver a message that is due.
    pub is_failing: bool,
    /// A hash of the problems that the target knows as open. 0 on a standby.
    pub digest: u32,
}

/// The address of the page of a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PageOffer {
    /// Its URL.
    pub url: String,
    /// Whether the URL is from `--public-url`. Otherwise the host has guessed it.
    pub is_public: bool,
    /// When the host has first offered a page.
    pub since: Timestamp,
}

/// The result of the last message of a [`Notifier`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastMessage {
    /// When it was accepted, or when this error first occurred.
    pub at: Timestamp,
    /// Why the target has not accepted it.
    pub error: Option<String>,
}

impl Monitoring {
    /// Maximum number of rules in the flags of a host, and of those in the shared settings.
    pub const ALERTS_MAX: usize = 64;

    /// A short name for the rule with this text.
    #[must_use]
    pub fn alert_id(rule: &str) -> u32 {
        text::stable_hash(rule) as u32
    }

    /// Whether the host applies the rule with this text.
    #[must_use]
    pub fn has_alert(&self, rule: &str) -> bool {
        self.alerts.iter().any(|text| text == rule) || self.shared_alerts.contains(&Self::alert_id(rule))
    }

    /// Limits the fact of another host. It can have rules for all hosts and for itself, from both sides of a partition.
    pub(crate) fn bounded(mut self) -> Self {
        self.shared_alerts = self.shared_alerts.into_iter().take(4 * Self::ALERTS_MAX).collect();
        self.alerts.truncate(Self::ALERTS_MAX);
        self.alerts.iter_mut().for_each(text::limit);
        self
    }
}

impl Notifier {
    /// Maximum number of targets of a host. Readers ignore further ones.
    pub const PER_HOST_MAX: usize = 32;

    /// Limits the texts of another host.
    pub(crate) fn bounded(mut self) -> Self {
        text::limit(&mut self.kind);
        self.page.iter_mut().for_each(|page| text::limit(&mut page.url));
        self.last_message.iter_mut().flat_map(|last| &mut last.error).for_each(text::limit);
        self
    }
}
