# swarmnet: every command a developer or a new user needs. `make` lists them.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

export CARGO ?= cargo
INSTALL := tests/lab/install-packages.sh
# Namespaces, BPF and the engines need root; a user who is not is asked by sudo.
KEPT := KEEP,WAIT,LABS,LAB_SUFFIX,PREVIOUS,PROGRAM,REPEAT,SEED,SEEDS_PERCENT,TEST_REPORT,UPDATE_EXPECT,SWARMNET_LAB_NICS,SWARMNET_LAB_ENGINE,SWARMNET_LAB_ENGINE_VERSION
KEPT := $(KEPT),SWARMNET_LAB_ATTACH_MODE,SWARMNET_LAB_AWKWARD,SWARMNET_LAB_DIRECT,SWARMNET_LAB_MIXED,SWARMNET_LAB_IMAGE_STORE
KEPT := $(KEPT),RUST_TEST_THREADS,SWARMNET_TEST_OBJECT,SWARMNET_MODEL_FRAMES,DEBIAN_MIRROR,DEBIAN_KEYRING
export SUDO := $(if $(filter 0,$(shell id -u)),,sudo --preserve-env=$(KEPT))
# Tests that need root are started by sudo as well; cargo itself is not.
HOST := $(shell rustc -vV 2>/dev/null | sed -n 's/^host: //p' | tr 'a-z-' 'A-Z_' || true)
export RUNNER_VARIABLE := CARGO_TARGET_$(HOST)_RUNNER
ifneq ($(SUDO),)
export $(RUNNER_VARIABLE) := $(SUDO)
endif
# Unoptimized builds compile with clippy, so that the lints need no build of their own.
LINTING_COMPILER := $(shell clippy-driver --version >/dev/null 2>&1 && echo clippy-driver)
demo test test-full test-matrix unit packets case reference lint check: export RUSTC_WORKSPACE_WRAPPER := $(LINTING_COMPILER)
# All features: the lab's static server is behind one.
TEST := $(CARGO) test --release --all-features
CLIPPY := $(CARGO) clippy --workspace --all-features
# The features of the browser's libraries would make cargo build the product again.
BENCH := $(CARGO) bench --workspace --exclude swarmnet-browser --all-features --bench figures

.PHONY: help deps test-deps programs build demo test test-full test-matrix unit packets case kernels package test-vm bench compare soak \
	release release-notes test-release test-package test-reboots compile check-dependencies \
	test-mesh test-setup fuzz reference screenshot lint check fix clean-lab in-container test-bare test-debian-13

help: ## list the commands
	@sed -n 's/^\([a-z0-9-]*\):.*## \(.*\)/\1|\2/p' $(MAKEFILE_LIST) | while IFS='|' read -r n t; do \
		printf '  make %-18s %s\n' "$$n" "$$t"; done

deps: ## install the Debian packages that the build and the lab lack (it names them first)
	@$(INSTALL) build lab

test-deps:
	@tests/check-machine.sh build test lab
	@$(INSTALL) build lint lab test kernels

programs:
	$(CARGO) build --profile $(PROFILE)
	@# The server of the test images runs in a container without libraries.
	$(CARGO) rustc --profile $(PROFILE) -p swarmnet-lab --bin whoami --features whoami -- \
		-C target-feature=+crt-static

build: deps ## build everything in release mode, the lab included
	@$(MAKE) programs PROFILE=release

demo: ## a cluster of three hosts on this machine, step by step (KEEP=1 leaves it up)
	@tests/check-machine.sh build lab
	@$(INSTALL) build lab
	@echo "Building swarmnet and its lab. The first build takes about 5 minutes on two cores."
	@CARGO_TERM_QUIET=$$([ -t 2 ] && echo false || echo true) $(MAKE) --silent programs PROFILE=dev
	@$(SUDO) tests/demo.sh target/debug/swarmnet-lab

test: ## the gate: lints, unit and packet tests, a cluster case for every subject
	@tests/check-machine.sh build test
	@tests/run.sh gate

test-full test-matrix test-release: export PROFILE ?= release

test-full: ## all unit tests, and all cluster cases on the newest engine (AREA=raft runs a part)
	@tests/check-machine.sh build test lab history
	@$(INSTALL) build lint lab test
	@tests/run.sh full $(AREA)

test-matrix: ## the same tests with other kernels, compilers, engines, releases and hosts (AREA=kernels, AREA=harsh)
	@tests/check-machine.sh build test lab history
	@$(INSTALL) build lab test kernels emulated-lab
	@tests/run.sh matrix $(AREA)

test-release: ## all that a release must pass: full tier, matrix, fuzzing, packages (RESULTS=DIRECTORY keeps what has passed)
	@tests/check-machine.sh build test lab history
	@$(INSTALL) build lint lab test kernels emulated-lab
	@tests/run.sh release

in-container: ## other commands in a container, on any Linux with Docker (DO="demo test"; BASE=IMAGE)
	@tests/container.sh $(or $(DO),demo)

test-bare: ## demo and test in a bare Debian 12 and a bare Debian 13 (SUITE=trixie; DO=demo)
	@$(INSTALL) bare
	@for suite in $(or $(SUITE),bookworm trixie); do \
		$(SUDO) tests/bare.sh "$$suite" "$$(rustc --print sysroot)" $(or $(DO),demo test); done

unit: ## unit and API tests by a part of their name (T=scheduler; P=manager builds only this crate)
	@$(INSTALL) build
	@tests/run.sh unit "$(P)" $(T)

