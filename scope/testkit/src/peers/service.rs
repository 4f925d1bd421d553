//! The hosted service: `scope serve`, its tenants, and hosts that connect to it.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

use super::api::Api;
use super::mesh::lives;
use super::peer::{self, Peer, STATE_DIR, binary};
use crate::command::output;
use crate::hosts::host::{Host, Namespaces};
use crate::process::Process;
use crate::servers::tls::CertificateAuthority;
use crate::wait::{ensure, wait_for};

/// The port of the service, for people and for hosts.
pub const PORT: u16 = 4040;

/// Path of the certificate of the private authority, on each machine that connects with TLS.
const AUTHORITY_FILE: &str = "/run/service-ca.pem";

/// Flags for a host whose test needs only its processes.
pub const FEW_SOURCES: [&str; 4] = ["--no-docker", "--no-cri", "--no-ebpf", "--no-conntrack"];

/// The settings of a service. [`Service::serve`] starts a process.
pub struct Service {
    /// The machine whose address hosts and people use. `scope tenant` runs there too.
    front: Namespaces,
    /// The flags that say where the accounts are.
    accounts: Vec<String>,
    authority: Option<CertificateAuthority>,
    variables: Vec<(&'static str, &'static str)>,
}

/// A tenant, with a service token and an invitation.
#[derive(Clone)]
pub struct Tenant {
    pub token: String,
    /// The token of the invitation.
    pub invitation: String,
    /// A client that uses the invitation.
    pub api: Api,
}

impl Service {
    /// A service with SQLite and without TLS.
    pub fn on(front: &Host) -> Self {
        let accounts = ["--state-dir", STATE_DIR].map(str::to_owned).into();
        Self { front: front.namespaces().clone(), accounts, authority: None, variables: Vec::new() }
    }

    /// Adds TLS, with a certificate of a private authority.
    pub fn with_tls(self) -> Self {
        Self { authority: Some(CertificateAuthority::new()), ..self }
    }

    /// Replaces SQLite by PostgreSQL.
    pub fn with_database(mut self, url: &str) -> Self {
        self.accounts.extend(["--database", url].map(str::to_owned));
        self
    }

    /// Adds a variable to the environment of `scope serve`.
    pub fn with_variable(mut self, name: &'static str, value: &'static str) -> Self {
        self.variables.push((name, value));
        self
    }

    pub fn url(&self) -> String {
        self.url_at(self.front.address())
    }

    fn url_at(&self, address: Ipv4Addr) -> String {
        format!("{}://{address}:{PORT}", if self.authority.is_some() { "https" } else { "http" })
    }

    /// Starts `scope serve` on a machine, and waits until it is ready.
    #[track_caller]
    pub fn serve(&self, machine: &Host, arguments: &[&str]) -> Peer {
        let mut command = machine.namespaces().command(binary());
        command.arg("serve").args(&self.accounts).args(arguments).envs(self.variables.iter().copied());
        command.args(["--http-addr", &format!("0.0.0.0:{PORT}"), "--url", &self.url()]);
        if let Some(authority) = &self.authority {
            let ui::Tls { certificate, key } = authority.issue(self.front.address());
            for (flag, path, text) in [("--tls-cert", "/run/tls.crt", certificate), ("--tls-key", "/run/tls.key", key)]
            {
                write_private(machine, path, &text);
                command.args([flag, path]);
            }
        }
        let mut process = Peer::start(machine, command);
        wait_for("a service that is ready", || {
            assert_eq!(process.process().status(), None, "the service ended: {}", process.output());
            ensure(process.output().contains("The service is at "), || process.output())
        });
        process
    }

    /// The command `scope tenant …`, not started yet.
    pub fn tenant_command(&self, arguments: &[&str]) -> Command {
        let mut command = self.front.command(binary());
        command.arg("tenant").args(arguments).args(&self.accounts);
        command
    }

