#!/bin/sh
# Downloads scope, verifies it, and installs it in /usr/local/bin. Run the script of a newer release to upgrade.
#   PREFIX=DIR      installs it in DIR/bin instead
#   SCOPE_URL=URL   downloads it from a mirror of the release
# `make release` fills in the address and the checksums, and publishes the result as install.sh.
set -eu

fail() {
    echo "install: $1" >&2
    exit 1
}

# download URL FILE: the shell opens the file, because the curl of Snap cannot.
download() {
    if command -v curl >/dev/null; then
        curl --fail --location --progress-bar "$1" >"$2"
    elif command -v wget >/dev/null; then
        wget -O - "$1" >"$2"
    else
        fail "this needs curl or wget"
    fi
}

main() {
    umask 022
    url='@URL@'
    prefix=${PREFIX:-/usr/local}
    directory=${prefix%/}/bin
    program=$directory/scope
    case $url in http*) url=${SCOPE_URL:-$url} ;; *) fail "this is only the template of the script: use install.sh of a release" ;; esac
    case $(uname -s)/$(uname -m) in
    Linux/x86_64) architecture=amd64 checksum='@SHA256_amd64@' ;;
    Linux/aarch64) architecture=arm64 checksum='@SHA256_arm64@' ;;
    *) fail "scope needs 64-bit Linux on x86 or ARM, but this is $(uname -s) on $(uname -m)" ;;
    esac
    [ -n "$checksum" ] || fail "this release has no program for $architecture"
    command -v sha256sum >/dev/null || fail "this needs sha256sum"
    if [ -z "${PREFIX:-}" ] && dpkg --search /usr/bin/scope >/dev/null 2>&1; then
        fail "a Debian package has installed scope: upgrade it with the package at $url"
    fi

    # A new file in the same directory replaces the old program in one step, also while it runs.
    new=$(mkdir -p "$directory" 2>/dev/null && mktemp "$directory/.scope.XXXXXX" 2>/dev/null) ||
        fail "cannot write to $directory: use \`sudo sh\`, or set PREFIX"
    trap 'rm -f "$new"' EXIT
    trap 'exit 1' HUP INT TERM
    echo "Downloading $url/scope-$architecture"
    download "$url/scope-$architecture" "$new" || fail "the download has failed, and nothing has changed"
    [ "$(sha256sum <"$new" | cut -d' ' -f1)" = "$checksum" ] || fail "the download has a wrong checksum, and nothing has changed"
    chmod 755 "$new"
    version=$("$new" --version) || fail "the program does not run on this machine, and nothing has changed"
    mv -f "$new" "$program"
    echo "Installed $version as $program."

    # The commands have the whole path, because the sudo of some distributions does not search /usr/local/bin.
    if systemctl is-active --quiet scope-service 2>/dev/null; then
        echo "The hosted service still runs the old version. Replace it with \`sudo systemctl restart scope-service\`."
    fi
    if systemctl is-active --quiet scope 2>/dev/null && systemctl cat scope | grep -qF "ExecStart=$program "; then
        "$program" restart
    elif "$program" status >/dev/null 2>&1; then
        echo "The old version still runs. Replace it with \`sudo $program restart\`, or in a container with \`sudo $program launch --container\`."
    else
        echo "Try it with \`sudo $program launch\`, or start it now and at each boot with \`sudo $program install\`."
    fi
}

# If the download of this script breaks off, the braces are incomplete, and nothing runs.
{ main; }
