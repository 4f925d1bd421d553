//! Finds the configuration files of containers and units, and compares their metadata. It lists directories, but never opens a file.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use procfs::{FromRead as _, MountEntry};
use topology::Timestamp;
use topology::model::fact::{ChangeDetail, Container};
use topology::model::graph::HostGraph;
use topology::model::signal::{Holder, Signal};
use topology::model::workload::{Workload, is_sandbox, labels};

use super::listing::{self, ENTRIES_MAX, Files, Listing, ListingError, Place, Reader};
use crate::blocking_calls::BlockingCalls;
use crate::container_settings::hash;

/// A larger file holds data.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The status names a root after this many failed listings in a row. A busy host can also miss the timeout.
const FAILURES_REPORTED: u32 = 2;

/// Maximum number of watched mounts and paths of units.
const ROOTS_MAX: usize = 1024;

/// For this many seconds after a start, a change of a writable file is the work of an entrypoint. A unit has none.
const START_SECONDS: u64 = 30;
const UNIT_START_SECONDS: u64 = 3;

/// A file changes all the time after this many edits without a pause of a day.
const EDITS_MAX: u32 = 5;
const PAUSE_SECONDS: u64 = 86_400;

/// The ends of the names of configuration files, and of those that are often the state of a program if it can write them.
const CONFIGURATION: [&str; 12] = [
    ".conf",
    ".cnf",
    ".cfg",
    ".ini",
    ".yml",
    ".yaml",
    ".toml",
    ".properties",
    ".env",
    ".vcl",
    "config.php",
    "Caddyfile",
];
const STATE: [&str; 7] = [".json", ".xml", ".db", ".log", ".pid", ".swp", "~"];

/// The kubelet and the updates of the host rewrite these files.
const OF_SYSTEM: [&str; 3] = ["/etc/hosts", "localtime", "ca-certificates.crt"];

/// A file or directory that a workload reads.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Root {
    workload: String,
    on_host: PathBuf,
    /// Its path for the workload.
    inside: PathBuf,
    is_writable: bool,
}

#[derive(Default)]
struct Watch {
    /// The length and the hash of the other metadata of each file, by its path for the workload.
    files: BTreeMap<PathBuf, (u64, u64)>,
    /// The number of recent edits, and the time of the last one.
    edits: BTreeMap<PathBuf, (u32, Timestamp)>,
    /// A directory with data is not listed again, so that its disk can sleep.
    is_data: bool,
    /// Where the last listing has found the root. `None` until a listing has succeeded.
    real_path: Option<PathBuf>,
    /// The number of failed listings in a row, and the last reason.
    failures: Option<(u32, ListingError)>,
    began_at: Timestamp,
    /// When a workload has last had this root.
    seen_at: Timestamp,
}

pub(super) struct ConfigurationFiles {
    proc_root: PathBuf,
    watches: BTreeMap<Root, Watch>,
    /// By workload, so that one with many mounts on a hung share blocks only one thread.
    calls: BlockingCalls<String, Place>,
    /// Tests replace this call by one that blocks.
    pub(super) list: fn(&Place) -> Result<Listing, ListingError>,
}

impl ConfigurationFiles {
    pub(super) fn new(proc_root: PathBuf) -> Self {
        Self { proc_root, watches: BTreeMap::new(), calls: BlockingCalls::default(), list: listing::list }
    }

    /// A text for the status, if the round at `now` has missed some edits.
    pub(super) fn problem(&self, now: Timestamp) -> Option<String> {
        if self.is_full() {
            return Some("too many configuration files: some edits are not noticed".to_owned());
        }
        let mut failed = self.watches.iter().filter_map(|(root, watch)| match watch.failures {
            Some((FAILURES_REPORTED.., error)) if watch.seen_at == now => Some((root, error)),
            _ => None,
        });
        let (Root { inside, workload, .. }, error) = failed.next()?;
        let others = match failed.count() {
            0 => String::new(),
            count => format!(" (and of {count} more)"),
        };
        Some(format!("edits of {} in {workload}{others} are not noticed: {error}", inside.display()))
    }

