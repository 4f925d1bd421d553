//! `scope notify test`: sends a sample message to each target.

use std::fs;

use anyhow::{Result, ensure};
use node::notify::TARGETS_FILE;

use crate::args::{NotifyTestArgs, add_targets};
use crate::client::local_peer::block_on;
use crate::output::stdout::print_line;

/// Prints the result for each target, but not its URL.
pub(crate) fn test(args: &NotifyTestArgs) -> Result<()> {
    let text = if args.notify.is_empty() {
        args.running.find()?;
        let path = args.running.state_dir()?.join(TARGETS_FILE);
        if path.try_exists()? { fs::read_to_string(path)? } else { String::new() }
    } else {
        args.notify.join("\n")
    };
    let (mut targets, mut failures) = (Vec::new(), 0);
    add_targets(&mut targets, &text)?;
    ensure!(!targets.is_empty(), "the peer sends no notifications: start it with --notify or --notify-file");
    for (number, target) in (1..).zip(&targets) {
        let result = block_on(async { Ok(target.send_sample().await) })?;
        failures += usize::from(result.is_err());
        print_line(format_args!("URL {number} ({target}): {}", result.err().as_deref().unwrap_or("sent")))?;
    }
    ensure!(failures == 0, "{failures} of {} messages were not accepted", targets.len());
    Ok(())
}
