//! The flags of `scope launch`. Every flag except `--detach` and `--container` can also be set by an environment variable.

mod checks;
pub(super) mod control;
pub(super) mod mesh;
pub(super) mod notify;
pub(super) mod stored_history;
pub(super) mod web_page;

use std::fs::OpenOptions;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::sync::Arc;

use access::Role;
use anyhow::{Context, Result, ensure};
use clap::{Args, ValueEnum};
use node::discovery::PeerAddress;
use node::probe::connections::ConnectionSources;
use node::probe::cri;
use node::probe::docker::{self, ShownVariables};
use node::{DEMO_CONTAINERS_MAX, ProbeConfig, services_file};
use outbound::Url;

use super::hosted::service::ServiceHostArgs;
use super::launch::checks::CheckArgs;
use super::launch::control::ControlArgs;
use super::launch::mesh::MeshArgs;
use super::launch::notify::NotifyArgs;
use super::launch::stored_history::StoredHistoryArgs;
use super::launch::web_page::AccessArgs;
use super::running_peer::RunningPeerArgs;
use super::{CliCommand, parse};

/// Default port of the web page and its API. Weave Scope uses the same port.
pub(crate) const HTTP_PORT: u16 = 4040;

/// Flags of `scope launch`.
#[derive(Debug, Args)]
pub(crate) struct LaunchArgs {
    /// Other hosts that run scope: names or addresses, with or without a port [default port: 4030]
    ///
    /// One host is enough: peers tell each other about all others. If a name has several addresses, all of them are
    /// used. Names are looked up again and again, so a host may also start later. Examples: `db1`, `10.0.0.7`,
    /// `[2001:db8::1]:4031`, `fe80::1%eth0`.
    #[arg(value_name = "PEER", env = "SCOPE_PEERS", value_delimiter = ',')]
    pub(crate) peers: Vec<PeerAddress>,

    /// Address and port of the web page and its API
    ///
    /// Without a secret, everyone with a private address can see the map. With `127.0.0.1:4040`, only this machine can
    /// open the page, but other machines can still get the map from the mesh port. --local closes both.
    #[arg(long, value_name = "ADDR:PORT", env = "SCOPE_HTTP_ADDR", default_value_t = SocketAddr::from((Ipv4Addr::UNSPECIFIED, HTTP_PORT)), value_parser = http_addr)]
    pub(crate) http_addr: SocketAddr,

    /// Address at which people open the web page, for the links in notifications and logins [default: the address of this host]
    ///
    /// Example: `https://scope.example.org/`. The page also responds under this name.
    #[arg(long, value_name = "URL", env = "SCOPE_PUBLIC_URL", value_parser = public_url)]
    public_url: Option<Url>,

    /// Keep everything on this machine: accept no other machine, and connect to none
    ///
    /// The web page listens only on a loopback address, at the port of --http-addr. There is no mesh port and no search for
    /// peers. This implies --no-names, because look-ups would send addresses to the DNS server.
    #[arg(long, env = "SCOPE_LOCAL")]
    local: bool,

    #[command(flatten)]
    pub(crate) access: AccessArgs,

    #[command(flatten)]
    pub(crate) control: ControlArgs,

    #[command(flatten)]
    pub(crate) mesh: MeshArgs,

    #[command(flatten)]
    pub(crate) service: ServiceHostArgs,

    #[command(flatten)]
    pub(crate) history: StoredHistoryArgs,

    #[command(flatten)]
    pub(crate) notifications: NotifyArgs,

    #[command(flatten)]
    checks: CheckArgs,

    // The heading applies to all further flags.
    #[command(flatten, next_help_heading = "This host")]
    pub(crate) running: RunningPeerArgs,

    /// Name of this host on the map [default: the host name of this machine]
    #[arg(long, value_name = "NAME", env = "SCOPE_HOSTNAME", value_parser = host_name)]
    pub(crate) hostname: Option<String>,

    /// Docker daemon: unix:///PATH or tcp://HOST:PORT [default: $DOCKER_HOST, else Docker's socket]
    ///
    /// podman and the rootless daemons of users are found at their usual sockets.
    #[arg(long, value_name = "URL", env = "SCOPE_DOCKER_HOST")]
    pub(crate) docker_host: Option<String>,

