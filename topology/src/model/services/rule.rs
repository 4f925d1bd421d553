//! A service rule, and the check whether it is valid.

use std::net::IpAddr;

use regex::bytes::{Regex, RegexBuilder, RegexSet, RegexSetBuilder};
use serde::{Deserialize, Serialize};

/// Maximum number of rules to check, for all hosts together. Equal rules of several hosts count once. An operator's
/// file usually has about a hundred rules.
pub const RULES_MAX: usize = 1000;

/// Maximum number of regular expressions among the rules. All expressions share one automaton, and a larger automaton
/// is slower.
pub const REGEXES_MAX: usize = 100;

/// Maximum length of a DNS name, in bytes, without the final dot (RFC 1035).
pub const NAME_BYTES_MAX: usize = 253;

/// Maximum length of a regular expression, in bytes. This is about twice the length of the longest DNS name.
pub const PATTERN_BYTES_MAX: usize = 512;

/// Maximum length of a name, icon or group, in bytes. A node on the map has room for fewer characters.
pub const TEXT_BYTES_MAX: usize = 128;

/// Maximum compiled size of a regular expression, in bytes. An expression for a name with several variable parts needs
/// a quarter of this size. `(\w{99}){99}` is too large.
const REGEX_COMPILED_MAX: usize = 16 * 1024;

/// Maximum compiled size of all regular expressions together, in bytes. The factor 2 leaves room for combining them.
const REGEXES_COMPILED_MAX: usize = 2 * REGEXES_MAX * REGEX_COMPILED_MAX;

/// Maximum nesting of groups and repetitions. Deeper nesting could exhaust the stack of the parser.
const REGEX_NEST_MAX: u32 = 32;

/// Icons that the page has.
pub const ICONS: [&str; 18] = [
    "ai",
    "balancer",
    "cache",
    "cdn",
    "certificate",
    "chat",
    "cloud",
    "code",
    "database",
    "identity",
    "mail",
    "monitoring",
    "packages",
    "payment",
    "queue",
    "registry",
    "storage",
    "time",
];

/// A rule that names a service outside the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ServiceRule {
    /// Addresses that the rule applies to.
    pub pattern: RulePattern,
    /// Name of the service, for people. If it is `None`, each matching DNS name is a service of its own.
    #[serde(default)]
    pub name: Option<String>,
    /// Icon on the page.
    #[serde(default)]
    pub icon: Option<String>,
    /// Group of the service, such as its provider.
    #[serde(default)]
    pub group: Option<String>,
}

/// Addresses that a rule applies to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RulePattern {
    /// Addresses with a DNS name that equals this text, or ends in a dot and this text. Case is ignored.
    Suffix(String),
    /// Addresses with a DNS name that the expression matches as a whole. Case is ignored. `\d` and `\w` match only ASCII.
    Regex(String),
    /// Addresses in a network.
    Net {
        /// Any address of the network.
        address: IpAddr,
        /// Length of its prefix, in bits.
        prefix: u8,
    },
}

