//! The replica as a CRDT in the terms of the `crdts` crate.
//!
//! Both traits accept the origin of the local peer and ignore the size limits. With these checks, the result would depend on
//! the order of the merges. So the traits are for trusted input: the mesh calls [`Replica::apply_signed`].

use crdts::{CmRDT, CvRDT};

use super::{ApplyError, Replica, ReplicaResponse, agrees};
use crate::{Interval, ReplicaLimits, Version};

/// The operation is an interval. The intervals of different peers commute, and a known interval changes nothing.
impl CmRDT for Replica {
    type Op = Interval;
    type Validation = ApplyError;

    /// # Errors
    /// [`ApplyError::Gap`], [`ApplyError::Incomplete`] or [`ApplyError::Equivocation`].
    fn validate_op(&self, interval: &Interval) -> Result<(), ApplyError> {
        self.step_to(interval, None).map(drop)
    }

    /// An interval that fails [`CmRDT::validate_op`] leaves the replica unchanged.
    fn apply(&mut self, interval: Interval) {
        let limits = ReplicaLimits {
            origins_max: usize::MAX,
            entries_per_origin_max: usize::MAX,
            bytes_per_origin_max: usize::MAX,
            bytes_max: usize::MAX,
            ..self.limits
        };
        drop(self.join(&interval, None, limits));
    }
}

/// The merge keeps the newer state of each peer.
impl CvRDT for Replica {
    type Validation = ApplyError;

    /// # Errors
    /// [`ApplyError::Equivocation`] if the replicas have different values for the same key and version of an origin.
    /// [`ApplyError::StateHash`] if they have other differences at the same version of an origin.
    fn validate_merge(&self, other: &Replica) -> Result<(), ApplyError> {
        for (peer, theirs) in &other.origins {
            let Some(ours) = self.origins.get(peer).filter(|ours| ours.id() == theirs.id()) else { continue };
            agrees(ours, &theirs.interval(Version::ZERO, usize::MAX))?;
            if ours.version() == theirs.version() && ours.state_hash() != theirs.state_hash() {
                return Err(ApplyError::StateHash { origin: ours.id(), version: ours.version() });
            }
        }
        Ok(())
    }

    fn merge(&mut self, other: Replica) {
        for peer in other.origins.keys() {
            if let ReplicaResponse::Interval(missing) = other.respond(&self.position(*peer), usize::MAX) {
                self.apply(missing);
            }
        }
    }
}