    /// Directory where the host's /proc is mounted; needed only if scope runs in a container
    #[arg(long, value_name = "DIR", env = "SCOPE_PROC_ROOT", default_value = "/proc")]
    pub(crate) proc_root: PathBuf,

    /// Do not use Docker's API, which podman has too: containers are found by their cgroups, and appear with their id instead
    /// of their name
    #[arg(long, env = "SCOPE_NO_DOCKER")]
    pub(crate) no_docker: bool,

    /// Do not use the API of containerd and CRI-O, the container runtimes of Kubernetes: their containers have no names
    #[arg(long, env = "SCOPE_NO_CRI")]
    pub(crate) no_cri: bool,

    /// Read the API server of Kubernetes with the current context of this file [default: the service account of the pod, if there is one]
    ///
    /// scope reads pods, workloads, Services, Ingresses, network policies, nodes and events. The name of this host must be that of its
    /// node, see --hostname.
    #[arg(long, env = "SCOPE_KUBECONFIG", value_name = "FILE", conflicts_with = "no_orchestrators")]
    pub(crate) kubeconfig: Option<PathBuf>,

    /// Read neither the API server of Kubernetes nor the manager of a Swarm: no Services, and no desired replicas
    #[arg(long, env = "SCOPE_NO_ORCHESTRATORS")]
    pub(crate) no_orchestrators: bool,

    /// What to show of the environment variables of containers
    ///
    /// Secrets in command lines and labels are always masked. scope recognises most secrets, but not all.
    #[arg(long, value_name = "WHAT", env = "SCOPE_SHOW_ENV", default_value = "on-request")]
    pub(crate) show_env: ShowEnv,

    /// Do not load an eBPF program into the kernel: short connections may be missed, and their process is unknown
    #[arg(long, env = "SCOPE_NO_EBPF")]
    pub(crate) no_ebpf: bool,

    /// Do not read the kernel's connection tracking: connections through translated addresses and most of UDP may be
    /// missing
    #[arg(long, env = "SCOPE_NO_CONNTRACK")]
    pub(crate) no_conntrack: bool,

    /// Do not find out the DNS names of remote addresses
    ///
    /// By default, scope reads DNS answers from the network and looks up the names of other addresses. Without names,
    /// services outside the cluster appear as The Internet, and failing look-ups are not noticed.
    #[arg(long, env = "SCOPE_NO_NAMES")]
    pub(crate) no_names: bool,

    /// Do not measure usage against limits: full disks, throttling and the like cause no problems
    #[arg(long, env = "SCOPE_NO_LIMITS")]
    pub(crate) no_limits: bool,

    /// Do not follow systemd: units have no exit codes, logs and controls
    #[arg(long, env = "SCOPE_NO_SYSTEMD")]
    pub(crate) no_systemd: bool,

    /// Do not count requests: edges have no rate, errors and latency. --no-ebpf implies this
    #[arg(long, env = "SCOPE_NO_REQUESTS")]
    pub(crate) no_requests: bool,

    /// Make no TLS handshakes with the listeners of this host: only checks of sites read certificates
    #[arg(long, env = "SCOPE_NO_CERTIFICATES")]
    pub(crate) no_certificates: bool,

    /// TOML file that names services outside the cluster, to show each as a node; docs/guides/name-services.md explains the format
    #[arg(long, value_name = "FILE", env = "SCOPE_SERVICES")]
    pub(crate) services: Option<PathBuf>,

    /// Append the inputs of the diagnosis to FILE, so that a wrong diagnosis can be replayed
    ///
    /// The file has names, addresses and metrics, but no command lines, values of variables or paths of mounts. It also gets
    /// the logs of all containers and applications, with masked secrets. It needs up to 256 MB.
    #[arg(long, value_name = "FILE", env = "SCOPE_RECORD_DIAGNOSIS", conflicts_with_all = ["no_probe", "demo", "container"])]
    pub(crate) record_diagnosis: Option<PathBuf>,

    /// This host may vanish without a problem, as a laptop or an autoscaled machine does
    ///
    /// Otherwise the other peers expect it to stay after its first minute, and its loss is critical until it returns or is removed.
    #[arg(long, env = "SCOPE_EPHEMERAL")]
    pub(crate) ephemeral: bool,

    /// Do not observe this host: only show what other peers report
    #[arg(long, env = "SCOPE_NO_PROBE")]
    pub(crate) no_probe: bool,

