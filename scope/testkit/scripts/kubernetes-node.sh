# Prepares a test host for a kubelet, which would otherwise change this machine.
set -eu

mount -t tmpfs tmpfs /var/lib
mount -t tmpfs tmpfs /var/log
echo 1 >/proc/sys/net/ipv4/ip_forward

# These settings apply to the whole machine, and a kubelet writes them unless they have these values.
mount -t tmpfs tmpfs /proc/sys/vm
echo 1 >/proc/sys/vm/overcommit_memory
echo 0 >/proc/sys/vm/panic_on_oom
for setting in panic=10 panic_on_oops=1 keys/root_maxkeys=1000000 keys/root_maxbytes=25000000; do
    file=$(mktemp -p /run)
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/kernel/${setting%=*}"
done

mount --make-rshared /
