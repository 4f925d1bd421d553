//! Reads the operator's file of known services (`--services FILE`). It is TOML with one table per service. If several
//! services match an address or name, the first one in the file is used.
//!
//! ```toml
//! [[service]]
//! suffix = "db.example.com"   # or: regex = 'db-\d+\.example\.com'   or: cidr = "192.0.2.0/24"
//! name = "Orders database"    # if omitted, each matching DNS name is shown as its own service
//! icon = "database"
//! group = "Orders"
//! ```

use std::fs::File;
use std::io::{self, Read};
use std::net::IpAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use toml::Spanned;
use topology::model::services::{ICONS, REGEXES_MAX, RULES_MAX, RulePattern, ServiceRule};

/// Maximum size of the file. The maximum number of rules fits into it, even if each rule has the maximum length.
const FILE_BYTES_MAX: u64 = 1024 * 1024;

/// Why the rules could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ServicesError {
    /// The file cannot be read.
    #[error("cannot read {}: {error}", .path.display())]
    Read {
        /// Which file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// The content is not valid.
    #[error("{}, line {line}: {what}", .path.display())]
    Bad {
        /// Which file.
        path: PathBuf,
        /// Line number, starting at 1.
        line: usize,
        /// The problem, and the allowed values.
        what: String,
    },
}

/// Reads the rules from the file at `path`, in their order.
///
/// # Errors
/// [`ServicesError`] for the first problem. Invalid rules are never skipped, so that the operator notices a typo.
pub fn read(path: &Path) -> Result<Vec<ServiceRule>, ServicesError> {
    let text = text(path).map_err(|error| ServicesError::Read { path: path.to_owned(), error })?;
    parse(&text).map_err(|ServicesFileProblem { at, what }| {
        let before = text.as_bytes().get(..at.start).unwrap_or(text.as_bytes());
        let line = before.iter().filter(|byte| **byte == b'\n').count() + 1;
        ServicesError::Bad { path: path.to_owned(), line, what }
    })
}

fn text(path: &Path) -> io::Result<String> {
    let mut text = String::new();
    File::open(path)?.take(FILE_BYTES_MAX + 1).read_to_string(&mut text)?;
    if text.len() as u64 > FILE_BYTES_MAX {
        let reason = format!("it is larger than {} KiB", FILE_BYTES_MAX / 1024);
        return Err(io::Error::new(io::ErrorKind::FileTooLarge, reason));
    }
    Ok(text)
}

/// A problem and its byte range in the file.
struct ServicesFileProblem {
    at: Range<usize>,
    what: String,
}

