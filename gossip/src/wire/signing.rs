//! Signatures prove the state of an origin, and heartbeats prove that the origin is alive.
//!
//! Most peers receive the changes of an origin through other peers. These relays can delay changes, but cannot alter them.
//! The origin signs the hash of its state at each version ([`SignedStateHash`]), and replicas refuse changes that lead to
//! another state ([`Replica::apply_signed`](crate::Replica::apply_signed)).
//!
//! While an origin publishes no new version, a [`Heartbeat`] proves that it is still alive. Its proof has only 8 bytes and
//! is verified by hashing, so a heartbeat costs less than a signature.

mod heartbeat;

use std::fmt;

use libp2p_identity::{Keypair, OtherVariantError, ed25519};

use crate::{Epoch, OriginId, PeerId, StateHash, Version};

pub use heartbeat::{BEATS_PER_CHAIN, ForgedHeartbeat, Heartbeat, HeartbeatChain, HeartbeatVerdict, HeartbeatVerifier};

/// Length of an ed25519 signature.
pub const SIGNATURE_BYTES: usize = 64;

/// Domain separator. The signed bytes begin with it, so that the signature of a state hash is not valid for any other kind
/// of message.
const DOMAIN: &[u8; 13] = b"scope head 1\0";

const SIGNED_BYTES: usize = DOMAIN.len() + 16 + 32 + 8 + 8 + 32;

/// Public label of a cluster, derived from its secret. It is part of the signed data, so a signature from one cluster
/// is not valid in another.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct ClusterId(pub [u8; 16]);

impl ClusterId {
    /// The label of an open mesh, which has no secret.
    pub const OPEN: ClusterId = ClusterId([0; 16]);
}

impl fmt::Debug for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// The hash of an origin's state at a version, signed by the origin.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct SignedStateHash {
    /// The version of the state.
    pub version: Version,
    /// The hash of the state.
    pub state: StateHash,
    /// The signature over the cluster, the origin, the version and the hash.
    pub signature: [u8; SIGNATURE_BYTES],
}

impl SignedStateHash {
    /// Signs a state as `origin`. `signatures` must have the private key of `origin.peer`.
    #[must_use]
    pub fn sign(
        signatures: &dyn SignatureScheme,
        cluster: ClusterId,
        origin: OriginId,
        version: Version,
        state: StateHash,
    ) -> SignedStateHash {
        let signature = signatures.sign(&signed_bytes(cluster, origin, version, &state));
        SignedStateHash { version, state, signature }
    }

    /// Whether `origin` signed this state in this cluster.
    #[must_use]
    pub fn verify(&self, signatures: &dyn SignatureScheme, cluster: ClusterId, origin: OriginId) -> bool {
        let _stage = tracing::trace_span!("verify").entered();
        let SignedStateHash { version, state, signature } = self;
        signatures.verify(origin.peer, &signed_bytes(cluster, origin, *version, state), signature)
    }
}

impl fmt::Debug for SignedStateHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SignedStateHash")
            .field("version", &self.version)
            .field("state", &self.state)
            .finish_non_exhaustive()
    }
}

/// The bytes that are signed. Each field has a fixed position, so different states never have the same bytes. Numbers
/// are little-endian.
fn signed_bytes(cluster: ClusterId, origin: OriginId, version: Version, state: &StateHash) -> [u8; SIGNED_BYTES] {
    let OriginId { peer, epoch: Epoch(epoch) } = origin;
    let parts: [&[u8]; 6] =
        [DOMAIN, &cluster.0, peer.as_bytes(), &epoch.to_le_bytes(), &version.0.to_le_bytes(), state.as_bytes()];
    let mut signed = [0; SIGNED_BYTES];
    let mut rest = signed.as_mut_slice();
    for part in parts {
        let (start, end) = rest.split_at_mut(part.len());
        start.copy_from_slice(part);
        rest = end;
    }
    debug_assert!(rest.is_empty());
    signed
}

