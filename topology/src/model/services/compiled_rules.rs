//! Service rules, compiled for lookups. Hash tables find the first rule for a suffix or a network. One automaton tests
//! all regular expressions together.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::Arc;

use regex::bytes::RegexSet;

use super::rule::{self, NetworkPrefix, REGEXES_MAX, RULES_MAX, RuleError, RuleMatcher, RulePattern, ServiceRule};
use super::{Service, suffixes};

/// All rules, compiled. The number of a rule is its index in `verdicts`. Of all matching rules, the one with the
/// smallest number wins.
#[derive(Clone, Debug, Default)]
pub(super) struct CompiledRules {
    verdicts: Vec<MatchedService>,
    by_suffix: HashMap<String, usize>,
    by_network: HashMap<NetworkPrefix, usize>,
    /// The address family (`true` for IPv4) and prefix length of each network in `by_network`. A lookup tries each length of
    /// the address's family.
    shapes: BTreeSet<(bool, u8)>,
    patterns: Vec<String>,
    /// Rule number of each entry in `patterns`, ascending.
    by_pattern: Vec<usize>,
    /// Automaton for all `patterns`. `None` if there are none.
    regexes: Option<RegexSet>,
    looked_at: RuleQuota,
}

/// Counts the rules to check, and the regular expressions among them. Invalid rules count too, because checking them takes
/// as long as checking valid ones.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RuleQuota {
    rules: usize,
    regexes: usize,
}

impl RuleQuota {
    /// Counts a rule. Returns an error if a limit is reached.
    pub(super) fn take(&mut self, rule: &ServiceRule) -> Result<(), RuleError> {
        let is_regex = matches!(rule.pattern, RulePattern::Regex(_));
        if self.rules >= RULES_MAX {
            return Err(RuleError::TooMany);
        }
        if is_regex && self.regexes >= REGEXES_MAX {
            return Err(RuleError::TooManyRegexes);
        }
        self.rules += 1;
        self.regexes += usize::from(is_regex);
        Ok(())
    }
}

/// The service that a rule assigns.
#[derive(Clone, Debug)]
pub(super) enum MatchedService {
    /// One service for everything that matches.
    Named(Arc<Service>),
    /// One service for each DNS name.
    EachName {
        /// Icon of each service.
        icon: Option<Arc<str>>,
        /// Group of each service.
        group: Option<Arc<str>>,
    },
}

impl CompiledRules {
    /// Adds the next rule.
    pub(super) fn add(&mut self, rule: &ServiceRule) -> Result<(), RuleError> {
        self.looked_at.take(rule)?;
        let number = self.verdicts.len();
        match rule.matcher()? {
            RuleMatcher::Suffix(suffix) => {
                self.by_suffix.entry(suffix).or_insert(number);
            }
            RuleMatcher::Net(network) => {
                self.shapes.insert(network.shape());
                self.by_network.entry(network).or_insert(number);
            }
            RuleMatcher::Regex(pattern) => {
                self.patterns.push(pattern);
                self.by_pattern.push(number);
            }
        }
        self.verdicts.push(MatchedService::new(rule.name.as_deref(), rule.icon.as_deref(), rule.group.as_deref()));
        Ok(())
    }

    /// Builds the automaton. Call it after all rules were added.
    pub(super) fn finish(&mut self) {
        if !self.patterns.is_empty() {
            self.regexes = Some(rule::set(&self.patterns).expect("the patterns are valid and within the size limit"));
        }
    }

    /// The service of the first rule that matches the address or one of `names`. If the rule gives the service no name, the
    /// service is named after the first DNS name that the rule matches. If the rule matches only the address, the service is
    /// named after the first of `names`, or after the address if there are no names.
    pub(super) fn find(&self, address: IpAddr, names: &[Cow<'_, str>]) -> Option<Arc<Service>> {
        if self.verdicts.is_empty() {
            return None;
        }
        let of_address = self.of_address(address).map(|number| (number, None));
        let of_names = names.iter().filter_map(|name| Some((self.of_name(name)?, Some(&**name))));
        // `min_by_key` returns the first of equal elements. So if a rule matches several names, the first of them is used.
        let (number, name) = of_names.chain(of_address).min_by_key(|(number, _)| *number)?;
        Some(self.verdicts.get(number)?.service(|| match name.or_else(|| Some(&**names.first()?)) {
            Some(name) => name.into(),
            None => address.to_string().into(),
        }))
    }

    fn of_address(&self, address: IpAddr) -> Option<usize> {
        let shapes = self.shapes.iter().filter(|(is_v4, _)| *is_v4 == address.is_ipv4());
        let networks = shapes.filter_map(|(_, prefix)| NetworkPrefix::new(address, *prefix).ok());
        networks.filter_map(|network| self.by_network.get(&network)).min().copied()
    }

    fn of_name(&self, name: &str) -> Option<usize> {
        let by_suffix = suffixes(name).filter_map(|suffix| self.by_suffix.get(suffix)).min();
        let matching = self.regexes.as_ref().and_then(|set| set.matches(name.as_bytes()).iter().next());
        let by_pattern = matching.and_then(|index| self.by_pattern.get(index));
        by_suffix.into_iter().chain(by_pattern).min().copied()
    }
}

impl MatchedService {
    /// The service of a rule. If the rule has no `name`, each DNS name is a service of its own.
    pub(super) fn new(name: Option<&str>, icon: Option<&str>, group: Option<&str>) -> Self {
        let icon = icon.map(Arc::from);
        let group = group.map(Arc::from);
        match name {
            Some(name) => Self::Named(Arc::new(Service { name: name.into(), icon, group, is_unlisted: false })),
            None => Self::EachName { icon, group },
        }
    }

    /// The service. `name` returns the DNS name or address that was looked up.
    pub(super) fn service(&self, name: impl FnOnce() -> Arc<str>) -> Arc<Service> {
        match self {
            Self::Named(service) => Arc::clone(service),
            Self::EachName { icon, group } => {
                Arc::new(Service { name: name(), icon: icon.clone(), group: group.clone(), is_unlisted: false })
            }
        }
    }
}
