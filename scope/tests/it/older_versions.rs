//! Tests that this version reads what the releases have written: the frames that peers exchange, the state directory, keys, and the
//! database of the hosted service. Of 0.4, only the keys, the identity, the revocations and the accounts stay valid.
//!
//! `make fixtures` records the files of a release once. They never change, because peers of that version exist. If one of these tests
//! fails, change the program.

mod history;
mod hosted_service;
mod samples;

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use access::{Issuer, Role, TokenKey, TokenVerifier};
use diagnosis::Problem;
use gossip::mesh::{Config, Input, Mesh, Output, Time};
use gossip::wire::signing::{ClusterId, Ed25519};
use gossip::{EntryChange, EntryKey, Epoch, OriginId, PeerId, ReplicaLimits};
use libp2p_identity::Keypair;
use node::secret::{ClusterSecret, OperatorKey};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tempfile::TempDir;
use topology::FactKey;
use topology::model::codec;
use topology::model::fact::Fact;
use ui::RevokedToken;

use self::samples::sample;
use crate::command::{launch, run, said, scope};

/// One directory for each version.
const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/versions");

/// File with the frames that a peer sends to a new neighbour. Before each frame are its time in milliseconds and its length, each
/// as a little-endian `u32`.
const FRAMES: &str = "frames";

/// The facts in the frames, by their keys.
const FACTS: &str = "facts.json";

/// If this environment variable is set, the files of this version are recorded first. `make fixtures` sets it.
const ACCEPT: &str = "SCOPE_ACCEPT";

/// A state directory.
const STATE: &str = "state";

/// The recorded files of the state directory. The certificate is not recorded, because it contains the name of the
/// machine. A peer without a certificate creates a new one.
const STATE_FILES: [&str; 4] = ["identity.key", "epoch", "revoked.json", "audit.log"];

/// A file of the state directory that a peer without probes does not write.
const PROBLEMS: &str = "problems.json";

/// The files of `scope secret new`, and the file `token` with a token of the operator.
const KEYS: &str = "keys";

/// Time that the recorded peers need to exchange everything.
const EXCHANGE: Duration = Duration::from_secs(2);

#[test]
fn the_facts_of_this_version_and_of_recorded_ones_are_read() {
    if std::env::var_os(ACCEPT).is_some() {
        record();
    }
    let own = recorded_now();
    for version in compatible_versions().chain([own.path().to_owned()]) {
        let peer = peer_id(&version);
        let mut reader = mesh(&Keypair::generate_ed25519(), 2);
        let mut facts = BTreeMap::new();
        reader.handle(Time::ZERO, Input::Up { peer, address: ([10, 0, 0, 1], 4030).into(), dialed: true });
        for (at, frame) in frames(&version) {
            reader.handle(at, Input::Tick);
            reader.handle(at, Input::Received { from: peer, frame: frame.into() });
            while let Some(output) = reader.poll_output() {
                match output {
                    Output::Changed { interval, .. } => facts.extend(interval.changes().iter().filter_map(fact)),
                    Output::Send { to, frame } => reader.handle(at, Input::Sent { to, bytes: frame.len() }),
                    Output::Disconnect { why, .. } => panic!("{}: {why:?}", version.display()),
                    _ => {}
                }
            }
        }
        let recorded: BTreeMap<String, Value> =
            serde_json::from_value(read_json(&version.join(FACTS))).expect("a map of facts");
        assert!(recorded.keys().eq(facts.keys()), "{}: {:?}", version.display(), facts.keys());
        for (key, was) in &recorded {
            assert!(
                contains(&facts[key], was),
                "{}: {key} was {was}, and is read as {}",
                version.display(),
                facts[key]
            );
        }
    }
}

#[test]
fn a_peer_keeps_its_id_when_a_newer_version_starts() {
    for version in versions() {
        let copy = copy_of_state(&version);
        let epoch = || -> u64 {
            let text = fs::read_to_string(copy.path().join("epoch")).expect("the epoch");
            text.trim().parse().expect("a number")
        };
        let before = epoch();
        let _peer = launch(copy.path(), Stdio::null());
        let status = run(scope("status", copy.path()).arg("--json"));
        let printed: Value = serde_json::from_slice(&status.stdout).unwrap_or_else(|_| panic!("{}", said(&status)));
        assert_eq!(printed["about"]["id"], peer_id(&version).to_string(), "{}", version.display());
        assert_eq!(epoch(), before + 1);
    }
}

/// A peer starts even if it misreads these files.
#[test]
fn the_revocations_and_problems_of_older_versions_lose_no_field() {
    fn check<T: Serialize + DeserializeOwned>(file: &Path) {
        let was = read_json(file);
        let is = json!(serde_json::from_value::<Vec<T>>(was.clone()).expect("a valid list"));
        assert!(contains(&is, &was), "{} is read as {is}", file.display());
    }
    versions().iter().for_each(|version| check::<RevokedToken>(&version.join(STATE).join("revoked.json")));
    compatible_versions().for_each(|version| check::<Problem>(&version.join(STATE).join(PROBLEMS)));
}