/// Signs messages of the local peer and verifies messages of other peers. [`Ed25519`] is the real implementation. The
/// simulation of a thousand peers needs a cheaper implementation, so this is a trait.
pub trait SignatureScheme: fmt::Debug + Send + Sync {
    /// Signs a message as the local peer.
    fn sign(&self, message: &[u8]) -> [u8; SIGNATURE_BYTES];

    /// Whether `peer` signed the message.
    fn verify(&self, peer: PeerId, message: &[u8], signature: &[u8; SIGNATURE_BYTES]) -> bool;
}

/// Signs and verifies with ed25519 keys. The public key of a peer is its [`PeerId`].
#[derive(Debug, Clone)]
pub struct Ed25519(ed25519::Keypair);

impl TryFrom<&Keypair> for Ed25519 {
    type Error = OtherVariantError;

    /// Never fails for [`Identity::keypair`](crate::Identity::keypair).
    fn try_from(keypair: &Keypair) -> Result<Ed25519, OtherVariantError> {
        keypair.clone().try_into_ed25519().map(Ed25519)
    }
}

impl SignatureScheme for Ed25519 {
    fn sign(&self, message: &[u8]) -> [u8; SIGNATURE_BYTES] {
        self.0.sign(message).try_into().expect("all ed25519 signatures have the same length")
    }

    fn verify(&self, peer: PeerId, message: &[u8], signature: &[u8; SIGNATURE_BYTES]) -> bool {
        peer.verifies(message, signature)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CLUSTER: ClusterId = ClusterId([7; 16]);
    const STATE: StateHash = StateHash::from_bytes([3; 32]);

    #[test]
    fn a_signature_is_valid_for_one_state_of_one_origin_in_one_cluster() {
        let signatures = key();
        let other = key();
        let origin = origin_of(&signatures);
        let head = SignedStateHash::sign(&signatures, CLUSTER, origin, Version(5), STATE);
        assert!(head.verify(&signatures, CLUSTER, origin));
        assert!(head.verify(&other, CLUSTER, origin), "any peer can verify it");

        let mut bent = head;
        bent.signature[40] ^= 1;
        let cases = [
            ("another cluster", head, ClusterId([8; 16]), origin),
            ("an open cluster", head, ClusterId::OPEN, origin),
            ("another epoch", head, CLUSTER, OriginId { epoch: Epoch(2), ..origin }),
            ("another peer", head, CLUSTER, origin_of(&other)),
            ("another version", SignedStateHash { version: Version(6), ..head }, CLUSTER, origin),
            ("another state", SignedStateHash { state: StateHash::from_bytes([4; 32]), ..head }, CLUSTER, origin),
            ("another signature", bent, CLUSTER, origin),
            ("no signature", SignedStateHash { signature: [0; 64], ..head }, CLUSTER, origin),
            ("another's signature", SignedStateHash::sign(&other, CLUSTER, origin, Version(5), STATE), CLUSTER, origin),
        ];
        for (case, head, cluster, origin) in cases {
            assert!(!head.verify(&signatures, cluster, origin), "{case}");
        }
    }

    /// Peers of different releases must agree on the layout.
    #[test]
    fn the_layout_of_the_signed_bytes_does_not_change() {
        let origin = OriginId { peer: PeerId::from_bytes([2; 32]), epoch: Epoch(0x0102) };
        let mut want = b"scope head 1\0".to_vec();
        want.extend([7; 16]);
        want.extend([2; 32]);
        want.extend([2, 1, 0, 0, 0, 0, 0, 0]);
        want.extend([5, 0, 0, 0, 0, 0, 0, 0]);
        want.extend([3; 32]);
        assert_eq!(signed_bytes(CLUSTER, origin, Version(5), &STATE).as_slice(), want);
    }

    fn key() -> Ed25519 {
        Ed25519::try_from(&Keypair::generate_ed25519()).unwrap()
    }

    fn origin_of(key: &Ed25519) -> OriginId {
        OriginId { peer: key.0.public().into(), epoch: Epoch(1) }
    }
}
