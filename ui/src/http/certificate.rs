//! The certificate of the HTTPS server. A peer creates its own certificate, unless the operator provides one.

use std::fmt;

use data_encoding::HEXUPPER;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair, date_time_ymd};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

/// Number of days for which a created certificate is valid. Apple's systems refuse certificates that are valid for more than 825
/// days (<https://support.apple.com/103769>).
pub const VALID_DAYS: i64 = 800;

/// The certificate and the private key of the HTTPS server, both in PEM format.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tls {
    /// The certificate, followed by those of its issuers.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// Why a certificate cannot be used or created.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// A text is not in PEM format.
    #[error("the {what} is not in PEM format: {reason}")]
    Pem {
        /// `certificate` or `private key`.
        what: &'static str,
        /// The problem.
        reason: String,
    },
    /// Certificate and key do not fit together, or use an unknown algorithm.
    #[error("the certificate cannot be used: {0}; the key must belong to the first certificate in the file")]
    Unusable(String),
    /// No certificate could be created.
    #[error("cannot create a certificate: {0}")]
    NotCreated(String),
}

/// The certificate of the server, followed by those of its issuers.
pub(crate) type CertificateChain = Vec<CertificateDer<'static>>;

impl Tls {
    /// Creates a certificate for the names and addresses of this host. The certificate is self-signed, so browsers show a warning, and
    /// people have to compare the [fingerprint](Self::fingerprint). It is valid for [`VALID_DAYS`] after `now`. Store it, so that
    /// people have to compare the fingerprint only once.
    ///
    /// # Errors
    /// [`CertificateError::NotCreated`] if the system has no random numbers.
    pub fn create(names: &[String], now: Timestamp) -> Result<Self, CertificateError> {
        let failed = |error: rcgen::Error| CertificateError::NotCreated(error.to_string());
        // A certificate can contain only ASCII names. People can still use the other names, because browsers show a warning for each
        // name of a self-signed certificate.
        let names: Vec<_> = names.iter().filter(|name| name.is_ascii() && !name.is_empty()).cloned().collect();
        let mut parameters = CertificateParams::new(names.clone()).map_err(failed)?;
        parameters.distinguished_name.push(DnType::CommonName, names.first().map_or("scope", String::as_str));
        parameters.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        // One day of tolerance for clients whose clock is behind.
        let (year, month, day) = date(now - SignedDuration::from_hours(24));
        parameters.not_before = date_time_ymd(year, month, day);
        let (year, month, day) = date(now + SignedDuration::from_hours(24 * VALID_DAYS));
        parameters.not_after = date_time_ymd(year, month, day);
        let key = KeyPair::generate().map_err(failed)?;
        let certificate = parameters.self_signed(&key).map_err(failed)?;
        Ok(Self { certificate: certificate.pem(), key: key.serialize_pem() })
    }

    /// The SHA-256 fingerprint of the certificate, as browsers show it: pairs of hexadecimal digits with colons between them.
    ///
    /// # Errors
    /// [`CertificateError::Pem`] if the certificate is not in PEM format.
    pub fn fingerprint(&self) -> Result<String, CertificateError> {
        let chain = self.chain()?;
        let bytes = Sha256::digest(chain.first().expect("`chain` is not empty"));
        Ok(bytes.iter().map(|byte| HEXUPPER.encode(&[*byte])).collect::<Vec<_>>().join(":"))
    }

    /// The certificates. There is at least one.
    pub(crate) fn chain(&self) -> Result<CertificateChain, CertificateError> {
        let pem_error = |reason: String| CertificateError::Pem { what: "certificate", reason };
        let parsed: Result<CertificateChain, _> = CertificateDer::pem_slice_iter(self.certificate.as_bytes()).collect();
        match parsed {
            Ok(chain) if chain.is_empty() => Err(pem_error("it contains no certificate".to_owned())),
            Ok(chain) => Ok(chain),
            Err(error) => Err(pem_error(error.to_string())),
        }
    }

    /// The private key.
    pub(crate) fn private_key(&self) -> Result<PrivateKeyDer<'static>, CertificateError> {
        PrivateKeyDer::from_pem_slice(self.key.as_bytes())
            .map_err(|error| CertificateError::Pem { what: "private key", reason: error.to_string() })
    }
}

/// Year, month and day of a time.
fn date(time: Timestamp) -> (i32, u8, u8) {
    let date = time.to_zoned_datetime(TimeZone::UTC).date();
    (date.year().into(), date.month().unsigned_abs(), date.day().unsigned_abs())
}

/// Does not show the private key.
impl fmt::Debug for Tls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Tls").field("certificate", &self.certificate).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_created_certificate_can_be_used_and_has_a_fingerprint() {
        let names = ["db1", "10.0.0.3", "größe"].map(str::to_owned);
        let tls = Tls::create(&names, Timestamp::UNIX_EPOCH).expect("a certificate");
        assert_eq!(tls.chain().expect("a chain").len(), 1);
        tls.private_key().expect("a key");
        let fingerprint = tls.fingerprint().expect("a fingerprint");
        assert_eq!((fingerprint.len(), fingerprint.split(':').count()), (32 * 3 - 1, 32));
        assert!(!format!("{tls:?}").contains("PRIVATE KEY"));
        let broken = Tls { certificate: "hello".to_owned(), ..tls };
        assert!(broken.fingerprint().is_err());
    }
}
