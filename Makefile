# swarmnet: every command a developer or a new user needs. `make` lists them.

SHELL := /bin/bash
.SHELLFLAGS := -eu -o pipefail -c
.DEFAULT_GOAL := help
MAKEFLAGS += --no-print-directory

CARGO ?= cargo
LAB := target/release/swarmnet-lab
# Namespaces, BPF and the engines need root; a user who is not is asked by sudo.
SUDO := $(if $(filter 0,$(shell id -u)),,sudo --preserve-env=KEEP,WAIT,LAB_SUFFIX,BUSY)
ifneq ($(SUDO),)
# Tests that need root are started by sudo as well; cargo itself is not.
HOST := $(shell rustc -vV | sed -n 's/^host: //p' | tr 'a-z-' 'A-Z_')
export CARGO_TARGET_$(HOST)_RUNNER := $(SUDO)
endif
# All features: the lab's static server is behind one.
TEST := $(CARGO) test --release --workspace --all-features
CLUSTER := $(TEST) --test cluster
CLIPPY := $(CARGO) clippy --release --workspace --all-targets --all-features -- -D warnings

.PHONY: help deps build demo test kernels package test-vm bench soak screenshot check fix clean-lab

help: ## list the commands
	@sed -n 's/^\([a-z-]*\):.*## \(.*\)/\1|\2/p' $(MAKEFILE_LIST) | while IFS='|' read -r n t; do \
		printf '  make %-10s %s\n' "$$n" "$$t"; done

deps: ## install the Debian packages that are missing (it names them first)
	@tests/lab/install-packages.sh

build: deps ## build everything in release mode, the lab included
	$(CARGO) build --release --workspace
	@# The server of the test images runs in a container without libraries.
	$(CARGO) rustc --release -p swarmnet-lab --bin whoami --features whoami -- \
		-C target-feature=+crt-static

demo: build ## a cluster of three hosts on this machine, step by step (KEEP=1 leaves it up)
	@$(SUDO) tests/demo.sh

test: deps ## formatting, lints, then unit, kernel and cluster tests, then Debian's stable kernels, with one summary of results and times
	@CARGO="$(CARGO)" CLIPPY="$(CLIPPY)" CLUSTER="$(CLUSTER)" TEST="$(TEST)" tests/all.sh

kernels: build ## the eBPF tests on the kernels of Debian 12, 13 and sid, and on one without BTF, in emulated machines
	@tests/kernels/test.sh

package: deps ## the Debian package, in target/debian (PROFILE=release builds it faster, and larger; ARCH=arm64)
	@ARCH=$(ARCH) packaging/build.sh $(or $(PROFILE),dist)

test-vm: deps ## install, upgrade and remove the package on emulated machines with Debian's own kernel, and try encrypted networks there
	@tests/lab/install-packages.sh machines
	@packaging/build.sh release
	@$(SUDO) vagrant/test.sh machines

bench: build ## our path and its peer in one run, interleaved (writes docs/performance.md; TABLES="idle dns")
	@tests/lab/install-packages.sh bench
	$(CARGO) build --profile dist --package swarmnet
	SWARMNET_LAB_SWARMNET=$(CURDIR)/target/dist/swarmnet $(CARGO) bench -p swarmnet-tests --bench figures -- $(TABLES)

soak: deps ## both simulations of the control plane for hours, with seeds that `make test` does not try (HOURS=8)
	HOURS=$(or $(HOURS),1) $(TEST) --lib -- simulation::everything simulated_hosts::managers --nocapture

screenshot: build ## the picture of the page in README.md, from a lab with a stack
	@tests/lab/install-packages.sh screenshot
	$(TEST) --test cluster -- screenshot

check: deps ## what needs no root: formatting, lints, unit tests; changes no source
	$(CARGO) fmt --all --check
	$(CLIPPY)
	$(TEST) --lib --bins --test tidy
	@if command -v cargo-deny >/dev/null; then $(CARGO) deny check; \
		else echo "skipped: cargo deny (install it with: cargo install cargo-deny)"; fi

fix: ## format, and apply what clippy can mend
	$(CARGO) clippy --release --workspace --all-targets --all-features --fix --allow-dirty
	$(CARGO) fmt --all

clean-lab: ## remove whatever a lab left behind, all labs
	@if [ -x $(LAB) ]; then for lab in default $$(ls /var/lib/swarmnet-lab 2>/dev/null); do \
		$(SUDO) $(LAB) --name "$$lab" down; done; else echo "no lab is built: nothing to remove"; fi
