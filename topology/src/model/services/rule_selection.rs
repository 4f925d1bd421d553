//! Selects the rules to use if the hosts have more rules than the limits allow.

use foldhash::{HashSet, HashSetExt};

use super::ServiceRule;
use super::compiled_rules::RuleQuota;

/// Selects the rules to check and use from the lists of all hosts. The result has no duplicates, and keeps the order of
/// the hosts and of their lists. If there are too many rules, one rule of each host is selected in turn until the limit
/// is reached. So a host with many rules leaves room for the rules of other hosts. Invalid rules count too.
///
/// All peers select the same rules. Costs one pass over all rules.
pub(crate) fn select_rules<'a>(hosts: &[&'a [ServiceRule]]) -> Vec<&'a ServiceRule> {
    let mut chosen: HashSet<&ServiceRule> = HashSet::new();
    let mut looked_at = RuleQuota::default();
    let turns = hosts.iter().map(|rules| rules.len()).max().unwrap_or_default();
    'turns: for turn in 0..turns {
        for rule in hosts.iter().filter_map(|rules| rules.get(turn)) {
            if chosen.contains(rule) {
                continue;
            }
            match looked_at.take(rule) {
                Ok(()) => drop(chosen.insert(rule)),
                Err(super::RuleError::TooMany) => break 'turns,
                Err(_) => {}
            }
        }
    }
    hosts.iter().flat_map(|rules| rules.iter()).filter(|rule| chosen.remove(rule)).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::model::services::{REGEXES_MAX, RULES_MAX, RulePattern};

    fn rules(host: &str, count: usize, pattern: impl Fn(String) -> RulePattern) -> Vec<ServiceRule> {
        let rule = |number| ServiceRule {
            pattern: pattern(format!("{host}{number}")),
            name: Some(host.to_owned()),
            icon: None,
            group: None,
        };
        (0..count).map(rule).collect()
    }

    /// Number of selected rules by name.
    fn shares(hosts: &[Vec<ServiceRule>]) -> BTreeMap<String, usize> {
        let hosts: Vec<&[ServiceRule]> = hosts.iter().map(Vec::as_slice).collect();
        let mut shares = BTreeMap::new();
        for rule in select_rules(&hosts) {
            *shares.entry(rule.name.clone().unwrap_or_default()).or_default() += 1;
        }
        shares
    }

    fn counts<const N: usize>(counts: [(&str, usize); N]) -> BTreeMap<String, usize> {
        counts.map(|(name, count)| (name.to_owned(), count)).into()
    }

    #[test]
    fn a_host_with_many_rules_leaves_room_for_the_others() {
        let cases = [
            (vec![("a", 10)], counts([("a", 10)])),
            (vec![("a", 10 * RULES_MAX)], counts([("a", RULES_MAX)])),
            (vec![("a", 10 * RULES_MAX), ("b", 30)], counts([("a", RULES_MAX - 30), ("b", 30)])),
            (vec![("a", 30), ("b", 10 * RULES_MAX)], counts([("a", 30), ("b", RULES_MAX - 30)])),
            (
                vec![("a", RULES_MAX), ("b", RULES_MAX), ("c", 10)],
                counts([("a", RULES_MAX / 2 - 5), ("b", RULES_MAX / 2 - 5), ("c", 10)]),
            ),
        ];
        for (hosts, want) in cases {
            let lists: Vec<_> = hosts.iter().map(|(host, count)| rules(host, *count, RulePattern::Suffix)).collect();
            assert_eq!(shares(&lists), want, "{hosts:?}");
        }
    }

    #[test]
    fn a_host_with_many_valid_or_invalid_expressions_leaves_room_for_the_others() {
        for bad in ["", "("] {
            let many = rules("a", 10_000, |name| RulePattern::Regex(name + bad));
            let hosts = [many, rules("b", 3, RulePattern::Regex), rules("c", 7, RulePattern::Suffix)];
            assert_eq!(shares(&hosts), counts([("a", REGEXES_MAX - 3), ("b", 3), ("c", 7)]), "{bad:?}");
        }
    }

    #[test]
    fn selected_rules_keep_the_order_of_hosts_and_lists() {
        let a = rules("a", 3, RulePattern::Suffix);
        let b = rules("b", 2, RulePattern::Suffix);
        let mixed = [&b[1..], &a[..1], &b[..1]].concat();
        let want: Vec<&ServiceRule> = a.iter().chain(&mixed[..1]).chain(&b[..1]).collect();
        assert_eq!(select_rules(&[&a, &mixed, &b]), want);
        assert_eq!(select_rules(&[a.as_slice(); 50]), a.iter().collect::<Vec<_>>(), "equal rules count once");
    }
}