    /// One signal for each workload whose files have changed since the last call. Also returns the CPU time of other threads.
    pub(super) fn edits(&mut self, graph: &HostGraph, now: Timestamp) -> (Vec<Signal>, Duration) {
        let due = self.due_roots(graph, now);
        let calls = due.iter().map(|(container, root)| (root.workload.clone(), self.place(container, root)));
        let listings = self.calls.run(&Vec::from_iter(calls), self.list);
        let mut edits = Vec::new();
        for ((container, root), listing) in due.into_iter().zip(listings.all) {
            let Some(mut watch) = self.watches.remove(&root) else { continue };
            let is_first = watch.real_path.is_none();
            let listing = listing.unwrap_or(Err(ListingError::Blocked));
            if let Some(files) = watch.take_listing(&self.proc_root, &root, listing) {
                let changed = self.compare(graph, container, &root, &mut watch, files, is_first);
                edits.extend(changed.into_iter().map(|(path, at)| (container, path, at)));
            }
            self.watches.insert(root, watch);
        }
        // Several workloads often mount one directory. Then a file belongs to those that name it.
        let named = BTreeSet::from_iter(
            edits.iter().filter(|(it, path, _)| is_named_by(it, path)).map(|(_, path, _)| path.clone()),
        );
        edits.retain(|(container, path, _)| is_named_by(container, path) || !named.contains(path));
        let by_container = edits.chunk_by(|(one, ..), (next, ..)| one.id == next.id);
        let signals = by_container.map(|edits| {
            let (container, first, at) = &edits[0];
            let object =
                roots(graph, container).iter().filter(|root| first.starts_with(&root.inside)).find_map(Root::object);
            let detail = ChangeDetail::FilesEdited {
                first: first.display().to_string(),
                more: edits.len() - 1,
                object: object.map(str::to_owned),
            };
            Signal::Changed { holder: Holder::Container(container.id.clone()), detail, at: *at }
        });
        (signals.collect(), listings.cpu_time)
    }

    fn is_full(&self) -> bool {
        self.watches.len() >= ROOTS_MAX
    }

