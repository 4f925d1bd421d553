//! Sets up the parts of the web server for tokens and controls. Their files are in the state directory.

use std::io;
use std::sync::Arc;

use access::{Issuer, TokenError, TokenKey, TokenVerifier};
use gossip::Identity;
use gossip::identity::secret::ClusterSecret;
use gossip::identity::state_dir::{StateDir, StateDirError};
use gossip_net::service::UplinkRole;
use jiff::{SignedDuration, Timestamp};
use rpc::streams::{IncomingStream, PeerStreams};
use serde::{Deserialize, Serialize};
use tokio::net::{TcpListener, UnixListener};
use tokio::sync::mpsc;
use topology::HostId;
use tracing::warn;
use ui::control::HostControls;
use ui::{AuditLog, CertificateError, KnownTokens, RevokedTokens, SilenceStore, Tls};

use crate::{Config, Membership, PemCertificate};

/// Name of the socket in the state directory, for the commands of this host. Anyone who can open it can do everything on this
/// host.
pub const CONTROL_SOCKET: &str = "control.sock";

/// The tokens that this peer has issued or seen, as JSON.
const KNOWN_FILE: &str = "tokens.json";

/// The revoked tokens, as JSON.
const REVOKED_FILE: &str = "revoked.json";

/// The silences of problems, as JSON.
const SILENCES_FILE: &str = "silences.json";

/// The certificate that this peer has created, as JSON.
const CERTIFICATE_FILE: &str = "certificate.json";

/// Maximum size of the files that are read at the start.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// At its start, the peer replaces a certificate that expires within this time.
const RENEW_BEFORE: SignedDuration = SignedDuration::from_hours(30 * 24);

/// Separates the token key from other secrets that are derived from the peer's key.
const TOKEN_KEY_DOMAIN: &[u8] = b"scope login key 1";

/// Why the tokens or controls of a peer could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum ControlSetupError {
    /// A file cannot be used.
    #[error(transparent)]
    File(#[from] StateDirError),
    /// The list of revoked tokens is damaged. Without it, revoked tokens would be valid again.
    #[error(
        "cannot read the revoked tokens: {0}; if you remove {REVOKED_FILE} from the state directory, they are valid again"
    )]
    RevokedTokens(io::Error),
    /// The certificate of the web page cannot be used.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
    /// The public half of the operator key in the join secret is not valid.
    #[error("the secret is damaged: it contains no valid operator key")]
    OperatorKey,
}

/// The parts that the web server needs for tokens and controls, before the peer has started.
#[derive(Debug)]
pub(crate) struct ControlSetup {
    key: TokenKey,
    pub(crate) verifier: Arc<TokenVerifier>,
    pub(crate) revoked: RevokedTokens,
    pub(crate) silences: SilenceStore,
    audit: AuditLog,
    certificate: Option<Tls>,
    local: UnixListener,
}

impl ControlSetup {
    /// Reads and creates the files in the state directory.
    pub(crate) fn open(config: &Config, identity: &Identity, peer: &HostId) -> Result<Self, ControlSetupError> {
        // Derived from the peer's key, so that tokens stay valid when the peer restarts.
        let seed = identity.keypair().derive_secret(TOKEN_KEY_DOMAIN).expect("an ed25519 key can derive secrets");
        // With the operator key, a token for this peer controls all hosts. So tokens that an earlier run without the key has
        // created must not be valid. The different name of the issuer ensures this.
        let issuer = match config.control.operator {
            Some(_) => format!("{peer} with the operator key"),
            None => peer.to_string(),
        };
        let key = TokenKey::new(&seed, Issuer::Host(issuer));
        let verifier = verifier(config, &key, peer).map_err(|_| ControlSetupError::OperatorKey)?;
        let audit = audit_log(&config.state_dir)?;
        Ok(Self {
            key,
            verifier: Arc::new(verifier),
            revoked: revoked_tokens(&config.state_dir)?.recording_in(audit.clone()),
            silences: SilenceStore::open(&config.state_dir.path_of(SILENCES_FILE)),
            audit,
            // A peer that uses a service has no page, or shows it only on this machine.
            certificate: matches!(config.mesh, Membership::Peers(_)).then(|| certificate(config)).transpose()?,
            local: listen_locally(&config.state_dir)?,
        })
    }

