//! A DNS server: BIND on its own host. It serves the zone `weave.local`, which can be changed with one TSIG key.

use std::collections::BTreeSet;
use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::Command;

use crate::command::output;
use crate::hosts::host::Host;
use crate::hosts::lab::Lab;
use crate::logs::Log;
use crate::process::Process;
use crate::wait::wait_for;

/// Directory of the server's files, on its host.
const DIR: &str = "/run/dns";

/// Path to which [`BindDnsServer::give_key`] writes the key.
pub const KEY_FILE: &str = "/run/scope-dns.key";

const KEY: &str = r#"key "scope-key" { algorithm hmac-sha256; secret "dGhlIGtleSBvZiB0aGUgdGVzdHM="; };"#;

const ZONE: &str = "\
$TTL 30
@    SOA  ns1 admin 1 60 60 600 1
@    NS   ns1
";

/// A running DNS server. Dropping this value ends the server.
pub struct BindDnsServer {
    process: Process,
    _log: Log,
    host: Host,
}

impl BindDnsServer {
    /// Starts a server and waits until it answers.
    #[track_caller]
    pub fn start(lab: &Lab) -> Self {
        let host = lab.host("dns");
        let path = |file: &str| host.namespaces().path(&format!("{DIR}/{file}"));
        fs::create_dir(path("")).expect("a host's own /run is writable");
        fs::write(path("weave.local.zone"), format!("{ZONE}ns1  A    {}\n", host.address())).expect("/run has room");
        fs::write(path("named.conf"), configuration()).expect("/run has room");
        // AppArmor restricts the installed program to its own directories. The restriction does not apply to a copy.
        fs::copy(program(), path("named")).expect("/run has room");
        let log = Log::create("named");
        let mut command = host.namespaces().command(&format!("{DIR}/named"));
        command.args(["-g", "-4", "-n", "1", "-c", &format!("{DIR}/named.conf")]);
        command.stdout(log.writer()).stderr(log.writer());
        let mut named = Self { process: Process::spawn(command), _log: log, host };
        wait_for("a DNS server that answers", || {
            if let Some(status) = named.process.status() {
                panic!("named ended: {status}");
            }
            named.records("weave.local", "SOA")
        });
        named
    }

    pub fn address(&self) -> Ipv4Addr {
        self.host.address()
    }

    /// Writes the key to a host, so that its peer can change the zone.
    pub fn give_key(&self, host: &Host) {
        fs::write(host.namespaces().path(KEY_FILE), KEY).expect("a host's own /run is writable");
    }

    /// Queries the server. Returns the data of each record, as `dig +short` prints it.
    pub fn records(&self, name: &str, kind: &str) -> Result<BTreeSet<String>, String> {
        let server = format!("@{}", self.address());
        let output = output(Command::new("dig").args([&server, "+short", "+tries=1", "+time=5", name, kind]));
        let text = String::from_utf8_lossy(&output.stdout);
        if output.status.success() {
            Ok(text.lines().map(ToOwned::to_owned).collect())
        } else {
            Err(format!("dig {name} {kind}: {text}"))
        }
    }
}

fn configuration() -> String {
    format!(
        r#"
options {{
    directory "{DIR}";
    pid-file none;
    session-keyfile "{DIR}/session.key";
    listen-on {{ any; }};
    recursion no;
    dnssec-validation no;
    notify no;
}};
controls {{ }};
{KEY}
zone "weave.local" {{
    type primary;
    file "weave.local.zone";
    update-policy {{ grant scope-key zonesub ANY; }};
}};
"#
    )
}

/// Path of `named`. Daemons are not in the PATH of normal users.
fn program() -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut directories = std::env::split_paths(&path).chain(["/usr/sbin".into()]);
    let program = directories.find_map(|directory| Some(directory.join("named")).filter(|program| program.is_file()));
    program.expect("named was found")
}
