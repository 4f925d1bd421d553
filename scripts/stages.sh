#!/usr/bin/env bash
# Runs targets of the Makefile one after another, and ends with a table of their times. `a+b` runs two targets side by side.
#   scripts/stages.sh STAGE...            stops at the first stage that fails
#   scripts/stages.sh --resume STAGE...   continues after a failure, and leaves out the stages that have passed with the same files
set -uo pipefail

# row NAME SECONDS RESULT
row() { printf '%-32s %3d:%02d  %s\n' "$1" $(($2 / 60)) $(($2 % 60)) "$3"; }

# Prints a hash of all files that git does not ignore, whether they are committed or not. Fails outside of a repository.
tree_hash() (
    work=$(mktemp --directory)
    trap 'rm -r "$work"' EXIT
    export GIT_INDEX_FILE=$work/index
    git read-tree HEAD && git add --all && git write-tree
)

# Unlike jobs in the background, those of xargs also get Ctrl-C.
run() {
    if [[ $1 == *+* ]]; then
        tr + '\n' <<<"$1" | xargs --max-procs=0 --max-args=1 make --no-print-directory
    else
        make --no-print-directory "$1"
    fi
}

resumes= tree=
if [ "${1:-}" = --resume ]; then
    shift
    resumes=1
    tree=$(tree_hash) || echo "stages: without git, passed stages cannot be remembered" >&2
fi
# A file for each stage that has passed, with its seconds.
passed=${CARGO_TARGET_DIR:-target}/passed/$tree

rows=() overall=passed
for stage in "$@"; do
    if [ -n "$tree" ] && [ -s "$passed/$stage" ]; then
        rows+=("$(row "$stage" "$(<"$passed/$stage")" "passed earlier")")
        continue
    fi
    echo "== $stage"
    start=$SECONDS result=passed
    run "$stage" || result=FAILED overall=FAILED
    seconds=$((SECONDS - start))
    rows+=("$(row "$stage" "$seconds" "$result")")
    if [ "$result" = FAILED ]; then
        [ -n "$resumes" ] || break
    elif [ -n "$tree" ] && [ "$(tree_hash)" = "$tree" ]; then
        mkdir -p "$passed" && echo "$seconds" >"$passed/$stage"
    fi
done
printf '%s\n' "== time of each stage, in minutes" "${rows[@]}"
row all "$SECONDS" "$overall"
[ "$overall" = passed ]
