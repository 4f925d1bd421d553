# The commands of this project. `make` without a target lists them.

SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
.DEFAULT_GOAL := help
.DELETE_ON_ERROR:
# Targets run one after another. cargo and npm use all cores themselves.
.NOTPARALLEL:

TARGET := $(or $(CARGO_TARGET_DIR),target)

# scripts/setup.sh installs tools in $(TARGET). On Debian, daemons and network tools are not in the PATH of normal users.
export PATH := $(abspath $(TARGET))/tools/bin:$(PATH):/usr/sbin:/sbin

# For `make run`: flags for `scope launch`.
ARGS ?=
# For `make install`: the program goes to $(DESTDIR)$(PREFIX)/bin.
PREFIX ?= /usr/local
DESTDIR ?=
# For `make check`: the name of a crate.
P ?=
# For the commands that run Rust tests: runs only the tests whose names contain this text.
NAME ?=
# For `make test-all`: runs only these groups.
ONLY ?=
# For `make record-incidents`: a folder of benches/incidents/labs.
LAB ?=
# For `make bench-merge`: another checkout of this project, to compare with.
OLD ?=
# For `make bench-merge`: any value prints JSON instead of tables; a file for a chart.
JSON ?=
CHART ?=
# For `make image`: the name of the image. It is pushed if the name begins with a registry, such as registry.example.org/scope:1.
IMAGE ?= scope
# For `make release`: the address at which the files will be published, and the results of `make dist` for each architecture.
URL ?=
DISTS ?= $(TARGET)/dist
# For `make test-kubernetes`: a directory with the programs of Kubernetes, etcd, CoreDNS and Helm. Without it, they are installed.
KUBE_BIN ?= $(abspath $(TARGET))/tools/kubernetes/bin
export KUBE_BIN

