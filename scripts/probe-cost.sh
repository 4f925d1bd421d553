#!/usr/bin/env bash
# Measures how much CPU and memory a peer uses under several loads, and how fast terminals and logs of other hosts are. Runs the
# optimised build on test hosts, which are Linux namespaces on this machine. Needs root.
#   scripts/probe-cost.sh                       measures all loads; takes 30 minutes
#   scripts/probe-cost.sh containers short      measures only the given loads. Possible loads: quiet, containers,
#                                               connections, short, processes, controls, requests, sites
#   scripts/probe-cost.sh soak                  checks for 45 minutes whether a peer returns the memory that it needed
#   scripts/probe-cost.sh spike clients         runs only the given parts of `soak`. Possible parts: growth, spike, clients
# Environment variables and their defaults:
#   DURATION=60   seconds for which each peer is measured
#   WARM_UP=30    seconds between the start of a peer and its measurement
#   KEYS=500      number of key presses in the load `controls`
#   LOG_MB=200    size of the logs that the load `controls` reads
#   MINUTES=30    length of the part `growth`
#   OLD           absolute path of an older build of scope, which is measured first under each load
#   MEASURED_PROGRAM   absolute path of another build of scope, for example an older one, which is measured instead
set -euo pipefail

cd "$(dirname "$0")/.."
make --no-print-directory cost-as-root COMMAND="probe-cost $*"
