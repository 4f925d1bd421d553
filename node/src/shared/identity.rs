//! The sandboxed process's copy of the peer's identity. Only the privileged process can store a new one.

use std::hash::{BuildHasher as _, RandomState};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use gossip::identity::key_conflict::RunStatements;
use gossip::mesh::{Mesh, Time};
use gossip::wire::signing::Ed25519;
use gossip::{Epoch, Identity, OriginId, PeerId};
use gossip_net::service::Keypair;
use serde::{Deserialize, Serialize};

use crate::shared::config::Membership;
use crate::shared::{FORGET_AFTER, VERSION, agent, replica_limits};

/// Value of the mesh's clock when this peer starts. It is not zero, because the mesh also stores times before the start,
/// such as the time of another peer's last message.
pub(crate) const MESH_TIME_AT_START: Time = Duration::from_secs(24 * 3600);

#[derive(Serialize, Deserialize)]
pub(crate) struct SandboxedIdentity {
    /// In the protobuf encoding of libp2p.
    key: Vec<u8>,
    epoch: u64,
    run_secret: [u8; 32],
    /// Whether the privileged process has replaced the key since its start.
    pub(crate) has_new_key: bool,
}

impl SandboxedIdentity {
    pub(crate) fn of(identity: &Identity, first_peer: PeerId) -> Self {
        Self {
            key: identity.keypair().to_protobuf_encoding().expect("an ed25519 key has an encoding"),
            epoch: identity.origin().epoch.0,
            run_secret: identity.run_secret(),
            has_new_key: identity.peer() != first_peer,
        }
    }

    /// Whether other peers can have facts of an earlier run with this key. The first run has the epoch 1.
    pub(crate) fn has_run_before(&self) -> bool {
        self.epoch > 1
    }

    pub(crate) fn keypair(&self) -> Keypair {
        Keypair::from_protobuf_encoding(&self.key).expect("the privileged process has encoded it")
    }

    pub(crate) fn peer(&self) -> PeerId {
        PeerId::try_from(self.keypair().public()).expect("an identity is an ed25519 key")
    }

    /// Creates the mesh. `addresses` are those at which other peers reach this peer.
    pub(crate) fn mesh(&self, membership: &Membership, addresses: Vec<SocketAddr>) -> Mesh {
        let settings = gossip::mesh::Config {
            cluster: membership.cluster(),
            agent: agent(VERSION),
            addresses,
            limits: replica_limits(),
            forget_after: FORGET_AFTER,
            role: membership.role(),
        };
        let origin = OriginId { peer: self.peer(), epoch: Epoch(self.epoch) };
        Mesh::new(settings, origin, self.signatures(), self.run_secret, MESH_TIME_AT_START)
    }

    /// With these, the hub finds other runs with the same key.
    pub(crate) fn run_statements(&self) -> RunStatements {
        RunStatements::new(self.peer(), self.signatures(), RandomState::new().hash_one(Instant::now()))
    }

    fn signatures(&self) -> Arc<Ed25519> {
        Arc::new(Ed25519::try_from(&self.keypair()).expect("an identity is an ed25519 key"))
    }
}
