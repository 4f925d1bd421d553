//! The only way in which the resolution of a flow finds other hosts. It logs each address that is looked up.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::address_index::AddressHolder;
use super::{AddressIndex, InputId, InputLog};
use crate::cluster::Cluster;
use crate::cluster::claims::HostLookup;
use crate::model::address::IpNetwork;
use crate::model::id::{ClusterId, HostId};
use crate::model::services::ServiceCatalog;

/// Reads of networks and of service rules are not logged. If they change, all flows of all hosts are resolved again.
#[derive(Clone, Copy)]
pub(super) struct ClusterLookup<'a> {
    cluster: &'a Cluster,
    index: &'a AddressIndex,
    log: &'a InputLog,
}

impl<'a> ClusterLookup<'a> {
    pub(super) fn new(cluster: &'a Cluster, index: &'a AddressIndex, log: &'a InputLog) -> Self {
        Self { cluster, index, log }
    }

    /// A host that [`Self::holder`] or [`Self::origin`] has returned.
    pub(super) fn host(self, peer: &HostId) -> Option<HostLookup<'a>> {
        Some(HostLookup::new(self.cluster.host(peer)?, Some(self.log)))
    }

    /// See [`AddressIndex::holder`].
    pub(super) fn holder(self, address: IpAddr, cluster: Option<&ClusterId>) -> AddressHolder<'a> {
        self.read(address).holder(address, cluster)
    }

    /// See [`AddressIndex::origin`].
    pub(super) fn origin(self, address: IpAddr, cluster: Option<&ClusterId>) -> AddressHolder<'a> {
        self.read(address).origin(address, cluster)
    }

    /// See [`AddressIndex::is_translation_address`].
    pub(super) fn is_translation_address(self, address: IpAddr) -> bool {
        self.read(address).is_translation_address(address)
    }

    /// See [`AddressIndex::unknown_network`].
    pub(super) fn unknown_network(self, own: &BTreeSet<IpNetwork>, address: IpAddr) -> Option<IpNetwork> {
        self.index.unknown_network(own, address)
    }

    /// See [`AddressIndex::is_local`].
    pub(super) fn is_local(self, address: IpAddr) -> bool {
        self.index.is_local(address)
    }

    pub(super) fn services(self) -> &'a ServiceCatalog {
        &self.cluster.internet.services
    }

    fn read(self, address: IpAddr) -> &'a AddressIndex {
        self.log.add(InputId::address(address));
        self.index
    }
}
