#!/usr/bin/env bash
# Downloads what the virtual machines of the tests boot, from Debian's archive. Keeps what it has downloaded before: delete
# target/vm to get the newest versions.
#   scripts/vm-image.sh kernel SUITE...   target/vm/SUITE.vmlinuz: the current kernel of each suite
#   scripts/vm-image.sh system SUITE      target/vm/SUITE/: kernel, initrd and disk with systemd, AppArmor and Docker. Needs root
#   scripts/vm-image.sh arm64 SUITE       target/vm/SUITE-arm64/: the kernel and busybox for arm64
#   scripts/vm-image.sh without-btf SUITE target/vm/SUITE-without-btf.vmlinuz: built from the kernel's source, because all of Debian's have BTF
# DEBIAN_MIRROR names another mirror.
set -euo pipefail
PATH=$PATH:/usr/sbin:/sbin
cd "$(dirname "$0")/.."

MIRROR=${DEBIAN_MIRROR:-http://deb.debian.org/debian}
# A suite moves here some time after the end of its support.
OLD_SUITES=http://archive.debian.org/debian
KEYRING=/usr/share/keyrings/debian-archive-keyring.gpg
ARCHITECTURE=amd64
[ "${1:-}" != arm64 ] || ARCHITECTURE=arm64
KERNEL=linux-image-cloud-$ARCHITECTURE
# Increase this when the content of a system changes, so that older ones are built again.
VERSION=2
# The machines have no network, so the packages that a test installs are in /srv/packages.
# shellcheck disable=SC2016 # mmdebstrap sets $1.
DOWNLOAD_SERVERS='mkdir -p "$1/srv/packages/partial" && APT_CONFIG=$MMDEBSTRAP_APT_CONFIG apt-get --quiet=2 --yes --download-only \
    -o Dir::Cache::archives="$1/srv/packages" install nginx-light redis-server'

fail() {
    echo "vm-image: $1" >&2
    exit 1
}

[ "$(uname -m)" = x86_64 ] || fail "the virtual machines need a machine with x86_64"
images=$(realpath -m "${CARGO_TARGET_DIR:-target}/vm")
mkdir -p "$images"
work=$(mktemp --directory --tmpdir="$images")
trap 'rm -rf --one-file-system "$work"' EXIT

# private_apt PROGRAM ARGUMENT...: runs apt-get or apt-cache with the package lists in $work, and not those of this machine.
private_apt() {
    "$1" --quiet=2 -o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=/dev/null \
        -o Dir::State::Lists="$work/lists" -o Dir::State::Status=/dev/null -o Dir::Cache="$work" \
        -o APT::Architecture="$ARCHITECTURE" -o APT::Architectures="$ARCHITECTURE" \
        -o APT::Sandbox::User="$(id -un)" -o Acquire::Languages=none -o Acquire::Retries=3 "${@:2}"
}

# read_packages MIRROR SUITE
read_packages() {
    mkdir -p "$work/lists/partial"
    echo "deb [arch=$ARCHITECTURE target=Packages check-valid-until=no signed-by=$KEYRING] $1 $2 main" >"$work/sources.list"
    private_apt apt-get update --error-on=any
}

# find_suite SUITE: reads its packages, and sets `mirror` to the archive that has them.
find_suite() {
    for mirror in "$MIRROR" "$OLD_SUITES"; do
        if read_packages "$mirror" "$1"; then return; fi
    done
    fail "cannot read the packages of $1; DEBIAN_MIRROR names another mirror; if a key is missing, upgrade debian-archive-keyring"
}

# extract PACKAGE PATTERN FILE: downloads a package, and writes its file that matches the pattern to $work/FILE.
extract() {
    echo "vm-image: downloading $1"
    (cd "$work" && private_apt apt-get download "$1")
    dpkg-deb --fsys-tarfile "$work/${1}_"*.deb | tar --extract --to-stdout --wildcards "$2" >"$work/$3"
}

# extract_kernel SUITE FILE
extract_kernel() {
    local package
    find_suite "$1"
    # Since Linux 6.19, the file is in linux-binary-VERSION, which sorts before linux-image-VERSION.
    package=$(private_apt apt-cache depends --recurse --important "$KERNEL" | grep -E '^linux-(binary|image)-[0-9]' | sort | sed -n 1p)
    extract "$package" '*/vmlinuz*' "$2"
}

kernel() {
    [ ! -e "$images/$1.vmlinuz" ] || return 0
    extract_kernel "$1" vmlinuz
    mv "$work/vmlinuz" "$images/$1.vmlinuz"
}

arm64() {
    [ ! -e "$images/$1-arm64" ] || return 0
    mkdir "$work/$1"
    extract_kernel "$1" "$1/vmlinuz"
    extract busybox-static '*bin/busybox' "$1/busybox"
    chmod 755 "$work/$1/busybox"
    mv "$work/$1" "$images/$1-arm64"
}

without-btf() {
    local options=$PWD/scripts/kernel-without-btf.config build=(make --silent --directory="$work/linux" --jobs="$(nproc)")
    [ ! "$images/$1-without-btf.vmlinuz" -nt "$options" ] || return 0
    find_suite "$1"
    extract "$(private_apt apt-cache depends linux-source | grep -o 'linux-source-[0-9.]*' | sed -n 1p)" '*/linux-source-*.tar.xz' source.tar.xz
    echo "vm-image: building a kernel; this takes some minutes"
    mkdir "$work/linux"
    tar --extract --file="$work/source.tar.xz" --directory="$work/linux" --strip-components=1
    "${build[@]}" tinyconfig >/dev/null
    cat "$options" >>"$work/linux/.config"
    "${build[@]}" olddefconfig 2>/dev/null
    if grep '^CONFIG' "$options" | grep -vxFf "$work/linux/.config"; then fail "these options of the kernel had no effect"; fi
    "${build[@]}" bzImage
    cp "$work/linux/arch/x86/boot/bzImage" "$images/$1-without-btf.vmlinuz"
}

system() {
    local suite=$1 root=$work/$1-root new=$work/$1
    [ ! -e "$images/$suite/version-$VERSION" ] || return 0
    echo "vm-image: installing Debian $suite; this takes some minutes"
    find_suite "$suite"
    mmdebstrap --quiet --variant=apt --keyring="$KEYRING" \
        --include="$KERNEL,systemd-sysv,udev,dbus,apparmor,docker.io,iproute2,curl" \
        --customize-hook="$DOWNLOAD_SERVERS" "$suite" "$root" "$mirror"
    echo vm >"$root/etc/hostname"
    echo "nameserver 127.0.0.1" >"$root/etc/resolv.conf"
    # The second disk is an archive with the files of the test, see scope/testkit/src/hosts/vm.rs.
    cat >"$root/etc/systemd/system/test-agent.service" <<'UNIT'
[Unit]
After=docker.service
[Service]
User=root
ExecStart=/bin/sh -c 'tar -xf /dev/vdb -C / && exec sh /test/agent'
UNIT
    ln -s ../test-agent.service "$root/etc/systemd/system/multi-user.target.wants/"
    mkdir "$new"
    touch "$new/version-$VERSION"
    cp "$root"/boot/vmlinuz-* "$new/vmlinuz"
    cp "$root"/boot/initrd.img-* "$new/initrd"
    mkfs.ext4 -q -d "$root" "$new/disk" 4G >/dev/null
    # So that `cargo clean` works without root.
    chown --reference="$images/.." "$images" "$new"
    rm -rf "${images:?}/$suite"
    mv "$new" "$images/$suite"
}

case ${1:-} in
kernel | arm64 | without-btf | system) for suite in "${@:2}"; do "$1" "$suite"; done ;;
*) fail "usage: scripts/vm-image.sh kernel|arm64|without-btf|system SUITE..." ;;
esac
