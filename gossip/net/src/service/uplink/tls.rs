//! TLS to the service.

use std::collections::HashSet;
use std::io;
use std::path::Path;
use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use sha2::{Digest as _, Sha256};
use tokio_rustls::TlsConnector;

use super::UplinkStartError;
use super::dialer::Transport;
use super::failure::Failure;
use super::tcp::ip_address;

/// The trusted authorities of Debian, Fedora and SUSE, as a container with the PID namespace of its host sees them. The paths contain no
/// absolute links, because these would lead back into the container.
const AUTHORITIES_OF_HOST: [&str; 3] = [
    "/proc/1/root/etc/ssl/certs/ca-certificates.crt",
    "/proc/1/root/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/proc/1/root/var/lib/ca-certificates/ca-bundle.pem",
];

/// Starts TLS with one server.
pub(super) struct TlsClient {
    connector: TlsConnector,
    name: ServerName<'static>,
}

impl TlsClient {
    /// Trusts the certificates of the system, and those in the PEM text `ca`. `SSL_CERT_FILE` and `SSL_CERT_DIR` replace the
    /// certificates of the system.
    pub(super) fn new(host: &str, ca: Option<&str>) -> Result<TlsClient, UplinkStartError> {
        let name = match ip_address(host) {
            Some(ip) => ip.into(),
            None => host.to_owned().try_into().map_err(|_| UplinkStartError::ServerName(host.to_owned()))?,
        };
        let mut trusted = ca.map(certificates).transpose()?.unwrap_or_default();
        trusted.extend(system_certificates());
        let provider = Arc::new(ring::default_provider());
        let verifier = Verifier::new(trusted, provider.signature_verification_algorithms);
        let config = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_no_client_auth();
        Ok(TlsClient { connector: Arc::new(config).into(), name })
    }

    pub(super) async fn connect<S: Transport>(&self, socket: S) -> Result<impl Transport + use<S>, Failure> {
        self.connector.connect(self.name.clone(), socket).await.map_err(|error| failure(&error))
    }
}

/// The image of scope has no authorities. A container therefore uses those of its host, unless a variable names others.
fn system_certificates() -> Vec<CertificateDer<'static>> {
    let own = rustls_native_certs::load_native_certs().certs;
    if !own.is_empty() || ["SSL_CERT_FILE", "SSL_CERT_DIR"].into_iter().any(|name| std::env::var_os(name).is_some()) {
        return own;
    }
    let read = |file| rustls_native_certs::load_certs_from_paths(Some(Path::new(file)), None).certs;
    AUTHORITIES_OF_HOST.into_iter().map(read).find(|all| !all.is_empty()).unwrap_or_default()
}

fn certificates(pem: &str) -> Result<Vec<CertificateDer<'static>>, UplinkStartError> {
    match CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>() {
        Ok(all) if all.is_empty() => Err(UplinkStartError::Ca("it contains no certificate in PEM form".to_owned())),
        Ok(all) => Ok(all),
        Err(error) => Err(UplinkStartError::Ca(error.to_string())),
    }
}

fn failure(error: &io::Error) -> Failure {
    use CertificateError as Certificate;
    match error.get_ref().and_then(|cause| cause.downcast_ref()) {
        Some(Error::InvalidMessage(rustls::InvalidMessage::InvalidContentType)) => Failure::NoTls,
        Some(Error::InvalidCertificate(cause)) => match cause {
            Certificate::Expired | Certificate::ExpiredContext { .. } => Failure::Expired,
            Certificate::NotValidYet | Certificate::NotValidYetContext { .. } => Failure::NotValidYet,
            Certificate::NotValidForName | Certificate::NotValidForNameContext { .. } => Failure::WrongName,
            Certificate::UnknownIssuer | Certificate::BadSignature | Certificate::Other(_) => Failure::Untrusted,
            _ => Failure::Tls(error.to_string()),
        },
        _ => Failure::Tls(error.to_string()),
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
    fn new(trusted: Vec<CertificateDer<'static>>, algorithms: WebPkiSupportedAlgorithms) -> Verifier {
        let fingerprints = trusted.iter().map(fingerprint).collect();
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(trusted);
        Verifier { roots, fingerprints, algorithms }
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
