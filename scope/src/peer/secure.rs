//! `scope init` and `scope join`: one command for each host of a secured mesh. Both store the secret, and continue like `scope install`.

use std::fs;
use std::io::{self, BufRead as _, IsTerminal as _, Read as _};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use api::peers::{MeshReport, PeerReport};
use node::discovery::MESH_PORT;
use node::map_address::{best_url, main_address};
use node::secret::{ClusterSecret, OperatorKey};
use node::state_dir::StateDir;
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};

use super::install::Installation;
use crate::args::LaunchArgs;
use crate::auth::login::code_for_all_hosts;
use crate::auth::secret::{JOIN_FILE, OPERATOR_FILE, write_keys};
use crate::client::local_peer::{self, block_on};
use crate::output::stdout::{print_line, print_notice};
use crate::secret_file;
use crate::settings::{MEMBERSHIP, Origin, SECRET_FILE, Settings, kept_secret};

/// The directory with the keys of the peer of the host. Other peers use their state directory.
const SYSTEM_KEYS: &str = "/etc/scope";

/// The secrets that `scope join` has replaced, one per line.
const REPLACED_FILE: &str = "replaced.secret";

/// Maximum time until a host has joined. After ten seconds, the peer says why it has not.
const JOIN_TIMEOUT: Duration = Duration::from_secs(20);

/// Creates the keys of a new mesh, starts its first peer, and prints the next steps. A second call uses the same keys.
pub(crate) fn init(mut launch: LaunchArgs, settings: Settings) -> Result<()> {
    kept_secret::restore(&mut launch)?;
    let (installation, directory) = plan(launch, settings)?;
    let key_file = directory.join(OPERATOR_FILE);
    let old_key = key_file.exists().then(|| secret_file::operator_key(&key_file)).transpose();
    let key = match (old_key.with_context(|| secret_file::shown(&key_file))?, installation.launch.mesh.secret()?) {
        (Some(key), secret) if secret.as_ref().is_none_or(|secret| secret == key.join_secret()) => key,
        (None, None) => {
            let key = OperatorKey::generate()?;
            write_keys(&directory, &key, None)?;
            key
        }
        _ => bail!(
            "this host already has a secret: `sudo scope status` shows where. Give it to `sudo scope join` on a further host"
        ),
    };
    let launch = start(installation, &directory, key.join_secret())?;
    let page =
        launch.public_url().map(ToString::to_string).or_else(|| best_url(launch.running.find().ok()?.http_addr?));
    let steps = format!(
        "
To add a host, run this there:
  sudo scope join {address}
It asks for this secret, which is also in {secret_file}:
  {secret}

This link logs you in on all hosts for 30 days, so keep it private:
  {page}#login={code}
If the browser warns about the certificate, compare it with the fingerprint from `sudo {login}`.

The operator key is {key_file}. Move it to your laptop: it controls all hosts, and so would an intruder on this one.
No host needs it. On the laptop, `scope login --key {OPERATOR_FILE}` creates further links.",
        address = mesh_address(&launch).unwrap_or_else(|| "THIS-HOST".to_owned()),
        secret_file = directory.join(JOIN_FILE).display(),
        secret = key.join_secret().reveal(),
        page = page.unwrap_or_default(),
        code = code_for_all_hosts(&key)?,
        login = launch.running.command("login"),
        key_file = key_file.display(),
    );
    steps.lines().try_for_each(print_line)
}

/// Reads the secret of a mesh, starts the peer, and waits until it is connected.
pub(crate) fn join(mut launch: LaunchArgs, settings: Settings) -> Result<()> {
    let given = &settings.given;
    let is_given =
        given.iter().any(|setting| setting.origin != Origin::File && MEMBERSHIP.contains(&setting.variable.as_str()));
    let secret = if is_given { launch.mesh.secret()? } else { None };
    // The file can be a pipe, which can be read only once.
    launch.mesh.remove_secret();
    let (installation, directory) = plan(launch, settings)?;
    let launch = start(installation, &directory, &secret.map_or_else(read_secret, Ok)?)?;
    let Some(first) = launch.peers.first() else {
        return print_line("No PEER was given, so this host waits for the others, and looks for them in DNS.");
    };
    print_notice(&format!("Connecting to {first}…"));
    let is_linked = |peer: &PeerReport| peer.link.is_some() && !peer.is_self;
    let has_joined = |report: &MeshReport| report.peers.iter().any(is_linked);
    let report = block_on(local_peer::wait_mesh(&local_peer::find(&launch.running)?, JOIN_TIMEOUT, has_joined))?;
    let lookups =
        report.discovery.iter().filter(|lookup| report.mesh.problems.is_empty() && lookup.name == first.to_string());
    let reasons =
        report.mesh.problems.iter().cloned().chain(lookups.map(|lookup| format!("{}: {}", lookup.name, lookup.state)));
    ensure!(
        has_joined(&report),
        "this host has not joined yet, and keeps trying. `sudo {}` checks the way. If the secret or the address was wrong, join again.\n{}",
        launch.running.command("doctor"),
        Vec::from_iter(reasons).join("\n")
    );
    print_line("This host has joined the mesh. The login link from `scope init` covers it too.")
}

