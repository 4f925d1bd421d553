//! Exported files, also hostile ones.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use history::recording::{Direction, ExportError, Measured};
use topology::demo::synthetic::SyntheticHost;
use topology::model::fact::{Image, Process};
use topology::model::redaction::Redaction;
use topology::{ImageId, ProcessId, ViewKind};

use super::*;

fn minute(number: u64) -> Timestamp {
    Timestamp(START.0 + number * MINUTE)
}

/// In each minute, a container replaces the previous one. The peer is down from minute 20 to 25, and `late` joins at minute 40.
fn incident() -> Peer {
    let mut peer = Peer::with_hosts(&["a", "b"], 64 * MIB);
    peer.put("b", [large_container("db", 2000, 0)]);
    for number in (1..=20).chain(25..=45) {
        if number == 25 {
            peer.restart_after(5 * MINUTE);
            ["a", "b"].into_iter().for_each(|host| peer.add_host(host));
        }
        peer.now = minute(number);
        peer.writer.add_metrics(&id("a"), SyntheticHost::new(0, 1).metrics(peer.now));
        peer.remove("a", container_key(&format!("c{}", number - 1)));
        peer.put("a", [container(&format!("c{number}"))]);
        if number == 40 {
            peer.add_host("late");
        }
        peer.commit();
    }
    peer
}

fn export(peer: &Peer, from: u64, to: u64) -> PathBuf {
    let path = peer.directory.path().join("incident.scope");
    peer.recording.export(minute(from), minute(to), Redaction::default(), &path).unwrap();
    path
}

/// Runs every query. Errors are fine.
fn query_all(recording: Recording) -> String {
    let recording = Arc::new(recording);
    let all = (Timestamp(0), Timestamp(u64::MAX));
    let _ = (recording.status(), recording.activity(all.0, all.1, Duration::ZERO));
    let _ = ["a", "b"].map(|host| recording.metrics(&id(host), &Measured::Host, all.0, all.1));
    let _ = [Direction::Earlier, Direction::Later]
        .map(|direction| recording.nearest_change(minute(18), direction, ViewKind::Containers));
    let directory = tempfile::tempdir().unwrap();
    let _ = recording.export(all.0, all.1, Redaction::default(), &directory.path().join("copy"));
    let mut replay = Replay::new(recording);
    let _ = [all.0, all.1, minute(26)].map(|at| replay.go_to(at));
    replay.go_to(minute(18)).map_or_else(|error| error.to_string(), |moment| describe(&moment))
}

fn edit(path: &Path, sql: &str) {
    rusqlite::Connection::open(path).unwrap().execute_batch(sql).unwrap();
}

