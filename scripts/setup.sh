#!/usr/bin/env bash
# Installs missing Debian packages and prints why each is needed. Prints nothing if none is missing. If an optional package
# cannot be installed, the script continues without it.
#   scripts/setup.sh run     installs what `make run` needs
#   scripts/setup.sh dist    installs what `make dist` needs
#   scripts/setup.sh unit    installs what the unit tests need
#   scripts/setup.sh test    installs what `make test` needs
#   scripts/setup.sh vm      also installs what `make test-vm` needs
#   scripts/setup.sh kernel  installs what `make test-without-btf` needs to build a kernel
#   scripts/setup.sh arm64   also installs what `make test-arm64` needs
#   scripts/setup.sh fuzz    also installs what `make fuzz` needs
#   scripts/setup.sh labs    also installs what `make record-incidents` needs
#   scripts/setup.sh openapi installs schemathesis, for `make test-openapi`
#   scripts/setup.sh kubernetes  installs Kubernetes, etcd, CoreDNS and Helm from conda-forge, unless $KUBE_BIN has them
#   scripts/setup.sh gitea   installs Gitea from conda-forge, unless it is on the PATH
#   scripts/setup.sh clang   installs the newest clang, for `make test-clang`
#   scripts/setup.sh deny    installs cargo-deny, for `make check-licences` and `make advisories`
# Tools that Debian lacks go to target/tools.
set -euo pipefail

cd "$(dirname "$0")/.."

TOOLS=$(realpath -m "${CARGO_TARGET_DIR:-target}/tools")
# On Debian, daemons and network tools are not in the PATH of normal users.
PATH=$TOOLS/bin:$PATH:/usr/sbin:/sbin

packages=()
wanted=()
tools=()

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

