//! What `scope launch` prints when its peer has started.

mod page;
mod service;

use std::net::SocketAddr;
use std::time::Duration;

use anyhow::Result;
use api::client::LocalPeer;
use api::peers::{DiscoveryNameReport, MeshReport};
use node::discovery::LookupOutcome;

use crate::args::LaunchArgs;
use crate::client::local_peer;
use crate::output::stdout::print_notice;
use page::PageAnnouncement;
use service::ServiceAnnouncement;

/// Maximum time to wait for the first look-up of the PEERs.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The texts for a peer with a web page, and for a host of a service.
#[derive(Clone, Debug)]
pub(crate) struct Announcement {
    page: PageAnnouncement,
    service: ServiceAnnouncement,
    /// The PEERs of the settings.
    peers: Vec<String>,
}

impl Announcement {
    pub(crate) fn new(launch: &LaunchArgs) -> Self {
        Self {
            page: PageAnnouncement::new(launch),
            service: ServiceAnnouncement::new(launch),
            peers: launch.peers.iter().map(ToString::to_string).collect(),
        }
    }

    /// `page` is the address of the peer's web page. Only a host of a service has none.
    pub(crate) async fn print(&self, peer: &LocalPeer, page: Option<SocketAddr>) -> Result<()> {
        let Some(address) = page else { return self.service.print(peer).await };
        self.page.print_urls(address)?;
        self.page.print_logins(peer, address).await
    }

    /// Like [`Self::print`], for a peer whose log nobody watches. Also warns about each PEER whose name is not found.
    pub(crate) async fn print_with_lookups(&self, peer: &LocalPeer, page: Option<SocketAddr>) -> Result<()> {
        self.print(peer, page).await?;
        if self.peers.is_empty() || !local_peer::is_accessible(peer) {
            return Ok(());
        }
        let [pending, literal] = [LookupOutcome::Pending, LookupOutcome::Literal].map(|outcome| outcome.to_string());
        let has_result = |report: &MeshReport, name: &String| {
            report.discovery.iter().any(|lookup| lookup.name == *name && lookup.state != pending)
        };
        let report = local_peer::wait_mesh(peer, LOOKUP_TIMEOUT, |report| {
            self.peers.iter().all(|name| has_result(report, name))
        })
        .await?;
        for DiscoveryNameReport { name, state, addresses } in report.discovery {
            if self.peers.contains(&name) && addresses.is_empty() && state != literal {
                print_notice(&format!(
                    "Warning: cannot resolve {name} ({state}). The peer keeps trying; check the name, or give an address."
                ));
            }
        }
        Ok(())
    }
}