    /// Runs `scope tenant …` and returns its standard output, trimmed.
    #[track_caller]
    pub fn tenant(&self, arguments: &[&str]) -> String {
        let output = output(&mut self.tenant_command(arguments));
        assert!(output.status.success(), "scope tenant {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    }

    /// Adds a tenant. `limits` are flags of `scope tenant add`.
    #[track_caller]
    pub fn add_tenant(&self, name: &str, limits: &[&str]) -> Tenant {
        self.tenant(&[&["add", name], limits].concat());
        self.invite(name)
    }

    /// Creates an invitation to a tenant that exists.
    #[track_caller]
    pub fn invite(&self, name: &str) -> Tenant {
        let invitation = self.tenant(&["invite", name, "--role", "view", "--token"]);
        let api = self.api(name).with_token(Some(invitation.clone()));
        Tenant { token: self.tenant(&["token", name]), invitation, api }
    }

    /// A client of a tenant's API, without a token.
    pub fn api(&self, tenant: &str) -> Api {
        self.api_at(self.front.address(), tenant)
    }

    /// Like [`Service::api`], but the client connects to the process at `address`.
    pub fn api_at(&self, address: Ipv4Addr, tenant: &str) -> Api {
        Api::below(format!("{}/t/{tenant}", self.url_at(address)), address, self.authority.as_ref())
    }

    /// Returns the flags with which `machine` trusts the certificate of the service.
    pub fn trust(&self, machine: &Host) -> Vec<&'static str> {
        let Some(authority) = &self.authority else { return Vec::new() };
        write_private(machine, AUTHORITY_FILE, &authority.pem());
        vec!["--service-ca", AUTHORITY_FILE]
    }

    /// Starts `scope launch --service-token` on a host, without waiting for it.
    pub fn launch(&self, host: &Host, token: &str, arguments: &[&str]) -> Peer {
        let mut command = peer::command(host, "launch");
        command.arg(format!("--service-token={token}")).args(self.trust(host)).args(arguments);
        Peer::start(host, command)
    }
}

impl Tenant {
    /// Checks that the map shows exactly these hosts, and that all are live.
    pub fn shows_hosts(&self, names: &[&str]) -> Result<(), String> {
        let shown = lives(&self.api.view("hosts")?);
        let wanted: BTreeMap<_, _> = names.iter().map(|name| ((*name).to_owned(), None)).collect();
        ensure(shown == wanted, || format!("the map shows {shown:?}"))
    }

    /// Waits until [`Tenant::shows_hosts`] succeeds.
    #[track_caller]
    pub fn wait_hosts(&self, names: &[&str]) {
        wait_for(&format!("the hosts {names:?}"), || self.shows_hosts(names));
    }
}

/// A new process with a unique name. A map that shows it has received a fact since the start of the process.
pub struct Marker {
    pub name: String,
    _process: Process,
}

impl Marker {
    pub fn start(host: &Host) -> Self {
        static MARKERS: AtomicU32 = AtomicU32::new(0);
        Self::named(host, format!("marker-{}", MARKERS.fetch_add(1, Ordering::Relaxed)))
    }

    pub fn named(host: &Host, name: String) -> Self {
        let program = format!("/run/{name}");
        symlink("/bin/sleep", host.namespaces().path(&program)).expect("a host's own /run is writable");
        let mut command = host.namespaces().command(&program);
        command.arg("infinity");
        Self { name, _process: Process::spawn(command) }
    }

    /// Checks that the map shows the process.
    pub fn is_on(&self, api: &Api) -> Result<(), String> {
        api.view("processes?unconnected=show")?.has(&[&self.name])
    }

    #[track_caller]
    pub fn wait_on(&self, api: &Api) {
        wait_for("a new process on the map", || self.is_on(api));
    }
}

/// Writes a file that only root can read.
pub fn write_private(machine: &Host, path: &str, text: &str) {
    fs::write(machine.namespaces().path(path), text).expect("a host's own /run is writable");
    machine.run("chmod", &["600", path]);
}
