//! Names of the host's users, from passwd(5).

use std::collections::BTreeMap;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

/// Only this part of the passwd file is read. It has room for about 60,000 users, and the system's own users come first.
/// Further users are shown by number.
pub(super) const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

/// Names of the host's users. The passwd file is read again when it changes.
#[derive(Debug)]
pub(super) struct UserNames {
    /// Paths of the file, in the order in which they are tried.
    paths: [PathBuf; 2],
    modified: Option<SystemTime>,
    names: BTreeMap<u32, String>,
    /// Whether the file is longer than [`FILE_BYTES_MAX`].
    pub(super) is_cut: bool,
}

impl UserNames {
    /// The users of the host that has this `/proc`. The root directory of process 1 has the host's own files, even if this
    /// peer runs in a container.
    pub(super) fn of(proc_root: &Path) -> Self {
        let paths = [proc_root.join("1/root/etc/passwd"), PathBuf::from("/etc/passwd")];
        Self { paths, modified: None, names: BTreeMap::new(), is_cut: false }
    }

    /// Reads the file if it has changed. Returns whether it was read.
    pub(super) fn refresh(&mut self) -> bool {
        let found = self.paths.iter().find_map(|path| Some((path, fs::metadata(path).ok()?)));
        let Some((path, metadata)) = found else { return false };
        let modified = metadata.modified().ok();
        if modified == self.modified {
            return false;
        }
        let mut bytes = Vec::new();
        if fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes)).is_err() {
            return false;
        }
        self.is_cut = metadata.len() > FILE_BYTES_MAX;
        if self.is_cut {
            // The last line may end in the middle of a user's number.
            bytes.truncate(bytes.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
        }
        self.modified = modified;
        self.names = parse(&String::from_utf8_lossy(&bytes));
        true
    }

    /// The user's name, or the number if the user has no name.
    pub(super) fn name(&self, uid: u32) -> String {
        self.names.get(&uid).cloned().unwrap_or_else(|| uid.to_string())
    }
}

/// Users by number. If two users have the same number, the first one is used, as by getpwuid(3).
fn parse(text: &str) -> BTreeMap<u32, String> {
    let mut names = BTreeMap::new();
    for line in text.lines() {
        let mut fields = line.split(':');
        let name = fields.next();
        let uid = fields.nth(1).and_then(|uid| uid.parse().ok());
        if let (Some(name), Some(uid)) = (name.filter(|name| is_name(name)), uid) {
            names.entry(uid).or_insert_with(|| name.to_owned());
        }
    }
    names
}

/// Whether this is a plausible user name. The rules are less strict than those of useradd(8).
fn is_name(name: &str) -> bool {
    (1..=256).contains(&name.len()) && !name.starts_with(['+', '-', '#']) && !name.contains(|c: char| c.is_control())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_with_a_number_names_its_user() {
        let names =
            parse("root:x:0:0:root:/root:/bin/sh\ntoor:x:0:0::/:\n\n# x:x:1:\n+nis:x:2:\nbad\nbad:x:y:\na:x:7\n");
        let names: Vec<_> = names.iter().map(|(uid, name)| (*uid, name.as_str())).collect();
        assert_eq!(names, [(0, "root"), (7, "a")]);
    }

    #[test]
    fn a_changed_file_is_read_again() {
        let proc = tempfile::tempdir().expect("a temporary directory");
        let etc = proc.path().join("1/root/etc");
        fs::create_dir_all(&etc).expect("made");
        fs::write(etc.join("passwd"), "ann:x:1000:\n").expect("written");
        let mut users = UserNames::of(proc.path());
        assert!(users.refresh() && !users.refresh());
        assert_eq!((users.name(1000), users.name(1001)), ("ann".to_owned(), "1001".to_owned()));
        fs::write(etc.join("passwd"), "ann:x:1000:\nbob:x:1001:\n").expect("written");
        let later = SystemTime::now() + std::time::Duration::from_secs(5);
        let file = fs::File::options().append(true).open(etc.join("passwd")).expect("opened");
        file.set_modified(later).expect("set");
        assert!(users.refresh());
        assert_eq!(users.name(1001), "bob");
    }

    #[test]
    fn a_file_that_is_too_long_names_the_users_of_its_complete_lines() {
        let proc = tempfile::tempdir().expect("a temporary directory");
        let etc = proc.path().join("1/root/etc");
        fs::create_dir_all(&etc).expect("made");
        let mut text = (100..20_000).map(|uid| format!("u{uid}:x:{uid}:\n")).collect::<Vec<_>>().concat();
        let before_limit = "\ncut:x:7";
        text += &"#".repeat(usize::try_from(FILE_BYTES_MAX).expect("small") - text.len() - before_limit.len());
        fs::write(etc.join("passwd"), text + before_limit + "0000:\n").expect("written");
        let mut users = UserNames::of(proc.path());
        assert!(users.refresh() && users.is_cut);
        assert_eq!([19_999, 7, 70_000].map(|uid| users.name(uid)), ["u19999", "7", "70000"]);
    }
}
