//! What `scope launch` prints when its peer has started.

mod page;
mod service;

use std::net::SocketAddr;

use anyhow::Result;
use api::client::LocalPeer;

use crate::args::LaunchArgs;
use page::PageAnnouncement;
use service::ServiceAnnouncement;

/// The texts for a peer with a web page, and for a host of a service.
#[derive(Clone, Debug)]
pub(crate) struct Announcement {
    page: PageAnnouncement,
    service: ServiceAnnouncement,
}

impl Announcement {
    pub(crate) fn new(launch: &LaunchArgs) -> Self {
        Self { page: PageAnnouncement::new(launch), service: ServiceAnnouncement::new(launch) }
    }

    /// `page` is the address of the peer's web page. Only a host of a service has none.
    pub(crate) async fn print(&self, peer: &LocalPeer, page: Option<SocketAddr>) -> Result<()> {
        let Some(address) = page else { return self.service.print(peer).await };
        self.page.print_urls(address)?;
        self.page.print_logins(peer, address).await
    }
}