    /// Show a made-up cluster of N containers instead of your hosts, to try the page
    ///
    /// This needs no root, observes nothing, and connects to no other peer. There is nothing to control.
    #[arg(long, value_name = "N", env = "SCOPE_DEMO", value_parser = clap::value_parser!(u32).range(1..=i64::from(DEMO_CONTAINERS_MAX)), conflicts_with_all = ["peers", "container"])]
    pub(crate) demo: Option<u32>,

    /// For tests and pictures: begin the demo this many seconds later
    #[arg(long, env = "SCOPE_DEMO_SKIP", value_name = "SECONDS", hide = true, requires = "demo")]
    pub(crate) demo_skip: Option<u32>,

    /// Format of the log on standard error
    ///
    /// $SCOPE_LOG sets the level: `info` is the default, `debug` logs more, `node=debug` logs more of one part of the
    /// program.
    #[arg(long, value_name = "FORMAT", env = "SCOPE_LOG_FORMAT", default_value = "text")]
    pub(crate) log_format: LogFormat,

    /// Run in the background; the log is scope.log in the state directory, with at most 10 MB and one older file
    ///
    /// The command returns when the peer works. `scope stop` stops the peer.
    // `--detach` has no environment variable, because the background peer would inherit it and start yet another peer.
    #[arg(long)]
    pub(crate) detach: bool,

    /// Run in a container of Docker or podman, which starts again with this machine
    ///
    /// This needs only the socket of the runtime. scope creates the image from its own program, so no registry is
    /// needed. The container is called `weavescope`, and `scope stop` stops it. A newer scope replaces the container and
    /// keeps its identity and its tokens.
    #[arg(long, conflicts_with = "proc_root")]
    pub(crate) container: bool,
}

impl LaunchArgs {
    /// Parses the arguments of an earlier `scope launch`. `None` if this version does not accept them.
    pub(crate) fn from_arguments(arguments: &[String]) -> Option<Self> {
        let command_line = ["scope", "launch"].into_iter().chain(arguments.iter().map(String::as_str));
        let command_line = Vec::from_iter(command_line.map(Into::into));
        match parse::command(parse::without_variables(parse::program()), &command_line, |_| None).ok()? {
            CliCommand::Launch(launch) => Some(launch.with_implied_flags()),
            _ => None,
        }
    }

    /// Applies `--local`. For a demo, switches off everything that concerns real hosts.
    pub(crate) fn with_implied_flags(mut self) -> Self {
        if self.demo.is_some() {
            self.no_probe = true;
            self.notifications = NotifyArgs::default();
            self.control.controls = Role::View;
            self.mesh.isolate();
            self.mesh.remove_secret();
        }
        if self.local {
            self.no_names = true;
            self.mesh.isolate();
            if !self.http_addr.ip().is_loopback() {
                self.http_addr.set_ip(Ipv4Addr::LOCALHOST.into());
            }
        }
        self
    }

    /// The address of the web page. A host of a service has none.
    pub(crate) fn page(&self) -> Option<SocketAddr> {
        (!self.service.connection.has_token()).then_some(self.http_addr)
    }

    /// The address at which people open the page, if the flags name one.
    pub(crate) fn public_url(&self) -> Option<&Url> {
        self.public_url.as_ref().or_else(|| Some(self.control.sign_on.page()?.url()))
    }

    /// The files with secrets that the flags name.
    pub(crate) fn secret_files(&self) -> Vec<PathBuf> {
        let files = self.mesh.secret_file.iter().chain(&self.service.connection.service_token_file);
        files
            .chain(&self.control.tls_key)
            .chain(&self.control.sign_on.provider.oidc_client_secret_file)
            .chain(&self.mesh.dns_update_key_file)
            .chain(&self.notifications.notify_file)
            .cloned()
            .collect()
    }

