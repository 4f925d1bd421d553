//! Cheap signatures for the simulator. Real signatures would be too slow, because a thousand peers check hundreds of
//! thousands of signatures per virtual second.

use sha2::{Digest as _, Sha256};

use gossip::PeerId;
use gossip::wire::signing::SignatureScheme;

/// Signatures of one simulated peer.
///
/// A signature is the SHA-256 hash of three parts: a secret of the simulation, the signer's peer ID, and the message. The
/// mesh code does not know the secret, so it cannot forge a signature.
#[derive(Debug)]
pub(crate) struct SimulatedSignatures {
    secret: [u8; 32],
    peer: PeerId,
}

impl SimulatedSignatures {
    pub(crate) fn new(secret: [u8; 32], peer: PeerId) -> SimulatedSignatures {
        SimulatedSignatures { secret, peer }
    }

    fn signature(&self, peer: PeerId, message: &[u8]) -> [u8; 64] {
        let hash = Sha256::new().chain_update(self.secret).chain_update(peer.as_bytes()).chain_update(message);
        let hash: [u8; 32] = hash.finalize().into();
        let mut signature = [0; 64]; // the length of an Ed25519 signature
        signature[..32].copy_from_slice(&hash);
        signature[32..].copy_from_slice(&hash);
        signature
    }
}

impl SignatureScheme for SimulatedSignatures {
    fn sign(&self, message: &[u8]) -> [u8; 64] {
        self.signature(self.peer, message)
    }

    fn verify(&self, peer: PeerId, message: &[u8], signature: &[u8; 64]) -> bool {
        self.signature(peer, message) == *signature
    }
}
