//! Makes one check: a look-up, a connection, a TLS handshake and a `GET` without cookies, credentials or redirects.

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use certificates::AnyCertificate;
use http_body_util::{BodyExt as _, Empty};
use hyper::Request;
use hyper::body::{Bytes, Incoming};
use hyper::header::{ACCEPT, ACCEPT_ENCODING, CONNECTION, HOST, LOCATION, USER_AGENT};
use outbound::dns::{self, NameServer};
use outbound::tcp::{self, TcpError};
use outbound::{AGENT, Proxy, ServiceUrl, TlsClient, TlsError, TlsVerifier, Transport};
use shared_settings::{GivenCheck, is_loopback, is_metadata};
use tokio::time::{Instant, timeout};
use topology::model::fact::{Certificate, CheckFailure};
use url::{Position, Url};

use crate::discovery::Route;

/// A check reads at most this much of a body. A server logs an error if its client reads nothing.
const BODY_BYTES_MAX: usize = 256 * 1024;

/// Time limit for a body that does not matter. It can be an endless stream.
const DISCARD_MAX: Duration = Duration::from_secs(1);

/// A check that is due.
#[derive(Clone, Debug)]
pub struct Call {
    /// The key of its site.
    pub(crate) key: String,
    /// They are tried until one is clearly right. Only a site whose route is unknown has several.
    pub(crate) attempts: Vec<Attempt>,
}

#[derive(Clone, Debug)]
pub(crate) struct Attempt {
    pub(crate) url: Url,
    /// `None` leaves the address to DNS.
    pub(crate) route: Option<Route>,
    /// Whether an authority of the system must have signed the certificate. Found sites often have a private one.
    pub(crate) needs_trust: bool,
    pub(crate) text: Option<String>,
    /// Whether the name in the URL may lead to loopback.
    pub(crate) may_use_loopback: bool,
}

/// The look-up before the first check of a given site.
#[derive(Debug)]
pub struct LookUp {
    /// The key of its site.
    pub(crate) key: String,
    pub(crate) attempt: Attempt,
    /// The result.
    pub(crate) address: Option<SocketAddr>,
}

/// The result of a [`Call`]. It has nothing of the response but its status.
#[derive(Debug, Default)]
pub struct Outcome {
    pub(crate) key: String,
    pub(crate) route: Option<Route>,
    /// The step that has failed. The status is evaluated later.
    pub(crate) failure: Option<CheckFailure>,
    pub(crate) address: Option<SocketAddr>,
    /// `None` unless it is for the name in the URL.
    pub(crate) certificate: Option<Certificate>,
    pub(crate) status: Option<u16>,
    pub(crate) is_redirect_to_https: bool,
    /// The time until the head of the response, or until the connection of a TCP check.
    pub(crate) duration: Option<Duration>,
}

impl Call {
    /// Makes the check. Each attempt takes at most 10 seconds.
    pub async fn run(self) -> Outcome {
        let mut outcomes = Vec::new();
        while let Some(attempt) = self.next_attempt(&outcomes) {
            outcomes.push(attempt.run().await);
        }
        self.best_of(outcomes)
    }

    pub(crate) fn next_attempt(&self, earlier: &[Outcome]) -> Option<&Attempt> {
        self.attempts.get(earlier.len()).filter(|_| earlier.iter().all(|outcome| outcome.severity() > 0))
    }

    /// A call without attempts has no listener to connect to.
    pub(crate) fn best_of(self, outcomes: Vec<Outcome>) -> Outcome {
        let refused = || Outcome { failure: Some(CheckFailure::Refused), ..Outcome::default() };
        Outcome { key: self.key, ..outcomes.into_iter().min_by_key(Outcome::severity).unwrap_or_else(refused) }
    }
}

impl LookUp {
    /// Finds the first address of the server that the checks may use.
    pub async fn run(self) -> Self {
        let (host, port) = (self.attempt.host(), self.attempt.port());
        let addresses = match tcp::ip_address(host) {
            Some(address) => vec![SocketAddr::new(address, port)],
            None => dns::host(host, port, &[NameServer::System], drop).await.map_or_default(|it| it.addresses),
        };
        let address = addresses.into_iter().filter(|address| self.attempt.may_use(address.ip())).min();
        Self { address, ..self }
    }
}

impl Outcome {
    /// Grows with the chance that the route does not lead to the site. A proxy redirects to HTTPS without asking the workload.
    fn severity(&self) -> u8 {
        match self.status {
            Some(_) if self.is_redirect_to_https => 4,
            None if self.failure == Some(CheckFailure::Timeout) => 1,
            None => 3,
            Some(400 | 404 | 421) => 2,
            Some(500..) => 1,
            Some(_) => 0,
        }
    }
}

impl Attempt {
    async fn run(&self) -> Outcome {
        let mut outcome = Outcome { route: self.route.clone(), ..Outcome::default() };
        if let Ok(result) = timeout(GivenCheck::TIMEOUT, self.steps(&mut outcome)).await {
            outcome.failure = result.err();
        }
        outcome
    }

    /// Before each step, this stores the failure that a timeout would mean.
    async fn steps(&self, outcome: &mut Outcome) -> Result<(), CheckFailure> {
        let began = Instant::now();
        // A connection has a shorter time limit of its own.
        outcome.failure = Some(CheckFailure::Dns);
        let mut stream = self.connect(outcome).await?;
        if self.url.scheme() == "tcp" {
            outcome.duration = Some(began.elapsed());
            return Ok(());
        }
        if self.url.scheme() == "https" {
            outcome.failure = Some(CheckFailure::Handshake);
            stream = self.shake_hands(stream, outcome).await?;
        }
        outcome.failure = Some(CheckFailure::Timeout);
        let body = self.get(stream, outcome).await?;
        outcome.duration = Some(began.elapsed());
        let Some(text) = &self.text else {
            outcome.failure = None;
            drop(timeout(DISCARD_MAX, read_until(body, None)).await);
            return Ok(());
        };
        let has_text = read_until(body, Some(text)).await;
        outcome.duration = Some(began.elapsed());
        if has_text { Ok(()) } else { Err(CheckFailure::MissingText) }
    }

