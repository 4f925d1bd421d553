# The commands of this project. `make` without a target lists them.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:
# The parts of `test` run one after another. cargo and npm use all cores themselves.
.NOTPARALLEL:

# On Debian, daemons and network tools are not in the PATH of normal users.
export PATH := $(PATH):/usr/sbin:/sbin

# For `make run`: flags for `scope launch`.
ARGS ?=
# For `make install`: the program goes to $(DESTDIR)$(PREFIX)/bin.
PREFIX ?= /usr/local
DESTDIR ?=
# For `make e2e`: runs only the tests whose names contain this text.
NAME ?=
# For `make bench-merge`: another checkout of this project, to compare with.
OLD ?=

WEB := ui/web
FUZZ := gossip/fuzz
FUZZ_TARGETS := $(basename $(notdir $(wildcard $(FUZZ)/fuzz_targets/*.rs)))
# For `make fuzz`: seconds per fuzz target.
FUZZ_SECONDS ?= 5
# npm writes these files. make compares their times with the times of the sources. If the folder of such a file is deleted, make builds
# it again.
MODULES := $(WEB)/node_modules/.package-lock.json
PAGE := $(WEB)/dist/index.html
PAGE_SOURCES := $(shell find $(WEB)/src $(WEB)/public -type f 2>/dev/null) \
	$(filter-out $(WEB)/package-lock.json,$(wildcard $(WEB)/*.json $(WEB)/*.ts $(WEB)/*.js $(WEB)/index.html))

# For `scope version`.
COMMIT = $(shell git describe --always --abbrev=12 --exclude='*' --dirty=-modified 2>/dev/null || echo unknown)

TARGET := $(or $(CARGO_TARGET_DIR),target)
IS_ROOT := $(filter 0,$(shell id -u))
SUDO := $(if $(IS_ROOT),,sudo)
# cargo runs as the normal user. Only the program that cargo starts runs as root. It is process 1 of a new namespace, so all
# processes that it has started end with it.
NEW_PIDS := "unshare", "--pid", "--fork", "--mount-proc", "--kill-child"
AS_ROOT := --config 'target."cfg(all())".runner = [$(if $(IS_ROOT),,"sudo", "-E", "env", "PATH=$(PATH)", )$(NEW_PIDS)]'
# If root runs make, the program that cargo starts gets no capabilities. So it can do no more than a normal user.
WITHOUT_CAPABILITIES := --config 'target."cfg(all())".runner = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"]'

.PHONY: help
help: ## list these commands
	@echo "scope: a live map of your containers, processes and hosts"
	@echo
	@sed -n 's/^\([a-z0-9-]*\):.*## \(.*\)/  make \1\t\2/p' $(firstword $(MAKEFILE_LIST)) | expand -t 20
	@echo
	@echo '  make run ARGS="--http-addr 127.0.0.1:8080"    pass flags to `scope launch`'
	@echo '  make e2e NAME=published                       run only the tests whose names contain "published"'

.PHONY: run
run: build ## build scope and start it as root; then open http://localhost:4040/
	$(SUDO) $(TARGET)/release/scope launch $(ARGS)

.PHONY: build
build: setup-run $(PAGE) ## build the web page and the release binary
	SCOPE_COMMIT=$(COMMIT) LIBSQLITE3_FLAGS="$$(grep '^-' scripts/sqlite-flags.txt)" \
		cargo build --release --locked --package scope

.PHONY: dist
dist: $(PAGE) ## build a static program and a Debian package for other machines, in target/dist
	@scripts/setup.sh dist
	scripts/dist.sh

.PHONY: install
install: build ## install the program in $(PREFIX)/bin; the default of PREFIX is /usr/local
	$(SUDO) install -D -m 755 $(TARGET)/release/scope $(DESTDIR)$(PREFIX)/bin/scope

.PHONY: page
page: setup-run $(PAGE) ## build the web page

.PHONY: test
# clippy-driver compiles like rustc, and also checks the lints. So `make test` compiles the code of this project only once. `cargo
# clippy` sets the same variables, but it does not compile.
test: export RUSTC_WORKSPACE_WRAPPER := clippy-driver
test: export CLIPPY_ARGS := --deny__CLIPPY_HACKERY__warnings
# `make test` often compiles all code for the first time. Incremental compilation would then only cost time and disk space.
test: export CARGO_INCREMENTAL := 0
# Without debug information, backtraces have no line numbers. The messages of panics still have them.
test: export CARGO_PROFILE_DEV_DEBUG := none
test: setup check-format check-page compile unit fuzz page-e2e e2e ## run everything that CI checks
	@echo "== all passed"

.PHONY: setup
setup: ## install missing packages that the tests need
	@scripts/setup.sh test

.PHONY: setup-run
setup-run:
	@scripts/setup.sh run

.PHONY: fmt
fmt: $(MODULES) ## format all code
	cargo fmt --all
	cd $(WEB) && npx prettier --write --log-level warn .

.PHONY: check-format
check-format:
	@echo "== format"
	cargo fmt --all --check

.PHONY: check-page
check-page: $(MODULES)
	@echo "== page: types and lints, unit tests, build, size"
	cd $(WEB) && npm run check
	cd $(WEB) && npm test
	$(MAKE) --no-print-directory $(PAGE)
	cd $(WEB) && npm run size

# With --workspace, all commands use the same features of the dependencies, so the dependencies are compiled only once.
.PHONY: compile
compile: $(PAGE)
	@echo "== compile, with lints"
	cargo build --locked --workspace --all-targets
	cargo build --locked --workspace --test e2e --test probe-cost --test mesh-cost --test service-cost

.PHONY: lint
lint: $(PAGE) ## check the lints without compiling
	cargo clippy --locked --workspace --all-targets -- --deny warnings
	cargo clippy --locked --workspace --test e2e --test probe-cost --test mesh-cost --test service-cost -- --deny warnings

.PHONY: unit
unit: $(PAGE) ## run the unit, property and simulation tests; needs neither root nor Docker
	@echo "== unit, property and simulation tests"
	@# Tests that need root are in modules named `needs_root`. `make e2e` runs them.
	cargo $(if $(IS_ROOT),$(WITHOUT_CAPABILITIES)) test --locked --workspace --tests -- --skip needs_root::

.PHONY: fuzz
fuzz: setup ## fuzz the decoders of messages from other peers, for FUZZ_SECONDS each
	@echo "== fuzz"
	cargo build --locked --quiet --workspace --example fuzz-seeds
	$(TARGET)/debug/examples/fuzz-seeds $(FUZZ)/corpus
	RUSTC_WORKSPACE_WRAPPER=$(CURDIR)/$(FUZZ)/rustc-with-coverage \
		cargo build --locked --quiet --workspace $(FUZZ_TARGETS:%=--bin fuzz-%)
	@# An input that fails is stored in `artifacts`. To run it again, pass its path to the program.
	for target in $(FUZZ_TARGETS); do \
		echo "fuzz-$$target"; \
		mkdir -p $(FUZZ)/artifacts; \
		$(TARGET)/debug/fuzz-$$target -artifact_prefix=$(FUZZ)/artifacts/$$target- -max_total_time=$(FUZZ_SECONDS) -max_len=4096 \
			-rss_limit_mb=1024 -print_final_stats=1 -verbosity=0 $(FUZZ)/corpus/$$target; \
	done

.PHONY: simulate
simulate: ## simulate meshes of 100 and 1,000 peers; takes 40 minutes and 8 GB of memory
	cargo run --locked --release --package gossip --example simulate -- --peers 100 \
		--check gossip/tests/it/sim_baseline_100.txt
	cargo run --locked --release --package gossip --example simulate -- --peers 1000 \
		--scenario "join storm,at rest,a tenth busy,all busy" --check gossip/tests/it/sim_baseline_1000.txt

.PHONY: page-e2e
page-e2e: $(PAGE) ## test the web page in a browser, with synthetic hosts
	@echo "== page in a browser"
	cd $(WEB) && npm run e2e

# The tests that `unit` skips.
.PHONY: unit-as-root
unit-as-root: $(PAGE)
	@echo "== unit tests that need root"
	@$(MAKE) --no-print-directory as-root COMMAND="test --locked --workspace --tests -- needs_root::"

.PHONY: e2e
e2e: $(PAGE) $(if $(NAME),,unit-as-root) ## test the real program on several hosts, made of namespaces, each with its own Docker
	@echo "== end to end"
	@# Statically linked, because it runs in containers without libraries.
	cargo rustc --locked --quiet --package traffic -- -C target-feature=+crt-static -C strip=symbols
	@$(MAKE) --no-print-directory as-root COMMAND="test --locked --workspace --test e2e -- --test-threads=5 $(or $(NAME),--skip dist::)"

.PHONY: test-dist
test-dist: dist ## test the program that `make dist` builds, before a release
	@$(MAKE) --no-print-directory e2e NAME=dist::

.PHONY: edges
edges: ## regenerate the table in docs/edges.md from the end-to-end tests
	SCOPE_ACCEPT=1 cargo test --locked --quiet --workspace --test e2e -- the_table_in_the_docs

.PHONY: fixtures
fixtures: ## record the frames and the state directory of this version, which later versions must be able to read
	SCOPE_ACCEPT=1 cargo test --locked --quiet --workspace --test it -- older_versions::the_facts

.PHONY: access
access: ## regenerate the table in docs/security.md from the tests of the web server
	SCOPE_ACCEPT=1 cargo test --locked --quiet --workspace --test it -- the_table_of_access_in_the_docs

.PHONY: soak
soak: ## check for 45 minutes whether a peer returns the memory that it needed for containers, a spike and clients
	@scripts/probe-cost.sh soak

.PHONY: service-cost
service-cost: ## measure what 1,000 tenants cost the hosted service; takes three minutes
	@scripts/service-cost.sh

.PHONY: bench-merge
bench-merge: ## measure how fast a peer merges what other hosts send; OLD=DIR compares with another checkout
	$(if $(OLD),cd $(OLD) && cargo build --locked --release --package benches --bin bench-merge --target-dir target)
	cargo run --locked --release --package benches --bin bench-merge -- $(if $(OLD),--against $(OLD)/target/release/bench-merge)

.PHONY: bench-history
# The allocator gets the settings of a peer, see scope/src/memory.rs.
bench-history: export GLIBC_TUNABLES := glibc.malloc.arena_max=2:glibc.malloc.mmap_threshold=131072:glibc.malloc.trim_threshold=131072
bench-history: $(PAGE) ## measure the time for past maps, and the cost and size of the recording
	cargo run --locked --release --package history --example bench-history
	cargo run --locked --release --package ui --example bench-past

.PHONY: bench
bench: ## run the benchmarks
	cargo bench --locked --package benches

# Runs `cargo $(COMMAND)`. The build runs as the normal user, the built program as root.
.PHONY: as-root
as-root:
	cargo $(AS_ROOT) $(COMMAND)

$(MODULES): $(WEB)/package-lock.json
	cd $(WEB) && npm ci --no-audit --no-fund
	@touch $@

$(PAGE): $(MODULES) $(PAGE_SOURCES)
	cd $(WEB) && npm run build
	@touch $@