#[test]
fn an_export_has_the_moments_of_its_period_and_no_others() {
    let peer = incident();
    let path = export(&peer, 17, 28);
    let bytes = fs::read(&path).unwrap();
    let file = Arc::new(Recording::open_export(&path).unwrap());
    assert_eq!((file.own(), file.status().from, file.status().to), (&id("a"), Some(minute(17)), Some(minute(28))));
    let mut replay = Replay::new(file.clone());
    for number in 15..=30 {
        let got = replay.go_to(minute(number)).unwrap();
        let want = peer.moment(minute(number));
        assert_eq!(got.is_recorded, want.is_recorded && (17..=28).contains(&number), "minute {number}");
        assert!(got.cluster.host(&id("late")).is_none());
        if got.is_recorded {
            assert_eq!(recorded_hosts(&got.cluster), recorded_hosts(&want.cluster), "minute {number}");
            let [got, want] = [got, want].map(|moment| format!("{:?}", moment.cluster.host(&id("a")).unwrap().metrics));
            assert_eq!(got, want, "minute {number}");
        }
    }
    let [got, want] =
        [&file, &peer.recording].map(|recording| recording.activity(minute(17), minute(28), Duration::ZERO).unwrap());
    assert_eq!(got, want);

    file.observe(peer.now, &Cluster::default());
    file.commit(peer.now).unwrap();
    assert!(fs::read(&path).unwrap() == bytes);
    assert_eq!(fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn a_redacted_export_has_all_moments_but_no_variables_arguments_or_labels() {
    let mut peer = Peer::with_hosts(&["a", "b"], 64 * MIB);
    for number in 1..=12 {
        let name = format!("c{number}");
        let text = format!("PRIVATE-{number}");
        let command = format!("server {text}");
        let labels = BTreeMap::from([(text.clone(), text.clone())]);
        let process = Process { command_line: command.clone(), ..Process::new(ProcessId { pid: 7, start: 1 }) };
        let image = Image { labels: labels.clone(), ..Image::new(ImageId::new("bbbb").unwrap()) };
        let env = [(text.clone(), Some(text))].into();
        let container = Container { command, labels, env, ..Container::new(ContainerId::new(&name).unwrap()) };
        peer.remove("b", container_key(&format!("c{}", number - 1)));
        peer.put("b", [Fact::Container(container), Fact::Image(image), Fact::Process(process)]);
        peer.run_for(MINUTE);
    }
    peer.change(|writer| writer.set_life(&id("b"), HostLiveness::Gone { since: minute(13) }));
    peer.run_for(MINUTE);
    let path = peer.directory.path().join("redacted");
    peer.recording.export(minute(8), minute(14), Redaction::ALL, &path).unwrap();

    let has_texts = |path: &Path| {
        let file = rusqlite::Connection::open(path).unwrap();
        ["SELECT entries FROM snapshots", "SELECT records FROM log"].map(|sql| {
            let mut statement = file.prepare(sql).unwrap();
            let mut blobs = statement.query_map([], |row| row.get::<_, Vec<u8>>(0)).unwrap().map(Result::unwrap);
            blobs.any(|blob| String::from_utf8_lossy(&zstd::decode_all(&*blob).unwrap()).contains("PRIVATE"))
        })
    };
    assert_eq!((has_texts(&export(&peer, 8, 14)), has_texts(&path)), ([true; 2], [false; 2]));
    let mut replay = Replay::new(Arc::new(Recording::open_export(&path).unwrap()));
    for at in (8..=14).map(minute) {
        assert_eq!(describe(&replay.go_to(at).unwrap()), peer.map(at));
    }
}

#[test]
fn an_export_of_a_gap_or_onto_another_file_fails_and_leaves_nothing() {
    let peer = incident();
    let path = peer.directory.path().join("incident.scope");
    assert!(matches!(
        peer.recording.export(minute(21), minute(24), Redaction::default(), &path),
        Err(ExportError::Empty { .. })
    ));
    assert!(!path.exists());
    fs::write(&path, "precious").unwrap();
    assert!(matches!(
        peer.recording.export(minute(1), minute(9), Redaction::default(), &path),
        Err(ExportError::File(_))
    ));
    assert_eq!(fs::read(&path).unwrap(), b"precious");
}

#[test]
fn other_files_are_refused_and_stay_unchanged() {
    let peer = incident();
    let path = export(&peer, 17, 28);
    let original = fs::read(&path).unwrap();
    let endless = "DROP TABLE log; CREATE VIEW log AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n)
                   SELECT i AS position, 0 AS first, x'' AS records FROM n";
    let cases: [(&dyn Fn(), &str); 7] = [
        (&|| fs::write(&path, "text").unwrap(), "not a file from `scope export`"),
        (&|| edit(&path, "PRAGMA journal_mode = WAL"), "not a file from `scope export`"),
        (&|| edit(&path, "PRAGMA user_version = 99"), "a newer version"),
        (&|| edit(&path, endless), "damaged"),
        (&|| fs::write(&path, &original[..original.len() - 4096]).unwrap(), "damaged"),
        (&|| fs::write(&path, [&original[..5 * 4096], &[0; 4096], &original[6 * 4096..]].concat()).unwrap(), "damaged"),
        (&|| edit(&path, "UPDATE runs SET last = 9223372036854775807"), "contains no recording"),
    ];
    let files = || fs::read_dir(peer.directory.path()).unwrap().count();
    for (number, (damage, want)) in cases.into_iter().enumerate() {
        fs::write(&path, &original).unwrap();
        damage();
        let before = (fs::read(&path).unwrap(), files());
        let error = Recording::open_export(&path).unwrap_err().to_string();
        assert!(error.contains(want), "case {number}: {error}");
        assert!((fs::read(&path).unwrap(), files()) == before, "case {number}");
    }
}

#[test]
fn absurd_numbers_in_a_file_cause_no_panic() {
    let peer = incident();
    let path = export(&peer, 17, 28);
    let original = fs::read(&path).unwrap();
    let tables = [
        ("runs", "start started_at first last"),
        ("stays", "id since until"),
        ("snapshots", "position stay base"),
        ("log", "position first"),
        ("samples", "position base"),
        ("minutes", "position changes levels"),
    ];
    for (table, column) in
        tables.iter().flat_map(|(table, columns)| columns.split(' ').map(move |column| (table, column)))
    {
        for value in [i64::MIN, i64::MAX] {
            fs::write(&path, &original).unwrap();
            edit(&path, &format!("PRAGMA synchronous = OFF; UPDATE OR IGNORE {table} SET {column} = {value}"));
            let _ = Recording::open_export(&path).map(query_all);
        }
    }
}

#[test]
fn hosts_with_malformed_or_huge_rows_are_unknown() {
    let peer = incident();
    let path = export(&peer, 17, 28);
    let original = fs::read(&path).unwrap();
    let pack = |plain: &[u8]| zstd::bulk::compress(plain, 1).unwrap();
    let unknown = "host-a unknown() host-b unknown()";
    let cases = [
        // column, its new value, map
        ("snapshots SET entries", b"junk".to_vec(), unknown),
        ("snapshots SET entries", pack(&vec![0; 17 << 20]), unknown),
        ("snapshots SET entries", pack(b"\x04host\x02\xff\xff\xff\xff"), "a(c18) b()"),
        ("log SET records", b"junk".to_vec(), unknown),
        ("samples SET gauges", pack(&[0xff; 100]), "host-a(c18) host-b(db)"),
        ("minutes SET moments", vec![0xff; 100], "host-a(c18) host-b(db)"),
    ];
    for (column, value, want) in cases {
        fs::write(&path, &original).unwrap();
        rusqlite::Connection::open(&path).unwrap().execute(&format!("UPDATE {column} = ?"), [value]).unwrap();
        assert_eq!(query_all(Recording::open_export(&path).unwrap()), want, "{column}");
    }
}

#[test]
fn a_padded_file_cannot_have_a_larger_host_than_the_mesh_accepts() {
    let peer = incident();
    let path = export(&peer, 17, 28);
    edit(&path, "INSERT INTO samples VALUES (1, 1, zeroblob(3000000))");
    let entries = zstd::bulk::compress(&vec![0xff; 18 << 20], 1).unwrap();
    rusqlite::Connection::open(&path).unwrap().execute("UPDATE snapshots SET entries = ?", [entries]).unwrap();
    assert_eq!(query_all(Recording::open_export(&path).unwrap()), "host-a unknown() host-b unknown()");
}
