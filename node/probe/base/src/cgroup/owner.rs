//! Finds out whether the host created a container's cgroups. The owner of their directories shows this.
//!
//! Root can give a user or a container a cgroup of their own (delegation). systemd does this for services with
//! `Delegate=yes`, and LXC and systemd-nspawn for their containers. Below such a cgroup, the user can create cgroups with
//! names that look like those of Docker. The path does not always show this, but the new directory belongs to the user.

use rustix::fs::lstat;

use super::{CgroupCreator, CgroupMembership, CgroupMounts, CgroupPaths};

impl CgroupMembership {
    /// Corrects the creator of the outermost container if its cgroups belong to another user than `host_user`, the owner of
    /// all cgroups that the host creates. If no directory of the container is visible, its creator is unknown. The creator
    /// is then set to the user root, so that the container counts only if a container runtime of root started it.
    #[must_use]
    pub fn with_owner(mut self, mounts: &CgroupMounts, host_user: u32) -> Self {
        if let Some(outer) = self.outer.take() {
            self.outer = Some(Box::new(outer.with_owner(mounts, host_user)));
            return self;
        }
        // The path already shows the creator. The owner can be another user, for example the user who runs the container's
        // programs.
        if !matches!(self.creator, CgroupCreator::Host | CgroupCreator::User(0)) {
            return self;
        }
        match owner(mounts, &self.paths, host_user) {
            Some(owner) if owner != host_user => {
                self.creator = CgroupCreator::User(owner);
                // The host's Docker daemon does not know the containers of users.
                self.runtime = if self.runtime == super::DOCKER { "" } else { self.runtime };
            }
            Some(_) => {}
            None => self.creator = CgroupCreator::User(0),
        }
        self
    }
}

/// The owner of a container's cgroups. If the cgroups have several owners, this is one that is not `host_user`. `None` if
/// no directory is visible.
fn owner(mounts: &CgroupMounts, paths: &CgroupPaths, host_user: u32) -> Option<u32> {
    let owners = mounts.directories(paths).filter_map(|directory| Some(lstat(&directory).ok()?.st_uid));
    owners.reduce(|first, second| if first == host_user { second } else { first })
}