    /// The configuration of the web server. `host` controls the containers and processes of this host.
    pub(crate) fn finish(
        self,
        config: &Config,
        host: Option<Arc<dyn HostControls>>,
        peers: Arc<dyn PeerStreams>,
        http: Option<TcpListener>,
        from_peers: Option<mpsc::Receiver<IncomingStream>>,
    ) -> (ui::Listeners, ui::Controls) {
        let operator = config.control.operator.as_ref().map(|key| {
            let mesh = match &config.mesh {
                Membership::Peers(_) => key.join_secret().operator_label(),
                Membership::Service(service) => service.token.tenant.operator_label(),
            };
            TokenKey::new(key.seed(), Issuer::Operator { mesh })
        });
        let single_sign_on = config.control.single_sign_on.as_ref().map(|(sign_on, _)| sign_on.clone());
        let controls = ui::Controls {
            host: match host {
                Some(host) => host,
                None => Arc::new(ui::NoControls),
            },
            peers,
            verifier: self.verifier,
            key: self.key,
            limit: config.control.limit,
            view_without_login: config.control.view_without_login
                || (config.mesh.is_open() && single_sign_on.is_none()),
            single_sign_on,
            operator,
            revoked: self.revoked,
            known: KnownTokens::open(config.state_dir.path_of(KNOWN_FILE)),
            silences: self.silences,
            audit: Some(self.audit),
        };
        let listeners = ui::Listeners { http, tls: self.certificate, local: Some(self.local), peers: from_peers };
        (listeners, controls)
    }
}

/// Decides which tokens this peer accepts. `key` is its own token key.
fn verifier(config: &Config, key: &TokenKey, peer: &HostId) -> Result<TokenVerifier, TokenError> {
    let names = vec![peer.to_string(), crate::hostname(config)];
    match &config.mesh {
        Membership::Peers(mesh) => {
            let verifier = TokenVerifier::new(key, mesh.secret.iter().flat_map(ClusterSecret::operator_keys), names)?;
            Ok(match &config.control.single_sign_on {
                Some((sign_on, roles)) => verifier.with_provider(sign_on.provider.verifier().clone(), roles.clone()),
                None => verifier,
            })
        }
        Membership::Service(service) => match service.role {
            UplinkRole::Publisher => {
                TokenVerifier::behind_service(service.token.tenant.operator_label(), service.operator, peer.to_string())
            }
            // A viewer would pass a token of the operator on to its target host, which the service may have invented.
            UplinkRole::Viewer => TokenVerifier::new(key, None, names),
        },
    }
}

fn revoked_tokens(state_dir: &StateDir) -> Result<RevokedTokens, ControlSetupError> {
    state_dir.read(REVOKED_FILE, FILE_BYTES_MAX)?; // refuses a file that another user controls
    RevokedTokens::open(state_dir.path_of(REVOKED_FILE)).map_err(ControlSetupError::RevokedTokens)
}

fn audit_log(state_dir: &StateDir) -> Result<AuditLog, StateDirError> {
    for file in AuditLog::FILES {
        drop(state_dir.append(file)?); // refuses a file that another user controls
    }
    AuditLog::open(state_dir.path()).map_err(|source| StateDirError::Io {
        action: "write",
        path: state_dir.path().to_owned(),
        source,
    })
}

/// Creates the socket for the commands of this host.
fn listen_locally(state_dir: &StateDir) -> Result<UnixListener, StateDirError> {
    let listener = state_dir.listen(CONTROL_SOCKET)?;
    let asynchronous = listener.set_nonblocking(true).and_then(|()| UnixListener::from_std(listener));
    asynchronous.map_err(|source| StateDirError::Io {
        action: "listen on",
        path: state_dir.path_of(CONTROL_SOCKET),
        source,
    })
}

/// The operator's certificate, or the one that this peer has created.
fn certificate(config: &Config) -> Result<Tls, ControlSetupError> {
    if let Some(PemCertificate { certificate, key }) = config.control.certificate.clone() {
        return Ok(Tls { certificate, key });
    }
    let now = Timestamp::now();
    let stored = config.state_dir.read(CERTIFICATE_FILE, FILE_BYTES_MAX)?.and_then(|file| file.bytes);
    // A damaged file is replaced. Then people have to compare the fingerprint again.
    let stored = stored.and_then(|bytes| serde_json::from_slice::<StoredCertificate>(&bytes).ok());
    if let Some(stored) = stored.filter(|stored| stored.expires.duration_since(now) > RENEW_BEFORE) {
        return Ok(Tls { certificate: stored.certificate, key: stored.key });
    }
    let Tls { certificate, key } = Tls::create(&config.access.host_names, now)?;
    let expires = now + SignedDuration::from_hours(24 * ui::CERTIFICATE_DAYS);
    let stored = StoredCertificate { expires, certificate, key };
    match config.state_dir.write(CERTIFICATE_FILE, 0o600, &serde_json::to_vec(&stored).expect("plain data")) {
        Err(error) if error.is_disk_full() => warn!(%error, "the disk is full: the next run has another certificate"),
        written => written?,
    }
    Ok(Tls { certificate: stored.certificate, key: stored.key })
}

/// Deletes the certificate that this peer has created. Another machine has its private key, if the state directory is a copy.
pub(crate) fn remove_certificate(state_dir: &StateDir) -> Result<(), StateDirError> {
    state_dir.remove(CERTIFICATE_FILE)
}

#[derive(Serialize, Deserialize)]
struct StoredCertificate {
    expires: Timestamp,
    certificate: String,
    key: String,
}
