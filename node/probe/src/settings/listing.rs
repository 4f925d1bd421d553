//! Lists the files of one mount or path. The workload controls these files, so the listing restricts links and limits its own work.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::Metadata;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use crate::confined_walk::{Entry, Walk, WalkError};

/// A directory with more entries holds data. Deeper levels are not listed.
pub(super) const ENTRIES_MAX: usize = 128;
const DEPTH_MAX: usize = 3;

/// Files and directories, by their paths for the workload. A link has the metadata of its target.
pub(super) type Files = BTreeMap<PathBuf, Metadata>;

/// A file or a directory to list.
#[derive(Clone, Debug)]
pub(super) struct Place {
    /// The root directory of the host.
    pub(super) host: PathBuf,
    pub(super) on_host: PathBuf,
    /// Its path for the workload.
    pub(super) inside: PathBuf,
    pub(super) reader: Reader,
}

/// The workload that reads a [`Place`].
#[derive(Clone, Debug)]
pub(super) enum Reader {
    /// Its links can lead to any file of the host.
    Unit { is_file: bool },
    /// Its links stay in the mount.
    Container {
        /// The root directory of the container, while it runs.
        root: Option<PathBuf>,
        /// The `real_path` of the last listing.
        confirmed_path: Option<PathBuf>,
    },
}

#[derive(Debug)]
pub(super) enum Listing {
    /// `real_path` is the path on the host without links. A place that does not exist has no files.
    Files { real_path: PathBuf, files: Files },
    /// It has more than [`ENTRIES_MAX`] entries.
    Data,
    /// The path of a mount has a link, and nothing shows that the container has the target of this link.
    Unconfirmed,
}

/// Why a place has no [`Listing`].
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(super) enum ListingError {
    #[error("its file system does not respond")]
    Blocked,
    #[error(transparent)]
    Walk(#[from] WalkError),
}

/// Blocks while a file system does not respond.
pub(super) fn list(place: &Place) -> Result<Listing, ListingError> {
    let mut lister = Lister::default();
    let found = Entry::root(&place.host).and_then(|host| lister.walk.resolve(&host, &place.on_host));
    let found = if_found(found)?;
    if lister.walk.has_followed_a_link() && !may_follow_link(place, found.as_deref()) {
        return Ok(Listing::Unconfirmed);
    }
    let Some(found) = found else {
        return Ok(Listing::Files { real_path: place.on_host.clone(), files: Files::new() });
    };
    let (top, levels) = match place.reader {
        Reader::Container { .. } if found.metadata.is_dir() => (found.as_root()?, DEPTH_MAX),
        Reader::Unit { is_file: false } => (found.clone(), DEPTH_MAX),
        _ => (found.clone(), 0),
    };
    lister.add(&top, &place.inside, levels)?;
    Ok(if lister.is_full() {
        Listing::Data
    } else {
        Listing::Files { real_path: found.path.clone(), files: lister.files }
    })
}

/// A container that can write to a directory above a mount can replace the mount's path by a link to any directory of the host. So a
/// link counts only if it leads to what the container has, or had, at its mount point.
fn may_follow_link(place: &Place, target: Option<&Entry>) -> bool {
    let Reader::Container { root, confirmed_path } = &place.reader else { return true };
    let Some(target) = target else { return false };
    let is_mounted = |root: &Path| {
        let mounted = Entry::root(root).and_then(|root| Walk::default().resolve(&root, &place.inside));
        mounted.is_ok_and(|mounted| mounted.is_same_file(target))
    };
    confirmed_path.as_ref() == Some(&target.path) || root.as_deref().is_some_and(is_mounted)
}

#[derive(Default)]
struct Lister {
    walk: Walk,
    files: Files,
    /// The number of names in all directories so far, with hidden ones and dangling links.
    names: usize,
}

impl Lister {
    /// Adds an entry, and this many levels below it.
    fn add(&mut self, entry: &Rc<Entry>, inside: &Path, levels: usize) -> Result<(), WalkError> {
        self.files.insert(inside.to_owned(), entry.metadata.clone());
        if levels == 0 || !entry.metadata.is_dir() {
            return Ok(());
        }
        let names = if_found(entry.names(ENTRIES_MAX + 1))?.unwrap_or_default();
        self.names += names.len();
        for name in names.iter().filter(|name| is_listed(name)) {
            if self.is_full() {
                break;
            }
            let Some(child) = if_found(self.walk.child(entry, name))? else { continue };
            if !child.metadata.is_symlink() {
                self.add(&child, &inside.join(name), levels - 1)?;
            } else if let Some(target) = if_found(self.walk.resolve(entry, Path::new(name)))? {
                self.add(&target, &inside.join(name), 0)?;
            }
        }
        Ok(())
    }

    fn is_full(&self) -> bool {
        self.names > ENTRIES_MAX
    }
}

/// Hidden entries belong to editors, git and the kubelet. Debian links from `sites-enabled` to the files that count.
fn is_listed(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    (!name.starts_with('.') || name == ".env") && !name.ends_with("-available")
}

fn if_found<T>(result: Result<T, WalkError>) -> Result<Option<T>, WalkError> {
    match result {
        Err(WalkError::NotFound) => Ok(None),
        other => other.map(Some),
    }
}
