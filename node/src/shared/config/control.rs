//! Configuration of controls and tokens.

use std::path::PathBuf;

use access::Role;
use gossip::identity::secret::OperatorKey;

/// The limits of what people can do on this host, and the ways to log in.
#[derive(Clone, Debug)]
pub struct ControlConfig {
    /// The highest role on this host, whatever a token allows.
    pub limit: Role,
    /// Whether the roles `logs` and `lifecycle` cover the systemd units that are applications. Otherwise these need the role `host`.
    pub covers_units: bool,
    /// Whether people can see the map without a token. If the mesh has no secret, all except untrusted addresses can.
    pub view_without_login: bool,
    /// The certificate of the web page. `None`: the peer creates one.
    pub certificate: Option<PemCertificate>,
    /// How people sign in at an identity provider, and the role of each member.
    pub single_sign_on: Option<(ui::SingleSignOn, Vec<(Role, access::Member)>)>,
    /// The operator key, if this peer belongs to one person. The peer then signs the requests of this person to other
    /// hosts.
    pub operator: Option<OperatorKey>,
    /// Files with secrets of this peer. A container that can reach one of them, or the state directory, needs the role `host`.
    pub secret_files: Vec<PathBuf>,
}

/// A certificate with its private key, both in PEM format.
#[derive(Clone)]
pub struct PemCertificate {
    /// The certificate, followed by those of its issuers.
    pub certificate: String,
    /// The private key.
    pub key: String,
}

/// Does not show the private key.
impl std::fmt::Debug for PemCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PemCertificate").field("certificate", &self.certificate).finish_non_exhaustive()
    }
}
