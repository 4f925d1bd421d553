//! A service on several machines, with tenants that have one host each.
//!
//! ```text
//!   hosts, browsers ── nginx ──┬── scope serve ──┐
//!                              ├── scope serve ──┼── PostgreSQL
//!                              └── scope serve ──┘
//! ```

use std::fs;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::api::Api;
use super::peer::Peer;
use super::service::{FEW_SOURCES, Marker, PORT, Service, Tenant};
use crate::hosts::host::Host;
use crate::hosts::lab::Lab;
use crate::logs::Log;
use crate::process::Process;
use crate::servers::postgres::Postgres;
use crate::wait::wait_for;

/// The names of the tenants. The host of each tenant has the same name.
const TENANTS: [&str; 4] = ["acme", "globex", "initech", "umbrella"];

/// The port on which each process accepts the other processes.
const PROCESS_PORT: u16 = 4041;

/// The port of `/metrics` and `/readyz`.
pub const METRICS_PORT: u16 = 4042;

/// Timeout of the tenants' requests. It is short, so that a request that hangs does not hide the end of an outage.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The fields are dropped in this order.
pub struct ServiceMachines {
    pub customers: Vec<Customer>,
    pub service: Service,
    /// `processes[i]` runs on `machines[i]`.
    pub processes: [Peer; 3],
    pub machines: [Host; 3],
    _nginx: (Process, Log),
    balancer: Host,
    _postgres: Postgres,
    pub database: Host,
}

/// A tenant with its only host.
pub struct Customer {
    pub name: &'static str,
    pub tenant: Tenant,
    pub peer: Peer,
    pub host: Host,
}

impl ServiceMachines {
    /// Starts everything, and waits until each tenant shows its host.
    #[track_caller]
    pub fn start(lab: &Lab) -> Self {
        let database = lab.host("database");
        let balancer = lab.host("balancer");
        let network = format!("--net=/proc/{}/ns/net", database.namespaces().init());
        let postgres = Postgres::start_in(&["nsenter", &network], (database.address(), 5432).into());
        let service = Service::on(&balancer).with_database(&postgres.url());
        let machines = ["service1", "service2", "service3"].map(|name| lab.host(name));
        let processes = machines.each_ref().map(|machine| serve(&service, machine, &balancer));
        let nginx = start_nginx(&balancer, &machines);
        let customers = TENANTS.iter().map(|name| Customer::start(lab, &service, name)).collect();
        let all =
            Self { customers, service, processes, machines, _nginx: nginx, balancer, _postgres: postgres, database };
        all.wait_live(Instant::now());
        all
    }

    /// Starts the process of a machine again, after it has ended.
    #[track_caller]
    pub fn serve_again(&mut self, machine: usize) {
        self.processes[machine] = serve(&self.service, &self.machines[machine], &self.balancer);
    }

    /// The index of the machine that owns the tenant of `api`.
    pub fn owner(&self, api: &Api) -> Result<usize, String> {
        let response = api.send("GET", "/api")?;
        let owner = response.headers().get("x-scope-process").and_then(|owner| owner.to_str().ok()?.parse().ok());
        let index = self.machines.iter().position(|machine| Some(process_address(machine)) == owner);
        index.ok_or_else(|| format!("no owner in {response:?}"))
    }

    /// Starts a process on each host, and waits until all maps show them. Returns the time from `since` until then.
    #[track_caller]
    pub fn wait_live(&self, since: Instant) -> Duration {
        let markers: Vec<_> = self.customers.iter().map(|customer| Marker::start(&customer.host)).collect();
        for (customer, marker) in self.customers.iter().zip(&markers) {
            wait_for(&format!("a live map of {}", customer.name), || {
                marker.is_on(&customer.tenant.api)?;
                customer.tenant.shows_hosts(&[customer.name])
            });
        }
        since.elapsed()
    }
}

impl Customer {
    #[track_caller]
    fn start(lab: &Lab, service: &Service, name: &'static str) -> Self {
        let mut tenant = service.add_tenant(name, &[]);
        tenant.api = tenant.api.with_timeout(REQUEST_TIMEOUT);
        let host = lab.host(name);
        Self { name, peer: service.launch(&host, &tenant.token, &FEW_SOURCES), tenant, host }
    }
}

fn process_address(machine: &Host) -> SocketAddr {
    (machine.address(), PROCESS_PORT).into()
}

#[track_caller]
fn serve(service: &Service, machine: &Host, balancer: &Host) -> Peer {
    let [own, proxy] = [process_address(machine).to_string(), balancer.address().to_string()];
    service.serve(
        machine,
        &["--process-addr", &own, "--trusted-proxy", &proxy, "--metrics-addr", &format!("0.0.0.0:{METRICS_PORT}")],
    )
}

fn start_nginx(balancer: &Host, machines: &[Host]) -> (Process, Log) {
    // With the default of `max_fails`, nginx avoids a restarted process for 10 s. After a rolling restart, it would avoid all.
    let servers = machines.iter().map(|machine| format!("server {}:{PORT} max_fails=0;", machine.address()));
    let servers = servers.collect::<Vec<_>>().join(" ");
    let settings = format!(
        "pid /run/nginx.pid;
        daemon off;
        events {{}}
        http {{
            access_log off;
            upstream scope {{ {servers} }}
            server {{
                listen {PORT};
                location / {{
                    proxy_pass http://scope;
                    proxy_http_version 1.1;
                    proxy_set_header Host $http_host;
                    proxy_set_header Upgrade $http_upgrade;
                    proxy_set_header Connection $http_connection;
                    proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
                    proxy_set_header X-Forwarded-Proto $scheme;
                    proxy_buffering off;
                    proxy_connect_timeout 1s;
                    proxy_read_timeout 1h;
                }}
            }}
        }}"
    );
    fs::write(balancer.namespaces().path("/run/nginx.conf"), settings).expect("a host's own /run is writable");
    let log = Log::create("nginx");
    let mut nginx = balancer.namespaces().command("nginx");
    nginx.args(["-e", "stderr", "-c", "/run/nginx.conf"]).stdout(log.writer()).stderr(log.writer());
    (Process::spawn(nginx), log)
}
