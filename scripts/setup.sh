#!/usr/bin/env bash
# Installs missing Debian packages and prints why each is needed. Prints nothing if none is missing. If an optional package
# cannot be installed, the script continues without it.
#   scripts/setup.sh run     installs what `make run` needs
#   scripts/setup.sh dist    installs what `make dist` needs
#   scripts/setup.sh test    also installs what the tests need
set -euo pipefail

# On Debian, daemons and network tools are not in the PATH of normal users.
PATH=$PATH:/usr/sbin:/sbin

packages=()
wanted=()

# need PACKAGE WHY COMMAND...: adds the package to the list of packages to install, unless the command succeeds.
need() {
    local package=$1 why=$2
    shift 2
    if "$@" >/dev/null 2>&1; then return; fi
    echo "setup: $package is missing ($why)"
    packages+=("$package")
}

# want PACKAGE WHY COMMAND...: like `need`, but for an optional package.
want() {
    local package=$1 why=$2
    shift 2
    if "$@" >/dev/null 2>&1; then return; fi
    echo "setup: $package is missing ($why); it is optional"
    wanted+=("$package")
}

# fail MESSAGE: prints the message and exits. Used for programs that this script cannot install.
fail() {
    echo "setup: $1" >&2
    exit 1
}

has() {
    local path
    path=$(command -v "$1") && [ -x "$path" ]
}

is_static() { has "$1" && ! ldd "$(command -v "$1")"; }

# Since Debian 13, the Docker client has its own package.
docker_client() {
    if [ -n "$(apt-cache search --names-only '^docker-cli$' 2>/dev/null)" ]; then
        echo docker-cli
    else
        echo docker.io
    fi
}

node_is_recent() {
    local version
    version=$(node --version) && printf '20.19\n%s\n' "${version#v}" | sort -CV
}

need_for_both() {
    has cargo || fail "Rust is missing: see https://rustup.rs"
    node_is_recent || fail "Node.js 20.19 or newer is missing: see https://nodejs.org"
    has npm || fail "npm is missing: it comes with Node.js"
    need gcc "needed to link the program" has cc
    need libc6-dev "needed to link the program" test -e /usr/include/stdlib.h
}

need_for_run() {
    need_for_both
    want clang "compiles the eBPF program" has clang
}

need_for_dist() {
    need_for_both
    need clang "compiles the eBPF program" has clang
    need binutils "checks and strips the program" has nm
    need dpkg "builds the Debian package" has dpkg-deb
}

need_for_test() {
    need_for_dist
    cargo fmt --version >/dev/null 2>&1 || fail "rustfmt is missing: rustup component add rustfmt"
    cargo clippy --version >/dev/null 2>&1 || fail "clippy is missing: rustup component add clippy"
    need docker.io "the tests start their own Docker daemon" has dockerd
    need containerd "runs the containers of the tests" has containerd
    need containernetworking-plugins "connects the pods of the tests" test -x /usr/lib/cni/bridge
    need "$(docker_client)" "the tests start containers with it" has docker
    need podman "the tests start its API beside Docker" has podman
    need iproute2 "sets up the network of the tests" has ip
    need iptables "needed for Docker networks" has iptables
    need busybox-static "the container image of the tests consists of it" is_static busybox
    need util-linux "creates the namespaces of the test hosts" has nsenter
    need hostname "sets the names of the test hosts" has hostname
    need bind9 "the tests start their own DNS server" has named
    need nftables "the tests split networks with it" has nft
    need e2fsprogs "creates a disk that fails during a test" has mkfs.ext4
    need faketime "gives test hosts a wrong clock" has faketime
    need bind9-dnsutils "the tests query their DNS server" has dig
    need g++ "builds the fuzzer" has c++
    need chromium "the web page is tested in a browser" has chromium
    need nginx-light "the page is tested behind it" has nginx
    need caddy "the page is tested behind it" has caddy
    # This package has only the program. OpenSSH's package would start a server on this machine.
    need dropbear-bin "deploy/install.sh is tested with this SSH server" has dropbear
    need openssh-client "deploy/install.sh uses it" has ssh
    need postgresql "the tests start their own database server" compgen -G '/usr/lib/postgresql/*/bin/postgres'
}

# prevent_postgresql_server [sudo]: the package of PostgreSQL would create a database and start a server on this machine.
# A setting prevents this (pg_createcluster(1)). It is removed when this script ends.
prevent_postgresql_server() {
    local setting=/etc/postgresql-common/createcluster.d/scope-setup.conf
    "$@" mkdir -p "${setting%/*}"
    # shellcheck disable=SC2064 # The variables are local, so they must be expanded now.
    trap "$* rm -f $setting" EXIT
    echo 'create_main_cluster = off' | "$@" tee "$setting" >/dev/null
}

# install PACKAGE...
install() {
    local root=()
    if [ "$(id -u)" -ne 0 ]; then
        has sudo || fail "sudo is missing; as root, run: apt-get install $*"
        root=(sudo)
    fi
    has apt-get || fail "apt-get is missing; install these packages in another way: $*"
    echo "setup: installing $*"
    "${root[@]}" apt-get update --quiet=2
    if [[ " $* " == *" postgresql "* ]]; then prevent_postgresql_server "${root[@]}"; fi
    "${root[@]}" env DEBIAN_FRONTEND=noninteractive \
        apt-get install --yes --quiet=2 --no-install-recommends "$@"
}

case ${1:-} in
run) need_for_run ;;
dist) need_for_dist ;;
test) need_for_test ;;
*) fail "usage: scripts/setup.sh run, dist or test" ;;
esac

if [ ${#packages[@]} -gt 0 ]; then install "${packages[@]}"; fi
if [ ${#wanted[@]} -gt 0 ]; then
    (install "${wanted[@]}") || echo "setup: continuing without ${wanted[*]}"
fi
