//! The hosted service: one process that shows the maps of many tenants. A **tenant** is a customer with its own mesh, and the
//! service is one more peer in that mesh.
//!
//! ```text
//!            /mesh/{tenant}/{token}   ┌────────┐ owner is this process  ┌───────────────┐
//! hosts ────────────────────────────▶ │ routes │ ─────────────────────▶ │ RunningTenant │ peer, and a site while people look
//! browsers ─────────────────────────▶ └────────┘                        └───────────────┘
//!            /t/{name}/…                │    └─ owner is another process ─▶ forward ══ Noise ══▶ its routes
//!                                   Directory ◀── database
//! ```
//!
//! Only `routes`, `tenants` and the `Directory` hold several tenants. A `RunningTenant` has no reference to another one, and shares no
//! data with it. A tenant without hosts, viewers and open outages is not running.
//!
//! Several processes can share one PostgreSQL database. Each tenant belongs to one of them (`processes`). Facts are never stored: if a
//! process ends, its hosts connect again and send their facts to the next owner.
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test fails by panicking"))]

mod forward;
mod monitoring;
mod problems;
mod process_port;
mod processes;
mod refusal;
mod routes;
mod running_tenant;
mod tenants;

use std::net::SocketAddr;
use std::sync::Arc;

use accounts::{Accounts, AccountsError, Directory, ProcessList};
use gossip_net::service::ServiceUrl;
use ipnet::IpNet;
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use ui::hosted::Gateway;

pub use ui::hosted::MEMBER_SESSION_MAX;
pub use ui::{CertificateError, Tls};

use processes::Processes;
use routes::Routes;
use tenants::Tenants;

/// Configuration of one process of the service.
#[derive(Debug)]
pub struct Config {
    /// The port for hosts and browsers.
    pub listener: TcpListener,
    /// The address under which hosts and people reach the service.
    pub url: ServiceUrl,
    /// With a certificate, other machines must use HTTPS.
    pub tls: Option<Tls>,
    /// Networks of load balancers that may name the client in `X-Forwarded-For`.
    pub trusted_proxies: Vec<IpNet>,
    /// The port for other processes of the service. `None`: this process is the only one.
    pub process_port: Option<ProcessPort>,
    /// The provider at which members of tenants sign in.
    pub provider: Option<ui::IdentityProvider>,
    /// The port for `/metrics` and `/readyz`.
    pub monitoring: Option<TcpListener>,
    /// Version of this program.
    pub version: &'static str,
}

/// The port on which a process accepts connections from other processes of the service.
#[derive(Debug)]
pub struct ProcessPort {
    /// The open port.
    pub listener: TcpListener,
    /// The address at which the other processes reach it. It also identifies this process.
    pub address: SocketAddr,
}

/// Why the service could not start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The database cannot be read.
    #[error(transparent)]
    Accounts(#[from] AccountsError),
    /// The certificate cannot be used.
    #[error(transparent)]
    Certificate(#[from] CertificateError),
}

/// Runs the service until `stop` is cancelled. Calls `ready` before it responds to the first request.
///
/// # Errors
/// [`StartError`]. The database is needed only at the start. If it is away later, the service continues with its copy of the accounts.
pub async fn run(
    config: Config,
    accounts: Accounts,
    stop: CancellationToken,
    ready: impl FnOnce(),
) -> Result<(), StartError> {
    let Config { listener, url, tls, trusted_proxies, process_port, provider, monitoring, version } = config;
    let stop = stop.child_token();
    let _stops_tasks = stop.clone().drop_guard();
    let monitored = Arc::new(monitoring::Monitored { routes: std::sync::OnceLock::new(), stop: stop.clone() });
    let _monitoring = monitoring
        .map(|port| tokio_util::task::AbortOnDropHandle::new(tokio::spawn(monitoring::serve(port, monitored.clone()))));
    let redirect = ui::RedirectUrl::new(format!("{url}{}", routes::SIGNED_IN)).ok();
    let single_sign_on = provider.map(|provider| ui::SingleSignOn { provider: Arc::new(provider), redirect });
    let gateway = Arc::new(Gateway::new(tls.as_ref(), trusted_proxies.clone(), single_sign_on, stop.clone())?);
    let directory = Directory::follow(accounts.clone(), stop.clone()).await?;
    let (accepted, from_processes) = mpsc::channel(process_port::ACCEPTED_MAX);
    let (processes, own_row) = match process_port {
        Some(ProcessPort { listener, address }) => {
            let secret = accounts.process_secret().await?;
            tokio::spawn(stop.clone().run_until_cancelled_owned(process_port::accept(
                listener,
                secret.clone(),
                gateway.clone(),
                accepted,
            )));
            let ProcessList { addresses, task } = ProcessList::join(accounts.clone(), address, stop.clone()).await?;
            (Processes::follow(address, secret, addresses, &stop).await, Some(task))
        }
        None => (Processes::alone(), None),
    };
    let access = ui::Access { trusted_proxies, ..ui::Access::default() };
    let pauses = Arc::new(problems::PauseDetector::new());
    let tenants =
        Tenants::new(running_tenant::Settings { access, accounts, url: url.clone(), pauses, version }, stop.clone());
    let https_url = tls.is_some().then_some(url);
    let routes = Arc::new(Routes { gateway, directory, processes, tenants, https_url });
    monitored.routes.get_or_init(|| routes.clone());
    ready();
    tokio::join!(
        routes.gateway.serve(listener, from_processes, routes.clone().into_router()),
        stop.run_until_cancelled(routes.tenants.maintain(&routes.directory, &routes.processes)),
        stop.run_until_cancelled(routes.tenants.follow_database(&routes.directory, &routes.processes)),
    );
    if let Some(task) = own_row {
        _ = task.await; // it deletes the row
    }
    Ok(())
}
