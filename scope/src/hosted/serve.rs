//! `scope serve`: runs one process of the hosted service until a signal stops it.

use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use accounts::{Accounts, Database};
use anyhow::{Context, Result, bail, ensure};
use hosting::{ProcessPort, Tls};
use node::PemCertificate;
use node::map_address::main_address;
use node::service::ServiceUrl;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tracing::level_filters::LevelFilter;
use tracing::{info, warn};

use crate::args::{ServeArgs, read_certificate};
use crate::output::stdout::print_line;
use crate::peer::launch::{Resources, block_on, listen};
use crate::peer::systemd;
use crate::process::signals::stop_on_signal;
use crate::process::{log, memory};

/// Number of files that the service may open. Each host and each browser needs one, or two if another process owns its tenant.
const FILES_MAX: u64 = 1 << 20;

/// Locked in the state directory while a service uses its SQLite database.
const LOCK_FILE: &str = "serve.lock";

/// Runs the service until SIGINT or SIGTERM.
pub(crate) fn serve(args: ServeArgs) -> Result<()> {
    log::start(args.log_format, LevelFilter::INFO);
    let workers = std::thread::available_parallelism().map_or(2, std::num::NonZero::get);
    block_on(Resources { workers, files: FILES_MAX }, run(args))
}

async fn run(args: ServeArgs) -> Result<()> {
    let certificate = read_certificate(args.tls_cert.as_deref(), args.tls_key.as_deref())?;
    let tls = certificate.map(|PemCertificate { certificate, key }| Tls { certificate, key });
    let database = args.database.database()?;
    let (process_port, _lock) = match database {
        Database::Postgres(_) => (Some(process_port(&args).await?), None),
        Database::Sqlite(_) => (None, Some(lock_state_dir(&args)?)),
    };
    let listener = listen(args.http_addr).await?;
    let address = listener.local_addr().context("cannot read the address of the HTTP listener")?;
    let monitoring = match args.metrics_addr {
        Some(wanted) => Some(
            TcpListener::bind(wanted).await.with_context(|| format!("cannot listen on {wanted} (--metrics-addr)"))?,
        ),
        None => None,
    };
    let accounts = Accounts::open(&database).await?;
    let stored = accounts.url().await?;
    // The processes of a service share one address, so only the first one may guess it.
    let url = match args.url.or(stored.clone().filter(|_| process_port.is_some())) {
        Some(url) => url,
        None => default_url(address, tls.is_some())?,
    };
    ensure!(
        url.is_tls() || tls.is_none(),
        "the service has a certificate, so its address must begin with https: see --url"
    );
    let provider = args.provider.provider()?;
    let is_local = matches!(url.host(), "localhost" | "127.0.0.1" | "::1");
    ensure!(
        provider.is_none() || url.is_tls() || is_local,
        "single sign-on needs an address that begins with https: see --url"
    );
    accounts.set_url(&url).await?;
    report_surprises(&url, stored.as_ref(), address, tls.is_some());
    let stop = CancellationToken::new();
    tokio::spawn(stop_on_signal(stop.clone())?);
    tokio::spawn(memory::return_freed());
    let process = process_port.as_ref().map(|port| tracing::field::display(port.address));
    let trusted_proxies = args.trusted_proxy;
    let version = env!("CARGO_PKG_VERSION");
    let config = hosting::Config {
        listener,
        url: url.clone(),
        tls,
        trusted_proxies,
        process_port,
        provider,
        monitoring,
        version,
    };
    hosting::run(config, accounts, stop, || {
        info!(%address, process, "serving");
        if let Err(error) = print_line(format_args!("The service is at {url}")) {
            warn!(error = format!("{error:#}"), "cannot print the address of the service");
        }
        if let Err(error) = systemd::report_ready() {
            warn!(%error, "cannot tell systemd that the service works, so systemd will stop it");
        }
    })
    .await?;
    info!("ended");
    Ok(())
}

/// Logs the consequences of `url` that people may not expect. `before` is the address of the last run.
fn report_surprises(url: &ServiceUrl, before: Option<&ServiceUrl>, address: SocketAddr, has_certificate: bool) {
    if let Some(before) = before.filter(|before| *before != url) {
        warn!(
            %before,
            "the address of the service has changed, but tokens and links contain the old one; if it no longer leads here, \
             give the hosts the output of `scope tenant token NAME` again"
        );
    }
    if !url.is_tls() {
        warn!("without TLS, others on the network can read the maps and the invitations; see --tls-cert and --url");
    }
    if url.port() != address.port() || url.is_tls() != has_certificate {
        info!(%url, %address, "--url and --http-addr differ, so a proxy or a router must lead from one to the other");
    }
}

/// Ensures that only one process uses a SQLite database. Two processes would each show a part of the hosts.
fn lock_state_dir(args: &ServeArgs) -> Result<File> {
    ensure!(
        args.process_addr.is_none(),
        "--process-addr is for several processes, and they need --database postgres://…"
    );
    let state_dir = args.database.state_dir()?;
    let file = state_dir.append(LOCK_FILE)?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::WouldBlock) => bail!(
            "another `scope serve` uses {}: stop it; several processes need --database postgres://…",
            state_dir.path().display()
        ),
        Err(TryLockError::Error(error)) => Err(error).context("cannot lock the state directory"),
    }
}

/// Opens the port for the other processes.
async fn process_port(args: &ServeArgs) -> Result<ProcessPort> {
    let wanted = args.process_addr.unwrap_or(SocketAddr::new(args.http_addr.ip(), 0));
    let ip = reachable_at(wanted.ip());
    let listener = match TcpListener::bind((ip, wanted.port())).await {
        Err(error) if error.kind() == ErrorKind::AddrNotAvailable => {
            let all = if ip.is_ipv4() { IpAddr::from(Ipv4Addr::UNSPECIFIED) } else { Ipv6Addr::UNSPECIFIED.into() };
            TcpListener::bind((all, wanted.port())).await
        }
        bound => bound,
    };
    let listener = listener.with_context(|| format!("cannot listen on {wanted} (--process-addr)"))?;
    let port = listener.local_addr().context("cannot read the address of the port for processes")?.port();
    Ok(ProcessPort { listener, address: SocketAddr::new(ip, port) })
}

fn default_url(address: SocketAddr, has_tls: bool) -> Result<ServiceUrl> {
    let scheme = if has_tls { "https" } else { "http" };
    let url = format!("{scheme}://{}", SocketAddr::new(reachable_at(address.ip()), address.port()));
    url.parse().with_context(|| format!("{url} cannot be the address of the service; give one with --url"))
}

/// The address at which other machines reach a port that is open on `ip`.
fn reachable_at(ip: IpAddr) -> IpAddr {
    if ip.is_unspecified() { main_address().unwrap_or(Ipv4Addr::LOCALHOST.into()) } else { ip }
}
