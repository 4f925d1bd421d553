#!/usr/bin/env bash
# Builds the files of a release in target/dist:
#   scope                      the program, for all Linux distributions on this machine's architecture
#   scope_VERSION_ARCH.deb     a Debian package with the program, its service, manual pages and shell completions
#   NOTICES                    the licences of the libraries in the program. Pass this file on with it
#   SHA256SUMS                 the checksums of these files
# The same commit and the same tools give the same files, in whichever directory they are built.
# Environment variables, needed only without git:
#   SCOPE_COMMIT               the commit that `scope version` prints
#   SOURCE_DATE_EPOCH          the time of the files in the package, in seconds since 1970
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022

# Limit of the size of the program.
BYTES_MAX=60000000

# Functions of the C library that load plugins to look up names (nsswitch.conf(5)). In a static program, they fail or
# crash. Look-ups of hosts, ports and users are allowed, because scope/src/process/name_service.rs restricts them to the sources
# that are built into the C library.
LOOK_UPS='getgr(nam|gid|ent)[a-z_]*|getgrouplist|initgroups|getsp(nam|ent)[a-z_]*|get(net|proto)by[a-z_]+'

export SCOPE_COMMIT=${SCOPE_COMMIT:-$(git describe --always --abbrev=12 --exclude='*' --dirty=-modified)}
# Only the package gets this time, because cargo would build all C libraries again after each commit.
package_time=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}
unset SOURCE_DATE_EPOCH

target=${CARGO_TARGET_DIR:-target}
dist=$target/dist
triple=$(rustc --print host-tuple)

fail() {
    echo "dist: $1" >&2
    exit 1
}

# Builds the program with symbols, and checks that it calls none of the functions in LOOK_UPS. The copy in target/dist
# has no symbols.
build_program() {
    # Replaces the paths of this machine in the program, so that the result does not depend on them.
    local cargo_home=${CARGO_HOME:-$HOME/.cargo} flags
    flags=(
        -Ctarget-feature=+crt-static
        "--remap-path-prefix=$PWD=/scope"
        "--remap-path-prefix=$cargo_home=/cargo"
        "--remap-path-prefix=$(rustc --print sysroot)=/rust"
    )
    # On arm64, position-independent code can need more entries in the global offset table than the static glibc can address.
    [[ $triple != aarch64-* ]] || flags+=(-Crelocation-model=static)
    CARGO_ENCODED_RUSTFLAGS=$(IFS=$'\x1f' && echo "${flags[*]}")
    export CARGO_ENCODED_RUSTFLAGS
    export CFLAGS="-ffile-prefix-map=$PWD=/scope -ffile-prefix-map=$cargo_home=/cargo"
    # With --target, the flags do not apply to programs that run only during the build.
    cargo build --locked --profile distribution --package scope --target "$triple"

    local program=$target/$triple/distribution/scope found bytes
    found=$(nm "$program" | grep -oE " ($LOOK_UPS)\$" | sort -u | tr -d '\n') || true
    [ -z "$found" ] || fail "the program uses look-ups that do not work in a static program:$found"
    found=$(nm "$program" | grep -cE ' _nss_(dns|files)_gethostbyname4_r$') || true
    [ "$found" -eq 2 ] || fail "this C library needs plugins to look up hosts: build with glibc 2.34 or newer"
    mkdir -p "$dist"
    strip --strip-all -o "$dist/scope" "$program"
    bytes=$(stat --format=%s "$dist/scope")
    [ "$bytes" -le "$BYTES_MAX" ] || fail "the program has $bytes bytes, more than the limit of $BYTES_MAX"
}

build_program
node scripts/notices.mjs "$triple" >"$dist/NOTICES"
rm -f "$dist"/*.deb
SOURCE_DATE_EPOCH=$package_time scripts/package.sh "$dist/scope" "$dist"
(cd "$dist" && sha256sum scope NOTICES ./*.deb | sed 's| \./| |' >SHA256SUMS)
"$dist/scope" version
(cd "$dist" && ls -l scope NOTICES ./*.deb SHA256SUMS)
