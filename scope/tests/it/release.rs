//! Tests the files of `make release`, and its install script against a local server.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::thread;

use tempfile::TempDir;

use crate::command::{run, said};

/// The server sends the files of a release as they are, or with the fault that the first part of the path names.
struct Release {
    directory: TempDir,
    url: String,
}

impl Release {
    /// Its programs are scripts that print their architecture and the version, because two real builds would take half an hour.
    fn publish(version: &str) -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("an address"));
        let script = format!(
            r#"for it in amd64 arm64; do
                mkdir $it && printf '#!/bin/sh\n[ "$1" = --version ] && echo scope {version} %s' $it >$it/scope
                (cd $it && touch NOTICES scope_{version}_$it.deb && sha256sum scope NOTICES *.deb >SHA256SUMS)
            done
            "$0" files published {url}/intact registry.example.org/scope:{version} amd64 arm64"#
        );
        let release = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/release.sh");
        let made = run(Command::new("sh").args(["-ec", &script, release]).current_dir(&directory));
        assert!(made.status.success(), "{}", said(&made));
        let files = directory.path().join("published");
        thread::spawn(move || serve(&listener, &files));
        Self { directory, url }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.directory.path().join("published").join(name)
    }

    /// Runs the install script on a machine for which `uname -m` prints `machine`.
    fn install(&self, prefix: &Path, machine: &str, fault: Option<&str>) -> Output {
        let uname = self.directory.path().join("uname");
        fs::write(&uname, format!("#!/bin/sh\n[ $1 = -s ] && echo Linux || echo {machine}")).expect("a new file");
        fs::set_permissions(&uname, fs::Permissions::from_mode(0o755)).expect("our own file");
        let mut install = Command::new("sh");
        install.arg(self.file("install.sh")).env_clear().env("PREFIX", prefix);
        install.env("PATH", format!("{}:/usr/bin:/bin", self.directory.path().display()));
        run(install.envs(fault.map(|fault| ("SCOPE_URL", format!("{}/{fault}", self.url)))))
    }
}

fn serve(listener: &TcpListener, files: &Path) {
    for mut client in listener.incoming().flatten() {
        let head =
            Vec::from_iter(BufReader::new(&client).lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
        let path = head[0].split(' ').nth(1).expect("a request");
        let (fault, name) = path[1..].split_once('/').expect("two parts");
        let mut body = fs::read(files.join(name)).expect("a file of the release");
        let mut length = format!("content-length: {}\r\n", body.len());
        match fault {
            "damaged" => body[20] ^= 1,
            "truncated" => body.truncate(20),
            "truncated-unnoticed" => (body, length) = (body[..20].to_vec(), String::new()),
            _ => {}
        }
        let status = if fault == "missing" { "404 Not Found" } else { "200 OK" };
        // The client may have given up already.
        let _ = client.write_all(&[format!("HTTP/1.1 {status}\r\n{length}\r\n").as_bytes(), &body].concat());
    }
}

/// The version of the installed program. It must be the only file.
fn installed(prefix: &Path) -> String {
    assert_eq!(fs::read_dir(prefix.join("bin")).expect("a directory").count(), 1);
    let version = run(Command::new(prefix.join("bin/scope")).arg("--version")).stdout;
    String::from_utf8_lossy(&version).trim().to_owned()
}

#[test]
fn the_script_picks_the_architecture_and_upgrades_only_to_an_intact_program() {
    let [old, new] = ["0.3.0", "0.4.0~rc.1"].map(Release::publish);
    for (machine, architecture) in [("x86_64", "amd64"), ("aarch64", "arm64")] {
        let prefix = tempfile::tempdir().expect("a directory");
        let prefix = prefix.path();
        assert!(old.install(prefix, machine, None).status.success());
        for (fault, reason) in [
            ("damaged", "checksum"),
            ("truncated", "has failed"),
            ("truncated-unnoticed", "checksum"),
            ("missing", "has failed"),
        ] {
            let failed = new.install(prefix, machine, Some(fault));
            assert!(!failed.status.success() && said(&failed).contains(reason), "{fault}: {}", said(&failed));
            assert_eq!(installed(prefix), format!("scope 0.3.0 {architecture}"), "{fault}");
        }
        assert!(new.install(prefix, machine, None).status.success());
        assert_eq!(installed(prefix), format!("scope 0.4.0~rc.1 {architecture}"));
        assert!(said(&new.install(prefix, "armv7l", None)).contains("64-bit"));
    }
}

#[test]
fn a_truncated_script_does_nothing() {
    let release = Release::publish("0.3.0");
    let script = fs::read_to_string(release.file("install.sh")).expect("the script");
    let prefix = release.directory.path().join("prefix");
    let line_ends = script.trim_end().match_indices('\n').map(|(at, _)| at);
    for end in line_ends.chain(script.len() - "{ main; }\n".len()..script.len() - 1) {
        run(Command::new("sh").args(["-c", &script[..end]]).env("PREFIX", &prefix));
        assert!(!prefix.exists(), "{}", &script[..end]);
    }
}

#[test]
fn the_checksums_cover_all_files_and_the_chart_names_the_image() {
    let release = Release::publish("0.3.0");
    let check =
        "sha256sum --check SHA256SUMS | wc -l; ls | wc -l; tar -xOf scope-0.3.0.tgz scope/values.yaml | grep ^image:";
    let printed = run(Command::new("bash").args(["-eo", "pipefail", "-c", check]).current_dir(release.file(""))).stdout;
    assert_eq!(String::from_utf8_lossy(&printed), "8\n9\nimage: \"registry.example.org/scope:0.3.0\"\n");
}
