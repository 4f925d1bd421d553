# Runs systemd on a test host, as the first process of new PID, mount and cgroup namespaces. It has the files of this machine.
# Files that it changes go to /run/machine/changes. $1 is the cgroup of the host.
set -eu

root=/run/machine/root

if [ "${2:-}" != inside ]; then
    # systemd needs a cgroup of its own in the hierarchies that it uses.
    for cgroup in /sys/fs/cgroup /sys/fs/cgroup/systemd /sys/fs/cgroup/unified; do
        if [ -f "$cgroup/cgroup.procs" ]; then
            mkdir -p "$cgroup/$1/systemd"
            echo $$ >"$cgroup/$1/systemd/cgroup.procs"
        fi
    done
    exec unshare --cgroup --pid --fork --kill-child --mount bash "$0" "$1" inside
fi

mkdir -p /run/machine/changes /run/machine/work "$root"
mount -t overlay -o lowerdir=/,upperdir=/run/machine/changes,workdir=/run/machine/work overlay "$root"
# scope may have run on this machine. The test host must not inherit its key, settings or program. This changes only the overlay.
rm -rf "${root:?}"/{var/lib,etc,etc/default,usr/local/bin}/scope
mount --rbind /dev "$root/dev"
mount -t proc proc "$root/proc"
# systemd must not change the settings of the kernel, which all hosts share.
mount --bind "$root/proc/sys" "$root/proc/sys"
mount -o remount,bind,ro "$root/proc/sys"
mount -t sysfs -o ro sysfs "$root/sys"
if [ -f /sys/fs/cgroup/cgroup.procs ]; then
    mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
else
    mount -t tmpfs -o mode=755 tmpfs "$root/sys/fs/cgroup"
    mkdir "$root/sys/fs/cgroup/systemd" "$root/sys/fs/cgroup/unified"
    mount -t cgroup -o none,name=systemd cgroup "$root/sys/fs/cgroup/systemd"
    mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup/unified"
fi
# Files in these directories are temporary files and logs. They do not count as changes.
for directory in run tmp var/log; do
    mount -t tmpfs -o mode=755 tmpfs "$root/$directory"
done
# The other services of this machine do not belong to the test.
mount -t tmpfs -o mode=755 tmpfs "$root/etc/systemd/system"
mount --bind /dev/null "$root/etc/fstab"
# systemd reads the host name from this file.
hostname >"$root/run/hostname"
mount --bind "$root/run/hostname" "$root/etc/hostname"

cd "$root"
mkdir run/before
pivot_root . run/before
umount --lazy /run/before
exec env -i container=test PATH="$PATH" /lib/systemd/systemd --system --unit=basic.target --log-target=console
