//! The rights of people on this host, and the parts of the peer that carry out their actions.

use std::fmt;
use std::sync::Arc;

use access::{Issuer, Level, LoginKey, LoginVerifier};
use rpc::streams::PeerStreams;

use crate::PeerAbout;
use crate::auth::ProxyLogin;
use crate::auth::audit::AuditLog;
use crate::auth::revoked::RevokedLogins;
use crate::control::HostControls;
use crate::control::no_controls::NoControls;
use crate::server::random::random_bytes;

/// The rights of people on this host, and the parts of the peer that carry out their actions.
pub struct Controls {
    /// Acts on the containers and processes of this host.
    pub host: Arc<dyn HostControls>,
    /// Opens streams to other peers, for requests that another host has to answer.
    pub peers: Arc<dyn PeerStreams>,
    /// Verifies the tokens of requests.
    pub verifier: Arc<LoginVerifier>,
    /// Signs the logins that this host creates. Only this host accepts them.
    pub key: LoginKey,
    /// The highest level on this host, whatever a login allows. It also applies to the local socket.
    pub limit: Level,
    /// Whether everybody who can reach the web page can see the map. Set this in a mesh without a secret.
    pub view_without_login: bool,
    /// How people log in at a reverse proxy. `None`: they cannot.
    pub proxy_login: Option<ProxyLogin>,
    /// The operator key, if this peer belongs to one person. The peer then signs each request of this person to another host. The
    /// peer of `scope open` does this. Peers that several people use must not have the key.
    pub operator: Option<LoginKey>,
    /// Logins that were revoked before their end.
    pub revoked: RevokedLogins,
    /// Where to record the actions. `None`: nowhere.
    pub audit: Option<AuditLog>,
}

impl Controls {
    /// Everybody may see the map, and nobody can do more.
    pub(crate) fn none(about: &PeerAbout) -> Self {
        let key = LoginKey::new(&random_bytes(), Issuer::Host(about.id.clone()));
        let verifier =
            LoginVerifier::new(&key, None, Vec::new()).expect("there is no operator key that could be invalid");
        let nothing = Arc::new(NoControls);
        Self {
            host: nothing.clone(),
            peers: nothing,
            verifier: Arc::new(verifier),
            key,
            limit: Level::View,
            view_without_login: true,
            proxy_login: None,
            operator: None,
            revoked: RevokedLogins::default(),
            audit: None,
        }
    }
}

impl fmt::Debug for Controls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Controls")
            .field("limit", &self.limit)
            .field("view_without_login", &self.view_without_login)
            .field("proxy_login", &self.proxy_login)
            .finish_non_exhaustive()
    }
}
