//! `scope show`: opens a file of `scope export` in a browser on this machine.

use std::time::Duration;

use access::{Issuer, Role, TokenClaims, TokenKey};
use anyhow::{Context, Result};
use node::ExportedHistory;
use node::map_address::local_url;
use tokio_util::sync::CancellationToken;
use tracing::level_filters::LevelFilter;

use crate::args::{LogFormat, ShowArgs};
use crate::auth::login::end_of_token;
use crate::client::host_requests::{new_token_id, random_bytes};
use crate::map::open::{browser, listen};
use crate::output::stdout::print_line;
use crate::peer::launch::block_on_peer;
use crate::peer::status::count;
use crate::process::log;
use crate::process::signals::stop_on_signal;

/// Time until the link ends. It also ends with this program, because the key is stored nowhere.
const TOKEN_DURATION: Duration = Duration::from_secs(30 * 24 * 60 * 60);

/// Serves the page until Ctrl-C.
pub(crate) fn show(args: &ShowArgs) -> Result<()> {
    log::start(LogFormat::Text, LevelFilter::WARN);
    let file = ExportedHistory::open(&args.file)?;
    let hosts = count(file.cluster.hosts().len() as u64, "host");
    let from = file.from;
    let to = file.to;
    print_line(format_args!("The file has the map of {hosts}, from {from} to {to}."))?;
    block_on_peer(serve(file, !args.no_browser))
}

async fn serve(file: ExportedHistory, opens_browser: bool) -> Result<()> {
    let listener = listen().await.context("cannot listen on this machine")?;
    let url = listener.local_addr().ok().and_then(local_url).context("the page has no local address")?;
    // Other users of this machine can reach the port too, so the page needs a token.
    let key = TokenKey::new(&random_bytes()?, Issuer::Host("file".to_owned()));
    let expires = end_of_token(TOKEN_DURATION)?;
    let login = TokenClaims::new(new_token_id()?, Role::View, expires);
    let link = format!("{url}#token={}", key.sign(&login));
    let stop = CancellationToken::new();
    tokio::spawn(stop_on_signal(stop.clone())?);
    print_line("Open this link in a browser on this machine. Ctrl-C closes the map:")?;
    print_line(format_args!("  {link}"))?;
    if opens_browser {
        tokio::spawn(browser::open(link));
    }
    file.serve(listener, key, env!("CARGO_PKG_VERSION"), stop).await.context("the HTTP server failed")
}
