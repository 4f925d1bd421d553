//! `scope open`: shows the map of other hosts in a browser on this machine.
//!
//! This starts a peer that does not observe this machine and accepts no connections from others. It has the operator
//! key, and signs each request of the browser for its target host. So the key does not leave this machine.
//!
//! With a service token, the peer gets the map from a hosted service. The service relays the requests to the hosts, but cannot read them.

pub(crate) mod browser;

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use access::Role;
use anyhow::{Context, Result};
use api::client::LocalPeer;
use node::map_address::local_url;
use node::service::UplinkRole;
use node::{ControlConfig, Membership, UntrustedAddresses, discovery};
use tokio::net::TcpListener;
use tracing::level_filters::LevelFilter;
use tracing::warn;

use crate::args::{HTTP_PORT, LogFormat, OpenArgs, RunningPeerArgs};
use crate::auth::login::{create_link, link_at, new_login};
use crate::client::service_connection::ServiceConnection;
use crate::output::stdout::print_line;
use crate::peer::launch::{block_on_peer, serve};
use crate::process::log;
use crate::run_file::{RunFile, RunSettings};

/// Time until the token of the browser ends. The peer usually ends earlier.
const TOKEN_DURATION: Duration = Duration::from_secs(24 * 60 * 60);

/// Runs the peer until Ctrl-C.
pub(crate) fn open(args: OpenArgs) -> Result<()> {
    let log = log::start(LogFormat::Text, LevelFilter::WARN);
    block_on_peer(run(args, log))
}

async fn run(args: OpenArgs, log: log::LogStyle) -> Result<()> {
    let operator = args.key.read()?;
    let service = args.service.config(UplinkRole::Viewer)?;
    let uses_service = service.is_some();
    let running = unused(args.running)?;
    let state_dir = running.create_state_dir()?;
    let listener = listen().await.context("cannot listen on this machine")?;
    let address = listener.local_addr().context("cannot read the address of the listener")?;
    let config = node::Config {
        state_dir,
        hostname: None,
        probes: None,
        notify: node::NotifyConfig::default(),
        access: node::Access::default(),
        control: ControlConfig {
            covers_units: false,
            // This machine itself is not controlled.
            limit: Role::View,
            // Other users of this machine can reach the port too.
            view_without_login: false,
            certificate: None,
            single_sign_on: None,
            operator: operator.clone(),
            secret_files: Vec::new(),
        },
        mesh: match service {
            Some(service) => Membership::Service(service),
            None => Membership::Peers(node::MeshConfig {
                listen: Vec::new(),
                advertise: Vec::new(),
                untrusted: if operator.is_some() {
                    UntrustedAddresses::default()
                } else {
                    UntrustedAddresses::public_except(Vec::new())
                },
                secret: operator.map(|key| key.join_secret().clone()),
                discovery: discovery::Config { peers: args.hosts, dns: None },
            }),
        },
        // The map of other people's hosts does not stay on this machine. The peer asks a host for the past.
        history: node::HistoryConfig::default(),
        demo: None,
        sandboxed_arguments: crate::peer::sandboxed::arguments(log),
        supervision: node::Supervision::default(),
    };
    let opens_browser = !args.no_browser;
    serve(config, Some(listener), RunSettings::default, move |peer, _| async move {
        let greeting = async {
            if uses_service {
                ServiceConnection::after_first_attempt(&peer).await?.print()?;
            }
            greet(&peer, address, opens_browser, &running.command("login")).await
        };
        if let Err(error) = greeting.await {
            warn!(error = format!("{error:#}"), "cannot open the map");
        }
    })
    .await
}

/// Chooses a state directory that no running peer uses. The usual one is in use if this user also runs `scope launch` here, or has
/// opened another map. Then this is the directory `open` in it.
fn unused(mut running: RunningPeerArgs) -> Result<RunningPeerArgs> {
    while let Ok(Some(_)) = RunFile::find(&running.state_dir()?) {
        running = running.inside("open")?;
    }
    Ok(running)
}

/// Prefers the usual port, so that bookmarks and the token in the browser stay valid.
pub(crate) async fn listen() -> std::io::Result<TcpListener> {
    match TcpListener::bind((Ipv4Addr::LOCALHOST, HTTP_PORT)).await {
        Ok(listener) => Ok(listener),
        Err(_) => TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await,
    }
}

/// `login` is the command that creates another link.
async fn greet(peer: &LocalPeer, address: SocketAddr, opens_browser: bool, login: &str) -> Result<()> {
    let url = local_url(address).context("the page has no local address")?;
    let code = create_link(peer, &new_login(Role::Host, TOKEN_DURATION, peer.person.clone())?).await?;
    if opens_browser && browser::open(link_at(&url, &code)).await {
        print_line(format_args!("The map opens in your browser, at {url}. Ctrl-C closes it."))?;
        return print_line(format_args!("If no browser appears, run `{login}` for a link."));
    }
    print_line("Open this link in a browser on this machine. Ctrl-C closes the map:")?;
    print_line(format_args!("  {}", link_at(&url, &code)))
}