WEB := ui/web
FUZZ := scope/fuzz
CLASSIFIER := node/probe/connections/tests/classifier
FUZZ_TARGETS := $(basename $(notdir $(wildcard $(FUZZ)/fuzz_targets/*.rs)))
# For `make fuzz`: seconds per fuzz target.
FUZZ_SECONDS ?= 5
# For `make fuzz-facts`: cases per recording.
FUZZ_CASES ?= 10
# For `make simulate-outages`. `make test` runs the seeds before these.
SEEDS ?= 24..200
# npm writes these files. make compares their times with the times of the sources. If the folder of such a file is deleted, make builds
# it again.
MODULES := $(WEB)/node_modules/.package-lock.json
PAGE := $(WEB)/dist/index.html
# Each check writes schema.d.ts again. It has only types, so it must not cause a new page, and with that a new program.
PAGE_SOURCES := $(shell find $(WEB)/src $(WEB)/public -type f ! -name schema.d.ts 2>/dev/null) \
	$(filter-out $(WEB)/package-lock.json,$(wildcard $(WEB)/*.json $(WEB)/*.ts $(WEB)/*.js $(WEB)/index.html))

# For `scope version`.
COMMIT = $(shell git describe --always --abbrev=12 --exclude='*' --dirty=-modified 2>/dev/null || echo unknown)

IS_ROOT := $(filter 0,$(shell id -u))
SUDO := $(if $(IS_ROOT),,sudo)
# Runs a program as root, and as process 1 of a new namespace. So all processes that it has started end with it.
AS_ROOT := $(if $(IS_ROOT),,sudo -E env "PATH=$(PATH)") unshare --pid --fork --mount-proc --kill-child
# If root runs make, this runs a program without capabilities. So it can do no more than a normal user.
AS_USER := $(if $(IS_ROOT),setpriv --bounding-set=-all --inh-caps=-all)

# All tests use one build. clippy-driver compiles like rustc, and also checks the lints. `cargo clippy` sets the same variables, but
# it does not compile.
LINTING_CARGO := RUSTC_WORKSPACE_WRAPPER=clippy-driver CLIPPY_ARGS=--deny__CLIPPY_HACKERY__warnings cargo
# The programs with full optimisation, and the quick build of `make run`.
RELEASE := $(TARGET)/release
QUICK_BUILD := $(TARGET)/quick

# The suites of Debian whose kernels scope/tests/e2e/kernels.rs boots: the oldest and the newest, and those between them.
KERNELS := bullseye trixie-backports
OTHER_KERNELS := bookworm trixie

# Sets of tests, see https://nexte.st/docs/filtersets/.
NEEDS_ROOT := test(needs_root::)
OTHER_MODES := test(/^matrix::other_modes::/)
END_TO_END := binary(e2e) - test(/^(dist|drills::all|kernels|kubernetes|openapi|requests::without_btf|single_sign_on::gitea|stock_debian|upgrade)::/) - $(OTHER_MODES)
QUICK := test(/^($(shell grep '^[a-z]' scope/tests/e2e/quick.txt | paste -sd '|'))/)

# The browser tests with synthetic hosts, and those of `make test`. For charts and the past, it has tests with real hosts.
PAGE_TESTS := $(basename $(basename $(notdir $(wildcard $(WEB)/e2e/*.test.mjs))))
QUICK_PAGE_TESTS := controls jobs kiosk login problems service table

# $(call run-tests,WRAPPER,FLAGS OF CARGO,SET OF TESTS,FLAGS OF NEXTEST): builds tests as the caller, and runs them in the wrapper.
define run-tests
@mkdir -p $(TARGET)/nextest/{default,e2e}
@cargo metadata --locked --format-version 1 --no-deps >$(TARGET)/nextest/cargo.json
@$(LINTING_CARGO) nextest list --locked $(2) --list-type binaries-only --message-format json >$(TARGET)/nextest/$@.json
@$(1) cargo-nextest nextest run --cargo-metadata $(TARGET)/nextest/cargo.json --binaries-metadata $(TARGET)/nextest/$@.json \
	--filterset '$(3)' $(4) $(NAME)
endef

# $(call run-e2e,SET OF TESTS,FLAGS OF NEXTEST)
run-e2e = $(call run-tests,$(AS_ROOT),--workspace --test e2e,$(1),--profile e2e $(2))

.PHONY: help
help: ## list these commands
	@echo "scope: a live map of your containers, processes and hosts"
	@echo
	@sed -n 's/^\([a-z0-9-]*\):.*## \(.*\)/  make \1\t\2/p' $(firstword $(MAKEFILE_LIST)) | expand -t 24
	@echo
	@echo '  make run ARGS="--http-addr 127.0.0.1:8080"    pass flags to `scope launch`'
	@echo '  make check P=topology                         check one crate after an edit'
	@echo '  make e2e NAME=published                       run only the tests whose names contain "published"'

.PHONY: run
run: build ## build scope and start it as root; then open http://localhost:4040/
	$(SUDO) $(QUICK_BUILD)/scope launch $(ARGS)

.PHONY: build
build: estimate setup-run $(PAGE) ## build the web page, and the program with little optimisation
	SCOPE_COMMIT=$(COMMIT) cargo build --locked --profile quick --package scope

# The first build needs 10 to 25 minutes of CPU time, depending on the machine. More than five cores help little, because our crates depend
# on each other.
.PHONY: estimate
estimate:
	@cores=$$(($$(nproc) < 5 ? $$(nproc) : 5)); \
	[ -e $(QUICK_BUILD)/scope ] || echo "The first build takes $$((10 / cores + 1)) to $$((25 / cores + 2)) minutes with $$(nproc) cores."

.PHONY: dist
dist: setup-dist $(PAGE) ## build a static program and a Debian package for other machines, in target/dist
	scripts/dist.sh

.PHONY: image
image: dist ## build the container image IMAGE, and push it if its name has a registry
	docker build --tag $(IMAGE) --file deploy/Dockerfile $(TARGET)/dist
	if [[ $(IMAGE) =~ ^[^/]*[.:][^/]*/ ]]; then docker push $(IMAGE); fi

.PHONY: release
release: ## collect the programs, packages, chart, install script and checksums of DISTS in target/published, for the address URL
	$(if $(URL),,$(error name the address of the release, for example `make release URL=https://example.org/scope/0.3.0`))
	$(if $(findstring /,$(IMAGE)),,$(error name the image for the chart, for example IMAGE=registry.example.org/scope:0.3.0))
	rm -rf $(TARGET)/published
	scripts/release.sh files $(TARGET)/published $(URL) $(IMAGE) $(DISTS)

.PHONY: release-image
release-image: ## build the image IMAGE for all architectures of DISTS with podman, and push it if its name has a registry
	scripts/release.sh image $(IMAGE) $(DISTS)

PRINT_MANIFEST = { cat deploy/chart/manifest-header.yaml; PATH=$(KUBE_BIN):$$PATH helm template scope deploy/chart --namespace scope \
	--set image=scope,existingSecret=scope,createNamespace=true | grep -v '^\# Source:\|^$$'; }

.PHONY: manifest
manifest: setup-kubernetes ## regenerate deploy/kubernetes.yaml from the Helm chart
	$(PRINT_MANIFEST) >deploy/kubernetes.yaml

.PHONY: install
install: setup-run $(PAGE) ## build the program with full optimisation, and install it in $(PREFIX)/bin; the default of PREFIX is /usr/local
	@[ -e $(RELEASE)/scope ] || echo "The first optimised build takes 15 to 35 minutes on two cores."
	SCOPE_COMMIT=$(COMMIT) cargo build --locked --release --package scope
	$(SUDO) install -D -m 755 $(RELEASE)/scope $(DESTDIR)$(PREFIX)/bin/scope

.PHONY: page
page: setup-run $(PAGE) ## build the web page

.PHONY: check
check: setup-unit $(PAGE) ## check the format, the lints and the unit tests of the crate P
	$(if $(P),,$(error name a crate, for example `make check P=topology`. `cargo tree --depth 0` lists them))
	cargo fmt --package $(P) --check
	$(call run-tests,$(AS_USER),--package $(P) --package workspace-features --tests,not $(NEEDS_ROOT))

# The packages that only the end-to-end tests need are installed while the compiler works.
.PHONY: test
test: ## run what CI runs: all unit tests and replays, every check of access, and each feature once from end to end
	@scripts/stages.sh setup-unit page+check-format+check-features compile+setup+check-page unit doc-tests unit-as-root quick-page-e2e quick-e2e

# CONTRIBUTING.md says which groups a change needs. A group should take at most 45 minutes on two slow cores.
TEST_GROUPS := quick lint hosts page api diagnosis connections kubernetes labs fuzz upgrade dist
# The virtual machines need a machine with x86_64.
TEST_GROUPS += $(if $(filter x86_64,$(shell uname -m)),kernels clang without-btf arm64 vm-1 vm-2 vm-3)
.PHONY: $(TEST_GROUPS:%=group-%)
group-quick: test
group-lint: setup-unit lint check-docs check-licences
group-hosts: other-e2e
group-page: other-page-e2e
group-api: test-openapi test-gitea
group-diagnosis: test-drills incidents fuzz-facts simulate-outages
group-connections: test-modes
group-kernels: test-kernels test-other-kernels
group-fuzz: $(PAGE) fuzz
group-clang group-without-btf group-arm64 group-kubernetes group-labs group-upgrade group-dist: group-%: test-%
group-vm-1 group-vm-2 group-vm-3: group-vm-%:
	@$(MAKE) --no-print-directory test-vm PART=$*/3

.PHONY: test-all
test-all: ## run all groups of tests, or those in ONLY, unless they have passed with the same files
	$(if $(NAME)$(LAB),$(error with NAME or LAB, a group would pass without its own tests: choose groups with ONLY))
	$(if $(filter-out $(TEST_GROUPS),$(ONLY)),$(error the groups are: $(TEST_GROUPS)))
	@scripts/stages.sh --resume $(addprefix group-,$(or $(ONLY),$(TEST_GROUPS)))

.PHONY: test-groups
test-groups: ## list the groups of `make test-all`
	@echo $(TEST_GROUPS)

.PHONY: setup
setup: ## install missing packages that the tests need
	@scripts/setup.sh test

.PHONY: setup-run setup-unit setup-dist setup-kubernetes setup-openapi setup-vm setup-kernel setup-arm64 setup-deny setup-labs setup-gitea
setup-run setup-unit setup-dist setup-kubernetes setup-openapi setup-vm setup-kernel setup-arm64 setup-deny setup-labs setup-gitea: setup-%:
	@scripts/setup.sh $*

.PHONY: fmt
fmt: $(MODULES) ## format all code
	cargo fmt --all
	cd $(WEB) && npx prettier --write --log-level warn .

.PHONY: check-format
check-format:
	cargo fmt --all --check

.PHONY: check-licences
check-licences: setup-deny
	cargo deny --locked check licenses sources

.PHONY: advisories
advisories: setup-deny ## look for dependencies with known vulnerabilities in the database of RustSec
	cargo deny --locked check advisories

# Without --target, cargo merges the build of a crate for macros with that for the program if both have the same features.
features-of = cargo tree --locked --quiet --target $$(rustc --print host-tuple) --prefix none --format '{p} {f}' $(1) | sed 's/ (\*)//' | sort -u

.PHONY: check-features
check-features:
	@if comm -13 <($(call features-of,--workspace)) <($(call features-of,--package workspace-features)) | grep .; then \
		echo "These crates have more features in the workspace: see scope/tests/features/Cargo.toml"; false; fi

.PHONY: check-page
check-page: $(PAGE)
	cd $(WEB) && npm run check
	cd $(WEB) && npm test
	cd $(WEB) && npm run size

# With --workspace, all commands use the same features of the dependencies, so the dependencies are compiled only once. `make lint` checks
# the benchmarks and the examples too.
.PHONY: compile
compile: $(PAGE)
	$(LINTING_CARGO) build --locked --workspace --tests
	$(LINTING_CARGO) build --locked --workspace --test e2e

.PHONY: lint
lint: $(PAGE) ## check the lints without compiling
	cargo clippy --locked --workspace --all-targets -- --deny warnings
	cargo clippy --locked --workspace --test e2e -- --deny warnings

.PHONY: check-docs
check-docs: $(PAGE) ## build the documentation of the code in target/doc; a warning is an error
	RUSTDOCFLAGS="--deny warnings" cargo doc --locked --workspace --no-deps --keep-going

.PHONY: doc-tests
doc-tests: $(PAGE)
	$(LINTING_CARGO) test --locked --quiet --workspace --exclude workspace-features --doc

.PHONY: unit
unit: setup-unit $(PAGE) ## run the unit, property and simulation tests; needs neither root nor Docker
	$(call run-tests,$(AS_USER),--workspace --tests,not $(NEEDS_ROOT))

.PHONY: fuzz
fuzz: setup ## fuzz the classifier of packets and the decoders of messages from other peers and the sandboxed process, for FUZZ_SECONDS each
	@scripts/setup.sh fuzz
	mkdir -p $(FUZZ)/artifacts $(FUZZ)/corpus/{classifier,channel}
	clang -O1 -g -DFUZZER -fsanitize=fuzzer,address,undefined -fno-sanitize-recover=all $(CLASSIFIER)/replay.c -o $(TARGET)/fuzz-classifier
	$(TARGET)/fuzz-classifier -artifact_prefix=$(FUZZ)/artifacts/classifier- -max_total_time=$(FUZZ_SECONDS) -max_len=8192 \
		-print_final_stats=1 -verbosity=0 $(FUZZ)/corpus/classifier $(CLASSIFIER)
	$(LINTING_CARGO) build --locked --quiet --workspace --example fuzz-seeds
	$(TARGET)/debug/examples/fuzz-seeds $(FUZZ)/corpus
	RUSTC_WORKSPACE_WRAPPER=$(CURDIR)/$(FUZZ)/rustc-with-coverage \
		cargo build --locked --quiet --workspace $(FUZZ_TARGETS:%=--bin fuzz-%)
	@# An input that fails is stored in `artifacts`. To run it again, pass its path to the program.
	for target in $(FUZZ_TARGETS); do \
		echo "fuzz-$$target"; \
		$(TARGET)/debug/fuzz-$$target -artifact_prefix=$(FUZZ)/artifacts/$$target- -max_total_time=$(FUZZ_SECONDS) -max_len=4096 \
			-rss_limit_mb=1024 -print_final_stats=1 -verbosity=0 $(FUZZ)/corpus/$$target; \
	done

.PHONY: simulate-outages
simulate-outages: ## run peers for virtual weeks of outages, restarts and partitions, from the seeds in SEEDS
	SCOPE_SEEDS=$(SEEDS) $(LINTING_CARGO) test --locked --quiet --workspace --lib -- notify::simulation --nocapture

.PHONY: ablate
ablate: ## turn off each rule of the diagnosis and scale each constant, or those with NAME; takes half an hour
	node scripts/ablate.mjs $(NAME)

.PHONY: fuzz-facts
fuzz-facts: build-incidents ## change the facts of recorded outages at random, and look for panics on their way to views and problems
	@$(TARGET)/debug/incidents fuzz $(FUZZ_CASES) $(NAME)

.PHONY: simulate
simulate: ## simulate meshes of 100 and 1,000 peers; takes 40 minutes and 8 GB of memory
	cargo run --locked --release --package gossip-sim -- --peers 100 \
		--check gossip/sim/baselines/100.txt
	cargo run --locked --release --package gossip-sim -- --peers 1000 \
		--scenario "join storm,at rest,a tenth busy,all busy" --check gossip/sim/baselines/1000.txt

.PHONY: page-e2e quick-page-e2e other-page-e2e
page-e2e: ## test the web page in a browser, with synthetic hosts
quick-page-e2e: PAGE_TESTS := $(QUICK_PAGE_TESTS)
other-page-e2e: PAGE_TESTS := $(filter-out $(QUICK_PAGE_TESTS),$(PAGE_TESTS))
page-e2e quick-page-e2e other-page-e2e: setup $(PAGE)
	$(LINTING_CARGO) build --locked --quiet --workspace --tests
	cd $(WEB) && SCOPE_BIN=$(abspath $(TARGET))/debug/scope node --test --test-concurrency=3 $(PAGE_TESTS:%=e2e/%.test.mjs)

.PHONY: unit-as-root
unit-as-root: setup $(PAGE) ## run the unit tests that need root
	$(call run-tests,$(AS_ROOT),--workspace --tests,$(NEEDS_ROOT),--run-ignored all)

# `traffic` is statically linked, because it runs in containers without libraries.
.PHONY: setup-e2e
setup-e2e: setup $(PAGE)
	@cargo rustc --locked --quiet --package traffic -- -C target-feature=+crt-static -C strip=symbols

.PHONY: e2e
e2e: setup-e2e ## test the real program on several hosts, made of namespaces, each with its own Docker
	$(call run-e2e,$(END_TO_END))

.PHONY: quick-e2e other-e2e
quick-e2e: setup-e2e
	$(call run-e2e,$(QUICK))
other-e2e: setup-e2e
	$(call run-e2e,$(END_TO_END) - $(QUICK))

.PHONY: test-kernels
test-kernels: setup-e2e ## run the eBPF programs on the oldest and the newest kernel of Debian, in virtual machines
	@scripts/vm-image.sh kernel $(KERNELS)
	$(call run-e2e,test(/^kernels::/) - test(/^kernels::(all|arm64|without_btf)::/))

.PHONY: test-other-kernels
test-other-kernels: setup-e2e ## run the eBPF programs on the kernels between the oldest and the newest
	@scripts/vm-image.sh kernel $(OTHER_KERNELS)
	$(call run-e2e,test(/^kernels::all::/))

.PHONY: test-without-btf
test-without-btf: setup-kernel setup-e2e ## count requests without BTF, as on Raspberry Pi OS; builds a small kernel once
	@scripts/vm-image.sh without-btf trixie
	$(call run-e2e,test(/::without_btf::/))

.PHONY: test-arm64
test-arm64: setup-arm64 setup-e2e ## cross-compile for arm64, and run the eBPF programs on Debian's kernel for it, in a virtual machine
	scripts/build-arm64.sh
	@scripts/vm-image.sh arm64 trixie
	$(call run-e2e,test(/^kernels::arm64::/))

# Each version of clang generates other instructions, and the oldest verifier accepts the fewest.
.PHONY: test-clang
test-clang: setup ## run the tests of all kernels with the eBPF programs from the newest clang of Debian's archive
	@scripts/setup.sh clang
	CLANG=$$(basename $$(ls -v /usr/bin/clang-[0-9]* | tail -n 1)) $(MAKE) --no-print-directory test-kernels test-other-kernels

.PHONY: test-drills
test-drills: setup-e2e ## break an application in thirteen ways, and check each diagnosis
	$(call run-e2e,test(/^drills::all::/))

# With workspace-features, this shares the build of the tests.
.PHONY: build-incidents
build-incidents: setup-unit $(PAGE)
	@$(LINTING_CARGO) build --locked --package incidents --package workspace-features --bins --tests

.PHONY: incidents
incidents: build-incidents ## replay the recorded outages of real applications, and check each diagnosis; NAME selects some
	@$(TARGET)/debug/incidents $(NAME)
	$(if $(NAME),,@$(TARGET)/debug/incidents day)

.PHONY: record-incidents
record-incidents: setup-labs $(if $(filter kube,$(LAB)),setup setup-kubernetes) build build-incidents ## run the outages NAME of the lab LAB, and renew their recordings
	$(if $(LAB),,$(error name a lab, for example `make record-incidents LAB=web NAME=api-hangs`. The labs are in benches/incidents/labs))
	$(SUDO) env "PATH=$(PATH)" KUBE_BIN=$(KUBE_BIN) LAB_DIR=$(LAB_DIR) SCOPE_BIN=$(abspath $(QUICK_BUILD))/scope INCIDENTS_BIN=$(abspath $(TARGET))/debug/incidents \
		benches/incidents/lab $(LAB) renew $(NAME)

.PHONY: test-labs
test-labs: setup-labs setup $(PAGE) ## use the page on the lab LAB, by default the shop: ten quiet minutes, an outage and its notification
	$(LINTING_CARGO) build --locked --quiet --workspace --tests
	$(SUDO) env "PATH=$(PATH)" LAB_DIR=$(LAB_DIR) SCOPE_BIN=$(abspath $(TARGET))/debug/scope PICTURES=$(abspath $(TARGET))/e2e \
		benches/incidents/lab $(or $(LAB),shop) page

.PHONY: test-kubernetes
test-kubernetes: setup-kubernetes setup-e2e ## test the map, the problems and the Helm chart on real clusters of two nodes
	@$(PRINT_MANIFEST) | diff deploy/kubernetes.yaml - || { echo 'run `make manifest`'; false; }
	$(call run-e2e,test(/^kubernetes::/))

.PHONY: test-modes
test-modes: setup-e2e ## test each kind of connection without eBPF and without conntrack
	$(call run-e2e,$(OTHER_MODES))

.PHONY: test-openapi
test-openapi: setup-openapi setup-e2e ## send generated requests to a real peer, and compare the responses with the OpenAPI document
	$(call run-e2e,test(/^openapi::/),--success-output final)

.PHONY: test-gitea
test-gitea: setup-gitea setup-e2e ## sign in at Gitea, a second real identity provider
	$(call run-e2e,test(/^single_sign_on::gitea::/))

.PHONY: test-upgrade
test-upgrade: setup-e2e ## build the previous release, upgrade three hosts at once, and restart them one by one
	@scripts/build-previous.sh
	$(call run-e2e,test(/^upgrade::/))

.PHONY: test-dist
test-dist: setup-e2e dist ## test the program that `make dist` builds
	$(call run-e2e,test(/^dist::/))

.PHONY: test-vm
test-vm: setup-vm setup-e2e dist ## test the files of `make dist` on a stock Debian 11 and 12, in virtual machines
	@$(AS_ROOT) scripts/vm-image.sh system bullseye bookworm
	$(call run-e2e,test(/^stock_debian::/),$(if $(PART),--partition count:$(PART)))

.PHONY: edges
edges: ## regenerate the table in docs/reference/connections.md from the end-to-end tests
	SCOPE_ACCEPT=1 $(LINTING_CARGO) test --locked --quiet --workspace --test e2e -- the_table_in_the_docs

.PHONY: fixtures
fixtures: ## record the frames and files of a new release, which later versions must be able to read
	SCOPE_ACCEPT=1 $(LINTING_CARGO) test --locked --quiet --workspace --test it -- older_versions::the_facts

.PHONY: generate
generate: $(PAGE) ## regenerate the OpenAPI document, and the parts of the documents that tests generate
	SCOPE_ACCEPT=1 $(LINTING_CARGO) test --locked --quiet --workspace --tests -- generated_

.PHONY: pictures
pictures: ## take the pictures of the README and the guides again, from real containers and from demos
	$(MAKE) --no-print-directory e2e NAME="shop::the_map history::the_page_shows"
	$(MAKE) --no-print-directory test-labs LAB=shop
	cp $(TARGET)/e2e/views-shop-outage-light-1440.png docs/images/outage.png
	cp $(TARGET)/e2e/changes.png docs/images
	cp $(TARGET)/e2e/history-compare.png docs/images/compare.png
	cd $(WEB) && SCOPE_BIN=$(abspath $(TARGET))/debug/scope node e2e/pictures.mjs ../../docs/images

.PHONY: service-cost
service-cost: ## measure what 1,000 tenants cost the hosted service; takes three minutes
	@scripts/service-cost.sh

.PHONY: kubernetes-cost
kubernetes-cost: setup-kubernetes ## measure what the objects of a large Kubernetes cluster cost the peers; takes ten minutes
	@$(MAKE) --no-print-directory cost-as-root COMMAND=kubernetes-cost

# The profile `bench` has full optimisation in all releases. Cargo puts its programs into `release`.
BUILD_BENCH_MERGE := cargo build --locked --profile bench --package benches --bin bench-merge

.PHONY: bench-merge
bench-merge: ## measure how fast a peer merges what other hosts send; OLD=DIR compares with another checkout; JSON=1; CHART=FILE
	$(if $(OLD),cd $(OLD) && $(BUILD_BENCH_MERGE) --target-dir target)
	@$(BUILD_BENCH_MERGE)
	@$(RELEASE)/bench-merge $(if $(OLD),--against $(OLD)/target/release/bench-merge) $(if $(JSON),--json) $(if $(CHART),--chart $(CHART))

.PHONY: bench-history
# The allocator gets the settings of a peer, see scope/src/process/memory.rs.
bench-history: export GLIBC_TUNABLES := glibc.malloc.arena_max=2:glibc.malloc.mmap_threshold=131072:glibc.malloc.trim_threshold=131072
bench-history: build-costs ## measure the time for past maps, and the cost and size of the recording
	$(RELEASE)/bench-history

.PHONY: bench
bench: ## run the benchmarks
	cargo bench --locked --package benches

# The programs in benches/costs, and what they run. `traffic` is statically linked, because it runs in containers without libraries.
.PHONY: build-costs
build-costs: $(PAGE)
	cargo build --locked --quiet --release --package scope --package costs
	cargo rustc --locked --quiet --release --package traffic -- -C target-feature=+crt-static -C strip=symbols

# Runs a program of benches/costs as root.
.PHONY: cost-as-root
cost-as-root: setup build-costs
	@$(AS_ROOT) $(RELEASE)/$(COMMAND)

$(MODULES): $(WEB)/package-lock.json
	cd $(WEB) && npm ci --include=dev --no-audit --no-fund
	@touch $@

$(PAGE): $(MODULES) $(PAGE_SOURCES)
	cd $(WEB) && npm run build
	@touch $@
