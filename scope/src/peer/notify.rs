//! `scope notify test`: sends a sample message to each target.

use anyhow::{Result, ensure};
use api::client::ApiRequest;
use api::status::NotifyResult;
use hyper::Method;
use node::{Notifications as _, NotifyConfig};

use crate::args::NotifyTestArgs;
use crate::client::local_peer::{self, block_on};
use crate::output::stdout::print_line;

/// Prints the result for each target, but not its URL. The peer sends to its own targets, because its certificates and proxy can differ.
pub(crate) fn test(args: &NotifyTestArgs) -> Result<()> {
    let config = NotifyConfig { targets: args.targets()?, ..NotifyConfig::default() };
    let results: Vec<NotifyResult> = if config.targets.is_empty() {
        let peer = local_peer::find(&args.running)?;
        block_on(async { Ok(peer.json(ApiRequest::new(Method::POST, "/api/notify/test")).await?) })?
    } else {
        block_on(async { Ok(config.send_samples(&topology::Cluster::default()).await) })?
    };
    ensure!(!results.is_empty(), "the peer sends no notifications: start it with --notify or --notify-file");
    for (number, NotifyResult { target, error }) in (1..).zip(&results) {
        print_line(format_args!("URL {number} ({target}): {}", error.as_deref().unwrap_or("sent")))?;
    }
    let failures = results.iter().filter(|result| result.error.is_some()).count();
    ensure!(failures == 0, "{failures} of {} messages were not accepted", results.len());
    Ok(())
}
