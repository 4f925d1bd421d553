//! The addresses at which a reverse proxy serves a container. Traefik, caddy-docker-proxy and nginx-proxy read them from the labels and
//! environment variables of the container, and so does this module.
//!
//! Anybody who builds an image can set these texts, and the page shows the result as links. So each URL is built from checked parts.

mod caddy;
mod traefik;
mod traefik_rule;

use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;
use std::ops::Bound;

use crate::model::fact::Container;

/// The variables of nginx-proxy. They are as public as labels.
pub const PROXY_VARIABLES: [&str; 4] = ["VIRTUAL_HOST", "VIRTUAL_PATH", "LETSENCRYPT_HOST", "CERT_NAME"];

/// Maximum number of URLs of one container.
const URLS_MAX: usize = 8;

/// Limits of DNS (RFC 1035, 2.3.4), in bytes.
const HOST_BYTES_MAX: usize = 253;
const HOST_PART_BYTES_MAX: usize = 63;

/// Longest path of a URL, in bytes.
const PATH_BYTES_MAX: usize = 128;

/// The host names under which a proxy serves a container with HTTPS.
#[must_use]
pub fn https_names(container: &Container) -> Vec<String> {
    let name = |url: &String| Some(url.strip_prefix("https://")?.split(['/', ':']).next()?.to_owned());
    of(container).iter().filter_map(name).collect()
}

/// The URLs of a container, as text.
pub(crate) fn of(container: &Container) -> Vec<String> {
    with_proxies(container).iter().map(|(_, url)| url.to_string()).collect()
}

/// The first eight URLs of a container, each with the program of its proxy. If a proxy serves a place with HTTP and with HTTPS, only
/// HTTPS is listed.
#[must_use]
pub fn with_proxies(container: &Container) -> Vec<(&'static str, ProxyUrl)> {
    let of_traefik = traefik::urls(&container.labels).map(|url| ("traefik", url));
    let of_caddy = caddy::urls(&container.labels).map(|url| ("caddy", url));
    let of_nginx = of_nginx_proxy(container).map(|url| ("nginx", url));
    let mut urls: Vec<(_, ProxyUrl)> = Vec::new();
    for (program, url) in of_traefik.chain(of_caddy).chain(of_nginx) {
        match urls.iter().position(|(_, known)| known.place == url.place) {
            Some(known) if url.is_https => urls[known] = (program, url),
            None if urls.len() < URLS_MAX => urls.push((program, url)),
            _ => {}
        }
    }
    urls
}

/// One way to fulfil the conditions of a proxy. `None` stands for any host or path. The texts are not checked yet.
#[derive(Clone, Copy, Default)]
struct Route<'a> {
    host: Option<&'a str>,
    path: Option<&'a str>,
}

/// The routes that fulfil two rules. Their number is limited, because each `&&` can multiply it.
fn both<'a>(left: &[Route<'a>], right: &[Route<'a>]) -> Vec<Route<'a>> {
    let pairs = left.iter().flat_map(|left| right.iter().map(move |right| (left, right)));
    let possible = pairs.filter(|(left, right)| left.host.zip(right.host).is_none_or(|(one, other)| one == other));
    // Of two prefixes that both match, the longer one is the greater one.
    let joined =
        possible.map(|(left, right)| Route { host: left.host.or(right.host), path: left.path.max(right.path) });
    joined.take(URLS_MAX).collect()
}

/// A URL that is safe as the target of a link.
#[derive(Debug)]
pub struct ProxyUrl {
    /// Whether the labels ask for TLS.
    pub is_https: bool,
    /// The host, the port unless it is the usual one, and the path.
    pub place: String,
    /// The port.
    pub port: u16,
}

impl ProxyUrl {
    /// `None` unless `authority` is a host name or an IPv4 address, with an optional port. A path that is a pattern is left out.
    #[must_use]
    pub fn new(is_https: bool, authority: &str, path: &str) -> Option<Self> {
        let usual_port = if is_https { 443 } else { 80 };
        let (host, port) = match authority.split_once(':') {
            Some((host, port)) => (host, port.parse::<u16>().ok().filter(|port| *port > 0)?),
            None => (authority, usual_port),
        };
        let host = is_host(host).then(|| host.to_ascii_lowercase())?;
        let shown_port = if port == usual_port { String::new() } else { format!(":{port}") };
        let path = if is_plain_path(path) && path != "/" { path } else { "" };
        Some(Self { is_https, place: format!("{host}{shown_port}{path}"), port })
    }
}

impl fmt::Display for ProxyUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", if self.is_https { "https" } else { "http" }, self.place)
    }
}

fn is_host(host: &str) -> bool {
    let is_part = |part: &str| {
        (1..=HOST_PART_BYTES_MAX).contains(&part.len())
            && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
            && !part.starts_with('-')
            && !part.ends_with('-')
    };
    // A browser reads a host such as `0x7f.1` as an address. Only the usual form of an address shows where the link leads.
    let ends_with_number =
        host.rsplit('.').next().is_some_and(|last| last.starts_with(|character: char| character.is_ascii_digit()));
    if ends_with_number {
        return host.parse::<Ipv4Addr>().is_ok();
    }
    host.len() <= HOST_BYTES_MAX && host.split('.').all(is_part)
}

/// Whether a text is a short path without patterns, escapes or a query.
#[must_use]
pub fn is_plain_path(path: &str) -> bool {
    path.starts_with('/')
        && path.len() <= PATH_BYTES_MAX
        && path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/-._~".contains(&byte))
}

/// The labels whose names begin with `prefix`, each with the rest of its name.
fn labels_below<'a>(labels: &'a BTreeMap<String, String>, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    let from_prefix = labels.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
    from_prefix.map_while(move |(name, value)| Some((name.strip_prefix(prefix)?, value.as_str())))
}

/// The entries of a list that is separated by commas or spaces.
fn entries(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', ' ', '\t', '\n']).filter(|entry| !entry.is_empty())
}

/// `VIRTUAL_HOST` lists the names. A name has a certificate if `LETSENCRYPT_HOST` lists it too, or if `CERT_NAME` is set.
fn of_nginx_proxy(container: &Container) -> impl Iterator<Item = ProxyUrl> {
    let setting = |name: &str| {
        let variable = container.env.get(name).and_then(Option::as_ref);
        variable.or_else(|| container.labels.get(name)).map_or("", String::as_str)
    };
    entries(setting("VIRTUAL_HOST")).take(URLS_MAX).filter_map(move |host| {
        let is_certified = entries(setting("LETSENCRYPT_HOST")).any(|name| name.eq_ignore_ascii_case(host));
        ProxyUrl::new(is_certified || !setting("CERT_NAME").is_empty(), host, setting("VIRTUAL_PATH"))
    })
}
