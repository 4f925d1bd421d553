//! A check that a person has asked for, with `--check` or as a shared setting.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::str::FromStr;
use std::time::Duration;

use secrets::masked;
use serde::{Deserialize, Serialize};
use topology::model::units::parse_duration;
use url::{Host, Position, Url};

/// Maximum lengths, in bytes.
const URL_BYTES_MAX: usize = 300;
const NAME_BYTES_MAX: usize = 64;
const TEXT_BYTES_MAX: usize = 256;

/// The metadata services outside of 169.254.0.0/16, from the documentation of each cloud. They hand out credentials.
const METADATA_ADDRESSES: [IpAddr; 9] = [
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)), // Alibaba
    IpAddr::V4(Ipv4Addr::new(168, 63, 129, 16)),   // Azure
    IpAddr::V4(Ipv4Addr::new(192, 0, 0, 192)),     // Oracle
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xc1, 0, 0, 0, 0, 0xa9fe, 0xa9fe)), // Oracle
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)), // AWS
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x23)), // AWS, for pods
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)), // Google
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xa9fe, 0xa9fe, 0, 0, 0, 0, 1)), // Linode
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0x42, 0, 0, 0, 0, 0, 0x42)), // Scaleway
];
const METADATA_NAMES: [&str; 2] = ["metadata.google.internal", "metadata.goog"];

/// A URL with its options. The text form is `URL [name=NAME] [status=NUMBER] [max-time=DURATION] [text=TEXT]`, and only the text can contain
/// spaces.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GivenCheck {
    url: Url,
    options: CheckOptions,
}

/// The optional parts of a [`GivenCheck`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CheckOptions {
    /// The name under which people see it.
    pub name: Option<String>,
    /// The only status that is right.
    pub status: Option<u16>,
    /// A text that the body must contain.
    pub text: Option<String>,
    /// The longest time until the head of the response and its expected text, or until the connection of a TCP check.
    pub max_time: Option<Duration>,
}

/// Why there is no [`GivenCheck`].
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say what each one means")]
pub enum InvalidCheck {
    #[error("the URL must begin with https://, http:// or tcp://")]
    Scheme,
    #[error("the URL is invalid: {0}")]
    Syntax(#[from] url::ParseError),
    #[error("the URL contains a space: write it as %20")]
    Space,
    #[error("the {0} must have 1 to {1} bytes, and no control characters")]
    Length(&'static str, usize),
    #[error("checks send no credentials: remove the user from the URL")]
    Credentials,
    #[error("this is the metadata service of a cloud, or another link-local address, which scope does not call")]
    Metadata,
    #[error("a TCP check has a host and a port, as in tcp://db1:5432, and neither a path, a status nor a text")]
    Tcp,
    #[error("the status must be between 200 and 599")]
    Status,
    #[error("the longest response time must be between 1ms and 10s, after which each check fails")]
    MaxTime,
    #[error("a check is one URL, then its other options, then its text: separate several checks with `;`")]
    Order,
    #[error(
        "{0:?} is invalid: the URL can be followed by name=NAME, status=200 and max-time=2s, and then by text=TEXT"
    )]
    Expectation(String),
}

impl GivenCheck {
    /// The time limit of all steps of a check together.
    pub const TIMEOUT: Duration = Duration::from_secs(10);

    /// # Errors
    /// [`InvalidCheck`]
    pub fn new(url: &str, options: CheckOptions) -> Result<Self, InvalidCheck> {
        let url = parse_url(url)?;
        let CheckOptions { name, status, text, max_time } = &options;
        check_length("name", name.as_deref(), NAME_BYTES_MAX)?;
        check_length("text", text.as_deref(), TEXT_BYTES_MAX)?;
        if status.is_some_and(|status| !(200..600).contains(&status)) {
            return Err(InvalidCheck::Status);
        }
        if max_time.is_some_and(|time| !(Duration::from_millis(1)..=Self::TIMEOUT).contains(&time)) {
            return Err(InvalidCheck::MaxTime);
        }
        let has_http_parts = status.is_some() || text.is_some() || url[Position::BeforePath..].len() > 1;
        if url.scheme() == "tcp" && (has_http_parts || url.port().is_none()) {
            return Err(InvalidCheck::Tcp);
        }
        Ok(Self { url, options })
    }

