//! Logs and screenshots of a test, in `target/e2e/<test>/`. If the test fails, the end of each log is printed.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

/// Number of lines that are printed of each log when its test fails.
const TAIL_LINES: usize = 40;

/// `target/debug` or `target/release`. Cargo puts programs there, and tests into its folder `build/PACKAGE/HASH/out`.
pub(crate) fn profile_directory() -> PathBuf {
    let program = std::env::current_exe().expect("/proc is mounted");
    let folder = program.parent().expect("a program is in a folder");
    let depth = if folder.ends_with("out") { 4 } else { 0 };
    folder.ancestors().nth(depth).expect("cargo has built the program").to_owned()
}

/// `target/e2e`. It remains after the run.
pub fn directory() -> PathBuf {
    profile_directory().with_file_name("e2e")
}

/// A path in `target` that another `command` must have created.
#[track_caller]
pub fn built_by(command: &str, path: &str) -> PathBuf {
    let path = directory().with_file_name(path);
    assert!(path.exists(), "{} is missing: `{command}` creates it", path.display());
    path
}

thread_local! {
    /// Directory for the logs of the test that runs on this thread.
    static OF_THIS_TEST: RefCell<PathBuf> = RefCell::new(directory());
}

/// Sets the name of the test on this thread, and removes the logs of its last run.
pub(crate) fn begin(name: &str) {
    let logs = directory().join(name.replace("::", "."));
    // Fails at the first run, when there are no logs yet.
    let _ = fs::remove_dir_all(&logs);
    OF_THIS_TEST.set(logs);
}

/// Reports how long something took, see [`note`].
pub fn measured(what: &str, took: Duration) {
    note(&format!("{what}: {:.2} s", took.as_secs_f64()));
}

/// Writes a line to `measured.log` and to the output of the test.
pub fn note(line: &str) {
    let directory = OF_THIS_TEST.with_borrow(PathBuf::clone);
    fs::create_dir_all(&directory).expect("the target directory is writable");
    let test = directory.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let file = File::options().create(true).append(true).open(directory.join("measured.log"));
    writeln!(file.expect("the target directory is writable"), "{line}").expect("the disk has room");
    // A closed terminal is no failure.
    let _ = writeln!(io::stderr(), "{test}: {line}");
}

/// A log file of the test on this thread.
#[derive(Debug)]
pub struct Log {
    path: PathBuf,
}

impl Log {
    /// Creates an empty log `name.log`. If it exists, the name is `name-1.log`, `name-2.log` and so on.
    pub fn create(name: &str) -> Self {
        let directory = OF_THIS_TEST.with_borrow(PathBuf::clone);
        fs::create_dir_all(&directory).expect("the target directory is writable");
        let files = (0..).map(|number| match number {
            0 => format!("{name}.log"),
            _ => format!("{name}-{number}.log"),
        });
        let path = files.map(|file| directory.join(file)).find(|path| !path.exists());
        let path = path.expect("a number is free");
        File::create(&path).expect("the target directory is writable");
        Self { path }
    }

    /// Opens the log to append the output of a child process.
    pub fn writer(&self) -> File {
        File::options().append(true).open(&self.path).expect("the log was created")
    }

    /// The whole log so far.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.path).unwrap_or_default()).into_owned()
    }
}

impl Drop for Log {
    fn drop(&mut self) {
        if thread::panicking() {
            let text = self.text();
            let lines: Vec<_> = text.lines().collect();
            let tail = &lines[lines.len().saturating_sub(TAIL_LINES)..];
            eprintln!("--- end of {}\n{}\n---", self.path.display(), tail.join("\n"));
        }
    }
}
