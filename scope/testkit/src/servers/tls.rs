//! A private certificate authority, and HTTPS clients that trust only this authority.

use std::io::{Read, Write};
use std::net::Ipv4Addr;
use std::ops::Range;
use std::sync::Arc;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use ureq::config::Config;
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{
    Buffers, ConnectionDetails, Connector, LazyBuffers, NextTimeout, TcpConnector, Transport, TransportAdapter,
};
use ureq::{Agent, Error};

/// Size of each buffer of a connection.
const BUFFER_BYTES: usize = 64 * 1024;

pub struct CertificateAuthority(CertifiedIssuer<'static, KeyPair>);

impl CertificateAuthority {
    pub fn new() -> Self {
        let mut parameters = CertificateParams::default();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        parameters.distinguished_name.push(DnType::CommonName, "test authority");
        Self(CertifiedIssuer::self_signed(parameters, new_key()).expect("the parameters are valid"))
    }

    /// The certificate of the authority, in PEM format.
    pub fn pem(&self) -> String {
        self.0.pem()
    }

    /// A certificate for a server. It is valid from the last year until the end of the next year.
    pub fn issue(&self, address: Ipv4Addr) -> ui::Tls {
        self.issue_for_all(&[address])
    }

    /// Like [`Self::issue`], for a server with several addresses.
    pub fn issue_for_all(&self, addresses: &[Ipv4Addr]) -> ui::Tls {
        self.issue_for_years(addresses, -1..2)
    }

    /// A certificate that was valid only in the last year.
    pub fn issue_expired(&self, address: Ipv4Addr) -> ui::Tls {
        self.issue_for_years(&[address], -1..0)
    }

    /// The present year is 0.
    fn issue_for_years(&self, addresses: &[Ipv4Addr], years: Range<i32>) -> ui::Tls {
        let names = Vec::from_iter(addresses.iter().map(Ipv4Addr::to_string));
        let year = i32::from(Timestamp::now().to_zoned_datetime(TimeZone::UTC).year());
        let mut parameters = CertificateParams::new(names).expect("an address is a valid name");
        parameters.not_before = date_time_ymd(year + years.start, 1, 1);
        parameters.not_after = date_time_ymd(year + years.end, 1, 1);
        let key = new_key();
        let certificate = parameters.signed_by(&key, &self.0).expect("the parameters are valid");
        ui::Tls { certificate: certificate.pem(), key: key.serialize_pem() }
    }

    /// A client that uses TLS for all requests.
    pub(crate) fn agent(&self, config: Config) -> Agent {
        let mut roots = RootCertStore::empty();
        roots.add(self.0.der().clone()).expect("the certificate is valid");
        let tls = ClientConfig::builder_with_provider(outbound::crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("the default versions have algorithms")
            .with_root_certificates(roots)
            .with_no_client_auth();
        let connector = ().chain(TcpConnector::default()).chain(TlsConnector(Arc::new(tls)));
        Agent::with_parts(config, connector, DefaultResolver::default())
    }
}

fn new_key() -> KeyPair {
    KeyPair::generate().expect("the system has random numbers")
}

#[derive(Debug)]
struct TlsConnector(Arc<ClientConfig>);

impl<Tcp: Transport> Connector<Tcp> for TlsConnector {
    type Out = TlsTransport;

    fn connect(&self, details: &ConnectionDetails<'_>, tcp: Option<Tcp>) -> Result<Option<TlsTransport>, Error> {
        let name = ServerName::try_from(details.uri.host().unwrap_or_default()).expect("the URL has a host");
        let client = ClientConnection::new(self.0.clone(), name.to_owned()).expect("the settings are valid");
        Ok(tcp.map(|tcp| TlsTransport {
            stream: StreamOwned::new(client, TransportAdapter::new(tcp.boxed(), details.current_time.clone())),
            buffers: LazyBuffers::new(BUFFER_BYTES, BUFFER_BYTES),
        }))
    }
}

struct TlsTransport {
    stream: StreamOwned<ClientConnection, TransportAdapter>,
    buffers: LazyBuffers,
}

impl std::fmt::Debug for TlsTransport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TlsTransport").finish_non_exhaustive()
    }
}

impl Transport for TlsTransport {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, amount: usize, timeout: NextTimeout) -> Result<(), Error> {
        self.stream.sock.set_timeout(timeout);
        Ok(self.stream.write_all(&self.buffers.output()[..amount])?)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.stream.sock.set_timeout(timeout);
        let read = self.stream.read(self.buffers.input_append_buf())?;
        self.buffers.input_appended(read);
        Ok(read > 0)
    }

    /// Always false, so that each request gets a new connection.
    fn is_open(&mut self) -> bool {
        false
    }

    fn is_tls(&self) -> bool {
        true
    }
}
