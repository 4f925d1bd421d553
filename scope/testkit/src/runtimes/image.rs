//! The container image of the tests. It is built from the machine's static busybox and `traffic`, so no registry is needed.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::json;
use tempfile::TempDir;

use crate::command::{output, succeed};
use crate::hosts::host::Namespaces;
use crate::peers::peer::binary;

/// Name of the image.
pub const IMAGE: &str = "demo/busybox:1";

/// The busybox applets in the image. Each has its own link, so that its process is not called `busybox`.
const APPLETS: [&str; 5] = ["cat", "nc", "sh", "sleep", "true"];

/// Name of the program in `scope/tests/e2e/traffic/main.rs`.
pub const TRAFFIC: &str = "traffic";

/// Builds [`IMAGE`] and imports it on a host with the command `program`, which is `docker` or `podman`, and its `options`.
#[track_caller]
pub fn import(namespaces: &Namespaces, program: &str, options: &[&str]) {
    let root = temporary_directory();
    fill(root.path());
    let mut archive = Command::new("tar")
        .args(["--directory", &root.path().to_string_lossy(), "--create", "."])
        .stdout(Stdio::piped())
        .spawn()
        .expect("Debian always has tar");
    let stream = archive.stdout.take().expect("stdout is a pipe");
    let output = output(namespaces.command(program).args(options).args(["import", "-", IMAGE]).stdin(stream));
    assert!(output.status.success(), "{program} import: {}", String::from_utf8_lossy(&output.stderr));
    assert!(archive.wait().is_ok_and(|status| status.success()), "tar failed");
}

/// Writes an image as a file in the format of `docker save`, for runtimes that cannot build an image. `add_files` gets its root.
#[track_caller]
pub(crate) fn archive(archive: &Path, name: &str, entrypoint: &[&str], add_files: impl FnOnce(&Path)) {
    let root = temporary_directory();
    let parts = temporary_directory();
    add_files(root.path());
    let layer = parts.path().join("layer.tar");
    tar(root.path(), &layer, &["."]);
    let checksum = output(Command::new("sha256sum").arg(&layer)).stdout;
    let checksum = String::from_utf8_lossy(&checksum[..64]).into_owned();
    let architecture = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let config = json!({
        "os": "linux", "architecture": architecture, "config": { "Entrypoint": entrypoint, "Env": ["PATH=/bin"] },
        "rootfs": { "type": "layers", "diff_ids": [format!("sha256:{checksum}")] },
    });
    let manifest = json!([{ "Config": "config.json", "RepoTags": [name], "Layers": ["layer.tar"] }]);
    for (name, content) in [("config.json", config), ("manifest.json", manifest)] {
        fs::write(parts.path().join(name), content.to_string()).expect("a new directory is writable");
    }
    tar(parts.path(), archive, &["manifest.json", "config.json", "layer.tar"]);
}

/// Copies a program to `/bin` below `root`, without its symbols and with its libraries.
#[track_caller]
pub fn add_program(root: &Path, program: &Path) {
    let copy = r#"mkdir -p bin && strip -o "bin/${0##*/}" "$0" && for it in $(ldd "$0" | grep -o '/[^ ]*'); do cp --parents "$it" .; done"#;
    succeed(Command::new("sh").args(["-c", copy]).arg(program).current_dir(root));
}

fn temporary_directory() -> TempDir {
    tempfile::tempdir().expect("the temporary directory is writable")
}

#[track_caller]
fn tar(directory: &Path, archive: &Path, names: &[&str]) {
    let mut command = Command::new("tar");
    command.arg("--directory").arg(directory).arg("--create").arg("--file").arg(archive).args(names);
    let output = output(&mut command);
    assert!(output.status.success(), "tar: {}", String::from_utf8_lossy(&output.stderr));
}

/// Creates links to the applets and to `traffic` in `directory`, for processes outside containers.
pub fn link_applets(directory: &Path) {
    fs::create_dir_all(directory).expect("a host's own /run is writable");
    for applet in APPLETS {
        symlink(busybox(), directory.join(applet)).expect("the directory is new");
    }
    symlink(traffic(), directory.join(TRAFFIC)).expect("the directory is new");
}

/// Writes the files of [`IMAGE`] into `root`.
pub(crate) fn fill(root: &Path) {
    let bin = root.join("bin");
    for directory in ["bin", "dev", "etc", "proc", "sys", "tmp"] {
        fs::create_dir_all(root.join(directory)).expect("a new directory is writable");
    }
    fs::copy(busybox(), bin.join("busybox")).expect("busybox was found");
    fs::copy(traffic(), bin.join(TRAFFIC)).expect("a new directory is writable");
    for applet in APPLETS {
        symlink("busybox", bin.join(applet)).expect("a new directory is writable");
    }
}

pub(crate) fn busybox() -> PathBuf {
    ["/usr/bin/busybox", "/bin/busybox"]
        .into_iter()
        .map(PathBuf::from)
        .find(|path| path.is_file())
        .expect("busybox was found")
}

/// Path of the `traffic` program, which is built next to `scope`. The path is valid on the test hosts too.
pub fn traffic() -> PathBuf {
    let program = Path::new(binary()).with_file_name(TRAFFIC);
    assert!(program.is_file(), "{} is missing: `make e2e` builds it", program.display());
    program
}
