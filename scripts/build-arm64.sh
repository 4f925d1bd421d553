#!/usr/bin/env bash
# Cross-compiles scope and the test program `traffic` for arm64, statically and without optimisation, into target/arm64/bin.
# `make test-arm64` runs them in a virtual machine. A release is built on an arm64 machine, with `make dist`.
set -euo pipefail
cd "$(dirname "$0")/.."

TRIPLE=aarch64-unknown-linux-gnu
target=$(realpath -m "${CARGO_TARGET_DIR:-target}/arm64")
[ -d "$(rustc --print target-libdir --target $TRIPLE)" ] || rustup target add $TRIPLE

export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc
# Position-independent code needs more entries in the global offset table than the static glibc can address.
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUSTFLAGS="-Ctarget-feature=+crt-static -Crelocation-model=static -Cstrip=symbols"
CARGO_INCREMENTAL=0 cargo build --locked --target $TRIPLE --target-dir "$target" --package scope --package traffic
install -D --target-directory="$target/bin" "$target/$TRIPLE"/debug/{scope,traffic}
