#!/usr/bin/env bash
# Collects the files of a release from the results of `make dist` on each architecture.
#   scripts/release.sh files DIRECTORY URL IMAGE DIST...   writes the files that will be published at URL into the new DIRECTORY
#   scripts/release.sh image IMAGE DIST...                 builds one image for all architectures with podman, and pushes it if its
#                                                          name has a registry
# Each DIST is a copy of target/dist. The chart uses IMAGE by default.
set -euo pipefail
umask 022
deploy=$(dirname "$0")/../deploy

fail() {
    echo "release: $1" >&2
    exit 1
}

# read_dist DIST: checks its files, and sets `package`, `version` and `architecture`.
read_dist() {
    (cd "$1" && sha256sum --check --quiet SHA256SUMS) || fail "$1 is not a complete result of \`make dist\`"
    package=$(echo "$1"/scope_*.deb)
    local earlier=${version:-}
    IFS=_ read -r _ version architecture <<<"$(basename "$package" .deb)"
    # The package has a `~` in place of the `-` of a pre-release.
    version=${version//\~/-}
    [ "${earlier:-$version}" = "$version" ] || fail "$1 has the version $version, and another one has $earlier"
}

files() {
    local directory=$1 url=${2%/} image=$3 dist checksums='' chart
    [[ $url =~ ^https?://[A-Za-z0-9._:/~+-]+$ ]] || fail "the address of the release is not a plain URL: $url"
    mkdir "$directory"
    for dist in "${@:4}"; do
        read_dist "$dist"
        install "$dist/scope" "$directory/scope-$architecture"
        install --mode=644 "$dist/NOTICES" "$directory/NOTICES-$architecture"
        # The name has no `~`, because GitHub would rename the file.
        install --mode=644 "$package" "$directory/scope_${version}_$architecture.deb"
        checksums+="s|@SHA256_$architecture@|$(sha256sum <"$dist/scope" | cut -d' ' -f1)|;"
    done
    sed "s|@URL@|$url|; $checksums s|@SHA256_[a-z0-9]*@||" "$deploy/download.sh" >"$directory/install.sh"

    chart=$directory/scope
    cp --recursive "$deploy/chart" "$chart"
    sed --in-place "s|^image: \"\"|image: \"$image\"|" "$chart/values.yaml"
    tar --create --gzip --sort=name --owner=0 --group=0 --remove-files --file "$directory/scope-$version.tgz" --directory "$directory" scope

    checksums=$(cd "$directory" && sha256sum -- *)
    tee "$directory/SHA256SUMS" <<<"$checksums"
}

image() {
    local image=$1 dist
    if podman manifest exists "$image"; then podman manifest rm "$image"; fi
    for dist in "${@:2}"; do
        read_dist "$dist"
        # Artifacts of GitHub lose their mode.
        chmod 755 "$dist/scope"
        podman build --platform "linux/$architecture" --manifest "$image" --file "$deploy/Dockerfile" "$dist"
    done
    if [[ $image =~ ^[^/]*[.:][^/]*/ ]]; then podman manifest push --all "$image" "docker://$image"; fi
}

case ${1:-}:$# in
files:[5-9] | image:[3-9]) "$@" ;;
*) fail "usage: scripts/release.sh files DIRECTORY URL IMAGE DIST..., or image IMAGE DIST..." ;;
esac
