//! `scope export`: writes a period of the history into one file, for `scope show`.

use std::fs::{self, File};
use std::io::{self, ErrorKind, IsTerminal as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow, ensure};
use api::client::{ApiRequest, LocalPeer};
use http_body_util::BodyExt as _;
use hyper::Method;
use hyper::body::Body as _;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;
use tokio::time::timeout;
use topology::model::units::whole_size;

use crate::args::ExportArgs;
use crate::client::host_responses::{note, parameter};
use crate::client::local_peer;
use crate::client::local_peer::block_on;
use crate::output::stdout::print_line;
use crate::process::signals::end_signal;

/// Time for which the peer may send nothing. It first writes the whole file, which takes long on a slow disk.
const SILENCE_MAX: Duration = Duration::from_secs(600);

/// Downloads the file, and prints its path.
pub(crate) fn export(args: &ExportArgs) -> Result<ExitCode> {
    let peer = local_peer::find(&args.running)?;
    let default_name = || jiff::Timestamp::now().strftime("scope-%Y%m%dT%H%M%SZ.sqlite").to_string().into();
    let target = args.file.clone().unwrap_or_else(default_name);
    block_on(async {
        let ended = end_signal()?;
        let mut file = PartialFile::create(&target, args.force)?;
        let bytes = tokio::select! {
            bytes = download(&peer, args, &mut file.file) => bytes?,
            code = ended => return Ok(u8::try_from(code).map_or(ExitCode::FAILURE, ExitCode::from)),
        };
        file.finish()?;
        print_line(target.display())?;
        let except = if args.redact { " except variables, arguments and labels" } else { "" };
        note(&format!(
            "wrote {}, with all that the map shows of all hosts{except}; `scope show FILE` opens it",
            whole_size(bytes)
        ));
        Ok(ExitCode::SUCCESS)
    })
}

/// Writes the response to `file`. Returns its size.
async fn download(peer: &LocalPeer, args: &ExportArgs, file: &mut File) -> Result<u64> {
    let progress = ProgressLine { is_shown: io::stderr().is_terminal() };
    progress.show("The peer writes the file …");
    let path = format!("/api/history/export?from={}{}&redact={}", args.from, parameter("to", args.to), args.redact);
    let response = peer.send(ApiRequest::new(Method::GET, path)).await?;
    let mut body = response.into_body();
    let total = body.size_hint().exact();
    let mut received = 0;
    while let Some(frame) = timeout(SILENCE_MAX, body.frame()).await.context("the peer stopped responding")? {
        let frame = frame.context("the peer has not sent the whole file; its log may say why")?;
        let Ok(bytes) = frame.into_data() else { continue };
        file.write_all(&bytes).context("cannot write the file")?;
        received += bytes.len() as u64;
        progress.show(&progress_text(received, total));
    }
    Ok(received)
}

fn progress_text(received: u64, total: Option<u64>) -> String {
    format!(
        "Received {}{}",
        whole_size(received),
        total.map(|total| format!(" of {}", whole_size(total))).unwrap_or_default()
    )
}

/// A line in a terminal that is overwritten. Dropping this value erases it.
struct ProgressLine {
    is_shown: bool,
}

impl ProgressLine {
    fn show(&self, text: &str) {
        if self.is_shown {
            let _ = io::stderr().write_all(format!("\r\u{1b}[K{text}").as_bytes());
        }
    }
}

impl Drop for ProgressLine {
    fn drop(&mut self) {
        self.show("");
    }
}

/// A file that only its owner can read, and that gets its name when it is complete. Dropping it before removes it.
#[derive(Debug)]
struct PartialFile<'a> {
    file: File,
    path: PathBuf,
    target: &'a Path,
    replaces: bool,
}

impl<'a> PartialFile<'a> {
    fn create(target: &'a Path, replaces: bool) -> Result<Self> {
        // `finish` checks the name again. This check only saves the download.
        if let Ok(existing) = target.symlink_metadata() {
            ensure!(existing.is_file(), "{} is no regular file: give the name of a new file", target.display());
            ensure!(replaces, exists(target));
        }
        let path = target.with_file_name(format!(".scope-export-{}.part", jiff::Timestamp::now().as_nanosecond()));
        let file = File::options().write(true).create_new(true).mode(0o600).open(&path);
        let file = file.with_context(|| format!("cannot create {}", target.display()))?;
        Ok(Self { file, path, target, replaces })
    }

    fn finish(self) -> Result<()> {
        self.file.sync_all().context("cannot write the file")?;
        let named =
            if self.replaces { fs::rename(&self.path, self.target) } else { rename_to_new(&self.path, self.target) };
        named.map_err(|error| match error.kind() {
            ErrorKind::AlreadyExists => exists(self.target),
            _ => anyhow!("cannot create {}: {error}", self.target.display()),
        })
    }
}

impl Drop for PartialFile<'_> {
    fn drop(&mut self) {
        // After a rename the path is gone, which is no error.
        let _ = fs::remove_file(&self.path);
    }
}

/// Gives a file a name that must not exist. The old name can remain.
fn rename_to_new(from: &Path, to: &Path) -> io::Result<()> {
    match renameat_with(CWD, from, CWD, to, RenameFlags::NOREPLACE) {
        // NFS does not support the flag, but it has hard links.
        Err(Errno::INVAL | Errno::NOSYS) => fs::hard_link(from, to),
        renamed => Ok(renamed?),
    }
}

fn exists(target: &Path) -> anyhow::Error {
    anyhow!("{} exists: choose another name, or replace it with --force", target.display())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn write(target: &Path, replaces: bool, text: &str) -> Result<()> {
        let mut file = PartialFile::create(target, replaces)?;
        file.file.write_all(text.as_bytes())?;
        file.finish()
    }

    #[test]
    fn a_file_is_private_and_replaces_another_one_only_on_request() {
        let directory = tempfile::tempdir().expect("a directory");
        let target = directory.path().join("incident");
        let late = PartialFile::create(&target, false).expect("a free name");
        write(&target, false, "first").expect("a free name");
        for refused in [late.finish(), write(&target, false, "second")] {
            assert!(refused.expect_err("the name is taken").to_string().contains("--force"));
        }
        assert_eq!(fs::read_to_string(&target).expect("a file"), "first");
        write(&target, true, "third").expect("it may replace the file");
        assert_eq!(fs::read_to_string(&target).expect("a file"), "third");
        assert_eq!(target.metadata().expect("a file").permissions().mode() & 0o777, 0o600);
        assert!(PartialFile::create(Path::new("/dev/null"), true).is_err(), "root must not replace a device");
    }

    #[test]
    fn an_unfinished_file_leaves_nothing() {
        let directory = tempfile::tempdir().expect("a directory");
        drop(PartialFile::create(&directory.path().join("incident"), false).expect("a free name"));
        assert_eq!(fs::read_dir(directory.path()).expect("a directory").count(), 0);
    }

    #[test]
    fn the_progress_has_the_total_if_it_is_known() {
        assert_eq!(progress_text(2048, Some(3 << 20)), "Received 2.0 KB of 3.0 MB");
        assert_eq!(progress_text(2048, None), "Received 2.0 KB");
    }
}
