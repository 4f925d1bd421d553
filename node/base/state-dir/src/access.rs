//! Finds out whether other users can change a file or directory. Root can change everything, so root does not count as
//! another user.

use std::fs;
use std::os::fd::{AsFd, AsRawFd};

use rustix::fs::{Stat, getxattr_query, stat};
use rustix::io::Errno;
use rustix::process::geteuid;

/// The owner of a file or directory, if that is neither root nor the user of this process.
pub(super) fn other_owner(opened: &Stat) -> Option<u32> {
    let uid = opened.st_uid;
    // The owner of `/` can replace every file. In a user namespace, this owner is the real root, but has another user
    // id.
    let is_trusted = uid == 0 || uid == geteuid().as_raw() || stat("/").is_ok_and(|root| root.st_uid == uid);
    (!is_trusted).then_some(uid)
}

/// Whether the permissions of a file or directory allow other users to write.
pub(super) fn others_can_write(opened: impl AsFd, stat: &Stat) -> bool {
    let by_all = stat.st_mode & 0o002 != 0;
    let by_group = stat.st_mode & 0o020 != 0;
    by_all || (by_group && (!is_private_group(stat.st_gid) || has_access_list(opened)))
}

/// Whether an access control list (acl(5)) gives permissions to further users. If the file has such a list, the permission
/// bits of the group are the maximum for all these users.
fn has_access_list(opened: impl AsFd) -> bool {
    // `fgetxattr` does not accept a descriptor that was opened with `O_PATH`.
    let path = format!("/proc/self/fd/{}", opened.as_fd().as_raw_fd());
    !matches!(getxattr_query(path, "system.posix_acl_access"), Err(Errno::NODATA | Errno::OPNOTSUPP))
}

/// Whether a group has no members except the user of this process. Many distributions create such a group for each user, and
/// let it write to the user's files.
fn is_private_group(gid: u32) -> bool {
    let read = |path| fs::read_to_string(path).unwrap_or_default();
    is_private_group_of(geteuid().as_raw(), gid, &read("/etc/passwd"), &read("/etc/group"))
}

/// `users` and `groups` are the contents of `/etc/passwd` and `/etc/group`. Root has no private group: its files are never
/// writable for a group by default.
fn is_private_group_of(uid: u32, gid: u32, users: &str, groups: &str) -> bool {
    let users: Vec<(&str, u32, u32)> = users.lines().filter_map(user).collect();
    let has_gid = |line: &&str| line.split(':').nth(2).and_then(|text| text.parse().ok()) == Some(gid);
    let mut members =
        groups.lines().filter(has_gid).filter_map(|line| line.split(':').nth(3)).flat_map(|members| members.split(','));
    let is_primary = users.iter().any(|user| (user.1, user.2) == (uid, gid));
    let is_shared = users.iter().any(|user| user.2 == gid && user.1 != uid && user.1 != 0);
    let is_own_name = |name: &str| name.is_empty() || users.iter().any(|user| (user.0, user.1) == (name, uid));
    uid != 0 && is_primary && !is_shared && members.all(is_own_name)
}

/// The name, user id and primary group id in a line of `/etc/passwd`.
fn user(line: &str) -> Option<(&str, u32, u32)> {
    let mut fields = line.split(':');
    let name = fields.next()?;
    Some((name, fields.nth(1)?.parse().ok()?, fields.next()?.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use rustix::fs::{Mode, OFlags, XattrFlags, open, setxattr};
    use tempfile::TempDir;

    use super::*;

    #[test]
    fn an_access_control_list_is_found() {
        let dir = TempDir::new().unwrap();
        let opened = open(dir.path(), OFlags::PATH, Mode::empty()).unwrap();
        assert!(!has_access_list(&opened));
        // The format of `linux/posix_acl_xattr.h`: a version, then a tag, permissions and an id for each entry.
        let entries =
            [(0x01, 7, u32::MAX), (0x02, 7, 4321), (0x04, 0, u32::MAX), (0x10, 7, u32::MAX), (0x20, 0, u32::MAX)];
        let mut list = 2_u32.to_le_bytes().to_vec();
        for (tag, permissions, id) in entries {
            list.extend([tag, 0, permissions, 0]);
            list.extend(id.to_le_bytes());
        }
        setxattr(dir.path(), "system.posix_acl_access", &list, XattrFlags::empty()).unwrap();
        assert!(has_access_list(&opened));
    }

    #[test]
    fn a_group_is_private_if_it_has_only_its_user() {
        let users = "root:x:0:0:root:/root:/bin/sh\nann:x:1000:1000::/home/ann:/bin/sh\nbob:x:1001:1001::/:/bin/sh\n\
                     eve:x:1002:1001::/:/bin/sh\ndan:x:1003:100::/:/bin/sh\nzoe:x:1004:1004::/:/bin/sh\nnonsense\n";
        let groups =
            "root:x:0:\nann:x:1000:\nbob:x:1001:\nusers:x:100:ann,dan\nzoe:x:1004:zoe,ldap-user\nstaff:x:50:\n";
        // Columns: the user; the group; whether the group is private.
        let cases = [
            (1000, 1000, true),
            (1000, 50, false),   // a system group without members: services can run with it
            (1000, 1001, false), // the group of another user
            (1001, 1001, false), // also the primary group of eve
            (1003, 100, false),  // ann is a member
            (1004, 1004, false), // `ldap-user` is not in `/etc/passwd`
            (1005, 1005, false), // unknown user and group
            (0, 0, false),
        ];
        for (uid, gid, want) in cases {
            assert_eq!(is_private_group_of(uid, gid, users, groups), want, "user {uid}, group {gid}");
        }
    }
}
