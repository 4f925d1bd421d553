#!/usr/bin/env bash
# Compares a benchmark suite of another checkout with that of this one, and prints both times and their ratio.
#   scripts/compare-benches.sh OLD_CHECKOUT SUITE [REGEX]      for example: ../old render summaries
# The speed of a shared machine changes from second to second. So both builds run at the same time on one core, where the kernel
# alternates between them. Each time is about twice as long as usual. Only the ratio has a meaning.
set -euo pipefail
old=$(realpath "${1:?usage: scripts/compare-benches.sh OLD_CHECKOUT SUITE [REGEX]}") suite=${2:?name a suite, such as render}
cd "$(dirname "$0")/.."

work=$(mktemp --directory)
trap 'rm -rf "$work"' EXIT

# Builds the suite of a checkout, and prints the path of its program.
build() {
    (cd "$1" && cargo bench --locked --package benches --bench "$suite" --no-run --message-format=json-render-diagnostics) |
        sed -n 's/.*"executable":"\([^"]*\)".*/\1/p'
}

# measure PROGRAM BENCHMARK FILE: writes the time of one iteration to a file, in microseconds.
measure() {
    CRITERION_HOME=$3.results taskset --cpu-list 0 "$1" --bench --noplot --color=never --nresamples=1001 --exact "$2" 2>/dev/null |
        sed -n 's/.*time: *\[[^ ]* [^ ]* //p' |
        awk '{ print $1 * ($2 == "ns" ? 0.001 : $2 == "ms" ? 1000 : $2 == "s" ? 1000000 : 1) }' >"$3"
    rm -rf "$3.results"
}

old_program=$(build "$old")
new_program=$(build .)
for name in $("$new_program" --bench --list "${3:-.}" | sed -n 's/: benchmark$//p'); do
    measure "$old_program" "$name" "$work/old" &
    measure "$new_program" "$name" "$work/new"
    wait $!
    paste "$work/old" "$work/new" |
        awk -v name="$name" 'NF == 2 { printf "%-45s old %10.1f µs  new %10.1f µs  ratio %.2f\n", name, $1, $2, $2 / $1 }'
done
