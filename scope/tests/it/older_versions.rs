//! Tests that this version reads what the releases have written: the frames that peers exchange, the state directory, keys, and
//! exports.
//!
//! `make fixtures` records the files of a release once. They never change, because peers of that version exist. If one of these tests
//! fails, change the program.

mod history;

use std::collections::{BTreeMap, HashMap};
use std::fs::{self, Permissions};
use std::mem::discriminant;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use access::{Issuer, Role, TokenKey, TokenVerifier};
use gossip::mesh::{Config, Input, Mesh, Output, Time};
use gossip::wire::signing::{ClusterId, Ed25519};
use gossip::{EntryChange, EntryKey, Epoch, OriginId, PeerId, ReplicaLimits};
use libp2p_identity::Keypair;
use node::secret::{ClusterSecret, OperatorKey};
use serde_json::{Value, json};
use tempfile::TempDir;
use topology::demo::synthetic::SyntheticHost;
use topology::model::codec;
use topology::model::fact::{
    CompleteSet, ContainerHealth, Fact, InterfaceAddress, Member, Mount, Namespace, Object, ObjectKind, Party,
    ProbeStatus, RemoteName, Silence, SilenceProof, SourceState, SourceStatus, Symptom, SymptomKind, UnixListener,
    WatchOffer,
};
use topology::model::metrics::MetricSummary;
use topology::model::services::{RulePattern, ServiceRule};
use topology::{FactKey, Netns, Timestamp};

use crate::command::{launch, run, said, scope};

/// One directory for each version.
const FIXTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/versions");

/// File with the frames that a peer sends to a new neighbour. Before each frame are its time in milliseconds and its length, each
/// as a little-endian `u32`.
const FRAMES: &str = "frames";

/// The facts in the frames, by their keys.
const FACTS: &str = "facts.json";

/// Number of facts of each kind that are recorded.
const FACTS_OF_A_KIND: usize = 3;

/// If this environment variable is set, the files of this version are recorded first. `make fixtures` sets it.
const ACCEPT: &str = "SCOPE_ACCEPT";

/// A state directory.
const STATE: &str = "state";

/// The recorded files of the state directory. The certificate is not recorded, because it contains the name of the
/// machine. A peer without a certificate creates a new one.
const STATE_FILES: [&str; 4] = ["identity.key", "epoch", "revoked.json", "audit.log"];

/// The files of `scope secret new`, and the file `token` with a token of the operator.
const KEYS: &str = "keys";

/// Time that the recorded peers need to exchange everything.
const EXCHANGE: Duration = Duration::from_secs(2);