    /// Updates the watches, and returns the roots to list. Of several replicas, one that runs stands for all.
    fn due_roots<'a>(&mut self, graph: &'a HostGraph, now: Timestamp) -> Vec<(&'a Container, Root)> {
        // An edit can come between the removal of a container and the start of its successor.
        let kept = if self.is_full() { START_SECONDS } else { PAUSE_SECONDS };
        self.watches.retain(|_, watch| watch.seen_at.seconds_until(now) < kept);
        let mut containers =
            Vec::from_iter(graph.containers.values().filter(|it| !it.is_system_unit() && !is_sandbox(it)));
        containers.sort_by_key(|container| container.init_pid.is_none());
        let mut seen = BTreeSet::new();
        let mut due = Vec::new();
        for container in containers {
            for root in roots(graph, container).into_iter().filter(|root| seen.insert(root.clone())) {
                if !self.is_full() && !self.watches.contains_key(&root) {
                    let is_data = may_hang(&self.proc_root, &root.on_host);
                    self.watches.insert(root.clone(), Watch { is_data, began_at: now, ..Watch::default() });
                }
                let Some(watch) = self.watches.get_mut(&root) else { continue };
                watch.seen_at = now;
                if watch.is_data {
                    continue;
                }
                let is_blocked = self.calls.blocked_for(Duration::ZERO).any(|place| place.on_host == root.on_host);
                if is_blocked || (self.calls.is_full() && watch.real_path.is_none()) {
                    watch.fail(ListingError::Blocked);
                } else {
                    due.push((&**container, root));
                }
            }
        }
        due
    }

    fn place(&self, container: &Container, root: &Root) -> Place {
        let reader = if container.id.is_host_workload() {
            // Any user can name a path in a command, so it must not list a directory.
            Reader::Unit { is_file: has_configuration_ending(&root.on_host.to_string_lossy()) }
        } else {
            Reader::Container {
                root: container.init_pid.map(|pid| self.proc_root.join(format!("{pid}/root"))),
                confirmed_path: self.watches.get(root).and_then(|watch| watch.real_path.clone()),
            }
        };
        Place {
            host: self.proc_root.join("1/root"),
            on_host: root.on_host.clone(),
            inside: root.inside.clone(),
            reader,
        }
    }

    /// The files of a root that somebody else than the workload has changed, added or removed, each with the time.
    fn compare(
        &self,
        graph: &HostGraph,
        container: &Container,
        root: &Root,
        watch: &mut Watch,
        mut files: Files,
        is_first: bool,
    ) -> Vec<(PathBuf, Option<Timestamp>)> {
        let now = watch.seen_at;
        // The runtime of a user can report any path.
        files.retain(|path, file| {
            root.is_configuration(path, file) && container.user.is_none_or(|user| user == file.uid())
        });
        let stamp = |file: &Metadata| {
            (file.len(), hash((file.mtime(), file.mtime_nsec(), file.mode(), file.uid(), file.gid())))
        };
        let old =
            std::mem::replace(&mut watch.files, files.iter().map(|(path, it)| (path.clone(), stamp(it))).collect());
        let mut changed =
            BTreeSet::from_iter(old.keys().chain(files.keys()).filter(|path| old.get(*path) != watch.files.get(*path)));
        // The directory of a project is often mounted. An edit of a Compose file changes only the containers that are replaced.
        for file in compose_files(graph).filter_map(|file| file.strip_prefix(&root.on_host).ok()) {
            changed.remove(&root.inside.join(file));
        }
        if is_first {
            // Each pod gets its own copy of a ConfigMap, so only the lengths show that it differs from that of the last pod.
            let last = self.last_copy(root, now);
            changed.retain(|path| {
                last.is_some_and(|last| last.files.get(*path).map(|it| it.0) != files.get(*path).map(Metadata::len))
            });
        }
        changed.retain(|path| {
            let Some(file) = files.get(*path) else { return true };
            // A package gives a file to the user of its unit if the program rewrites it, as Redis Sentinel does.
            let is_writable = root.is_writable || (container.id.is_host_workload() && file.uid() != 0);
            !is_writable || !self.is_own_work(graph, container, file, root.is_for_operator(container, path))
        });
        watch.edits.retain(|_, (_, last)| last.seconds_until(now) < PAUSE_SECONDS);
        watch.is_data |= watch.edits.len() > ENTRIES_MAX;
        changed.retain(|path| {
            let edits = watch.edits.entry((*path).clone()).or_default();
            *edits = (edits.0 + 1, now);
            edits.0 <= EDITS_MAX
        });
        changed.into_iter().map(|path| (path.clone(), files.get(path).map(changed_at))).collect()
    }

    /// The same `ConfigMap` or Secret in the newest earlier pod of the workload.
    fn last_copy(&self, root: &Root, now: Timestamp) -> Option<&Watch> {
        root.object()?;
        let copies =
            self.watches.iter().filter(|(other, _)| (&other.workload, &other.inside) == (&root.workload, &root.inside));
        let earlier = copies.map(|(_, watch)| watch).filter(|watch| watch.began_at < now && !watch.files.is_empty());
        earlier.max_by_key(|watch| watch.began_at)
    }

    /// Metadata does not say who has written a file. A workload writes during its start, and into the files of its own user.
    fn is_own_work(&self, graph: &HostGraph, container: &Container, file: &Metadata, is_for_operator: bool) -> bool {
        let start = if container.id.is_host_workload() { UNIT_START_SECONDS } else { START_SECONDS };
        let written_at = changed_at(file);
        let processes = graph.processes.values().filter(|process| process.container.as_ref() == Some(&container.id));
        let mut directories =
            processes.flat_map(|process| fs::metadata(self.proc_root.join(process.id.pid.to_string())));
        container.started_at.is_some_and(|at| at <= written_at && at.seconds_until(written_at) < start)
            || (!is_for_operator && directories.any(|process| process.uid() == file.uid()))
    }
}

impl Watch {
    /// Returns the files, unless the listing says nothing about edits.
    fn take_listing(&mut self, proc_root: &Path, root: &Root, listing: Result<Listing, ListingError>) -> Option<Files> {
        let listing = listing.inspect_err(|error| self.fail(*error)).ok()?;
        self.failures = None;
        let (real_path, files) = match listing {
            Listing::Files { real_path, files } => (real_path, files),
            Listing::Unconfirmed => return None,
            Listing::Data => {
                self.is_data = true;
                return None;
            }
        };
        // The kubelet removes the volumes of a pod before its containers.
        if root.object().is_some() && !files.values().any(Metadata::is_file) {
            return None;
        }
        let is_new_link = real_path != root.on_host && self.real_path.as_ref() != Some(&real_path);
        self.is_data = is_new_link && may_hang(proc_root, &real_path);
        self.real_path = Some(real_path);
        Some(files)
    }

    fn fail(&mut self, error: ListingError) {
        let count = self.failures.map_or(0, |(count, _)| count);
        self.failures = Some((count.saturating_add(1), error));
    }
}