/// Why a rule is not used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RuleError {
    /// The suffix is not valid in a DNS name.
    #[error("{0:?} is not a suffix of a DNS name: use letters, digits, \"-\" and \"_\", with dots between labels")]
    BadSuffix(String),
    /// The expression does not parse, or is too large.
    #[error("invalid regular expression: {0}")]
    BadRegex(String),
    /// The prefix is longer than the address.
    #[error("the prefix of {prefix} bits is too long for {address}: at most {}", bits(*address))]
    BadPrefix {
        /// The network's address.
        address: IpAddr,
        /// Length of its prefix.
        prefix: u8,
    },
    /// A pattern or text is too long.
    #[error("{what} has {bytes} bytes, at most {max} are allowed")]
    TooLong {
        /// The part of the rule.
        what: &'static str,
        /// Its length.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// A name, icon or group is blank or has control characters.
    #[error("{0} is empty or has control characters")]
    NoText(&'static str),
    /// The rule comes after the first [`RULES_MAX`] rules.
    #[error("more than {} rules: this and later ones are not used", RULES_MAX)]
    TooMany,
    /// The expression comes after the first [`REGEXES_MAX`] expressions.
    #[error("more than {} regular expressions: this and later ones are not used", REGEXES_MAX)]
    TooManyRegexes,
}

/// A valid pattern, in the form that lookups use.
#[derive(Debug)]
pub(super) enum RuleMatcher {
    /// A suffix in lower case, without a dot at either end.
    Suffix(String),
    /// An expression that matches whole names only.
    Regex(String),
    /// A network.
    Net(NetworkPrefix),
}

impl ServiceRule {
    /// Checks whether the rule is valid.
    ///
    /// # Errors
    /// [`RuleError`], but never [`RuleError::TooMany`] or [`RuleError::TooManyRegexes`].
    pub fn check(&self) -> Result<(), RuleError> {
        self.matcher().map(drop)
    }

    /// Checks the whole rule, and returns its pattern in the form that lookups use.
    pub(super) fn matcher(&self) -> Result<RuleMatcher, RuleError> {
        let texts = [("the service's name", &self.name), ("its icon", &self.icon), ("its group", &self.group)];
        for (what, text) in texts.into_iter().filter_map(|(what, text)| Some((what, text.as_deref()?))) {
            at_most(what, text, TEXT_BYTES_MAX)?;
            if text.trim().is_empty() || text.contains(char::is_control) {
                return Err(RuleError::NoText(what));
            }
        }
        match &self.pattern {
            RulePattern::Suffix(suffix) => canonical_suffix(suffix).map(RuleMatcher::Suffix),
            RulePattern::Regex(pattern) => whole(pattern).map(RuleMatcher::Regex),
            RulePattern::Net { address, prefix } => NetworkPrefix::new(*address, *prefix).map(RuleMatcher::Net),
        }
    }
}

fn at_most(what: &'static str, text: &str, max: usize) -> Result<(), RuleError> {
    if text.len() > max { Err(RuleError::TooLong { what, bytes: text.len(), max }) } else { Ok(()) }
}

/// The suffix in the form that lookups use. A leading `.` or `*.` and a final dot are accepted and removed.
fn canonical_suffix(suffix: &str) -> Result<String, RuleError> {
    at_most("the suffix", suffix, NAME_BYTES_MAX)?;
    let bare = suffix.strip_prefix('*').filter(|rest| rest.starts_with('.')).unwrap_or(suffix);
    let bare = bare.strip_prefix('.').unwrap_or(bare);
    let bare = bare.strip_suffix('.').unwrap_or(bare);
    let is_label = |label: &str| {
        let is_fit = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
        (1..=63).contains(&label.len()) && label.bytes().all(is_fit)
    };
    if bare.split('.').all(is_label) {
        Ok(bare.to_ascii_lowercase())
    } else {
        Err(RuleError::BadSuffix(suffix.to_owned()))
    }
}

/// An expression that matches a name only if `pattern` matches the whole name.
fn whole(pattern: &str) -> Result<String, RuleError> {
    at_most("the regular expression", pattern, PATTERN_BYTES_MAX)?;
    // First check the pattern alone, because an invalid pattern such as `a)|(b` would be valid inside the group below.
    // With a size limit of 0, the compiler stops after parsing.
    match compile(pattern, 0) {
        Ok(_) | Err(regex::Error::CompiledTooBig(_)) => {}
        Err(error) => return Err(RuleError::BadRegex(reason(&error))),
    }
    let whole = format!("^(?:{pattern})$");
    compile(&whole, REGEX_COMPILED_MAX).map(|_| whole).map_err(|error| RuleError::BadRegex(reason(&error)))
}

fn compile(pattern: &str, compiled_max: usize) -> Result<Regex, regex::Error> {
    let mut builder = RegexBuilder::new(pattern);
    builder.unicode(false).case_insensitive(true).size_limit(compiled_max).nest_limit(REGEX_NEST_MAX);
    builder.build()
}

/// One automaton for all `patterns`, which come from [`whole`].
pub(super) fn set(patterns: &[String]) -> Result<RegexSet, RuleError> {
    let mut builder = RegexSetBuilder::new(patterns);
    builder.unicode(false).case_insensitive(true).size_limit(REGEXES_COMPILED_MAX).nest_limit(REGEX_NEST_MAX + 2);
    builder.build().map_err(|error| RuleError::BadRegex(reason(&error)))
}

/// The error on one line. The text of a parse error has several lines: first the pattern with a mark at the error, and
/// last the message.
fn reason(error: &regex::Error) -> String {
    match error {
        regex::Error::CompiledTooBig(max) => format!("it compiles to more than {max} bytes"),
        error => {
            let text = error.to_string();
            let last = text.lines().last().unwrap_or_default();
            last.strip_prefix("error: ").unwrap_or(last).to_owned()
        }
    }
}

/// A network as a key for hash tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct NetworkPrefix {
    is_v4: bool,
    prefix: u8,
    /// The first `prefix` bits of the address, as a number.
    bits: u128,
}

/// Length of an address, in bits.
fn bits(address: IpAddr) -> u8 {
    if address.is_ipv4() { 32 } else { 128 }
}

impl NetworkPrefix {
    /// The network with the first `prefix` bits of `address`.
    pub(super) fn new(address: IpAddr, prefix: u8) -> Result<Self, RuleError> {
        let host_bits = bits(address).checked_sub(prefix).ok_or(RuleError::BadPrefix { address, prefix })?;
        let value = match address {
            IpAddr::V4(v4) => u128::from(v4.to_bits()),
            IpAddr::V6(v6) => v6.to_bits(),
        };
        let bits = value.checked_shr(host_bits.into()).unwrap_or(0);
        Ok(Self { is_v4: address.is_ipv4(), prefix, bits })
    }

    /// Address family and prefix length. A lookup tries each pair that exists among the rules.
    pub(super) fn shape(self) -> (bool, u8) {
        (self.is_v4, self.prefix)
    }
}
