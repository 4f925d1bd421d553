//! Sites: the URLs that a host checks.

use std::fmt;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::{Certificate, SymptomEndpoint};
use crate::model::id::Timestamp;
use crate::model::text::{self, stable_hash};
use crate::model::units::latency;

/// A URL, with the verdict of its recent checks. It has no response times, so it does not change while the site is up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    /// The checked URL, such as `https://shop.example.org` or `tcp://db1:5432`. The root of a server has no final slash.
    /// With [`NotChecked::NoUrl`], it is the name of the workload.
    pub url: String,
    /// The name that a person has given to its check.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// See [`Self::route`]. `None` unless the checks call another path than that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub found_at: Option<String>,
    /// How the host knows the URL.
    pub source: SiteSource,
    /// The workload that serves it, if this is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<SymptomEndpoint>,
    /// The reverse proxy that the checks call. `None` if they call the workload itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy: Option<SymptomEndpoint>,
    /// The address of a [given](Self::is_given) site, if a host of the mesh has it. That host draws no edge for the checks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<SocketAddr>,
    /// The verdict.
    pub state: SiteState,
    /// When the state began. For a site that is down, this is the beginning of its failures.
    pub since: Timestamp,
    /// Why its last failed check has failed. `None` while it is up or paused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failure: Option<CheckFailure>,
    /// Why the host does not call it. Then its state is unknown or paused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_checked: Option<NotChecked>,
    /// Whether a check has ever succeeded.
    pub has_worked: bool,
    /// The last certificate that it has presented for its name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<Certificate>,
}

/// How a host knows a [`Site`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SiteSource {
    /// From `--check`. Its checks take the way of any other client, beginning with DNS.
    Given,
    /// From the shared settings. It is checked like a given one.
    Shared,
    /// From the labels of a container.
    Label,
    /// From an Ingress of Kubernetes.
    Ingress,
    /// From the certificate or the traffic of a listener.
    #[serde(other)]
    Listener,
}

/// The verdict about a [`Site`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SiteState {
    /// It responds as usual.
    Up,
    /// Its checks have begun to fail, but a restart would look the same.
    Pending,
    /// Its checks keep failing.
    Down,
    /// Somebody has stopped or removed its workload, so it is not checked.
    Paused,
    /// It has not been checked yet, is [not checked](NotChecked) at all, or scope has never found the way to it.
    #[serde(other)]
    Unknown,
}

/// Why a host lists a site that it has found, but does not call it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the sentences below say what each one means")]
pub enum NotChecked {
    LimitedRoute,
    InvalidLabel,
    PathOutsideRoute,
    SharedRoute,
    Sleeps,
    NoUrl,
    UnknownProxy,
    PrivatePort,
    NoIngressAddress,
    UnknownController,
    TurnedOff,
    /// A reason that this version does not know.
    #[serde(other)]
    Other,
}

/// Why a check has failed, in the order of its steps.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the sentences below say what each one means")]
pub enum CheckFailure {
    Dns,
    Refused,
    Unreachable,
    Handshake,
    Expired,
    WrongName,
    Untrusted,
    Closed,
    Timeout,
    Status(u16),
    MissingText,
    /// No request was sent, because the proxy would pass it to another container.
    NoRoute,
    /// The response took longer than this many milliseconds.
    TooSlow(u32),
    /// No request was sent, because the name leads to a loopback address that the check may not use.
    Loopback,
    /// No request was sent, because the name leads to the metadata service of a cloud.
    Metadata,
}

impl Site {
    /// A label of a container, or an annotation of an Ingress. Its value is the path to check, or `false`.
    pub const LABEL: &str = "works.weave.scope.check";

    /// Maximum number of sites of a host. Readers ignore further ones.
    pub const PER_HOST_MAX: usize = 256;

    /// A site that has not been checked yet.
    #[must_use]
    pub fn new(url: String, source: SiteSource, since: Timestamp) -> Self {
        Self {
            url,
            name: None,
            found_at: None,
            source,
            workload: None,
            proxy: None,
            address: None,
            state: SiteState::Unknown,
            since,
            failure: None,
            not_checked: None,
            has_worked: false,
            certificate: None,
        }
    }

    /// Identifies it on its host, which can check a URL both as found and as given.
    #[must_use]
    pub fn key(&self) -> u64 {
        stable_hash(&self.url[..self.url.floor_char_boundary(text::TEXT_BYTES_MAX)]) ^ u64::from(self.is_given())
    }

    /// Whether a person has named its URL, with `--check` or in the shared settings.
    #[must_use]
    pub fn is_given(&self) -> bool {
        matches!(self.source, SiteSource::Given | SiteSource::Shared)
    }

