#!/usr/bin/env bash
# Builds a Debian package from a built program, with its systemd units, manual pages and shell completions.
#   scripts/package.sh PROGRAM DIRECTORY [OPTION OF dpkg-deb]...
# If the file NOTICES is beside the program, the package has it too.
# The same files and the same SOURCE_DATE_EPOCH give the same package.
set -euo pipefail
umask 022
program=$(realpath "$1") directory=$(realpath "$2")
shift 2
cd "$(dirname "$0")/.."

work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT

# dpkg sorts 1.0-rc.1 after 1.0, and 1.0~rc.1 before it.
version=$("$program" --version | cut -d' ' -f2 | tr - '~')
architecture=$(dpkg --print-architecture)
root=$work/root manual=$work/manual

mkdir "$manual"
"$program" manual "$manual"
install -D "$program" "$root/usr/bin/scope"
file() { install -D --mode=644 "$1" "$root/usr/$2"; }
file scope/src/peer/systemd/scope.service lib/systemd/system/scope.service
file deploy/scope-service.service lib/systemd/system/scope-service.service
file "$manual/scope.bash" share/bash-completion/completions/scope
file "$manual/scope.fish" share/fish/vendor_completions.d/scope.fish
file "$manual/_scope" share/zsh/vendor-completions/_scope
file deploy/debian/copyright share/doc/scope/copyright
if [ -e "${program%/*}/NOTICES" ]; then file "${program%/*}/NOTICES" share/doc/scope/NOTICES; fi
gzip --best --no-name --stdout CHANGELOG.md >"$work/changelog.gz"
file "$work/changelog.gz" share/doc/scope/changelog.gz
gzip --best --no-name "$manual"/*.1
for page in "$manual"/*.1.gz; do file "$page" "share/man/man1/$(basename "$page")"; done

install -D --target-directory="$root/DEBIAN" deploy/debian/{postinst,prerm,postrm}
{
    echo "Package: scope"
    echo "Version: $version"
    echo "Architecture: $architecture"
    echo "Installed-Size: $(du --summarize --apparent-size --block-size=1024 "$root/usr" | cut -f1)"
    cat deploy/debian/control
} >"$root/DEBIAN/control"
# Ubuntu uses zstd by default, which dpkg of Debian 11 and older cannot read.
dpkg-deb --root-owner-group -Zxz "$@" --build "$root" "$directory/scope_${version}_$architecture.deb" >/dev/null