    /// The configuration of the probes. `None` if this host is not observed.
    ///
    /// # Errors
    /// If a flag names a wrong directory, daemon or file.
    pub(crate) fn probes(&self) -> Result<Option<ProbeConfig>> {
        if self.no_probe {
            return Ok(None);
        }
        let proc_root = self.proc_root.clone();
        ensure!(proc_root.join("stat").exists(), "--proc-root {}: this is not a /proc directory", proc_root.display());
        let docker = (!self.no_docker).then(|| docker::Config::new(self.docker_host.as_deref()));
        let mut docker = docker.transpose().context("--docker-host")?;
        if let Some(docker) = &mut docker {
            docker.variables = self.show_env.into();
        }
        let services = self.services.as_deref().map(services_file::read).transpose().context("--services")?;
        let open_recording = |path: &PathBuf| {
            let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path);
            file.map(Arc::new).with_context(|| format!("--record-diagnosis {}", path.display()))
        };
        Ok(Some(ProbeConfig {
            diagnosis_recording: self.record_diagnosis.as_ref().map(open_recording).transpose()?,
            timing: crate::process::timing::timing(),
            hostname: self.hostname.clone(),
            is_ephemeral: self.ephemeral,
            proc_root,
            docker,
            cri: if self.no_cri { Vec::new() } else { cri::Config::all(self.show_env.into()) },
            kubernetes: node::probe::orchestrators::kubernetes::Connection::find(self.kubeconfig.clone())
                .filter(|_| !self.no_orchestrators),
            swarm: !self.no_orchestrators,
            sources: ConnectionSources { ebpf: !self.no_ebpf, conntrack: !self.no_conntrack },
            names: !self.no_names,
            limits: !self.no_limits,
            systemd: !self.no_systemd,
            requests: !self.no_requests && !self.no_ebpf,
            certificates: !self.no_certificates,
            checks: self.checks.config()?,
            alerts: self.checks.alert.clone(),
            services: services.unwrap_or_default(),
            redaction: self.service.redaction(),
        }))
    }
}

/// Which part of the environment variables of containers is on the map.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum ShowEnv {
    /// Nothing
    None,
    /// Only the names
    Names,
    /// The names; the role logs can fetch the masked values from this host
    OnRequest,
    /// Names and values, with *** in place of secrets; all peers store them
    Masked,
}

impl From<ShowEnv> for ShownVariables {
    fn from(show: ShowEnv) -> Self {
        match show {
            ShowEnv::None => Self::None,
            ShowEnv::Names => Self::Names,
            ShowEnv::OnRequest => Self::OnRequest,
            ShowEnv::Masked => Self::Masked,
        }
    }
}

/// Format of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum LogFormat {
    /// Readable lines
    Text,
    /// One JSON object per line
    Json,
}

/// Parses an address with a port. `localhost:PORT` and `:PORT` (all IPv4 addresses) are accepted too.
pub(super) fn http_addr(text: &str) -> std::result::Result<SocketAddr, String> {
    let numeric = match text.rsplit_once(':') {
        Some(("localhost", port)) => format!("127.0.0.1:{port}"),
        Some(("", port)) => format!("0.0.0.0:{port}"),
        _ => text.to_owned(),
    };
    numeric
        .parse()
        .map_err(|_| "give an address and a port, as in `127.0.0.1:4040`, `[::1]:4040` or `:4040`".to_owned())
}

/// Parses the address of a page. Its path gets a final `/`, because the page uses relative addresses.
fn public_url(text: &str) -> std::result::Result<Url, &'static str> {
    let url = Url::parse(&format!("{}/", text.trim_end_matches('/'))).ok();
    url.filter(|url| ["http", "https"].contains(&url.scheme()) && !text.contains(['?', '#', '@']))
        .ok_or("give a URL such as https://scope.example.org/, without `?`, `#` and a user")
}

/// Longest host name, in bytes (RFC 1035 §2.3.4).
const HOST_NAME_BYTES_MAX: usize = 253;

pub(super) fn host_name(text: &str) -> std::result::Result<String, String> {
    let fits = (1..=HOST_NAME_BYTES_MAX).contains(&text.len());
    if fits && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-._".contains(&byte)) {
        Ok(text.to_owned())
    } else {
        Err(format!("1 to {HOST_NAME_BYTES_MAX} letters, digits, `-`, `.` and `_`"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_http_address_needs_a_port() {
        let cases = [
            ("127.0.0.1:80", Some("127.0.0.1:80")),
            ("[::1]:80", Some("[::1]:80")),
            ("localhost:80", Some("127.0.0.1:80")),
            (":80", Some("0.0.0.0:80")),
            ("80", None),
            ("localhost", None),
            ("example.org:80", None),
        ];
        for (text, want) in cases {
            assert_eq!(http_addr(text).ok().map(|address| address.to_string()).as_deref(), want, "{text}");
        }
    }
}