    /// The host name and the path at which a site was found, such as `shop.example.org/api`. The settings of a found site have this subject.
    #[must_use]
    pub fn route(&self) -> &str {
        self.found_at.as_deref().unwrap_or_else(|| self.url.split_once("://").map_or(&self.url, |(_, place)| place))
    }

    /// Whether its last checks have failed.
    #[must_use]
    pub fn is_failing(&self) -> bool {
        matches!(self.state, SiteState::Pending | SiteState::Down)
    }

    /// Why it is not checked, and how to change this.
    #[must_use]
    pub fn why_not_checked(&self) -> Option<String> {
        const ADD: &str = "To check it through DNS, add its URL";
        let kind = if self.source == SiteSource::Ingress { "annotation" } else { "label" };
        let label = format!("the {kind} {}", Self::LABEL);
        Some(match self.not_checked? {
            NotChecked::LimitedRoute => {
                format!(
                    "its route takes only some requests, and can be a hook. If one of its paths is safe to call, give it this path, or set {label}=/PATH"
                )
            }
            NotChecked::InvalidLabel => {
                format!("{label} is refused: it must be false, or a plain path without a query, such as /health")
            }
            NotChecked::PathOutsideRoute => {
                format!("{label} is refused: it must be a path of this route, with the prefix that visitors use")
            }
            NotChecked::SharedRoute => {
                format!("the request could reach another workload, which has not asked for it. {ADD}")
            }
            NotChecked::Sleeps => "a check could wake a server that sleeps".to_owned(),
            NotChecked::NoUrl => {
                format!("it has {label}, but scope has found no URL for it. {ADD}")
            }
            NotChecked::UnknownProxy => format!("no proxy for its labels has a public port on this host. {ADD}"),
            NotChecked::PrivatePort => {
                format!("its proxy has the port only on loopback, or does not publish it. {ADD}")
            }
            NotChecked::NoIngressAddress => {
                format!("its controller has written no address into the status of the Ingress. {ADD}")
            }
            NotChecked::UnknownController => {
                format!("the address in the status of the Ingress is not that of exactly one Service. {ADD}")
            }
            NotChecked::TurnedOff => "somebody has turned its check off".to_owned(),
            NotChecked::Other => "the reason is unknown to this version".to_owned(),
        })
    }

    /// The first server on the way of a check: its proxy, its workload, or else the host name in its URL.
    #[must_use]
    pub fn front(&self) -> SymptomEndpoint {
        self.proxy.as_ref().or(self.workload.as_ref()).cloned().unwrap_or_else(|| {
            let authority = self.url.split(['/', '?', '#']).nth(2).unwrap_or(&self.url);
            let with_port = authority.rsplit_once(':').filter(|(_, port)| port.parse::<u16>().is_ok());
            SymptomEndpoint::outside(with_port.map_or(authority, |(name, _)| name).to_owned())
        })
    }

    /// Limits the texts of a site from another host.
    pub(crate) fn bounded(mut self) -> Self {
        text::limit(&mut self.url);
        self.name.iter_mut().chain(&mut self.found_at).for_each(text::limit);
        self.workload.iter_mut().chain(&mut self.proxy).for_each(|endpoint| text::limit(&mut endpoint.name));
        self.certificate.iter_mut().for_each(|certificate| text::limit(&mut certificate.name));
        self
    }
}

impl CheckFailure {
    /// Whether the check has sent its request, so that a server behind the proxy can be the reason.
    #[must_use]
    pub fn is_of_request(self) -> bool {
        (Self::Closed..Self::Loopback).contains(&self)
    }
}

/// Writes a part of a sentence that names the step.
impl fmt::Display for CheckFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Dns => "the DNS look-up fails",
            Self::Refused => "the connection is refused",
            Self::Unreachable => "the connection gets no response",
            Self::Handshake => "the TLS handshake fails",
            Self::Expired => "the TLS certificate has expired",
            Self::WrongName => "the TLS certificate is for another name",
            Self::Untrusted => "the TLS certificate is not trusted",
            Self::Closed => "the connection ends without an HTTP response",
            Self::Timeout => "timeout while waiting for the response",
            Self::Status(status) => return write!(f, "status {status}"),
            Self::MissingText => "the response lacks the expected text",
            Self::NoRoute => "its container does not run",
            Self::TooSlow(ms) => return write!(f, "the response takes longer than {}", latency(1000 * u64::from(*ms))),
            Self::Loopback => "the name leads to loopback, which only a URL with localhost or such an address may use",
            Self::Metadata => "the name leads to the metadata service of a cloud, which scope does not call",
        })
    }
}