impl Root {
    /// The kind of Kubernetes object from which the kubelet has made it.
    fn object(&self) -> Option<&'static str> {
        let volumes = [("kubernetes.io~configmap", "ConfigMap"), ("kubernetes.io~secret", "Secret")];
        let (_, kind) =
            volumes.into_iter().find(|(directory, _)| self.on_host.iter().any(|part| part == *directory))?;
        (!self.is_writable).then_some(kind)
    }

    /// Whether people rather than the workload write a file, although both can.
    fn is_for_operator(&self, container: &Container, path: &Path) -> bool {
        path == self.inside || path.starts_with("/etc") || is_named_by(container, path)
    }

    fn is_configuration(&self, path: &Path, file: &Metadata) -> bool {
        let ends_with = |ends: &[&str]| ends.iter().any(|end| path.to_string_lossy().ends_with(end));
        let is_likely = ends_with(&CONFIGURATION)
            || self.object().is_some()
            || (path.starts_with("/etc") && !ends_with(&STATE))
            || (!self.is_writable && (path == self.inside || ends_with(&[".json", ".xml"])));
        is_likely
            && !OF_SYSTEM.iter().any(|name| path.ends_with(name))
            && file.is_file()
            && file.len() <= FILE_BYTES_MAX
    }
}

/// The bind mounts of a container. A unit has the usual places for its name, and the configuration files in its command.
fn roots(graph: &HostGraph, container: &Container) -> Vec<Root> {
    let workload = Workload::of(container);
    let root = |on_host: &str, inside: &str, is_writable| Root {
        workload: workload.subject(graph.name()),
        on_host: on_host.into(),
        inside: inside.into(),
        is_writable,
    };
    if !container.id.is_host_workload() {
        let binds = container.mounts.iter().filter(|mount| mount.kind != "volume" && mount.source.starts_with('/'));
        // Each pod has its own copies of these, which would use up the limit.
        let binds = binds.filter(|mount| {
            !["/etc/hosts", "/dev/termination-log"].contains(&&*mount.target)
                && !mount.target.ends_with("/serviceaccount")
        });
        return binds.map(|mount| root(&mount.source, &mount.target, !mount.read_only)).collect();
    }
    let name = workload.name.split(['@', '/', '.']).next().unwrap_or_default();
    let directory = format!("/etc/{}", name.trim_end_matches("-server"));
    let unit = format!("/etc/systemd/system/{name}.service");
    let is_file =
        |word: &&str| word.starts_with('/') && !word.starts_with(&directory) && has_configuration_ending(word);
    let named = Vec::from_iter(container.command.split([' ', '=']).filter(is_file).map(str::to_owned));
    let usual = [format!("{directory}.conf"), directory, format!("/etc/default/{name}"), format!("{unit}.d"), unit];
    usual.iter().chain(&named).map(|path| root(path, path, false)).collect()
}

fn has_configuration_ending(path: &str) -> bool {
    CONFIGURATION.iter().any(|end| path.ends_with(end))
}

/// Whether a path of the host is on a file system with a server, or has one below it.
fn may_hang(proc_root: &Path, path: &Path) -> bool {
    // One mount point that is not UTF-8 must not hide the others.
    let table = std::fs::read(proc_root.join("1/mounts")).unwrap_or_default();
    let mounts = Vec::<MountEntry>::from_read(String::from_utf8_lossy(&table).as_bytes()).unwrap_or_default();
    mounts.iter().any(|mount| {
        // `procfs` decodes all escapes except that of a space.
        let point = mount.fs_file.replace("\\040", " ");
        ["nfs", "cifs", "smb", "ceph", "fuse", "autofs"].iter().any(|remote| mount.fs_vfstype.starts_with(remote))
            && (path.starts_with(&point) || Path::new(&point).starts_with(path))
    })
}

fn compose_files(graph: &HostGraph) -> impl Iterator<Item = &Path> {
    let lists = graph.containers.values().filter_map(|container| container.labels.get(labels::COMPOSE_FILES));
    lists.flat_map(|list| list.split(',')).map(Path::new)
}

fn is_named_by(container: &Container, path: &Path) -> bool {
    container.command.contains(&*path.to_string_lossy())
}

fn changed_at(file: &Metadata) -> Timestamp {
    Timestamp(file.ctime().saturating_mul(1000).saturating_add(file.ctime_nsec() / 1_000_000).cast_unsigned())
}