packets: deps ## tests of the eBPF programs by a part of their name (T=ipv6)
	@tests/run.sh packets $(T)

case: test-deps ## cluster cases by a part of their name, with the present daemon (T=names_; REPEAT=20)
	@tests/run.sh case $(T)

kernels: build ## the eBPF tests on the kernels of Debian 12, 13 and sid, and on one without BTF, in emulated machines
	@tests/kernels/test.sh

test-mesh: test-deps ## the same steps with VIPs and ingress ports on Docker Swarm and on swarmnet, in an emulated machine
	@$(INSTALL) emulated-lab
	@PROFILE=release tests/run.sh mesh

package: ## the Debian package, in target/debian (PROFILE=release builds it faster, and larger; ARCH=arm64)
	@$(INSTALL) build
	@ARCH=$(ARCH) packaging/build.sh $(or $(PROFILE),dist)

release: ## .deb, .rpm, archive, SBOM, install.sh and SHA256SUMS, in target/release-files (SIGNING_KEY=FILE signs)
	@$(INSTALL) build release
	@packaging/release.sh $(or $(PROFILE),dist)

release-notes: ## print the section of CHANGELOG.md for this version
	@packaging/notes.sh

test-package: deps ## install, upgrade and remove the package on three hosts with systemd
	@$(INSTALL) machines
	@packaging/build.sh $(or $(PROFILE),dist)
	@$(SUDO) vagrant/test.sh containers

test-reboots: deps ## reboots and engine restarts under load, on three hosts with systemd
	@$(INSTALL) machines
	@packaging/build.sh $(or $(PROFILE),dist)
	@$(SUDO) vagrant/test.sh containers reboots

test-vm: deps ## install, upgrade and remove the package on emulated machines with Debian's own kernel, and try encrypted networks there
	@$(INSTALL) machines
	@packaging/build.sh release
	@$(SUDO) vagrant/test.sh machines

test-debian-13: deps ## a published service on three emulated machines with Debian 13, built with its clang
	@$(INSTALL) machines
	@CLANG=$$(tests/lab/fetch-tool.sh clang-19) packaging/build.sh $(or $(PROFILE),release)
	@$(SUDO) env SUITE=trixie vagrant/test.sh machines publish

test-setup: deps ## swarmnet setup and install.sh on three hosts with systemd and sshd
	@$(INSTALL) release machines
	@vagrant/two-releases.sh $(or $(PROFILE),dist)
	@$(SUDO) vagrant/test.sh containers setup

bench: build ## measure against Docker Swarm, and rewrite docs/reference/performance.md (TABLES="idle dns")
	@$(INSTALL) bench kernels emulated-lab
	$(CARGO) build --profile dist --package swarmnet
	SWARMNET_LAB_SWARMNET=$(CURDIR)/target/dist/swarmnet $(BENCH) -- $(TABLES)

compare: build ## measure against the last release, in turns (TABLES=dns-versions; PROGRAM=FILE and PREVIOUS=FILE choose the programs)
	@$(INSTALL) bench
	@[ -n "$(PREVIOUS)" ] || tests/build-previous.sh release
	$(BENCH) -- $(or $(TABLES),versions)

soak: ## both simulations of the control plane for hours, with seeds that `make test-full` does not try (HOURS=8)
	@$(INSTALL) build
	HOURS=$(or $(HOURS),1) $(TEST) --lib -- simulation::everything simulated_hosts::managers exhaustively_five \
		--include-ignored --nocapture

fuzz: ## every fuzz target for five minutes (T=dns runs some; FUZZ_SECONDS=60)
	@$(INSTALL) build fuzz
	@tests/fuzz/run.sh $(or $(FUZZ_SECONDS),300) $(T)

screenshot: build ## the picture of the web UI in README.md, from a lab with a stack
	@$(INSTALL) browser screenshot
	$(CARGO) build --release --workspace --bin swarmnet-browser
	$(TEST) --test cluster -- screenshot

reference: ## write docs/reference from the code, and the figures of docs/reference/performance.md from their data
	@UPDATE_EXPECT=1 tests/run.sh unit "" the_reference_has

lint: ## formatting and lints of all code, with the benchmarks and the browser tests
	@$(INSTALL) build
	@tests/run.sh lint

check: ## what needs no root: formatting, lints, unit tests; changes no source
	@$(INSTALL) build
	@tests/run.sh check
	@if command -v cargo-deny >/dev/null; then $(MAKE) check-dependencies; \
		else echo "skipped: cargo deny (run: make check-dependencies)"; fi

check-dependencies: ## licences, advisories and sources of the dependencies; installs cargo-deny
	@command -v cargo-deny >/dev/null || $(CARGO) install cargo-deny --locked --version 0.22.3
	$(CARGO) deny --locked check

compile: ## check that the programs compile
	@$(INSTALL) build
	$(CARGO) check --locked --workspace

fix: ## format, and apply what clippy can fix
	$(CLIPPY) --all-targets --fix --allow-dirty
	$(CLIPPY) --test cluster --fix --allow-dirty
	$(CARGO) fmt --all

clean-lab: LAB = $(firstword $(wildcard target/release/swarmnet-lab target/debug/swarmnet-lab))
clean-lab: ## remove whatever a lab left behind, all labs
	@if [ -n "$(LAB)" ]; then for lab in default $$(ls /var/lib/swarmnet-lab 2>/dev/null); do \
		$(SUDO) $(LAB) --name "$$lab" down; done; else echo "no lab is built: nothing to remove"; fi