    /// It has a host and a port, and can contain a secret.
    #[must_use]
    pub fn url(&self) -> &Url {
        &self.url
    }

    /// Its name, and what it expects.
    #[must_use]
    pub fn options(&self) -> &CheckOptions {
        &self.options
    }

    /// The URL as other hosts and people see it, without the secrets that scope recognises.
    #[must_use]
    pub fn shown_url(&self) -> String {
        let is_root = &self.url[Position::BeforePath..Position::AfterQuery] == "/";
        masked(&self.url[..if is_root { Position::BeforePath } else { Position::AfterQuery }]).into_owned()
    }

    /// The name or the address of its server.
    #[must_use]
    pub fn host(&self) -> &str {
        self.url.host_str().unwrap_or_default()
    }

    /// Whether its URL says that the server is on the host that checks.
    #[must_use]
    pub fn is_on_loopback(&self) -> bool {
        match server_of(&self.url) {
            Ok(address) => is_loopback(address),
            Err(name) => name == "localhost" || name.ends_with(".localhost"),
        }
    }
}

impl FromStr for GivenCheck {
    type Err = InvalidCheck;

    fn from_str(whole: &str) -> Result<Self, InvalidCheck> {
        let with_text = whole.trim().split_once(" text=").filter(|(_, text)| !text.is_empty());
        let (rest, text) = with_text.map_or((whole, None), |(rest, text)| (rest, Some(text.to_owned())));
        let has_option = |text: &String| [" status=", " max-time=", " name="].iter().any(|word| text.contains(word));
        if text.as_ref().is_some_and(has_option) || rest.contains(",http") || rest.contains(",tcp:") {
            return Err(InvalidCheck::Order);
        }
        let mut words = rest.split_whitespace();
        let url = words.next().unwrap_or_default();
        let mut options = CheckOptions { text, ..CheckOptions::default() };
        for word in words {
            let invalid = || InvalidCheck::Expectation(word.to_owned());
            let is_repeated = match word.split_once('=') {
                Some(("name", name)) => options.name.replace(name.to_owned()).is_some(),
                Some(("status", number)) => options.status.replace(number.parse().map_err(|_| invalid())?).is_some(),
                Some(("max-time", time)) => {
                    options.max_time.replace(parse_duration(time).ok_or_else(invalid)?).is_some()
                }
                _ => return Err(invalid()),
            };
            if is_repeated {
                return Err(invalid());
            }
        }
        Self::new(url, options)
    }
}

/// Whether a connection to an address stays on its host. Linux takes the unspecified address for loopback.
#[must_use]
pub fn is_loopback(address: IpAddr) -> bool {
    let address = address.to_canonical();
    address.is_loopback() || address.is_unspecified()
}

/// Whether an address can be the metadata service of a cloud. Most of these are link-local.
#[must_use]
pub fn is_metadata(address: IpAddr) -> bool {
    match address.to_canonical() {
        IpAddr::V4(address) if address.is_link_local() => true,
        IpAddr::V6(address) if address.is_unicast_link_local() => true,
        // The prefix of NAT64, from RFC 6052.
        IpAddr::V6(address) if address.segments().starts_with(&[0x64, 0xff9b, 0, 0, 0, 0]) => {
            is_metadata(Ipv4Addr::from_bits(address.to_bits() as u32).into())
        }
        address => METADATA_ADDRESSES.contains(&address),
    }
}

fn parse_url(text: &str) -> Result<Url, InvalidCheck> {
    if !["https://", "http://", "tcp://"].iter().any(|scheme| text.starts_with(scheme)) {
        return Err(InvalidCheck::Scheme);
    }
    if text.contains(char::is_whitespace) {
        return Err(InvalidCheck::Space);
    }
    let mut url = Url::parse(text)?;
    url.set_fragment(None);
    if url.scheme() == "tcp" {
        // The parser normalises only the schemes that it knows.
        url.set_host(Some(&Host::parse(url.host_str().unwrap_or_default())?.to_string()))?;
        if url.path() == "/" {
            url.set_path("");
        }
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(InvalidCheck::Credentials);
    }
    check_length("URL", Some(url.as_str()), URL_BYTES_MAX)?;
    match server_of(&url) {
        Ok(address) if is_metadata(address) => Err(InvalidCheck::Metadata),
        Err(name) if METADATA_NAMES.contains(&name.as_str()) => Err(InvalidCheck::Metadata),
        _ => Ok(url),
    }
}