/// `make fuzz-facts` reads this file, because the recorded outages lack some kinds of facts.
#[test]
fn generated_samples_of_facts_are_current() {
    let file = Path::new(FIXTURES).with_file_name(FACTS);
    let current = read_json(&recorded_now().path().join(FACTS));
    if std::env::var_os(ACCEPT).is_some() {
        write_json(&file, &current);
    }
    assert!(read_json(&file) == current, "run `make generate`");
}

#[test]
fn older_keys_and_tokens_stay_valid() {
    for version in versions() {
        let text = |name| fs::read_to_string(version.join(KEYS).join(name)).expect("a recorded file");
        let secret: ClusterSecret = text("join.secret").trim().parse().expect("a secret");
        let key: OperatorKey = text("operator.key").trim().parse().expect("a key");
        assert_eq!(key.join_secret().reveal(), secret.reveal(), "{}", version.display());

        let host = TokenKey::new(&[1; 32], Issuer::Host("db1".to_owned()));
        let operator = secret.operator_keys().next();
        let verifier = TokenVerifier::new(&host, operator, vec!["db1".to_owned()]).expect("a valid key");
        let login = verifier.verify(text("token").trim(), jiff::Timestamp::UNIX_EPOCH).expect("a valid token").claims;
        assert_eq!((login.role, login.hosts), (Role::Logs, vec!["db1".to_owned()]), "{}", version.display());
    }
}

/// Records the files of this version.
fn record() {
    let version = Path::new(FIXTURES).join(env!("CARGO_PKG_VERSION"));
    assert!(!version.exists(), "{} is frozen: raise the version in Cargo.toml first", version.display());
    fs::create_dir_all(version.join(STATE)).expect("the source code is writable");
    let state = tempfile::tempdir().expect("a directory");
    let peer = launch(state.path(), Stdio::null());
    let revoke = ["login", "revoke", "--all", "--state-dir"];
    let revoked = run(Command::new(env!("CARGO_BIN_EXE_scope")).args(revoke).arg(state.path()));
    assert!(revoked.status.success(), "{}", said(&revoked));
    drop(peer);
    for name in STATE_FILES {
        fs::copy(state.path().join(name), version.join(STATE).join(name)).expect("the peer has this file");
    }
    write_json(&version.join(STATE).join(PROBLEMS), &json!([samples::problem()]));
    record_keys(&version.join(KEYS));
    record_frames(&version);
    history::record(&version);
    hosted_service::record(&version);
}

fn record_keys(keys: &Path) {
    let created = run(Command::new(env!("CARGO_BIN_EXE_scope")).args(["secret", "new"]).arg(keys));
    assert!(created.status.success(), "{}", said(&created));
    let arguments = ["--token", "--role", "logs", "--host", "db1", "--key"];
    let token = run(scope("login", &keys.join("no-peer")).args(arguments).arg(keys.join("operator.key")));
    assert!(token.status.success(), "{}", said(&token));
    fs::write(keys.join("token"), token.stdout).expect("the source code is writable");
}

fn record_frames(version: &Path) {
    let facts = sample();
    let entry = |fact: &Fact| {
        let key = EntryKey::new(fact.key().to_string().as_bytes()).expect("a short key");
        (key, Some(codec::encode(fact).into()))
    };

    let key = keypair(version);
    let newcomer = Keypair::generate_ed25519();
    let one = peer_of(&key);
    let other = peer_of(&newcomer);
    let mut meshes = [mesh(&key, 1), mesh(&newcomer, 2)];
    meshes[0].publish(Time::ZERO, facts.iter().map(entry)).expect("the facts fit");
    meshes[0].handle(Time::ZERO, Input::Up { peer: other, address: ([10, 0, 0, 2], 4030).into(), dialed: false });
    meshes[1].handle(Time::ZERO, Input::Up { peer: one, address: ([10, 0, 0, 1], 4030).into(), dialed: true });
    let mut now = Time::ZERO;
    let mut recorded = Vec::new();
    while now < EXCHANGE {
        for (from, to, sender) in [(0, 1, one), (1, 0, other)] {
            while let Some(output) = meshes[from].poll_output() {
                let Output::Send { to: receiver, frame } = output else { continue };
                if from == 0 {
                    let at = u32::try_from(now.as_millis()).expect("a few seconds");
                    let len = u32::try_from(frame.len()).expect("a short frame");
                    recorded.extend([&at.to_le_bytes()[..], &len.to_le_bytes(), &frame].concat());
                }
                meshes[from].handle(now, Input::Sent { to: receiver, bytes: frame.len() });
                meshes[to].handle(now, Input::Received { from: sender, frame });
            }
        }
        now += Duration::from_millis(10);
        meshes.iter_mut().for_each(|mesh| mesh.handle(now, Input::Tick));
    }
    fs::write(version.join(FRAMES), recorded).expect("the source code is writable");
    let facts: BTreeMap<String, &Fact> = facts.iter().map(|fact| (fact.key().to_string(), fact)).collect();
    write_json(&version.join(FACTS), &json!(facts));
}