impl ServicesFileProblem {
    fn new(at: Range<usize>, what: impl Into<String>) -> Self {
        Self { at, what: what.into() }
    }
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Services {
    #[serde(default)]
    service: Vec<Spanned<Service>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Service {
    suffix: Option<Spanned<String>>,
    regex: Option<Spanned<String>>,
    cidr: Option<Spanned<String>>,
    name: Option<String>,
    icon: Option<Spanned<String>>,
    group: Option<String>,
}

fn parse(text: &str) -> Result<Vec<ServiceRule>, ServicesFileProblem> {
    let services: Services = toml::from_str(text).map_err(|error| {
        let what = error.message().lines().collect::<Vec<_>>().join(": ");
        ServicesFileProblem::new(error.span().unwrap_or_default(), what)
    })?;
    let mut regexes = 0;
    let rules = services.service.into_iter().enumerate().map(|(index, service)| {
        let at = service.span();
        regexes += usize::from(service.get_ref().regex.is_some());
        match () {
            () if index >= RULES_MAX => {
                Err(ServicesFileProblem::new(at, format!("more services than the {RULES_MAX} allowed")))
            }
            () if regexes > REGEXES_MAX => {
                Err(ServicesFileProblem::new(at, format!("more services with a regex than the {REGEXES_MAX} allowed")))
            }
            () => rule(service.into_inner(), at),
        }
    });
    rules.collect()
}

fn rule(service: Service, at: Range<usize>) -> Result<ServiceRule, ServicesFileProblem> {
    let Service { suffix, regex, cidr, name, icon, group } = service;
    let (pattern_at, pattern) = match (suffix, regex, cidr) {
        (Some(suffix), None, None) => (suffix.span(), RulePattern::Suffix(suffix.into_inner())),
        (None, Some(regex), None) => (regex.span(), RulePattern::Regex(regex.into_inner())),
        (None, None, Some(cidr)) => {
            (cidr.span(), network(cidr.get_ref()).map_err(|what| ServicesFileProblem::new(cidr.span(), what))?)
        }
        (None, None, None) => return Err(ServicesFileProblem::new(at, "a service needs one of suffix, regex or cidr")),
        _ => return Err(ServicesFileProblem::new(at, "a service can have only one of suffix, regex or cidr")),
    };
    if let Some(icon) = icon.as_ref().filter(|icon| !ICONS.contains(&icon.get_ref().as_str())) {
        let what = format!("unknown icon {:?}; the known ones are {}", icon.get_ref(), ICONS.join(", "));
        return Err(ServicesFileProblem::new(icon.span(), what));
    }
    let rule = ServiceRule { pattern, name, icon: icon.map(Spanned::into_inner), group };
    match rule.check() {
        Ok(()) => Ok(rule),
        Err(error) => {
            // Checks the pattern without the other fields. If this check fails too, the pattern is the cause, and the
            // error contains its line.
            let bare = ServiceRule { name: None, icon: None, group: None, ..rule };
            Err(ServicesFileProblem::new(if bare.check().is_err() { pattern_at } else { at }, error.to_string()))
        }
    }
}

/// Parses a network such as `192.0.2.0/24`, or a single address.
fn network(cidr: &str) -> Result<RulePattern, String> {
    let allowed = || format!("{cidr:?} is not a network; write it as 192.0.2.0/24, 2001:db8::/32 or one address");
    let (address, prefix) = cidr.split_once('/').map_or((cidr, None), |(address, prefix)| (address, Some(prefix)));
    let address: IpAddr = address.parse().map_err(|_| allowed())?;
    let whole = if address.is_ipv4() { 32 } else { 128 };
    let prefix = prefix.map_or(Ok(whole), |prefix| prefix.parse().map_err(|_| allowed()))?;
    Ok(RulePattern::Net { address, prefix })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(pattern: RulePattern) -> ServiceRule {
        ServiceRule { pattern, name: None, icon: None, group: None }
    }

    fn read_text(text: &[u8]) -> Result<Vec<ServiceRule>, String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("services.toml");
        std::fs::write(&path, text).unwrap();
        read(&path).map_err(|error| error.to_string().replace(&format!("{}/", dir.path().display()), ""))
    }

    #[test]
    fn rules_keep_the_order_of_the_file() {
        let text = r#"
# ours
[[service]]
suffix = "db.example.com"
name = "Orders database"
icon = "database"
group = "Orders"

[[service]]
regex = 'mq-\d+\.example\.com'

[[service]]
cidr = "192.0.2.0/24"

[[service]]
cidr = "2001:db8::1"
"#;
        let orders = ServiceRule {
            pattern: RulePattern::Suffix("db.example.com".to_owned()),
            name: Some("Orders database".to_owned()),
            icon: Some("database".to_owned()),
            group: Some("Orders".to_owned()),
        };
        let regex = rule(RulePattern::Regex(r"mq-\d+\.example\.com".to_owned()));
        let network = rule(RulePattern::Net { address: [192, 0, 2, 0].into(), prefix: 24 });
        let address = rule(RulePattern::Net { address: "2001:db8::1".parse().unwrap(), prefix: 128 });
        assert_eq!(read_text(text.as_bytes()), Ok(vec![orders, regex, network, address]));
        assert_eq!(read_text(b""), Ok(vec![]));
        assert_eq!(read_text(b"# nothing yet\n"), Ok(vec![]));
    }

    #[test]
    fn errors_name_the_file_the_line_and_the_allowed_values() {
        let cases = [
            ("[[service]]\nname = \"x\"\n", "line 1: a service needs one of suffix, regex or cidr"),
            (
                "\n[[service]]\nsuffix = \"a\"\ncidr = \"::/0\"\n",
                "line 2: a service can have only one of suffix, regex or cidr",
            ),
            (
                "[[service]]\nsufix = \"a\"\n",
                "line 2: unknown field `sufix`, expected one of `suffix`, `regex`, `cidr`, `name`, `icon`, `group`",
            ),
            ("[service]\nsuffix = \"a\"\n", "line 1: invalid type: map, expected a sequence"),
            ("[[services]]\n", "line 1: unknown field `services`, expected `service`"),
            ("[[service]]\nsuffix = 4\n", "line 2: invalid type: integer `4`, expected a string"),
            (
                "[[service]]\n\nsuffix = \"a b\"\n",
                "line 3: \"a b\" is not a suffix of a DNS name: use letters, digits, \"-\" and \"_\", with dots between labels",
            ),
            ("[[service]]\nregex = \"a(\"\n", "line 2: invalid regular expression: unclosed group"),
            (
                "[[service]]\ncidr = \"10.0.0\"\n",
                "line 2: \"10.0.0\" is not a network; write it as 192.0.2.0/24, 2001:db8::/32 or one address",
            ),
            (
                "[[service]]\ncidr = \"10.0.0.0/999\"\n",
                "line 2: \"10.0.0.0/999\" is not a network; write it as 192.0.2.0/24, 2001:db8::/32 or one address",
            ),
            (
                "[[service]]\ncidr = \"10.0.0.0/33\"\n",
                "line 2: the prefix of 33 bits is too long for 10.0.0.0: at most 32",
            ),
            (
                "[[service]]\nsuffix = \"a\"\nname = \"\"\n",
                "line 1: the service's name is empty or has control characters",
            ),
        ];
        for (text, want) in cases {
            assert_eq!(read_text(text.as_bytes()), Err(format!("services.toml, {want}")), "{text}");
        }
        let icons = read_text(b"[[service]]\nsuffix = \"a\"\nicon = \"sun\"\n").unwrap_err();
        let want = "services.toml, line 3: unknown icon \"sun\"; the known ones are ai, balancer, cache, ";
        assert!(icons.starts_with(want), "{icons}");
    }

    #[test]
    fn unreadable_and_oversized_files_are_errors() {
        let syntax = read_text(b"[[service]]\nsuffix = \"a\n").unwrap_err();
        assert!(syntax.starts_with("services.toml, line 2: "), "{syntax}");
        let not_text = read_text(&[0xff, 0xfe, 0]).unwrap_err();
        assert!(not_text.starts_with("cannot read services.toml: "), "{not_text}");
        let too_large = read_text(&vec![b'\n'; 1024 * 1024 + 1]).unwrap_err();
        assert_eq!(too_large, "cannot read services.toml: it is larger than 1024 KiB");
        let deep = read_text(("service = ".to_owned() + &"[".repeat(100_000)).as_bytes()).unwrap_err();
        assert!(deep.starts_with("services.toml, line 1: "), "{deep}");
        let missing = read(Path::new("/nowhere/services.toml")).unwrap_err().to_string();
        assert!(missing.starts_with("cannot read /nowhere/services.toml: "), "{missing}");
        let many = "[[service]]\nsuffix = \"a\"\n".repeat(RULES_MAX + 1);
        assert_eq!(
            read_text(many.as_bytes()).unwrap_err(),
            "services.toml, line 2001: more services than the 1000 allowed"
        );
        let many = "[[service]]\nregex = \"a\"\n".repeat(REGEXES_MAX + 1);
        assert_eq!(
            read_text(many.as_bytes()).unwrap_err(),
            "services.toml, line 201: more services with a regex than the 100 allowed"
        );
    }
}
