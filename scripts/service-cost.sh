#!/usr/bin/env bash
# Measures what tenants cost `scope serve`: memory, CPU time, the time until a map is shown, the traffic of a host, and the effect of a
# tenant that floods the service. Runs the optimised build with synthetic hosts on this machine. Takes three minutes, and needs no root.
# Environment variables and their defaults:
#   TENANTS=1000  number of tenants
#   HOSTS=3       number of hosts of each tenant; each host has 511 facts
#   VIEWERS=100   number of tenants that get a viewer
#   LARGE=300     number of hosts of the large tenant, in which the traffic of one host is measured
#   MEASURED_PROGRAM   absolute path of another build of scope, which is measured instead
set -euo pipefail

cd "$(dirname "$0")/.."
make --no-print-directory build-costs
"${CARGO_TARGET_DIR:-target}/release/service-cost"
