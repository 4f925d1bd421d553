//! `scope host rm`: removes a lost host from all maps.

use std::collections::BTreeSet;

use anyhow::{Result, bail};
use api::peers::ReportedLiveness;
use api::printable::escaped;
use shared_settings::Decision;

use super::subjects::{Mesh, Subject};
use crate::args::HostCommand;
use crate::client::local_peer::block_on;
use crate::output::stdout::print_line;

pub(crate) fn host(HostCommand::Rm(args): &HostCommand) -> Result<()> {
    block_on(async {
        let mesh = Mesh::read(&args.reach).await?;
        let name = escaped(&args.name);
        let (live, lost): (Vec<_>, Vec<_>) =
            mesh.hosts_called(&args.name).partition(|peer| peer.life == ReportedLiveness::Live);
        match (live.is_empty(), lost.is_empty()) {
            (true, true) => bail!("no host is called {name}; `scope ps hosts` lists all"),
            (false, true) => {
                bail!("{name} responds, so it cannot be removed: run `sudo scope stop` or `sudo scope uninstall` on it")
            }
            (_, false) => {}
        }
        for peer in lost {
            mesh.write(&Subject { name: peer.id.to_string(), hosts: BTreeSet::new() }, Decision::RemoveHost).await?;
            mesh.wait_until_removed(&peer.id).await?;
            print_line(format_args!("Removed {}. If it responds again, it is back.", peer.host))?;
        }
        Ok(())
    })
}