fn versions() -> Vec<PathBuf> {
    let versions = fs::read_dir(FIXTURES).expect("`make fixtures` has recorded them");
    let versions: Vec<PathBuf> = versions.map(|version| version.expect("a directory").path()).collect();
    assert!(!versions.is_empty(), "no version has recorded files: run `make fixtures`");
    versions
}

/// The releases whose peers and files this version must understand completely.
fn compatible_versions() -> impl Iterator<Item = PathBuf> {
    versions().into_iter().filter(|version| version.join(FRAMES).exists())
}

/// A directory with the frames and the facts of this version.
fn recorded_now() -> TempDir {
    let own = tempfile::tempdir().expect("a directory");
    let key = Keypair::generate_ed25519().to_protobuf_encoding().expect("an ed25519 key");
    fs::create_dir(own.path().join(STATE)).expect("our own directory");
    fs::write(own.path().join(STATE).join("identity.key"), key).expect("our own directory");
    record_frames(own.path());
    own
}

/// The recorded frames, with their times.
fn frames(version: &Path) -> Vec<(Time, Vec<u8>)> {
    let bytes = fs::read(version.join(FRAMES)).expect("a recorded file");
    let mut rest = bytes.as_slice();
    let mut frames = Vec::new();
    while let Some((head, after)) = rest.split_first_chunk::<8>() {
        let [at, len] = [0, 4].map(|start| u32::from_le_bytes(head[start..start + 4].try_into().expect("four bytes")));
        let (frame, after) = after.split_at(len as usize);
        frames.push((Time::from_millis(at.into()), frame.to_vec()));
        rest = after;
    }
    frames
}

fn keypair(version: &Path) -> Keypair {
    let bytes = fs::read(version.join(STATE).join("identity.key")).expect("a recorded file");
    Keypair::from_protobuf_encoding(&bytes).expect("a key")
}

fn peer_of(key: &Keypair) -> PeerId {
    PeerId::try_from(key.public()).expect("an ed25519 key")
}

fn peer_id(version: &Path) -> PeerId {
    peer_of(&keypair(version))
}

pub(crate) fn mesh(key: &Keypair, number: u8) -> Mesh {
    let config = Config {
        role: gossip::mesh::Role::Member,
        cluster: ClusterId::OPEN,
        agent: concat!("scope/", env!("CARGO_PKG_VERSION")).to_owned(),
        addresses: vec![([127, 0, 0, number], 9).into()],
        limits: ReplicaLimits::default(),
        forget_after: Duration::from_secs(600),
    };
    let origin = OriginId { peer: peer_of(key), epoch: Epoch(1) };
    Mesh::new(config, origin, Arc::new(Ed25519::try_from(key).expect("an ed25519 key")), [number; 32], Time::ZERO)
}

/// The key and the value of a changed fact. `None` for the entries of the mesh itself.
fn fact(change: &EntryChange) -> Option<(String, Value)> {
    let key: FactKey = std::str::from_utf8(change.key.as_bytes()).ok()?.parse().ok()?;
    let value = change.value.as_ref().expect("nothing was removed");
    let fact = codec::decode(&key, value).unwrap_or_else(|error| panic!("{key}: {error}"));
    Some((key.to_string(), serde_json::to_value(&fact).expect("plain data")))
}

/// Whether `new` has all that `old` has. Newer versions may add fields.
fn contains(new: &Value, old: &Value) -> bool {
    match (new, old) {
        (Value::Object(new), Value::Object(old)) => {
            old.iter().all(|(name, old)| new.get(name).is_some_and(|new| contains(new, old)))
        }
        (Value::Array(new), Value::Array(old)) => {
            new.len() == old.len() && new.iter().zip(old).all(|(new, old)| contains(new, old))
        }
        _ => new == old,
    }
}

fn copy_of_state(version: &Path) -> TempDir {
    copy_of(&version.join(STATE))
}

fn copy_of(directory: &Path) -> TempDir {
    let copy = tempfile::tempdir().expect("a directory");
    for file in fs::read_dir(directory).expect("a recorded directory") {
        let file = file.expect("a file").path();
        let copied = copy.path().join(file.file_name().expect("a file has a name"));
        fs::copy(&file, &copied).expect("the new directory is writable");
        // git stores only the permission to execute a file. The files of a state directory must be readable only by their
        // owner.
        fs::set_permissions(&copied, Permissions::from_mode(0o600)).expect("our own file");
    }
    copy
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).expect("a recorded file")).expect("JSON")
}

fn write_json(path: &Path, value: &Value) {
    fs::write(path, format!("{value:#}\n")).expect("the source code is writable");
}
