#!/usr/bin/env bash
# Installs or upgrades scope on several hosts over SSH, and connects them to each other.
#   deploy/install.sh [--secret-file FILE] HOST...
# HOST is a name or address that ssh accepts, for example db1 or root@10.0.0.7. The other hosts must be able to reach it too. On
# each host, you must log in as root, or be able to use sudo without a password.
#   --secret-file FILE   the secret of the mesh: join.secret from `scope secret new DIR`. Hosts with public addresses need it
# Environment variables and their defaults:
#   SCOPE=target/dist/scope    the program, from `make dist`
#   SSH=ssh                    the command that connects to a host, with its options
set -euo pipefail

SCOPE=${SCOPE:-$(dirname "$0")/../target/dist/scope}
read -ra SSH <<<"${SSH:-ssh}"

fail() {
    echo "install: $1" >&2
    exit 1
}

# as_root HOST COMMAND: runs a shell command as root. Standard input is passed on.
as_root() {
    local command
    command=$(printf '%q' "$2")
    "${SSH[@]}" "$1" "if [ \$(id -u) -eq 0 ]; then sh -c $command; else sudo --non-interactive sh -c $command; fi"
}

# put HOST MODE PATH: writes standard input to a file that belongs to root. It creates a new file and renames it, because a running
# program cannot be overwritten. The file gets its mode last. Until then, only root can read it.
put() {
    as_root "$1" "mkdir -p $(dirname "$3") && rm -f $3.new && (umask 077 && cat >$3.new) && chmod $2 $3.new && mv $3.new $3"
}

secret=
if [ "${1:-}" = --secret-file ]; then
    [ $# -ge 2 ] || fail "--secret-file needs the name of a file"
    secret=$2
    shift 2
    [ -r "$secret" ] || fail "cannot read $secret"
fi
[ $# -gt 0 ] || fail "usage: deploy/install.sh [--secret-file FILE] HOST..."
[[ $1 != -* ]] || fail "unknown option $1"
[ -x "$SCOPE" ] || fail "$SCOPE is missing: run \`make dist\`"

# One running peer is enough to join. Each host gets the names of three hosts, because some may be down. A peer ignores its own name.
peers=("${@#*@}")
peers=("${peers[@]:0:3}")
options=${secret:+--secret-file /etc/scope/join.secret }${peers[*]}

scope=/usr/local/bin/scope

for host in "$@"; do
    echo "== $host"
    machine=$("${SSH[@]}" "$host" uname -m </dev/null)
    [ "$machine" = "$(uname -m)" ] || fail "$host has another processor architecture ($machine): build scope there"
    put "$host" 755 "$scope" <"$SCOPE"
    if [ -n "$secret" ]; then put "$host" 600 /etc/scope/join.secret <"$secret"; fi
    as_root "$host" "$scope install --yes $options" </dev/null
done
