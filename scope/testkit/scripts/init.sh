# First process of a test host: sets the host up, and cleans it up at the end.
# $1 is the name of the host, $2 the parent cgroup of its containers. Runs in new mount, network, PID, IPC and UTS namespaces.
# The host lives until standard input is closed, which also happens if the test run is killed. Then this script kills all
# processes of the host and removes its cgroups.
set -eu

hostname "$1"
ip link set lo up

# Sockets, state and container layers are on this file system, which disappears with the mount namespace.
mount -t tmpfs -o mode=755 tmpfs /run
mkdir -m 755 /run/lock /run/log
mkdir -m 1777 /run/tmp

# sysfs shows the network namespace in which it was mounted, so it must be mounted again here. The cgroup mounts below /sys are
# kept and attached to the new sysfs.
mkdir /run/cgroup
mount --rbind /sys/fs/cgroup /run/cgroup
mount -t sysfs sysfs /sys
mount --rbind /run/cgroup /sys/fs/cgroup
umount --recursive --lazy /run/cgroup
rmdir /run/cgroup

# No DNS server runs at this address. So a name that is not in /etc/hosts fails at once, without a query to a real server.
echo "nameserver 10.77.0.1" >/run/resolv.conf
if [ -f /etc/resolv.conf ]; then
    mount --bind /run/resolv.conf "$(readlink -f /etc/resolv.conf)"
fi

echo ready
read -r _ || true

# Kills all processes in this PID namespace except this shell. As their init, the shell also reaps them.
kill -9 -1 2>/dev/null || true

shopt -s nullglob
for _ in $(seq 100); do
    cgroups=(/sys/fs/cgroup/"$2" /sys/fs/cgroup/*/"$2")
    left=()
    for cgroup in "${cgroups[@]}"; do
        if [ -d "$cgroup" ]; then
            find "$cgroup" -depth -type d -exec rmdir {} \; 2>/dev/null || true
            [ ! -d "$cgroup" ] || left+=("$cgroup")
        fi
    done
    [ ${#left[@]} -gt 0 ] || exit 0
    sleep 0.05
done
echo "cgroups left behind: ${left[*]}" >&2
