//! Requests that act on one host of the mesh. The socket of the peer allows everything on this host. For another host,
//! each request is signed with the operator key. Behind a hosted service, only the peer of `scope open` signs, because it refuses to
//! pass tokens on to hosts that the service may have invented.

use access::{AccessTokenId, Issuer, Role, SignedRequest, TokenClaims, TokenKey};
use anyhow::{Context, Error, Result, anyhow};
use api::client::{ApiRequest, ClientError, LocalPeer, encoded};
use api::control::Nonce;
use api::status::About;
use hyper::{Method, StatusCode};
use jiff::Timestamp;
use node::secret::OperatorKey;
use rand::TryRng;
use rand::rngs::SysRng;

use crate::args::ReachArgs;
use crate::client::local_peer;

/// Sends requests to hosts.
#[derive(Debug)]
pub(crate) struct HostRequests {
    pub(crate) peer: LocalPeer,
    pub(crate) about: About,
    uses_service: bool,
    signer: Option<RequestSigner>,
}

/// Signs requests of one run of this program.
#[derive(Debug)]
struct RequestSigner {
    key: TokenKey,
    /// All requests have the same ID, so the audit logs of the hosts show that they belong together.
    id: AccessTokenId,
}

impl HostRequests {
    /// Finds the peer on this host, and reads the operator key if one is given.
    pub(crate) async fn new(args: &ReachArgs) -> Result<Self> {
        let key = args.key.read()?;
        let uses_service = args.running.find()?.uses_service;
        let signer = key.filter(|_| !uses_service).map(|key| RequestSigner::new(&key)).transpose()?;
        let peer = local_peer::in_state_dir(&args.running.state_dir()?);
        let about = peer.get("/api").await?;
        Ok(Self { peer, about, uses_service, signer })
    }

    /// Creates a request for `/api/hosts/{host}/{path}`. `host` is a peer ID.
    pub(crate) async fn request(&self, method: Method, host: &str, path: &str) -> Result<ApiRequest> {
        if host == self.about.id {
            return Ok(ApiRequest::new(method, path_on(host, path)));
        }
        self.signed_request(method, host, path).await
    }

    /// Whether this program signs requests.
    pub(crate) fn has_key(&self) -> bool {
        self.signer.is_some()
    }

    /// Like [`Self::request`], but with the key it also signs a request for this host.
    pub(crate) async fn signed_request(&self, method: Method, host: &str, path: &str) -> Result<ApiRequest> {
        let path = path_on(host, path);
        let token = match &self.signer {
            Some(signer) => {
                let Nonce { nonce, .. } = self.peer.get(&path_on(host, "nonce")).await?;
                let proof =
                    TokenClaims::proof(signer.id, Role::Host, host, SignedRequest::new(&nonce, method.as_str(), &path));
                Some(signer.key.sign(&TokenClaims { person: self.peer.person.clone(), ..proof }))
            }
            None => None,
        };
        Ok(ApiRequest { token, ..ApiRequest::new(method, path) })
    }

    /// Replaces the error if another host has refused a request without a token. Its text tells people to open a link in a browser,
    /// which does not help this command.
    pub(crate) fn explain(&self, host: &str, error: Error) -> Error {
        let needs_token =
            matches!(error.downcast_ref(), Some(ClientError::Refused { status: StatusCode::UNAUTHORIZED, .. }));
        // A host of a service explains by itself what is missing.
        let needs_key = !self.uses_service && self.signer.is_none() && host != self.about.id;
        if !needs_key || !needs_token {
            return error;
        }
        if self.about.open_mesh {
            anyhow!(
                "a mesh without a secret has no key for the controls and logs of other hosts: run this command on the host itself"
            )
        } else {
            anyhow!("the controls and logs of other hosts need the operator key: use --key FILE or $SCOPE_KEY")
        }
    }
}

/// The ID comes from the map. Without its encoding, a hostile sandboxed process could choose the route that root calls.
fn path_on(host: &str, path: &str) -> String {
    format!("/api/hosts/{}/{path}", encoded(host))
}

impl RequestSigner {
    fn new(key: &OperatorKey) -> Result<Self> {
        Ok(Self { key: token_key(key), id: new_token_id()? })
    }
}

/// The key that signs tokens for all hosts of a mesh.
pub(crate) fn token_key(key: &OperatorKey) -> TokenKey {
    TokenKey::new(key.seed(), Issuer::Operator { mesh: key.join_secret().operator_label() })
}

/// The ID for a new token.
pub(crate) fn new_token_id() -> Result<AccessTokenId> {
    Ok(AccessTokenId::new(Timestamp::now(), random_bytes()?))
}

/// Bytes for an ID or a key.
pub(crate) fn random_bytes<const BYTES: usize>() -> Result<[u8; BYTES]> {
    let mut bytes = [0; BYTES];
    SysRng.try_fill_bytes(&mut bytes).context("the operating system provides no random bytes")?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_id_of_a_host_cannot_choose_the_route() {
        assert_eq!(path_on("a/shell?cmd=", "logins"), "/api/hosts/a%2Fshell%3Fcmd%3D/logins");
    }
}