#[test]
fn the_facts_of_older_peers_are_read() {
    if std::env::var_os(ACCEPT).is_some() {
        record();
    }
    for version in versions() {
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
    let login = run(scope("login", state.path()).args(["--token", "--level", "view"]));
    let printed = said(&login);
    let id = printed.split([' ', '.']).nth(1).expect("the command prints `Login ID.`");
    let revoke = ["login", "revoke", id, "--state-dir"];
    let revoked = run(Command::new(env!("CARGO_BIN_EXE_scope")).args(revoke).arg(state.path()));
    assert!(revoked.status.success(), "{printed}{}", said(&revoked));
    drop(peer);
    for name in STATE_FILES {
        fs::copy(state.path().join(name), version.join(STATE).join(name)).expect("the peer has this file");
    }
    record_keys(&version.join(KEYS));
    record_frames(&version);
    history::record(&version);
}

fn record_keys(keys: &Path) {
    let created = run(Command::new(env!("CARGO_BIN_EXE_scope")).args(["secret", "new"]).arg(keys));
    assert!(created.status.success(), "{}", said(&created));
    let arguments = ["--token", "--level", "logs", "--host", "db1", "--key"];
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
    let (one, other) = (peer_of(&key), peer_of(&newcomer));
    let mut meshes = [mesh(&key, 1), mesh(&newcomer, 2)];
    meshes[0].publish(Time::ZERO, facts.iter().map(entry)).expect("the facts fit");
    meshes[0].handle(Time::ZERO, Input::Up { peer: other, address: ([10, 0, 0, 2], 4030).into(), dialed: false });
    meshes[1].handle(Time::ZERO, Input::Up { peer: one, address: ([10, 0, 0, 1], 4030).into(), dialed: true });
    let (mut now, mut recorded) = (Time::ZERO, Vec::new());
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

/// Some facts of each kind, with all of their fields.
fn sample() -> Vec<Fact> {
    let host = SyntheticHost::new(0, 2);
    let cluster = || topology::ClusterId::new("one").expect("an ID");
    let object =
        |kind| Object { cluster: cluster(), namespace: "shop".to_owned(), name: "web".to_owned(), kind, trouble: None };
    let others = [
        Fact::Member(Member {
            cluster: cluster(),
            node: "alpha".to_owned(),
            offer: WatchOffer::Watches,
            stale_since: None,
        }),
        Fact::Pod(object(ObjectKind::Pod(Box::default()))),
        Fact::Object(object(ObjectKind::Service(Box::default()))),
        Fact::CompleteSet(CompleteSet { cluster: cluster(), stale_since: None }),
        Fact::Namespace(Namespace {
            netns: Netns(4_026_532_000),
            networks: vec![InterfaceAddress::new("eth0", [172, 17, 0, 2].into(), 16)],
        }),
        Fact::RemoteName(RemoteName {
            address: [203, 0, 113, 9].into(),
            names: vec!["api.example.org".to_owned()],
            receivers: Vec::new(),
            reverse: Some("host9.example.org".to_owned()),
        }),
        Fact::UnixListener(UnixListener {
            address: UnixListener::address_of(7),
            path: "/run/db.sock".to_owned(),
            owner: topology::ProcessId { pid: 7, start: 70 },
        }),
        Fact::Silence(Silence {
            subject: "shop/db".to_owned(),
            from: Timestamp(1),
            until: Some(Timestamp(2)),
            person: "anna".to_owned(),
            proof: Some(SilenceProof { request: "/api".to_owned(), token: "v4.public.a".to_owned() }),
        }),
        Fact::Symptom(Symptom {
            serial: 1,
            subject: Party::outside("shop/db".to_owned()),
            kind: SymptomKind::Paused,
            since: Timestamp(1),
            is_in_use: true,
            change: String::new(),
            servers: Vec::new(),
        }),
        Fact::Services(vec![ServiceRule {
            pattern: RulePattern::Suffix("example.org".to_owned()),
            name: Some("Example".to_owned()),
            icon: Some("storage".to_owned()),
            group: Some("Examples".to_owned()),
        }]),
        Fact::Summary(MetricSummary { at: Timestamp(1_800_000_000_000), cpu: 1234, memory_kib: 2_000_000, load1: 56 }),
        Fact::Status(ProbeStatus {
            sources: [(
                "docker".to_owned(),
                SourceStatus {
                    state: SourceState::Degraded,
                    mode: "events".to_owned(),
                    reason: "it is slow".to_owned(),
                },
            )]
            .into(),
        }),
    ];
    let mut facts: Vec<Fact> = host.facts().into_iter().chain(others).collect();
    for fact in &mut facts {
        if let Fact::Container(container) = fact {
            container.health = Some(ContainerHealth::Healthy);
            container.mounts = vec![Mount {
                target: "/data".to_owned(),
                kind: "volume".to_owned(),
                source: "shop".to_owned(),
                read_only: true,
            }];
        }
    }
    // The synthetic host has several flows with the same key.
    facts.sort_by_cached_key(|fact| fact.key().to_string());
    facts.dedup_by_key(|fact| fact.key());
    let mut counts = HashMap::new();
    facts.retain(|fact| {
        let count = counts.entry(discriminant(fact)).or_insert(0);
        *count += 1;
        *count <= FACTS_OF_A_KIND
    });
    facts
}

fn versions() -> Vec<PathBuf> {
    let versions = fs::read_dir(FIXTURES).expect("`make fixtures` has recorded them");
    let versions: Vec<PathBuf> = versions.map(|version| version.expect("a directory").path()).collect();
    assert!(!versions.is_empty(), "no version has recorded files: run `make fixtures`");
    versions
}

/// The recorded frames, with their times.
fn frames(version: &Path) -> Vec<(Time, Vec<u8>)> {
    let bytes = fs::read(version.join(FRAMES)).expect("a recorded file");
    let (mut rest, mut frames) = (bytes.as_slice(), Vec::new());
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
    let copy = tempfile::tempdir().expect("a directory");
    for file in fs::read_dir(version.join(STATE)).expect("a recorded directory") {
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
