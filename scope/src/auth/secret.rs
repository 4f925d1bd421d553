//! `scope secret`: creates the secret that protects a mesh, and the operator key.

use std::fs::{DirBuilder, File};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use node::secret::{ClusterSecret, OperatorKey};

use crate::args::{NewSecretArgs, PublicKeyArgs, RotateSecretArgs};
use crate::output::shell::quoted;
use crate::output::stdout::print_line;
use crate::secret_file;

/// The file for every host.
pub(crate) const JOIN_FILE: &str = "join.secret";

/// The file for every host during a rotation.
const OVERLAP_FILE: &str = "overlap.secret";

/// The file for people.
pub(crate) const OPERATOR_FILE: &str = "operator.key";

/// The file for the hosts of a hosted service.
const PUBLIC_FILE: &str = "operator.pub";

/// Mode of a file that only its owner can read.
const PRIVATE: u32 = 0o600;

/// Mode of a file that everybody can read.
const PUBLIC: u32 = 0o644;

/// Creates a secret.
pub(crate) fn new(args: &NewSecretArgs) -> Result<()> {
    match &args.dir {
        Some(dir) => new_files(dir),
        // Nothing else is printed, so that the output can go to a file.
        None => print_line(ClusterSecret::generate()?.reveal()),
    }
}

/// Prints the public half of an operator key.
pub(crate) fn public(args: &PublicKeyArgs) -> Result<()> {
    let key = secret_file::operator_key(&args.key).with_context(|| secret_file::shown(&args.key))?;
    print_line(key.public())
}

fn new_files(dir: &Path) -> Result<()> {
    write_keys(dir, &OperatorKey::generate()?, None)?;
    let [join, operator, public] = [JOIN_FILE, OPERATOR_FILE, PUBLIC_FILE].map(|name| argument(dir, name));
    let steps = format!(
        "\
Created {join} for the hosts. Copy it to each HOST, and start its peer there. Omit PEER on the first host:
  scp {join} HOST:
  sudo scope join --secret-file {JOIN_FILE} PEER && rm {JOIN_FILE}
On Kubernetes, make it a Secret instead, and give the chart --set existingSecret=keys:
  kubectl -n scope create secret generic keys --from-file {join}
Created {operator} for people. It can control all hosts, so keep it on this machine. Open the map here:
  scope open HOST --key {operator}
Or create a link to the page of any host, for you or a colleague:
  scope login --key {operator} --for NAME
Created {public}, the public half of that key. Only the hosts of a hosted service need it:
  sudo scope launch --service-token-file FILE --operator {PUBLIC_FILE}"
    );
    steps.lines().try_for_each(print_line)
}

/// Creates the next generation of a secret.
pub(crate) fn rotate(args: &RotateSecretArgs) -> Result<()> {
    let old: ClusterSecret =
        secret_file::shared_secret(&args.secret).with_context(|| secret_file::shown(&args.secret))?;
    ensure!(old.previous().is_none(), "this file has two secrets: finish that rotation, and then use its {JOIN_FILE}");
    write_keys(&args.dir, &OperatorKey::replacing(&old)?, Some(&old))?;
    let [overlap, join, operator] = [OVERLAP_FILE, JOIN_FILE, OPERATOR_FILE].map(|name| argument(&args.dir, name));
    let steps = format!(
        "\
Created the new secret and operator key.
1. On each host, replace the secret by {overlap}, and restart the peer.
2. When all hosts have it, do the same with {join}.
The old secret, the old operator key and its tokens work until step 2 is complete. After step 1, use the new key:
  scope open HOST --key {operator}"
    );
    steps.lines().try_for_each(print_line)
}

/// The path of a file as one word for a shell.
fn argument(dir: &Path, name: &str) -> String {
    quoted(&dir.join(name).to_string_lossy()).into_owned()
}

/// Writes the files of a key. `replaced` is the secret of the previous generation.
pub(crate) fn write_keys(dir: &Path, key: &OperatorKey, replaced: Option<&ClusterSecret>) -> Result<()> {
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.with_context(|| format!("cannot create the directory {}", dir.display()))?;
    let join = key.join_secret().reveal();
    let overlap = replaced.map(|old| (dir.join(OVERLAP_FILE), format!("{join}\n{}", old.reveal()), PRIVATE));
    let files = [
        (dir.join(JOIN_FILE), join, PRIVATE),
        (dir.join(OPERATOR_FILE), key.reveal(), PRIVATE),
        (dir.join(PUBLIC_FILE), key.public().to_string(), PUBLIC),
    ];
    write_all_or_none(&[&files, overlap.as_slice()].concat())
}

/// Writes new files, each with its text and mode. After an error, none of them is left. The join secret alone would look complete, but
/// nobody could control its hosts.
fn write_all_or_none(files: &[(PathBuf, String, u32)]) -> Result<()> {
    for (written, (path, text, mode)) in files.iter().enumerate() {
        if let Err(error) = write_new(path, text, *mode) {
            files[..written].iter().for_each(|(path, ..)| drop(std::fs::remove_file(path)));
            return Err(error);
        }
    }
    Ok(())
}

/// # Errors
/// If the file exists, or cannot be written.
fn write_new(path: &Path, text: &str, mode: u32) -> Result<()> {
    let mut file = match File::options().write(true).create_new(true).mode(mode).open(path) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            bail!(
                "{} exists: remove it if no host uses this secret any more, or choose another directory",
                path.display()
            )
        }
        opened => opened.with_context(|| format!("cannot create {}", path.display()))?,
    };
    let written = writeln!(file, "{text}").and_then(|()| file.sync_all());
    if written.is_err() {
        let _ = std::fs::remove_file(path);
    }
    written.with_context(|| format!("cannot write {}", path.display()))
}

#[cfg(test)]
mod tests {
    use std::fs::{self, Permissions};
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn the_files_belong_together_and_only_their_owner_can_read_the_secrets() {
        let parent = tempfile::tempdir().expect("a directory");
        let dir = parent.path().join("new/keys");
        new_files(&dir).expect("new files");
        let key = secret_file::operator_key(&dir.join(OPERATOR_FILE)).expect("an operator key");
        assert_eq!(
            &secret_file::shared_secret::<ClusterSecret>(&dir.join(JOIN_FILE)).expect("a secret"),
            key.join_secret()
        );
        assert_eq!(fs::read_to_string(dir.join(PUBLIC_FILE)).expect("the file").parse(), Ok(key.public()));
        for name in [JOIN_FILE, OPERATOR_FILE] {
            let mode = fs::metadata(dir.join(name)).expect("the file").permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{name}");
        }

        fs::set_permissions(dir.join(OPERATOR_FILE), Permissions::from_mode(0o640))
            .expect("the owner may change the mode");
        let error = secret_file::operator_key(&dir.join(OPERATOR_FILE)).expect_err("others can read the key");
        assert!(error.to_string().contains("chmod 600"), "{error}");
    }

    #[test]
    fn existing_files_are_never_replaced() {
        for name in [JOIN_FILE, OPERATOR_FILE, PUBLIC_FILE] {
            let dir = tempfile::tempdir().expect("a directory");
            fs::write(dir.path().join(name), "precious").expect("a new file");
            let error = new_files(dir.path()).expect_err("the file exists");
            assert!(error.to_string().contains(name), "{error}");
            assert_eq!(fs::read_to_string(dir.path().join(name)).expect("the file"), "precious");
            assert_eq!(fs::read_dir(dir.path()).expect("the directory").count(), 1, "no other file is left");
        }
    }
}
