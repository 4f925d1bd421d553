#!/usr/bin/env bash
# Measures what the peers of a mesh cost while nobody looks at the map: received bytes, CPU time and memory. Runs the optimised build on test
# hosts, which are Linux namespaces on this machine. Needs root.
#   scripts/mesh-cost.sh                    measures all loads; takes 90 minutes
#   scripts/mesh-cost.sh rest-10 busy-10    measures only these loads: rest-1, rest-10, rest-20, rest-40, busy-10, busy-20, clients-50,
#                                           clients-300, quiet, containers, short-5, short-50, idle-250
#   scripts/mesh-cost.sh rest-1+rest-10     measures loads at the same time
#   scripts/mesh-cost.sh start              measures how soon three new peers know each other
#   scripts/mesh-cost.sh waits              measures how soon another host shows containers, edges, metrics and a killed peer
#   scripts/mesh-cost.sh large              measures 100 peers: at rest, with an open page, in a partition and two rolling restarts;
#                                           takes 20 minutes and 6 GB of memory
#   scripts/mesh-cost.sh record-facts       records the facts of real hosts for `make bench-merge`, in benches/recordings
#   scripts/mesh-cost.sh record             records the changes of real hosts for the simulator, in gossip/sim/recordings
# Environment variables and their defaults:
#   OLD           absolute path of an older build of scope, which is measured too
#   DURATION=300  seconds for which each load is measured; 600 in `large`
#   PEERS=100     number of peers in `large`
#   WARM_UP=90    seconds between the start of a load and its measurement
#   SAMPLES=30    number of containers and of each kind of edge in `waits`; 10 starts in `start`
#   MEASURED_PROGRAM   absolute path of another build of scope, which is measured as the new one
set -euo pipefail

cd "$(dirname "$0")/.."
# All namespaces share the kernel's limit of ARP and NDP entries. The default is 1,024.
if [[ ${1-} == large ]] && (($(</proc/sys/net/ipv4/neigh/default/gc_thresh3) < 32768)); then
    echo "The hosts need more ARP entries: run \`sudo sysctl net.ipv{4,6}.neigh.default.gc_thresh{2,3}=32768\`" >&2
    exit 1
fi
make --no-print-directory cost-as-root COMMAND="mesh-cost $*"
