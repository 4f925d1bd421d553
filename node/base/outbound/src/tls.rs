//! TLS to a server.

use std::collections::HashSet;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use sha2::{Digest as _, Sha256};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::Transport;
use crate::tcp::ip_address;

/// The trusted authorities of Debian, Fedora and SUSE, as a container with the PID namespace of its host sees them. The paths contain no
/// absolute links, because these would lead back into the container.
const AUTHORITIES_OF_HOST: [&str; 3] = [
    "/proc/1/root/etc/ssl/certs/ca-certificates.crt",
    "/proc/1/root/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/proc/1/root/var/lib/ca-certificates/ca-bundle.pem",
];

/// The algorithms of all TLS clients and servers in scope. They have no post-quantum key exchange.
#[expect(
    deprecated,
    reason = "libp2p needs `ring` too, and `aws-lc-rs` would be a second library of cryptography in C"
)]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Decides whether the certificate of a server is trusted.
pub type TlsVerifier = Arc<dyn ServerCertVerifier>;

/// Starts TLS with one server.
pub struct TlsClient {
    connector: TlsConnector,
    name: ServerName<'static>,
}

/// Why there is no [`TlsClient`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TlsConfigError {
    /// The trusted certificates are invalid, for this reason.
    Ca(String),
    /// This host cannot be the name in a certificate.
    ServerName(String),
}

/// Why a TLS handshake failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TlsError {
    /// The server speaks another protocol.
    NoTls,
    /// No trusted authority has signed the certificate.
    Untrusted,
    /// The certificate is for another name.
    WrongName,
    /// The certificate has expired, by this host's clock.
    Expired,
    /// The certificate is not valid yet, by this host's clock.
    NotValidYet,
    /// Another error, as text.
    Other(String),
}

impl TlsClient {
    /// Trusts the certificates of the system, and those in the PEM text `ca`. `SSL_CERT_FILE` and `SSL_CERT_DIR` replace the
    /// certificates of the system.
    pub fn new(host: &str, ca: Option<&str>) -> Result<TlsClient, TlsConfigError> {
        let mut trusted = ca.map(certificates).transpose()?.unwrap_or_default();
        trusted.extend(system_certificates());
        Self::with_verifier(host, Arc::new(Verifier::new(trusted)))
    }

    /// Trusts the certificates of the system. Reading them is slow, so many clients should share the result.
    #[must_use]
    pub fn system_verifier() -> TlsVerifier {
        Arc::new(Verifier::new(system_certificates()))
    }

    /// Trusts the certificates that `verifier` accepts.
    pub fn with_verifier(host: &str, verifier: TlsVerifier) -> Result<TlsClient, TlsConfigError> {
        let name = match ip_address(host) {
            Some(ip) => ip.into(),
            None => host.to_owned().try_into().map_err(|_| TlsConfigError::ServerName(host.to_owned()))?,
        };
        let config = ClientConfig::builder_with_provider(crypto_provider())
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(verifier)
            .with_no_client_auth();
        Ok(TlsClient { connector: Arc::new(config).into(), name })
    }

    /// Does the handshake, without a time limit.
    pub async fn connect<S: Transport>(&self, socket: S) -> Result<TlsStream<S>, TlsError> {
        self.connector.connect(self.name.clone(), socket).await.map_err(|error| classify(&error))
    }
}

static KEPT: OnceLock<Vec<CertificateDer<'static>>> = OnceLock::new();

/// Reads the authorities of the system, for a process that is about to lose its access to some of their files.
pub fn keep_system_certificates() {
    KEPT.get_or_init(system_certificates);
}

/// The image of scope has no authorities. A container therefore uses those of its host, unless a variable names others.
pub(crate) fn system_certificates() -> Vec<CertificateDer<'static>> {
    let rustls_native_certs::CertificateResult { certs: own, errors, .. } = rustls_native_certs::load_native_certs();
    if let Some(kept) = KEPT.get().filter(|_| own.is_empty() || !errors.is_empty()) {
        return [own.as_slice(), kept].concat();
    }
    if !own.is_empty() || ["SSL_CERT_FILE", "SSL_CERT_DIR"].into_iter().any(|name| std::env::var_os(name).is_some()) {
        return own;
    }
    let read = |file| rustls_native_certs::load_certs_from_paths(Some(Path::new(file)), None).certs;
    AUTHORITIES_OF_HOST.into_iter().map(read).find(|all| !all.is_empty()).unwrap_or_default()
}

fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, TlsConfigError> {
    match CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(all) if all.is_empty() => Err(TlsConfigError::Ca("it contains no certificate in PEM form".to_owned())),
        Ok(all) => Ok(all),
        Err(error) => Err(TlsConfigError::Ca(error.to_string())),
    }
}

pub(crate) fn classify(error: &io::Error) -> TlsError {
    use CertificateError as Certificate;
    match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType)) => TlsError::NoTls,
        Some(Error::InvalidCertificate(cause)) => match cause {
            Certificate::Expired | Certificate::ExpiredContext { .. } => TlsError::Expired,
            Certificate::NotValidYet | Certificate::NotValidYetContext { .. } => TlsError::NotValidYet,
            Certificate::NotValidForName | Certificate::NotValidForNameContext { .. } => TlsError::WrongName,
            Certificate::UnknownIssuer | Certificate::BadSignature | Certificate::Other(_) => TlsError::Untrusted,
            _ => TlsError::Other(error.to_string()),
        },
        _ => TlsError::Other(error.to_string()),
    }
}

/// The usual check of a server's certificate, with one addition: a certificate that is itself trusted needs no chain.
///
/// `openssl req -x509` marks a self-signed certificate as an authority, and rustls does not accept an authority as a server.
/// The name and the dates of such a certificate are still checked.
#[derive(Debug)]
struct Verifier {
    roots: RootCertStore,
    /// SHA-256 of each trusted certificate.
    fingerprints: HashSet<[u8; 32]>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    fn new(trusted: Vec<CertificateDer<'static>>) -> Verifier {
        let fingerprints = trusted.iter().map(fingerprint).collect();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted);
        Verifier { roots, fingerprints, algorithms: crypto_provider().signature_verification_algorithms }
    }
}

fn fingerprint(certificate: &CertificateDer<'_>) -> [u8; 32] {
    Sha256::digest(certificate).into()
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(certificate)?;
        match verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms.all) {
            // rustls checks the dates first. It reports an authority that is used as a server as `Other`.
            Err(Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::Other(_)))
                if self.fingerprints.contains(&fingerprint(certificate)) => {}
            result => result?,
        }
        verify_server_name(&parsed, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