/// A warning if the operator key is still where `scope init` has put it, for the peer with this settings file.
pub(super) fn operator_key_warning(settings_file: &Path) -> Option<String> {
    let directory =
        if settings_file == crate::settings::SYSTEM_FILE { Path::new(SYSTEM_KEYS) } else { settings_file.parent()? };
    let file = directory.join(OPERATOR_FILE);
    file.exists().then(|| {
        format!(
            "the operator key is still in {}, so an intruder here could control all hosts: move it to your laptop",
            file.display()
        )
    })
}

/// Returns a checked installation, and the directory for the keys.
fn plan(launch: LaunchArgs, settings: Settings) -> Result<(Installation, PathBuf)> {
    ensure!(launch.page().is_some(), "a host of a hosted service has no secret: use `scope install`");
    let directory = if settings.file.is_of_system() {
        SYSTEM_KEYS.into()
    } else {
        std::path::absolute(launch.running.state_dir()?)?
    };
    let installation = Installation::plan(launch, settings)?;
    installation.check()?;
    Ok((installation, directory))
}

/// Stores the secret, and starts the peer with it.
fn start(mut installation: Installation, directory: &Path, secret: &ClusterSecret) -> Result<LaunchArgs> {
    let keys = StateDir::create(directory)?;
    let path = keys.path_of(JOIN_FILE);
    let old_file = secret_file::shared_secret::<ClusterSecret>(&path).ok();
    let in_use = kept_secret::read(&installation.launch.running.state_dir()?);
    for old in old_file.iter().chain(&in_use).filter(|old| *old != secret) {
        back_up(&keys, old)?;
    }
    let write = |secret: &ClusterSecret| keys.write(JOIN_FILE, 0o600, format!("{}\n", secret.reveal()).as_bytes());
    write(secret)?;
    installation.file.set(SECRET_FILE, &path.to_string_lossy());
    installation.launch.mesh.secret_file = Some(path);
    installation.apply(|| Ok(old_file.iter().try_for_each(write)?))
}

fn back_up(keys: &StateDir, secret: &ClusterSecret) -> Result<()> {
    let path = keys.path_of(REPLACED_FILE);
    let earlier = fs::read_to_string(&path).unwrap_or_default();
    let line = format!("{}\n", secret.reveal());
    if earlier.contains(&line) {
        return Ok(());
    }
    keys.write(REPLACED_FILE, 0o600, (earlier + &line).as_bytes())?;
    print_line(format_args!("Added the earlier secret of this host to {}.", path.display()))
}

/// The address at which other hosts reach this one. It has a port only if that is unusual.
fn mesh_address(launch: &LaunchArgs) -> Option<String> {
    let listen = launch.mesh.advertise_addr.first().or(launch.mesh.mesh_addr.first())?;
    let ip = if listen.ip().is_unspecified() { main_address()? } else { listen.ip() };
    Some(if listen.port() == MESH_PORT { ip.to_string() } else { SocketAddr::new(ip, listen.port()).to_string() })
}

/// Reads the secret from standard input. A terminal does not show it.
fn read_secret() -> Result<ClusterSecret> {
    let stdin = io::stdin();
    let mut text = String::new();
    if stdin.is_terminal() {
        let usual = tcgetattr(&stdin)?;
        let mut hidden = usual.clone();
        hidden.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
        // Ctrl-C only ends the line, so that the echo returns.
        hidden.special_codes[SpecialCodeIndex::VEOL] = usual.special_codes[SpecialCodeIndex::VINTR];
        tcsetattr(&stdin, OptionalActions::Now, &hidden)?;
        print_notice("Paste the secret from `scope init`, and press Enter. It is not shown.");
        let read = stdin.lock().fill_buf().map(|line| String::from_utf8_lossy(line).into_owned());
        tcsetattr(&stdin, OptionalActions::Now, &usual)?;
        text = read?;
        ensure!(text.ends_with('\n'), "cancelled");
    } else {
        stdin.take(secret_file::BYTES_MAX).read_to_string(&mut text)?;
    }
    text.parse()
        .ok()
        .context("this is not the whole secret of a mesh: copy it from /etc/scope/join.secret on a host of the mesh")
}