/// The address in a URL, or else its name in lower case.
fn server_of(url: &Url) -> Result<IpAddr, String> {
    match Host::parse(url.host_str().unwrap_or_default()) {
        Ok(Host::Ipv4(address)) => Ok(address.into()),
        Ok(Host::Ipv6(address)) => Ok(address.into()),
        Ok(Host::Domain(name)) => Err(name.trim_end_matches('.').to_owned()),
        Err(_) => Err(String::new()),
    }
}

fn check_length(what: &'static str, text: Option<&str>, bytes_max: usize) -> Result<(), InvalidCheck> {
    let is_valid = |text: &str| (1..=bytes_max).contains(&text.len()) && !text.contains(char::is_control);
    if text.is_none_or(is_valid) { Ok(()) } else { Err(InvalidCheck::Length(what, bytes_max)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_is_normalised_or_refused_with_the_reason() {
        let cases = [
            ("https://Shop.example:443/", Ok("https://shop.example")),
            ("http://a/b?token=made-up-secret", Ok("http://a/b?token=***")),
            ("tcp://[::1]:5432 max-time=1s", Ok("tcp://[::1]:5432")),
            ("tcp://München.Test:80/", Ok("tcp://xn--mnchen-3ya.test:80")),
            ("shop.example", Err(InvalidCheck::Scheme)),
            ("http://a,http://b", Err(InvalidCheck::Order)),
            ("http://a text=ok max-time=1s", Err(InvalidCheck::Order)),
            ("tcp://db", Err(InvalidCheck::Tcp)),
            ("https://me:secret@a", Err(InvalidCheck::Credentials)),
            ("http://a http://b", Err(InvalidCheck::Expectation("http://b".to_owned()))),
            ("http://a status=99", Err(InvalidCheck::Status)),
            ("http://a max-time=1m", Err(InvalidCheck::MaxTime)),
            ("http://a name=", Err(InvalidCheck::Length("name", 64))),
        ];
        for (text, want) in cases {
            assert_eq!(text.parse().map(|check: GivenCheck| check.shown_url()), want.map(str::to_owned), "{text}");
        }
    }

    #[test]
    fn what_no_server_sees_makes_no_other_check() {
        let url = |text: &str| text.parse::<GivenCheck>().unwrap().url;
        assert_eq!([url("http://a/b#c"), url("tcp://A:1/")], [url("http://a/b"), url("tcp://a:1")]);
    }

    #[test]
    fn the_text_of_a_check_comes_after_its_other_options() {
        let check: GivenCheck = "http://a/b name=shop status=204 max-time=500ms text=all good".parse().unwrap();
        let want = CheckOptions {
            name: Some("shop".to_owned()),
            status: Some(204),
            text: Some("all good".to_owned()),
            max_time: Some(Duration::from_millis(500)),
        };
        assert_eq!(*check.options(), want);
    }

    #[test]
    fn no_spelling_hides_loopback_or_a_metadata_service() {
        for scheme in ["http", "tcp"] {
            let parse = |host| format!("{scheme}://{host}:81").parse::<GivenCheck>();
            for host in ["127.1", "0x7f000001", "0.0.0.0", "[::]", "[::ffff:127.0.0.1]", "LocalHost.", "a.localhost"] {
                assert!(parse(host).unwrap().is_on_loopback(), "{scheme} {host}");
            }
            let services = [
                "169.254.169.254",
                "2852039166",
                "[::ffff:a9fe:a9fe]",
                "[64:ff9b::a9fe:a9fe]",
                "[fd00:ec2::254]",
                "Metadata.google.internal.",
            ];
            for host in services {
                assert_eq!(parse(host), Err(InvalidCheck::Metadata), "{scheme} {host}");
            }
            assert!(!parse("localhost.example").unwrap().is_on_loopback());
        }
    }
}
