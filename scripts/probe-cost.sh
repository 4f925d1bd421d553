#!/usr/bin/env bash
# Measures single features of the optimised build on test hosts, which are Linux namespaces on this machine. Needs root.
#   scripts/probe-cost.sh requests    what a saturated nginx loses to a peer; takes 14 minutes, and no other peer may run
#   scripts/probe-cost.sh under-load  how soon a peer notices errors, an outage of DNS and a new edge beside that nginx; takes 5 minutes
#   scripts/probe-cost.sh controls    the speed of the terminal and the logs of another host
#   scripts/probe-cost.sh logs        the CPU time for following quiet and busy logs; takes 20 minutes
#   scripts/probe-cost.sh sites       the CPU time for the checks of 50 sites; takes 10 minutes
# Environment variables and their defaults:
#   DURATION      seconds of each run: 2 in `requests`, 120 in `sites`, 180 in `logs`
#   ROUNDS=5      number of runs for each cell of the table of `requests`
#   ROWS          number of rows of that table. The first two are for all sources
#   OLD           absolute path of an older build of scope, which `requests` measures too
#   KEYS=500      number of key presses in `controls`
#   LOG_MB=200    size of the logs that `controls` reads
#   MEASURED_PROGRAM   absolute path of another build of scope, for example an older one, which is measured instead
set -euo pipefail

cd "$(dirname "$0")/.."
make --no-print-directory cost-as-root COMMAND="probe-cost $*"
