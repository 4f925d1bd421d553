//! Daemons that users run without root permissions: rootless podman and rootless Docker. Their sockets are in the runtime directory of
//! the user, which exists while the user is logged in, or always if lingering is enabled for the user (loginctl(1)).
//!
//! A user can replace such a daemon with any other program, so its responses can be false, slow or long. This module limits what the
//! daemon can add to the map. The process probe checks which processes belong to its containers. The hub ignores its facts about
//! containers of other users.

use std::fs;
use std::os::unix::fs::{FileTypeExt as _, MetadataExt as _};
use std::path::Path;

use probe_base::SourceId;
use probe_base::own_container::host_path;
use topology::model::codec;
use topology::model::fact::{Fact, SourceMode, SourceState, SourceStatus};

/// Directory with the runtime directories of all users, by their ids (pam_systemd(8)).
const USERS: &str = "/run/user";

/// Maximum number of users whose daemons are followed.
const USERS_MAX: usize = 16;

/// Maximum number of containers of a user.
pub(super) const CONTAINERS_MAX: usize = 250;

/// Maximum size of the fact of a container. A larger fact loses its labels, variables and mounts.
const FACT_BYTES_MAX: usize = 16 * 1024;

/// Path of a daemon's socket; `None` if `daemon` is not the daemon of a user.
pub(super) fn socket(daemon: SourceId) -> Option<String> {
    match daemon {
        SourceId::UserPodman(user) => Some(host_path(&format!("{USERS}/{user}/podman/podman.sock"))),
        SourceId::UserDocker(user) => Some(host_path(&format!("{USERS}/{user}/docker.sock"))),
        _ => None,
    }
}

/// The daemons whose sockets exist. Without permission to see a user's directory, the result lacks the daemons of this user.
/// The second value is the first daemon that is left out because of [`USERS_MAX`].
pub(super) fn find() -> (Vec<SourceId>, Option<SourceId>) {
    let users = fs::read_dir(host_path(USERS)).into_iter().flatten().flatten();
    let mut users: Vec<u32> = users.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    users.sort_unstable();
    let daemons = users.into_iter().map(|user| [SourceId::UserPodman(user), SourceId::UserDocker(user)]);
    let daemons = daemons.map(|daemons| daemons.into_iter().filter(|daemon| exists(*daemon)).collect::<Vec<_>>());
    let mut by_user = daemons.filter(|daemons| !daemons.is_empty());
    (by_user.by_ref().take(USERS_MAX).flatten().collect(), by_user.flatten().next())
}

/// The status of the first daemon that is left out.
pub(super) fn too_many_users() -> SourceStatus {
    let reason = format!("too many users run containers: only the daemons of the first {USERS_MAX} are asked");
    SourceStatus { state: SourceState::Off, mode: SourceMode::None, reason }
}

/// Whether the user has a socket for this daemon. A link or the socket of somebody else does not count, because this peer would
/// connect to it with its own permissions.
pub(super) fn exists(daemon: SourceId) -> bool {
    let path = socket(daemon);
    path.is_some_and(|path| daemon.user().is_some_and(|user| is_socket_of(Path::new(&path), user)))
}

fn is_socket_of(path: &Path, user: u32) -> bool {
    fs::symlink_metadata(path).is_ok_and(|file| file.file_type().is_socket() && file.uid() == user)
}

/// The part of a fact from the daemon of `user` that the map may show. Addresses and processes are left out, because they decide where
/// edges lead. The probes find both without the daemon.
pub(super) fn restricted(fact: Fact, user: u32) -> Fact {
    let Fact::Container(mut container) = fact else { return fact };
    container.user = Some(user);
    container.init_pid = None;
    container.networks.values_mut().for_each(Vec::clear);
    let fact = Fact::Container(container);
    if codec::encode(&fact).len() <= FACT_BYTES_MAX {
        return fact;
    }
    let Fact::Container(mut container) = fact else { return fact };
    container.omitted.labels += std::mem::take(&mut container.labels).len();
    container.omitted.env += std::mem::take(&mut container.env).len();
    container.omitted.mounts += std::mem::take(&mut container.mounts).len();
    Fact::Container(container)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::os::unix::net::UnixListener;

    use topology::ContainerId;
    use topology::model::fact::Container;

    use super::*;

    #[test]
    fn only_a_socket_that_belongs_to_the_user_counts() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let [socket, link, file] = ["socket", "link", "file"].map(|name| directory.path().join(name));
        let _listener = UnixListener::bind(&socket).expect("a free path");
        symlink(&socket, &link).expect("linked");
        fs::write(&file, "").expect("written");
        let own = fs::metadata(&socket).expect("created").uid();
        let cases = [(&socket, own, true), (&socket, own + 1, false), (&link, own, false), (&file, own, false)];
        for (path, user, want) in cases {
            assert_eq!(is_socket_of(path, user), want, "{path:?} of {user}");
        }
    }

    #[test]
    fn a_users_daemon_cannot_claim_addresses_or_processes_or_fill_the_map() {
        let mut container = Container::new(ContainerId::new("a").expect("an id"));
        container.init_pid = Some(1);
        container.networks = [("net".to_owned(), vec!["10.0.0.1".parse().expect("an address")])].into();
        container.labels = [("team".to_owned(), "shop".to_owned())].into();
        let Fact::Container(got) = restricted(Fact::Container(container.clone()), 7) else { panic!("a container") };
        let networks = [("net".to_owned(), Vec::new())].into();
        assert_eq!(got, Container { user: Some(7), init_pid: None, networks, ..container.clone() });

        container.labels = (0..FACT_BYTES_MAX).map(|n| (n.to_string(), String::new())).collect();
        let large = restricted(Fact::Container(container), 7);
        assert!(codec::encode(&large).len() <= FACT_BYTES_MAX);
        assert!(matches!(large, Fact::Container(large) if large.omitted.labels == FACT_BYTES_MAX));
    }
}
