//! Decides whether a discovered site is checked, and at which path. These rules are the same for labels, Ingresses, certificates and ports.
//!
//! Even a `GET` can have an effect, for example on the hook of a deployment. So a site is called only at `/`, or at a path that a person
//! has named within its route.

use std::collections::BTreeMap;

use shared_settings::SiteChoice;
use topology::describe::proxy_urls::{ProxyUrl, is_plain_path};
use topology::model::fact::{Container, NotChecked, Site, SiteSource, SymptomEndpoint};

use super::{Route, Target, may_sleep};

/// The checks that a workload asks for, usually with the label [`Site::LABEL`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Preference<'a> {
    Default,
    /// Empty for `/`.
    Path(&'a str),
    Off,
    Invalid,
    /// A check would wake it, or keep it awake.
    Sleeps,
    /// A person has turned its check off. Unlike with a label, it stays in the list, where people turn it on again.
    TurnedOff,
}

/// The choices of people, by the routes of their sites.
pub(crate) type Choices = BTreeMap<String, SiteChoice>;

/// One route of one workload.
#[derive(Debug)]
pub(super) struct Candidate<'a> {
    pub(super) url: ProxyUrl,
    pub(super) preference: Preference<'a>,
    /// A workload that starts, or has no pods, is no target. But requests for its route are still not meant for others.
    pub(super) is_ready: bool,
    pub(super) source: SiteSource,
    pub(super) workload: SymptomEndpoint,
    pub(super) routes: Result<Vec<Route>, NotChecked>,
}

/// The targets by their place. Of equal candidates, the first one counts.
pub(super) fn targets<'a>(candidates: impl IntoIterator<Item = &'a Candidate<'a>>) -> BTreeMap<String, Target> {
    let mut by_place = BTreeMap::new();
    for candidate in candidates {
        let Some(place) = candidate.place() else { continue };
        let best = by_place.entry(place).or_insert(candidate);
        if candidate.rank() > best.rank() {
            *best = candidate;
        }
    }
    let ready = by_place.into_iter().filter(|(_, candidate)| candidate.is_ready);
    ready.map(|(place, candidate)| (place.clone(), candidate.target(&place))).collect()
}

impl<'a> Preference<'a> {
    pub(super) fn of_label(value: Option<&'a String>) -> Self {
        match value.map(String::as_str) {
            None | Some("true") => Self::Default,
            Some("false") => Self::Off,
            Some("/") => Self::Path(""),
            Some(path) if is_plain_path(path) => Self::Path(path),
            Some(_) => Self::Invalid,
        }
    }

    pub(super) fn of_container(container: &'a Container) -> Self {
        Self::of_label(container.labels.get(Site::LABEL)).unless_asleep(may_sleep(container))
    }

    /// The same for a workload that may sleep.
    pub(super) fn unless_asleep(self, may_sleep: bool) -> Self {
        if may_sleep && self != Self::Off { Self::Sleeps } else { self }
    }

    /// The same after the choice of a person about a URL.
    pub(super) fn or_chosen(self, url: &ProxyUrl, choices: &'a Choices) -> Self {
        match choices.get(&route_of(url)) {
            _ if self == Self::Off => self,
            Some(SiteChoice::Off) => Self::TurnedOff,
            Some(SiteChoice::Path(path)) => Self::of_label(Some(path)),
            None => self,
        }
    }

    /// Whether the workload may get a request for this path because of another one. Any visitor asks for `/`.
    pub(super) fn allows(self, path: &str) -> bool {
        match self {
            Self::Default => path.is_empty(),
            Self::Path(own) => path.is_empty() || path == own,
            Self::Off | Self::Invalid | Self::Sleeps | Self::TurnedOff => false,
        }
    }
}

impl Candidate<'_> {
    /// The URL of its site without the scheme. `None` if it is not even listed.
    pub(super) fn place(&self) -> Option<String> {
        let path = match self.preference {
            Preference::Off => return None,
            Preference::Path(path) if self.url.may_match(path) => path,
            _ => &self.url.path,
        };
        Some([&self.url.authority, path].concat())
    }

    /// Its routes, if it may be called.
    pub(super) fn allowed_routes(&self) -> Result<&[Route], NotChecked> {
        self.check_path()?;
        self.routes.as_deref().map_err(|reason| *reason)
    }

    fn check_path(&self) -> Result<(), NotChecked> {
        match self.preference {
            Preference::Default if self.url.is_limited() => Err(NotChecked::LimitedRoute),
            Preference::Default => Ok(()),
            Preference::Path(path) if self.url.may_match(path) => Ok(()),
            Preference::Path(_) => Err(NotChecked::PathOutsideRoute),
            Preference::Sleeps => Err(NotChecked::Sleeps),
            Preference::TurnedOff => Err(NotChecked::TurnedOff),
            Preference::Off | Preference::Invalid => Err(NotChecked::InvalidLabel),
        }
    }

    /// Of the candidates for one place, the one with the highest rank gives the site its workload.
    fn rank(&self) -> (bool, usize, bool, bool) {
        (self.check_path().is_ok(), self.url.path.len(), self.routes.is_ok(), self.is_ready)
    }

    fn target(&self, place: &str) -> Target {
        let routes = self.allowed_routes();
        let url = match routes {
            Ok([first, ..]) => first.url(place),
            _ => format!("{}://{place}", if self.url.is_https { "https" } else { "http" }),
        };
        Target {
            url,
            route: route_of(&self.url),
            source: self.source,
            workload: self.workload.clone(),
            routes: routes.map(<[_]>::to_vec),
        }
    }
}

/// See [`Site::route`].
pub(super) fn route_of(url: &ProxyUrl) -> String {
    [url.authority.as_str(), &url.path].concat()
}