    async fn connect(&self, outcome: &mut Outcome) -> Result<Box<dyn Transport>, CheckFailure> {
        let connected = match &self.route {
            Some(route) => tcp::connect_to(route.address).await,
            None if let Some((proxy, server)) = self.http_proxy() => {
                let (socket, _) = proxy.connect().await.map_err(|error| of_tcp(&error))?;
                outcome.failure = Some(CheckFailure::Unreachable);
                return proxy.tunnel(socket, &server).await.map_err(|_| CheckFailure::Unreachable);
            }
            None => tcp::connect_if(self.host(), self.port(), |address| self.may_use(address)).await,
        };
        let (socket, address) = connected.map_err(|error| of_tcp(&error))?;
        outcome.address = Some(address);
        Ok(Box::new(socket))
    }

    /// Whoever owns a name chooses its addresses, so the URL alone does not show where a request goes.
    fn may_use(&self, address: IpAddr) -> bool {
        !is_metadata(address) && (self.may_use_loopback || !is_loopback(address))
    }

    /// The proxy of the environment, which only HTTPS uses.
    fn http_proxy(&self) -> Option<(Proxy, ServiceUrl)> {
        let server = self.url[..Position::BeforePath].parse().ok().filter(ServiceUrl::is_tls)?;
        Some((Proxy::from_environment(&server).ok()??, server))
    }

    async fn shake_hands(
        &self,
        stream: Box<dyn Transport>,
        outcome: &mut Outcome,
    ) -> Result<Box<dyn Transport>, CheckFailure> {
        static AUTHORITIES: LazyLock<TlsVerifier> = LazyLock::new(TlsClient::system_verifier);
        let verifier: TlsVerifier =
            if self.needs_trust { AUTHORITIES.clone() } else { Arc::new(AnyCertificate::default()) };
        // A new client resumes no session, so the server presents its current certificate.
        let client = TlsClient::with_verifier(self.host(), verifier).map_err(|_| CheckFailure::Handshake)?;
        let stream = client.connect(stream).await.map_err(|error| of_tls(&error))?;
        let presented = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
        let name = (!self.needs_trust).then_some(self.host());
        let certificate = presented.and_then(|bytes| certificates::parse(bytes, name, self.port()));
        outcome.certificate = certificate.map(|it| Certificate { other_names: Vec::new(), ..it });
        Ok(Box::new(stream))
    }

    async fn get(&self, stream: Box<dyn Transport>, outcome: &mut Outcome) -> Result<Incoming, CheckFailure> {
        let request = Request::get(&self.url[Position::BeforePath..Position::AfterQuery])
            .header(HOST, &self.url[Position::BeforeHost..Position::AfterPort])
            .header(USER_AGENT, format!("{AGENT} (site check)"))
            .header(ACCEPT, "text/html, */*")
            .header(ACCEPT_ENCODING, "identity")
            .header(CONNECTION, "close");
        let request = request.body(Empty::<Bytes>::new()).map_err(|_| CheckFailure::Closed)?;
        let response = http1::send(stream, request).await.map_err(|_| CheckFailure::Closed)?;
        let location = response.headers().get(LOCATION).and_then(|value| Url::parse(value.to_str().ok()?).ok());
        outcome.is_redirect_to_https = self.url.scheme() == "http"
            && location.is_some_and(|to| (to.scheme(), to.host()) == ("https", self.url.host()));
        outcome.status = Some(response.status().as_u16());
        Ok(response.into_body())
    }

    fn host(&self) -> &str {
        self.url.host_str().unwrap_or_default()
    }

    fn port(&self) -> u16 {
        self.url.port_or_known_default().unwrap_or_default()
    }
}

/// Reads the beginning of a body, but no further than a text. Returns whether it has found the text.
async fn read_until(mut body: Incoming, text: Option<&str>) -> bool {
    let mut bytes = Vec::new();
    while bytes.len() < BODY_BYTES_MAX
        && let Some(Ok(frame)) = body.frame().await
    {
        let searched = bytes.len().saturating_sub(text.map_or(0, str::len));
        bytes.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
        if text.is_some_and(|text| String::from_utf8_lossy(&bytes[searched..]).contains(text)) {
            return true;
        }
    }
    false
}

fn of_tcp(error: &TcpError) -> CheckFailure {
    match error {
        TcpError::Name(_) => CheckFailure::Dns,
        TcpError::Forbidden(address) if is_loopback(*address) => CheckFailure::Loopback,
        TcpError::Forbidden(_) => CheckFailure::Metadata,
        TcpError::Refused => CheckFailure::Refused,
        TcpError::Timeout | TcpError::Other(_) => CheckFailure::Unreachable,
    }
}

fn of_tls(error: &TlsError) -> CheckFailure {
    match error {
        TlsError::Expired => CheckFailure::Expired,
        TlsError::WrongName => CheckFailure::WrongName,
        TlsError::Untrusted | TlsError::NotValidYet => CheckFailure::Untrusted,
        TlsError::NoTls | TlsError::Other(_) => CheckFailure::Handshake,
    }
}
