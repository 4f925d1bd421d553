//! The shared settings for monitoring: checks, overrides for discovered sites, and alert rules.

use std::collections::BTreeMap;

use topology::HostId;
use topology::model::fact::{SharedChecks, SiteSource};
use topology::model::graph::HostGraph;
use topology::search::AlertRule;

use crate::GivenCheck;

/// A check, and who runs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedCheck {
    /// What to call.
    pub check: GivenCheck,
    /// The name of the host that runs it. Without one, the hosts choose two among themselves.
    pub host: Option<String>,
}

/// What a person has chosen for a site that a host has found. It counts more than a label.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SiteChoice {
    /// It is listed, but not called.
    Off,
    /// It is called at this path.
    Path(String),
}

/// A setting, with the only host that it concerns. That is `None` for all hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scoped<T> {
    /// The setting.
    pub value: T,
    /// The peer ID of the host that has signed it.
    pub only_on: Option<HostId>,
}

/// The settings that say what to watch. In each list, those for all hosts are first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Watched {
    /// The checks that people have added.
    pub checks: Vec<Scoped<SharedCheck>>,
    /// Each has the [route](topology::model::fact::Site::route) of its site.
    pub sites: Vec<Scoped<(String, SiteChoice)>>,
    /// The alert rules.
    pub alerts: Vec<Scoped<AlertRule>>,
}

impl SharedCheck {
    /// The URL in the table of sites, which also is the subject of its removal. On loopback, a URL means another server on each host.
    #[must_use]
    pub fn site_url(&self) -> String {
        match &self.host {
            Some(host) if self.check.is_on_loopback() => format!("{}#{host}", self.check.shown_url()),
            _ => self.check.shown_url(),
        }
    }
}

impl Scoped<SharedCheck> {
    /// Whether only one host can run it.
    #[must_use]
    pub fn has_its_host(&self) -> bool {
        self.only_on.is_some() || self.value.host.is_some()
    }

    /// Whether it is meant for a host, whatever that host thinks of it.
    #[must_use]
    pub fn is_for(&self, host: &HostGraph) -> bool {
        self.concerns(&host.peer) && self.value.host.as_ref().is_none_or(|name| name == host.name())
    }

    /// Why a host does not run it. This completes a sentence that begins with the name of the host.
    #[must_use]
    pub fn refusal_of(&self, host: &HostGraph) -> Option<&'static str> {
        let url = self.value.site_url();
        match host.monitoring.shared_checks {
            SharedChecks::Refused => Some("has --no-checks, or --controls below lifecycle"),
            SharedChecks::Named if !self.has_its_host() => Some("is ephemeral, and runs only the checks that name it"),
            _ if host.checked_sites().any(|site| site.source == SiteSource::Given && site.url == url) => {
                Some("has this URL in --check")
            }
            _ => None,
        }
    }
}

impl<T> Scoped<T> {
    /// Whether it holds on a host.
    #[must_use]
    pub fn concerns(&self, host: &HostId) -> bool {
        self.only_on.as_ref().is_none_or(|only| only == host)
    }
}

impl Watched {
    /// The choices that hold on a host, by the routes of their sites.
    #[must_use]
    pub fn sites_on(&self, host: &HostId) -> BTreeMap<String, SiteChoice> {
        // Of two equal keys, the later one stays.
        self.sites.iter().rev().filter(|site| site.concerns(host)).map(|site| site.value.clone()).collect()
    }

    /// The rules that hold on a host.
    #[must_use]
    pub fn alerts_on(&self, host: &HostId) -> Vec<AlertRule> {
        self.alerts.iter().filter(|alert| alert.concerns(host)).map(|alert| alert.value.clone()).collect()
    }
}