# need_tool CRATE VERSION WHY: adds a subcommand of cargo to the list of tools to install, unless this version or a newer one exists.
need_tool() {
    if is_at_least "$2" "$1" --version; then return; fi
    echo "setup: $1 $2 is missing ($3)"
    tools+=("$1@$2")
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

# is_at_least VERSION COMMAND...: whether the first version that the command prints is this one or a newer one.
is_at_least() {
    [[ $("${@:2}" 2>/dev/null) =~ [0-9]+(\.[0-9]+)+ ]] && printf '%s\n' "$1" "${BASH_REMATCH[0]}" | sort -CV
}

need_for_both() {
    has cargo || fail "Rust is missing: see https://rustup.rs"
    local rust
    rust=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
    is_at_least "$rust" rustc --version || fail "Rust $rust or newer is needed: run \`rustup update\`, or see https://rustup.rs"
    is_at_least 26 node --version || fail "Node.js 26 or newer is missing: see https://nodejs.org"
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

need_for_unit() {
    need_for_dist
    cargo fmt --version >/dev/null 2>&1 || fail "rustfmt is missing: rustup component add rustfmt"
    cargo clippy --version >/dev/null 2>&1 || fail "clippy is missing: rustup component add clippy"
    need g++ "builds the fuzzer" has c++
    need postgresql "the tests start their own database server" compgen -G '/usr/lib/postgresql/*/bin/postgres'
    need_tool cargo-nextest 0.9.143 "runs the tests"
}

need_for_test() {
    need_for_unit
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
    need chromium "the web page is tested in a browser" has chromium
    need nginx-light "the page is tested behind it" has nginx
    need systemd "the tests start it on their own hosts" test -x /lib/systemd/systemd
    need dbus "the tests follow their own systemd over it" test -e /lib/systemd/system/dbus.service
    need curl "sends the requests that the tests count" has curl
    need redis-tools "the tests count requests to their own Redis" has redis-check-rdb
    need mariadb-server-core "the tests count requests to their own MariaDB" has mariadbd
    need mariadb-client-core "sends these requests" has mariadb
    need wrk "sends the requests of a benchmark" has wrk
    need python3-aiosmtpd "receives the e-mail of the tests" /usr/bin/python3 -c 'import aiosmtpd'
    need caddy "the page is tested behind it" has caddy
    need fail2ban "checks of sites must not get their host banned" has fail2ban-server
    # This package has only the program. OpenSSH's package would start a server on this machine.
    need dropbear-bin "deploy/install.sh is tested with this SSH server" has dropbear
    need openssh-client "deploy/install.sh uses it" has ssh
    need qemu-system-x86 "boots other kernels" has qemu-system-x86_64
    need debian-archive-keyring "verifies the downloaded kernels" test -e /usr/share/keyrings/debian-archive-keyring.gpg
}

need_for_vm() {
    need_for_test
    need mmdebstrap "installs Debian on the disk of a virtual machine" has mmdebstrap
}

need_for_kernel() {
    need flex "builds a kernel" has flex
    need bison "builds a kernel" has bison
    need bc "builds a kernel" has bc
    need libelf-dev "builds a kernel" test -e /usr/include/gelf.h
    need xz-utils "unpacks the source of the kernel" has xz
}

need_for_arm64() {
    need_for_test
    need gcc-aarch64-linux-gnu "compiles and links for arm64" has aarch64-linux-gnu-gcc
    need libc6-dev-arm64-cross "the C library for arm64" test -e /usr/aarch64-linux-gnu/lib/libc.a
    need qemu-system-arm "boots a kernel for arm64" has qemu-system-aarch64
}

need_for_fuzz() {
    need libclang-rt-dev "has the fuzzer for C" compgen -G "$(clang -print-resource-dir)/lib/*/libclang_rt.fuzzer*"
}

need_for_labs() {
    need_for_test
    need debootstrap "builds the images of the labs" has debootstrap
    need python3 "runs the customers of the labs" test -x /usr/bin/python3
    need dnsmasq-base "is the DNS server of a lab" has dnsmasq
    need openssl "creates the certificates of a lab" has openssl
    need procps "finds the processes of the labs" has pgrep
}

need_for_openapi() {
    need python3-venv "installs schemathesis" python3 -c 'import ensurepip'
}

install_schemathesis() {
    if is_at_least "$1" schemathesis --version; then return; fi
    echo "setup: installing schemathesis $1 in $TOOLS"
    python3 -m venv "$TOOLS/schemathesis"
    "$TOOLS/schemathesis/bin/pip" install --quiet "schemathesis==$1"
    mkdir -p "$TOOLS/bin"
    ln --symbolic --force ../schemathesis/bin/schemathesis "$TOOLS/bin/"
}

install_kubernetes() {
    local own=$TOOLS/kubernetes program missing=()
    for program in etcd coredns helm kubectl kubelet kube-{apiserver,controller-manager,scheduler,proxy}; do
        [ -x "${KUBE_BIN:-$own/bin}/$program" ] || missing+=("$program")
    done
    if [ ${#missing[@]} -eq 0 ]; then return; fi
    [ "${KUBE_BIN:-$own/bin}" = "$own/bin" ] || fail "KUBE_BIN lacks ${missing[*]}"
    has micromamba || fail "Debian has no Kubernetes: install micromamba, or set KUBE_BIN to a directory with ${missing[*]}"
    echo "setup: installing Kubernetes $1 in $own"
    micromamba create --yes --quiet --prefix "$own" --override-channels --channel conda-forge \
        kubernetes-{server,node,client}="$1" kubernetes-helm etcd coredns
}

install_gitea() {
    if has gitea; then return; fi
    has micromamba || fail "Debian has no Gitea: install micromamba, or put gitea on the PATH"
    echo "setup: installing Gitea in $TOOLS"
    micromamba create --yes --quiet --prefix "$TOOLS/gitea" --override-channels --channel conda-forge gitea
    mkdir -p "$TOOLS/bin"
    ln --symbolic --force ../gitea/bin/gitea "$TOOLS/bin/"
}

need_newest_clang() {
    local newest
    newest=$(apt-cache search --names-only '^clang-[0-9]+$' | cut -d ' ' -f 1 | sort -V | tail -n 1)
    [ -n "$newest" ] || fail "apt knows no package of clang: run \`apt-get update\`"
    need "$newest" "compiles the eBPF program with other instructions" has "$newest"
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

# install_tool CRATE@VERSION: takes the build of conda-forge if micromamba is installed. Compiles the tool otherwise.
install_tool() {
    local name=${1%@*}
    echo "setup: installing $1 in $TOOLS"
    mkdir -p "$TOOLS/bin"
    if has micromamba && micromamba create --yes --quiet --prefix "$TOOLS/$name" --override-channels --channel conda-forge "${1/@/=}"; then
        ln --symbolic --force "../$name/bin/$name" "$TOOLS/bin/"
    else
        echo "setup: compiling $name; this takes some minutes"
        cargo install --quiet --locked --debug --config profile.dev.debug=false --force --root "$TOOLS" "$1"
    fi
}

case ${1:-} in
run) need_for_run ;;
dist) need_for_dist ;;
unit) need_for_unit ;;
test) need_for_test ;;
vm) need_for_vm ;;
kernel) need_for_kernel ;;
arm64) need_for_arm64 ;;
fuzz) need_for_fuzz ;;
labs) need_for_labs ;;
openapi) need_for_openapi ;;
clang) need_newest_clang ;;
deny) need_tool cargo-deny 0.19.0 "checks the licences and sources of dependencies" ;;
kubernetes) install_kubernetes 1.34.3 ;;
gitea) install_gitea ;;
*) fail "usage: scripts/setup.sh run, dist, unit, test, vm, kernel, arm64, fuzz, labs, openapi, kubernetes, gitea, clang or deny" ;;
esac

if [ ${#packages[@]} -gt 0 ]; then install "${packages[@]}"; fi
if [ ${#wanted[@]} -gt 0 ]; then
    (install "${wanted[@]}") || echo "setup: continuing without ${wanted[*]}"
fi
for tool in "${tools[@]}"; do install_tool "$tool"; done
if [ "$1" = openapi ]; then install_schemathesis 4.32.5; fi
