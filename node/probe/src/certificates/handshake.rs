//! One TLS handshake that only looks at the certificate of the server.

use std::net::{SocketAddr, TcpStream};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use flows::CERTIFICATE_CLIENT;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::ring;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{ClientConfig, ClientConnection, DigitallySignedStruct, SignatureScheme};
use socket2::{Domain, Socket, Type};
use topology::Timestamp;
use topology::model::fact::Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::time::ASN1Time;

/// Time limit of the connection, and of the handshake.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Maximum length of a DNS name (RFC 1035, section 2.3.4).
const NAME_CHARS_MAX: usize = 253;

/// Maximum number of further names of a certificate that are kept.
const OTHER_NAMES_MAX: usize = 15;

/// Accepts any server, and keeps its certificate. The connection carries no secrets, so it needs no trust.
#[derive(Debug, Default)]
pub struct AnyCertificate(OnceLock<Vec<u8>>);

/// The certificate that a server presents for a name. `None` if it has none, or only one for other names.
pub(super) fn certificate(server: SocketAddr, name: Option<&str>) -> Option<Certificate> {
    let observer = Arc::new(AnyCertificate::default());
    // A server that wants a certificate of the client fails the handshake, but only after it has sent its own.
    let _ = shake_hands(server, name, observer.clone());
    parse(observer.0.get()?, name, server.port())
}

/// Reads a certificate in DER form. `None` if it is invalid, or only for other names than `name`.
#[must_use]
pub fn parse(bytes: &[u8], name: Option<&str>, port: u16) -> Option<Certificate> {
    let (_, parsed) = x509_parser::parse_x509_certificate(bytes).ok()?;
    let alternatives = parsed.subject_alternative_name().ok().flatten();
    let alternatives = alternatives.iter().flat_map(|extension| &extension.value.general_names);
    let dns_names =
        alternatives.filter_map(|name| if let GeneralName::DNSName(name) = name { Some(*name) } else { None });
    let names =
        Vec::from_iter(dns_names.chain(parsed.subject().iter_common_name().filter_map(|name| name.as_str().ok())));
    if name.is_some_and(|wanted| !names.iter().any(|own| covers(own, wanted))) {
        return None;
    }
    let time = |time: ASN1Time| Timestamp(u64::try_from(time.timestamp()).unwrap_or(0) * 1000);
    let printable = |name: &&str| name.chars().filter(|letter| !letter.is_control()).take(NAME_CHARS_MAX).collect();
    let first = names.first().unwrap_or(&"no name");
    Some(Certificate {
        not_after: time(parsed.validity().not_after),
        not_before: time(parsed.validity().not_before),
        name: printable(first),
        port,
        other_names: names.iter().filter(|other| *other != first).take(OTHER_NAMES_MAX).map(printable).collect(),
    })
}

/// A `*` stands for one label (RFC 9525, section 6.3).
fn covers(own: &str, wanted: &str) -> bool {
    let parent = wanted.split_once('.').map(|(_, parent)| parent);
    own.eq_ignore_ascii_case(wanted)
        || own.strip_prefix("*.").zip(parent).is_some_and(|(own, parent)| own.eq_ignore_ascii_case(parent))
}

fn shake_hands(
    server: SocketAddr,
    name: Option<&str>,
    observer: Arc<AnyCertificate>,
) -> Result<(), Box<dyn std::error::Error>> {
    let builder =
        ClientConfig::builder_with_provider(ring::default_provider().into()).with_safe_default_protocol_versions()?;
    let config = builder.dangerous().with_custom_certificate_verifier(observer).with_no_client_auth();
    let name = name.map_or(Ok(server.ip().into()), |name| ServerName::try_from(name.to_owned()))?;
    let mut tls = ClientConnection::new(config.into(), name)?;

    let socket = Socket::new(Domain::for_address(server), Type::STREAM, None)?;
    if server.is_ipv4() && server.ip().is_loopback() {
        socket.bind(&SocketAddr::from((CERTIFICATE_CLIENT, 0)).into())?;
    }
    socket.connect_timeout(&server.into(), TIMEOUT)?;
    let mut stream = TcpStream::from(socket);
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_write_timeout(Some(TIMEOUT))?;
    let began = Instant::now();
    while tls.is_handshaking() && began.elapsed() < TIMEOUT {
        if tls.wants_write() {
            tls.write_tls(&mut stream)?;
        } else if tls.read_tls(&mut stream)? == 0 {
            break;
        }
        tls.process_new_packets()?;
    }
    // The goodbye keeps the server from logging an error. In one packet with the end of the handshake, it would look like a request.
    stream.set_nodelay(true)?;
    tls.write_tls(&mut stream)?;
    tls.send_close_notify();
    tls.write_tls(&mut stream)?;
    Ok(())
}

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        self.0.get_or_init(|| certificate.to_vec());
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        ring::default_provider().signature_verification_algorithms.supported_schemes()
    }
}
