//! Known services: names for addresses outside the cluster, found by DNS name or network.
//!
//! The [`ServiceRule`]s of operators are tried first, in their order. Then the built-in table is searched (`builtin.rs`).
//! DNS suffixes and networks are looked up in hash tables, and all regular expressions are compiled into one automaton. So a
//! lookup does not test the rules one by one.
//!
//! Rules also come from other peers. An invalid rule is skipped and reported as a [`RejectedRule`]. To keep the cost
//! low, there are limits for the length of patterns and texts, for the compiled size of expressions, and for the number
//! of rules, including invalid ones.

mod builtin;
mod compiled_rules;
mod rejected_rules;
mod rule;
mod rule_selection;

use std::borrow::Cow;
use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;

use compiled_rules::CompiledRules;
pub use rejected_rules::RejectedHostRules;
pub(crate) use rejected_rules::RuleCheckResults;
pub(crate) use rule_selection::select_rules;

pub use rule::{
    ICONS, NAME_BYTES_MAX, PATTERN_BYTES_MAX, REGEXES_MAX, RULES_MAX, RuleError, RulePattern, ServiceRule,
    TEXT_BYTES_MAX,
};

/// A known service outside the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    /// Name for people. It also identifies the service's node.
    pub name: Arc<str>,
    /// Icon on the page: one of [`ICONS`], or an icon that only newer versions have.
    pub icon: Option<Arc<str>>,
    /// Group of the service, such as its provider.
    pub group: Option<Arc<str>>,
    /// Whether no rule knows it, so that it only has the name that its client has looked up.
    pub is_unlisted: bool,
}

impl Service {
    /// The start of the name of a DNS resolver. Its address follows.
    pub(crate) const DNS_RESOLVER: &str = "DNS resolver";

    pub(crate) fn dns_resolver(address: IpAddr) -> Self {
        Self { name: format!("{} {address}", Self::DNS_RESOLVER).into(), icon: None, group: None, is_unlisted: false }
    }

    /// A server in the Internet, by the names that its client has received for its address. `None` unless this is exactly one name.
    pub(crate) fn unlisted<'a>(received: impl Iterator<Item = &'a str>) -> Option<Self> {
        let mut names = received.filter_map(normal);
        let name = names.next().filter(|first| names.all(|other| other == *first))?;
        Some(Self { name: name.into(), icon: None, group: Some("Internet".into()), is_unlisted: true })
    }

    /// The address, if this service is a DNS resolver that no rule names.
    #[must_use]
    pub fn resolver_address(&self) -> Option<IpAddr> {
        self.name.strip_prefix(Self::DNS_RESOLVER)?.trim_start().parse().ok()
    }
}

/// A rule that is not used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("rule {number}: {error}")]
pub struct RejectedRule {
    /// Position of the rule in the given list, from 1.
    pub number: usize,
    /// Why it is not used.
    pub error: RuleError,
}

/// All rules in use, compiled for lookups.
#[derive(Clone, Debug)]
pub struct ServiceCatalog {
    own: CompiledRules,
}

impl Default for ServiceCatalog {
    fn default() -> Self {
        Self::builtin()
    }
}

impl ServiceCatalog {
    /// Only the built-in services.
    #[must_use]
    pub fn builtin() -> Self {
        Self { own: CompiledRules::default() }
    }

    /// The given rules, followed by the built-in services. The first matching rule wins.
    ///
    /// Also returns the rejected rules. If there are more than [`RULES_MAX`] rules or [`REGEXES_MAX`] expressions, only
    /// the first one beyond each limit is listed.
    pub fn with<'a>(rules: impl IntoIterator<Item = &'a ServiceRule>) -> (Self, Vec<RejectedRule>) {
        let mut own = CompiledRules::default();
        let mut problems = Vec::new();
        let mut seen = HashSet::new();
        for (number, rule) in (1..).zip(rules).filter(|(_, rule)| seen.insert(*rule)) {
            let Err(error) = own.add(rule) else { continue };
            let is_beyond = matches!(error, RuleError::TooMany | RuleError::TooManyRegexes);
            if !is_beyond || !problems.iter().any(|problem: &RejectedRule| problem.error == error) {
                problems.push(RejectedRule { number, error });
            }
        }
        own.finish();
        (Self { own }, problems)
    }

    /// The service at `address`, or `None` if it is not known. `names` are the DNS names of the address. The names that
    /// programs looked up come first, because these names are more specific than the name from a reverse lookup.
    ///
    /// The first operator rule that matches the address or any of the names wins. If no operator rule matches, the
    /// result is the built-in service for the first of `names` that has one.
    #[must_use]
    pub fn find(&self, address: IpAddr, names: &[&str]) -> Option<Arc<Service>> {
        let names: Vec<Cow<'_, str>> = names.iter().filter_map(|name| normal(name)).collect();
        let by_rule = self.own.find(address.to_canonical(), &names);
        by_rule.or_else(|| names.iter().find_map(|name| builtin::find(name)))
    }

    /// The service that a client reaches at `address`. The client's namespace has looked up the names in `received`.
    /// `reverse` is the name from a reverse lookup.
    ///
    /// A connection can belong to any of the received names. So they count only if all of them lead to the same service.
    /// The time of a lookup cannot decide, because programs keep responses and connect much later.
    pub(crate) fn find_unambiguous<'a>(
        &self,
        address: IpAddr,
        received: impl Iterator<Item = &'a str>,
        reverse: Option<&'a str>,
    ) -> Option<Arc<Service>> {
        let find = |name: Option<&'a str>| self.find(address, &name.into_iter().chain(reverse).collect::<Vec<_>>());
        let mut services = received.map(|name| find(Some(name)));
        match services.next() {
            Some(first) if services.all(|other| other == first) => first,
            _ => find(None),
        }
    }
}

/// A DNS name in lower case, without the final dot. `None` if it is empty or too long.
fn normal(name: &str) -> Option<Cow<'_, str>> {
    let name = name.strip_suffix('.').unwrap_or(name);
    let is_name = !name.is_empty() && name.len() <= NAME_BYTES_MAX;
    let has_capitals = name.bytes().any(|byte| byte.is_ascii_uppercase());
    is_name.then(|| if has_capitals { name.to_ascii_lowercase().into() } else { name.into() })
}

/// A name and its parent domains: `a.b.c`, `b.c`, `c`.
fn suffixes(name: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(name), |rest| rest.split_once('.').map(|(_, parent)| parent))
}

#[cfg(test)]
mod tests;
