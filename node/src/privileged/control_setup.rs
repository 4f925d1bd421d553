//! Sets up the parts of the web server for tokens and controls. Their files are in the state directory.

use std::io;
use std::sync::Arc;

use access::{Issuer, TokenKey, TokenVerifier};
use gossip_net::service::Keypair;
use host_controls::HostControls;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};
use state_dir::{StateDir, StateDirError};
use tokio::net::UnixListener;
use tokio_util::sync::CancellationToken;
use topology::HostId;
use tracing::warn;
use ui::{AuditLog, CertificateError, Https, KnownTokens, ProcessLink, RevokedTokens, Tls};

use crate::shared::VERSION;
use crate::shared::config::{Config, Membership, PemCertificate, hostname};

/// Name of the socket in the state directory, for the commands of this host. Anyone who can open it can do everything on this
/// host.
pub const CONTROL_SOCKET: &str = "control.sock";

/// The tokens that this peer has issued or seen, as JSON.
const KNOWN_FILE: &str = "tokens.json";

/// The revoked tokens, as JSON.
const REVOKED_FILE: &str = "revoked.json";

/// The private key for the tokens of this host, followed by its peer ID.
const TOKEN_KEY_FILE: &str = "token.key";

/// The certificate that this peer has created, as JSON.
const CERTIFICATE_FILE: &str = "certificate.json";

/// Maximum size of the files that are read at the start.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// At its start, the peer replaces a certificate that expires within this time.
const RENEW_BEFORE: SignedDuration = SignedDuration::from_hours(30 * 24);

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
pub(crate) struct ControlSetup {
    seed: [u8; 32],
    issuer: Issuer,
    pub(crate) verifier: Arc<TokenVerifier>,
    pub(crate) revoked: RevokedTokens,
    audit: AuditLog,
    pub(crate) certificate: Option<Tls>,
    https: Option<Https>,
    local: std::os::unix::net::UnixListener,
}

impl ControlSetup {
    /// Reads and creates the files in the state directory.
    pub(crate) fn open(config: &Config, peer: &HostId, port: Option<u16>) -> Result<Self, ControlSetupError> {
        let seed = token_seed(&config.state_dir, peer)?;
        // With the operator key, a token for this peer controls all hosts. So tokens that an earlier run without the key has
        // created must not be valid. The different name of the issuer ensures this.
        let issuer = match config.control.operator {
            Some(_) => format!("{peer} with the operator key"),
            // This text is part of signed tokens, so it must not change.
            None => format!("core of {peer}"),
        };
        let issuer = Issuer::Host(issuer);
        let key = TokenKey::new(&seed, issuer.clone());
        let mut verifier =
            config.mesh.verifier(&key, peer, &hostname(config)).map_err(|_| ControlSetupError::OperatorKey)?;
        // A peer that uses a service has no page, or shows it only on this machine.
        let has_public_page = matches!(config.mesh, Membership::Peers(_));
        if let Some((sign_on, roles)) = config.control.single_sign_on.as_ref().filter(|_| has_public_page) {
            verifier = verifier.with_provider(sign_on.provider.verifier().clone(), roles.clone());
        }
        let audit = audit_log(&config.state_dir)?;
        let certificate = has_public_page.then(|| certificate(config)).transpose()?;
        Ok(Self {
            seed,
            issuer,
            verifier: Arc::new(verifier),
            revoked: revoked_tokens(&config.state_dir)?.recording_in(audit.clone()),
            audit,
            https: certificate.as_ref().zip(port).map(|(tls, port)| Https::new(port, tls)).transpose()?,
            certificate,
            local: config.state_dir.listen(CONTROL_SOCKET)?,
        })
    }

    /// The server of the privileged process. `host` controls the containers and processes of this host.
    pub(crate) fn serve(
        &self,
        config: &Config,
        own: &HostId,
        host: Arc<dyn HostControls>,
        sandboxed: ProcessLink,
        stop: CancellationToken,
    ) -> io::Result<impl Future<Output = ()> + use<>> {
        self.local.set_nonblocking(true)?;
        let local = UnixListener::from_std(self.local.try_clone()?)?;
        let about = ui::PeerAbout { id: own.to_string(), hostname: hostname(config), version: VERSION };
        let controls = ui::Controls {
            host,
            verifier: self.verifier.clone(),
            key: TokenKey::new(&self.seed, self.issuer.clone()),
            limit: config.control.limit,
            view_without_login: config.shows_map_without_login(),
            single_sign_on: config.control.single_sign_on.as_ref().map(|(sign_on, _)| sign_on.clone()),
            operator: config.control.operator.as_ref().map(|key| config.mesh.signing_key(key)),
            revoked: self.revoked.clone(),
            known: KnownTokens::open(config.state_dir.path_of(KNOWN_FILE)),
            audit: Some(self.audit.clone()),
            ..ui::Controls::none(&about)
        };
        let app = ui::App::of_privileged(about, config.access.clone(), controls);
        Ok(ui::serve_privileged(app, self.https.clone(), local, sandboxed, stop))
    }
}

/// The sandboxed process has the key of the peer, so tokens need another one. A new peer gets a new one too, because its directory can be a copy.
fn token_seed(state_dir: &StateDir, peer: &HostId) -> Result<[u8; 32], StateDirError> {
    let peer = peer.as_str().as_bytes();
    if let Some(file) = state_dir.read(TOKEN_KEY_FILE, FILE_BYTES_MAX)? {
        let is_private = file.mode & 0o077 == 0;
        match file.bytes.filter(|_| is_private).and_then(|bytes| bytes.strip_suffix(peer)?.try_into().ok()) {
            Some(seed) => return Ok(seed),
            None => warn!(
                "{TOKEN_KEY_FILE} is of another peer, damaged, or not private: the tokens of this host are invalid"
            ),
        }
    }
    state_dir.remove(KNOWN_FILE)?;
    let seed = Keypair::generate_ed25519()
        .derive_secret(TOKEN_KEY_FILE.as_bytes())
        .expect("an ed25519 key can derive secrets");
    match state_dir.write(TOKEN_KEY_FILE, 0o600, &[&seed, peer].concat()) {
        Err(error) if error.is_disk_full() => {
            warn!(%error, "the disk is full: the tokens of this host end with this run");
        }
        written => written?,
    }
    Ok(seed)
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
