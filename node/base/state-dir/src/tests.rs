use std::fs::{self, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};

use tempfile::TempDir;

use super::*;

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

fn mode(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

#[test]
fn only_the_owner_can_open_a_new_state_directory() {
    let parent = TempDir::new().unwrap();
    let path = parent.path().join("state/scope");
    assert!(StateDir::open(&path).unwrap().is_none(), "`open` creates nothing");
    for _ in 0..2 {
        StateDir::create(&path).expect("creating it twice is no error");
        assert_eq!((mode(&path), mode(path.parent().unwrap())), (0o700, 0o700));
    }
}

#[test]
fn a_directory_that_others_can_change_is_refused() {
    // Columns: mode of the parent; mode of the state directory; a part of the error (`None`: the directory is accepted).
    let cases = [
        (0o755, 0o755, None),
        (0o1777, 0o700, None), // like a directory in /tmp
        (0o755, 0o777, Some("run `chmod go-w PATH/parent/scope`")),
        (0o755, 0o757, Some("run `chmod go-w PATH/parent/scope`")),
        (0o755, 0o1777, Some("for example --state-dir PATH/parent/scope/scope")),
        (0o777, 0o700, None), // others can only move or delete it
        (0o777, 0o707, Some("run `chmod go-w PATH/parent/scope`")),
    ];
    for (parent_mode, own_mode, want) in cases {
        let dir = TempDir::new().unwrap();
        let parent = dir.path().join("parent");
        let path = parent.join("scope");
        fs::create_dir_all(&path).unwrap();
        set_mode(&path, own_mode);
        set_mode(&parent, parent_mode);
        let want = want.map(|want| want.replace("PATH", &dir.path().display().to_string()));
        for opened in [StateDir::create(&path).map(Some), StateDir::open(&path)] {
            match (&want, opened) {
                (None, opened) => assert!(opened.expect("no other user can change it").is_some()),
                (Some(want), opened) => {
                    let error = opened.expect_err("others can change it").to_string();
                    assert!(error.contains(want), "{parent_mode:o} {own_mode:o}: {error}");
                }
            }
        }
        assert_eq!(fs::read_dir(&path).unwrap().count(), 0, "nothing was created");
    }
}

#[test]
fn the_target_of_a_link_in_the_path_is_checked_too() {
    let dir = TempDir::new().unwrap();
    let safe = dir.path().join("safe");
    let shared = dir.path().join("shared");
    fs::create_dir_all(safe.join("scope")).unwrap();
    fs::create_dir_all(shared.join("scope")).unwrap();
    set_mode(&shared.join("scope"), 0o777);
    symlink("safe/scope", dir.path().join("relative")).unwrap();
    symlink(&safe, dir.path().join("absolute")).unwrap();
    symlink(&shared, dir.path().join("to-shared")).unwrap();
    symlink("shared/../safe", dir.path().join("through-shared")).unwrap();
    symlink("loop", dir.path().join("loop")).unwrap();
    // Columns: the path; a part of the error (`None`: the directory is accepted).
    let cases = [
        ("relative", None),
        ("absolute/scope", None),
        ("absolute/../safe/./scope", None),
        ("to-shared/scope", Some("other users can write to")),
        ("through-shared/scope", None),
        ("loop", Some("cannot open")),
    ];
    for (path, want) in cases {
        match (StateDir::open(&dir.path().join(path)), want) {
            (Ok(opened), None) => assert!(opened.is_some(), "{path}"),
            (Err(error), Some(want)) => assert!(error.to_string().contains(want), "{path}: {error}"),
            (opened, _) => panic!("{path}: {opened:?}"),
        }
    }
}

/// Creates a file at the second path, like an attacker. If the file is a link, its target is the first path.
type Plant<'a> = &'a dyn Fn(&Path, &Path);

#[test]
fn a_planted_file_is_refused_and_its_target_is_unchanged() {
    let link = |target: &Path, path: &Path| symlink(target, path).unwrap();
    let hard_link = |target: &Path, path: &Path| fs::hard_link(target, path).unwrap();
    let pipe = |_: &Path, path: &Path| {
        rustix::fs::mknodat(rustix::fs::CWD, path, FileType::Fifo, Mode::RUSR | Mode::WUSR, 0).unwrap();
    };
    let writable = |_: &Path, path: &Path| {
        fs::write(path, "planted").unwrap();
        set_mode(path, 0o666);
    };
    let cases: [(Plant<'_>, &str); 4] = [
        (&link, "is a link"),
        (&hard_link, "has more than one name"),
        (&pipe, "is not a regular file"),
        (&writable, "can be changed by other users (mode 0666)"),
    ];
    for (plant, want) in cases {
        let dir = TempDir::new().unwrap();
        let target = dir.path().join("target");
        fs::write(&target, "precious").unwrap();
        let state_dir = StateDir::create(&dir.path().join("state")).unwrap();
        plant(&target, &state_dir.path_of("lock"));
        let errors = [state_dir.append("lock").unwrap_err(), state_dir.read("lock", 100).unwrap_err()];
        for error in errors.map(|error| error.to_string()) {
            assert!(error.contains(want) && error.contains("state/lock") && error.ends_with("remove it"), "{error}");
        }
        state_dir.write("lock", 0o600, b"new").unwrap();
        assert_eq!(fs::read(state_dir.path_of("lock")).unwrap(), b"new", "a write replaces the planted file");
        assert_eq!(fs::read(&target).unwrap(), b"precious");
    }
}

#[test]
fn a_file_keeps_its_content_when_it_is_opened_to_append() {
    let dir = TempDir::new().unwrap();
    let state_dir = StateDir::create(dir.path()).unwrap();
    for line in ["one\n", "two\n"] {
        state_dir.append("log").unwrap().write_all(line.as_bytes()).unwrap();
    }
    let stored = state_dir.read("log", 8).unwrap().unwrap();
    assert_eq!((stored.bytes.as_deref(), stored.mode), (Some(&b"one\ntwo\n"[..]), 0o600));
    assert_eq!(state_dir.read("log", 7).unwrap().unwrap().bytes, None, "the file is too long");
    state_dir.remove("log").unwrap();
    state_dir.remove("log").expect("a missing file is no error");
    assert!(state_dir.read("log", 8).unwrap().is_none());
}

#[test]
fn errors_contain_the_operation_that_failed() {
    let dir = TempDir::new().unwrap();
    fs::write(dir.path().join("file"), "").unwrap();
    let error = StateDir::create(&dir.path().join("file/state")).unwrap_err().to_string();
    assert!(error.starts_with("cannot open"), "{error}");

    let state_dir = StateDir::create(dir.path()).unwrap();
    fs::create_dir(state_dir.path_of("epoch")).unwrap();
    let error = state_dir.write("epoch", 0o600, b"1").unwrap_err().to_string();
    assert!(error.starts_with("cannot write"), "{error}");
}

mod needs_root {
    use std::os::unix::fs::{chown, lchown};

    use super::*;

    /// Any user id except that of root.
    const OTHER_USER: u32 = 4321;

    #[test]
    #[ignore = "needs root: run `make unit-as-root`"]
    fn a_directory_link_or_file_of_another_user_is_refused() {
        let dir = TempDir::new().unwrap();
        set_mode(dir.path(), 0o1777);
        let path = dir.path().join("scope");
        let link = dir.path().join("link");
        let state_dir = StateDir::create(&path).unwrap();
        symlink(&path, &link).unwrap();
        StateDir::open(&link).expect("the link belongs to root");
        lchown(&link, Some(OTHER_USER), None).unwrap();
        let error = StateDir::open(&link).unwrap_err().to_string();
        assert!(error.contains("link belongs to the user with id 4321"), "{error}");

        fs::write(state_dir.path_of("run.json"), "{}").unwrap();
        chown(state_dir.path_of("run.json"), Some(OTHER_USER), None).unwrap();
        let error = state_dir.read("run.json", 100).unwrap_err().to_string();
        assert!(error.contains("run.json belongs to the user with id 4321"), "{error}");

        fs::create_dir(path.join("below")).unwrap();
        chown(&path, Some(OTHER_USER), None).unwrap();
        for path in [path.clone(), path.join("below")] {
            let error = StateDir::create(&path).unwrap_err().to_string();
            assert!(error.contains("scope belongs to the user with id 4321"), "{error}");
        }
    }

    #[test]
    #[ignore = "needs root: run `make unit-as-root`"]
    fn a_directory_of_root_that_a_group_can_write_to_is_refused() {
        let dir = TempDir::new().unwrap();
        set_mode(dir.path(), 0o770);
        let error = StateDir::create(dir.path()).unwrap_err().to_string();
        assert!(error.contains("(mode 0770)") && error.contains("chmod go-w"), "{error}");
    }
}
