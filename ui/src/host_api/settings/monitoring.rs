//! Refuses a change of the checks or the alerts that would have no effect, and says why.

use shared_settings::{Decision, Scoped, SharedCheck, SiteChoice, Watched, Write};
use topology::Cluster;
use topology::cluster::HostEntry;
use topology::model::fact::{NotChecked, SharedChecks, Site, SiteSource};
use topology::search::AlertRule;

use super::WriteError;
use crate::auth::Auth;
use crate::settings::why_no_host_runs;

/// The circumstances of one write.
pub(super) struct Change<'a> {
    pub(super) auth: &'a Auth,
    pub(super) cluster: &'a Cluster,
    /// This host, unless the write is for all hosts.
    pub(super) only_on: Option<&'a HostEntry>,
    pub(super) watched: Watched,
}

impl Change<'_> {
    pub(super) fn check_effect(&self, Write { subject, decision, .. }: &Write) -> Result<(), WriteError> {
        match decision {
            Decision::AddCheck(check) => self.add_check(check),
            Decision::RemoveCheck => {
                let has_flag = |host: &HostEntry| {
                    host.graph.checked_sites().any(|site| site.source == SiteSource::Given && site.url == *subject)
                };
                self.remove(self.watched.checks.iter().filter(|it| it.value.site_url() == *subject), "check", has_flag)
            }
            Decision::ChooseSite(choice) => self.choose_site(subject, choice.as_ref()),
            Decision::AddAlert(rule) => self.add_alert(rule),
            Decision::RemoveAlert => {
                let has_flag = |host: &HostEntry| host.graph.monitoring.alerts.contains(subject);
                self.remove(self.watched.alerts.iter().filter(|it| it.value.to_string() == *subject), "alert", has_flag)
            }
            _ => Ok(()),
        }
    }

    fn add_check(&self, check: &SharedCheck) -> Result<(), WriteError> {
        let url = check.site_url();
        let mut old = self.watched.checks.iter().filter(|old| old.value.site_url() == url);
        self.replace(old.clone())?;
        if old.any(|old| old.value.check.url() != check.check.url()) {
            return Err(WriteError::NoEffect(format!(
                "the check of {url} exists with another token, and the table could not tell both apart; remove it first"
            )));
        }
        let is_named = |host: &HostEntry| check.host.as_deref() == Some(host.graph.name());
        let names_a_host = self.cluster.hosts().any(|(_, host)| is_named(host));
        if names_a_host && self.only_on.is_some_and(|own| !is_named(own)) {
            return Err(WriteError::elsewhere(self.auth, "another host would run the check"));
        }
        let scoped = Scoped { value: check.clone(), only_on: self.only_on.map(|own| own.graph.peer.clone()) };
        match why_no_host_runs(self.cluster, &scoped) {
            Some(reason) => Err(WriteError::NoEffect(format!("the check would not run: {reason}"))),
            None => Ok(()),
        }
    }

    /// A rule for all hosts can be about one that joins later.
    fn add_alert(&self, rule: &AlertRule) -> Result<(), WriteError> {
        let excludes = |host: &HostEntry| rule.excludes(&host.graph.host);
        if self.only_on.is_some_and(excludes) {
            return Err(match self.cluster.hosts().all(|(_, host)| excludes(host)) {
                true => WriteError::NoEffect("this alert could never fire, because `host:` matches no host".to_owned()),
                false => WriteError::elsewhere(self.auth, "the alert is about another host"),
            });
        }
        let shared =
            self.watched.alerts.iter().filter(|it| self.only_on.is_none_or(|own| it.concerns(&own.graph.peer)));
        let of_flags =
            self.only_on.iter().flat_map(|own| &own.graph.monitoring.alerts).filter_map(|it| it.parse().ok());
        match shared.map(|it| it.value.clone()).chain(of_flags).find(|old| old != rule && old.is_same(rule)) {
            Some(old) => Err(WriteError::NoEffect(format!("this alert exists as `{old}`"))),
            None => self.replace(self.watched.alerts.iter().filter(|it| it.value == *rule)),
        }
    }

    fn choose_site(&self, route: &str, choice: Option<&SiteChoice>) -> Result<(), WriteError> {
        self.replace(self.watched.sites.iter().filter(|old| old.value.0 == route))?;
        let Some(choice) = choice else { return Ok(()) };
        let has_found_it =
            |host: &&HostEntry| host.graph.checked_sites().any(|it| !it.is_given() && it.route() == route);
        let mut finders = Vec::from_iter(self.cluster.hosts().map(|(_, host)| host).filter(has_found_it));
        if finders.is_empty() {
            return Err(WriteError::NoEffect(format!("no host has found the site {route}")));
        }
        finders.retain(|host| self.only_on.is_none_or(|own| own.graph.peer == host.graph.peer));
        let refuses = |host: &&HostEntry| host.graph.monitoring.shared_checks == SharedChecks::Refused;
        let prefix = route.find('/').map_or("", |at| &route[at..]);
        match choice {
            _ if finders.is_empty() => Err(WriteError::elsewhere(self.auth, "another host has found the site")),
            _ if finders.iter().all(refuses) => {
                Err(WriteError::NoEffect(format!("{} has --controls below lifecycle", finders[0].graph.name())))
            }
            SiteChoice::Path(path) if !path.starts_with(prefix) => {
                Err(WriteError::NoEffect(format!("the path must begin with {prefix}, as it does for visitors")))
            }
            SiteChoice::Path(_) => {
                let sites = finders.iter().flat_map(|host| host.graph.checked_sites());
                let obstacles =
                    sites.filter(|site| !site.is_given() && site.route() == route).map(obstacle_to_any_path);
                match obstacles.reduce(Option::and).flatten() {
                    Some(reason) => Err(WriteError::NoEffect(format!("a path does not help, because {reason}"))),
                    None => Ok(()),
                }
            }
            SiteChoice::Off => Ok(()),
        }
    }

    /// `old` are the settings with the same subject. A host cannot replace one for all hosts.
    fn replace<'s, T: 's>(&self, mut old: impl Iterator<Item = &'s Scoped<T>>) -> Result<(), WriteError> {
        match self.only_on {
            Some(_) if old.any(|setting| setting.only_on.is_none()) => {
                Err(WriteError::elsewhere(self.auth, "it is set for all hosts"))
            }
            _ => Ok(()),
        }
    }

    /// `old` are the settings with the same subject.
    fn remove<'s, T: 's>(
        &self,
        old: impl Iterator<Item = &'s Scoped<T>> + Clone,
        kind: &str,
        has_flag: impl Fn(&HostEntry) -> bool,
    ) -> Result<(), WriteError> {
        self.replace(old.clone())?;
        if old.clone().any(|setting| self.only_on.is_none_or(|own| setting.concerns(&own.graph.peer))) {
            return Ok(());
        }
        let with_flag = self.cluster.hosts().map(|(_, host)| host).find(|host| has_flag(host));
        Err(match with_flag {
            _ if old.count() > 0 => WriteError::elsewhere(self.auth, "another host has set it"),
            Some(host) => WriteError::NoEffect(format!(
                "this {kind} is a flag of {}: remove it from --{kind} in the settings of that host",
                host.graph.name()
            )),
            None => WriteError::NoEffect(format!("there is no such {kind}; `scope {kind} ls` lists all")),
        })
    }
}

/// Why scope does not know where to send a request for a found site.
fn obstacle_to_any_path(site: &Site) -> Option<String> {
    use NotChecked::{NoIngressAddress, PrivatePort, UnknownController, UnknownProxy};
    let has_no_address = matches!(site.not_checked?, UnknownProxy | PrivatePort | NoIngressAddress | UnknownController);
    site.why_not_checked().filter(|_| has_no_address)
}
