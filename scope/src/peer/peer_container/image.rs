//! The image of the container: this program, and the shared libraries that it needs. A program from `make dist` needs none.

use std::collections::BTreeSet;
use std::ffi::{CStr, OsStr, c_int, c_void};
use std::fs;
use std::hash::{BuildHasher as _, Hasher as _};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use foldhash::quality::FixedState;
use tar::{Builder, EntryType, Header, HeaderMode};

/// Name of the images, without their tags. Because of `localhost`, container runtimes never search for these images in
/// a registry.
const REPOSITORY: &str = "localhost/scope";

/// Path of the program in the image.
pub(super) const PROGRAM: &str = "/usr/bin/scope";

/// The file of this program, even if the file at its path was replaced.
const OWN_PROGRAM: &str = "/proc/self/exe";

/// An image that contains this program.
#[derive(Clone, Debug)]
pub(super) struct PeerImage {
    name: String,
    /// The paths at which the loader has found the libraries, and the path of the loader. Empty if this program is linked statically.
    libraries: BTreeSet<PathBuf>,
}

impl PeerImage {
    /// # Errors
    /// If the file of this program cannot be read.
    pub(super) fn of_this_program() -> Result<Self> {
        let program = fs::read(OWN_PROGRAM).context("cannot read the file of this program")?;
        // The hash gives each build its own image, even if the version is the same. The hash needs no protection
        // against forgery: a user who can create images can start any container anyway. A cryptographic hash would take
        // as long as the start of the container.
        let mut hasher = FixedState::default().build_hasher();
        hasher.write(&program);
        let name = format!("{REPOSITORY}:{}-{:016x}", env!("CARGO_PKG_VERSION"), hasher.finish());
        Ok(Self { name, libraries: shared_libraries() })
    }

    /// Whether an image of this name contains some version of scope.
    pub(super) fn is_name(image: &str) -> bool {
        image.strip_prefix(REPOSITORY).is_some_and(|rest| rest.starts_with(':'))
    }

    /// The name with its tag. It is different for each build of scope.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Writes the root file system of the image as a tar archive.
    pub(super) fn write_tar(&self, to: impl io::Write) -> io::Result<()> {
        let mut tar = Builder::new(to);
        // The owner is root.
        tar.mode(HeaderMode::Deterministic);
        tar.sparse(false);
        for directory in self.directories() {
            let mut header = Header::new_gnu();
            header.set_entry_type(EntryType::Directory);
            header.set_mode(0o755);
            header.set_size(0);
            tar.append_data(&mut header, directory, io::empty())?;
        }
        tar.append_path_with_name(OWN_PROGRAM, in_archive(PROGRAM.as_ref()))?;
        for library in &self.libraries {
            tar.append_path_with_name(library, in_archive(library))?;
        }
        tar.finish()
    }

    /// The directories of all files. Each directory comes after its parent.
    fn directories(&self) -> BTreeSet<&Path> {
        let files = self.libraries.iter().map(PathBuf::as_path).chain([Path::new(PROGRAM)]);
        let directories = files.flat_map(|file| in_archive(file).ancestors().skip(1));
        directories.filter(|path| !path.as_os_str().is_empty()).collect()
    }
}

/// The path without `/` at its start.
fn in_archive(path: &Path) -> &Path {
    path.strip_prefix("/").unwrap_or(path)
}

/// The shared libraries of this process, with the loader.
fn shared_libraries() -> BTreeSet<PathBuf> {
    unsafe extern "C" fn add(object: *mut libc::dl_phdr_info, _size: usize, found: *mut c_void) -> c_int {
        // SAFETY: `found` is the set below, and nobody else uses it now. The name is a C string that lives as long as the
        // library is loaded.
        let (name, found) = unsafe { (CStr::from_ptr((*object).dlpi_name), &mut *found.cast::<BTreeSet<PathBuf>>()) };
        found.insert(PathBuf::from(OsStr::from_bytes(name.to_bytes())));
        0
    }
    let mut found = BTreeSet::<PathBuf>::new();
    // SAFETY: the function calls `add` with the address of `found`, and keeps nothing.
    unsafe { libc::dl_iterate_phdr(Some(add), (&raw mut found).cast()) };
    // The program itself and the kernel's library (vdso(7)) have no absolute path.
    found.retain(|library| library.is_absolute());
    found
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::io::Read as _;

    use super::*;

    #[test]
    fn the_archive_contains_the_program_and_all_that_it_needs() {
        let image = PeerImage::of_this_program().expect("a running program has a file");
        let mut bytes = Vec::new();
        image.write_tar(&mut bytes).expect("memory is writable");
        let mut archive = tar::Archive::new(&bytes[..]);
        let mut entries = BTreeMap::new();
        for entry in archive.entries().expect("an archive") {
            let mut entry = entry.expect("a complete entry");
            let mut content = Vec::new();
            entry.read_to_end(&mut content).expect("a complete entry");
            let path = entry.path().expect("a path").into_owned();
            // Docker would create a missing directory, but with permissions that do not allow to open it.
            let parent = path.parent().expect("no absolute path");
            assert!(parent == Path::new("") || entries.contains_key(parent), "{path:?} comes after its directory");
            entries.insert(path, (entry.header().mode().expect("a mode"), content));
        }
        let program = fs::read(OWN_PROGRAM).expect("the program of this test");
        assert!(entries[in_archive(PROGRAM.as_ref())] == (0o755, program));
        for library in &image.libraries {
            let content = fs::read(library).expect("a library of this process");
            assert!(entries[in_archive(library)].1 == content, "{}", library.display());
        }
    }

    #[test]
    fn only_images_of_scope_are_recognised_as_such() {
        let image = PeerImage::of_this_program().expect("a running program has a file");
        assert!(PeerImage::is_name(image.name()) && PeerImage::is_name("localhost/scope:0.0.1-0123456789ab"));
        for other in ["weaveworks/scope:1.13.2", "localhost/scope-tools:1", "scope:1", ""] {
            assert!(!PeerImage::is_name(other), "{other}");
        }
    }
}
