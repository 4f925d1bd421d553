//! Reads the certificate that a TLS server presents, whether or not it can be trusted. The probe `certificates` and the checks use it.

use std::sync::OnceLock;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, SignatureScheme};
use topology::Timestamp;
use topology::model::fact::Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::time::ASN1Time;

/// Maximum length of a DNS name (RFC 1035, section 2.3.4).
const NAME_CHARS_MAX: usize = 253;

/// Maximum number of further names of a certificate that are kept.
const OTHER_NAMES_MAX: usize = 15;

/// Accepts any server, and keeps its certificate. The connection carries no secrets, so it needs no trust.
#[derive(Debug, Default)]
pub struct AnyCertificate(OnceLock<Vec<u8>>);

impl AnyCertificate {
    /// The certificate that the server has presented, in DER form.
    pub fn presented(&self) -> Option<&[u8]> {
        self.0.get().map(Vec::as_slice)
    }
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
        outbound::crypto_provider().signature_verification_algorithms.supported_schemes()
    }
}
