//! The rights of people on this host, and the parts of the peer that carry out their actions.

use std::fmt;
use std::sync::Arc;

use access::{Issuer, Role, TokenKey, TokenVerifier};
use host_controls::HostControls;
use rpc::streams::PeerStreams;

use crate::PeerAbout;
use crate::auth::audit::AuditLog;
use crate::auth::known_tokens::KnownTokens;
use crate::auth::revoked::RevokedTokens;
use crate::no_controls::NoControls;
use crate::server::random::random_bytes;
use crate::settings::SharedSettings;

/// The rights of people on this host, and the parts of the peer that carry out their actions.
pub struct Controls {
    /// Acts on the containers and processes of this host.
    pub host: Arc<dyn HostControls>,
    /// Opens streams to other peers, for requests that another host has to respond.
    pub peers: Arc<dyn PeerStreams>,
    /// Verifies the tokens of requests.
    pub verifier: Arc<TokenVerifier>,
    /// Signs the tokens that this host creates. Only this host accepts them.
    pub key: TokenKey,
    /// The highest role on this host, whatever a token allows. It also applies to the local socket.
    pub limit: Role,
    /// Whether everybody who can reach the web page can see the map, except untrusted addresses. Set this in a mesh without a secret.
    pub view_without_login: bool,
    /// How people sign in at an identity provider. `verifier` must accept its tokens.
    pub single_sign_on: Option<crate::SingleSignOn>,
    /// The operator key, if this peer belongs to one person. The peer then signs each request of this person to another host. The
    /// peer of `scope open` does this. Peers that several people use must not have the key.
    pub operator: Option<TokenKey>,
    /// Tokens that were revoked before their end.
    pub revoked: RevokedTokens,
    /// Tokens that this host has issued or seen.
    pub known: KnownTokens,
    /// The silences, dismissed problems and removed hosts.
    pub settings: SharedSettings,
    /// Where to record the actions. `None`: nowhere.
    pub audit: Option<AuditLog>,
}

impl Controls {
    /// Everybody may see the map, and nobody can do more.
    #[must_use]
    pub fn none(about: &PeerAbout) -> Self {
        let key = TokenKey::new(&random_bytes(), Issuer::Host(about.id.clone()));
        let verifier =
            TokenVerifier::new(&key, None, Vec::new()).expect("there is no operator key that could be invalid");
        let nothing = Arc::new(NoControls);
        Self {
            host: nothing.clone(),
            peers: nothing,
            verifier: Arc::new(verifier),
            key,
            limit: Role::View,
            view_without_login: true,
            single_sign_on: None,
            operator: None,
            revoked: RevokedTokens::default(),
            known: KnownTokens::default(),
            settings: SharedSettings::default(),
            audit: None,
        }
    }
}

impl fmt::Debug for Controls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Controls")
            .field("limit", &self.limit)
            .field("view_without_login", &self.view_without_login)
            .finish_non_exhaustive()
    }
}
