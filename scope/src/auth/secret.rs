//! `scope secret`: creates the secret that protects a mesh, and the operator key.

use std::fs::{DirBuilder, File};
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _};
use std::path::Path;

use anyhow::{Context, Result, bail};
use node::secret::{ClusterSecret, OperatorKey};

use crate::args::{NewSecretArgs, PublicKeyArgs};
use crate::output::stdout::print_line;
use crate::secret_file;

/// The file for every host.
const JOIN_FILE: &str = "join.secret";

/// The file for people.
const OPERATOR_FILE: &str = "operator.key";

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
    let key = OperatorKey::generate()?;
    let created = DirBuilder::new().recursive(true).mode(0o700).create(dir);
    created.with_context(|| format!("cannot create the directory {}", dir.display()))?;
    let [join, operator, public] = [JOIN_FILE, OPERATOR_FILE, PUBLIC_FILE].map(|name| dir.join(name));
    write_all_or_none(&[
        (&join, key.join_secret().reveal(), PRIVATE),
        (&operator, key.reveal(), PRIVATE),
        (&public, key.public().to_string(), PUBLIC),
    ])?;
    print_line(format_args!(
        "Created {} for the hosts. Copy it to each of them, and start their peers with it:",
        join.display()
    ))?;
    print_line(format_args!("  sudo scope launch --secret-file {JOIN_FILE} [PEER]"))?;
    print_line(format_args!(
        "Created {} for people. It can control all hosts. Keep it on your own machine, and open the map there:",
        operator.display()
    ))?;
    print_line(format_args!("  scope open HOST --key {OPERATOR_FILE}"))?;
    print_line(format_args!(
        "Created {}, the public half of that key. Only the hosts of a hosted service need it:",
        public.display()
    ))?;
    print_line(format_args!("  sudo scope launch --service-token-file FILE --operator {PUBLIC_FILE}"))
}

/// Writes new files, each with its text and mode. After an error, none of them is left. The join secret alone would look complete, but
/// nobody could control its hosts.
fn write_all_or_none(files: &[(&Path, String, u32)]) -> Result<()> {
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
