# Each target first installs what it needs and does not find (scripts/install-deps.sh), and says so.

# Where rustup puts cargo, for shells that do not know it, and where scripts/install-deps.sh puts Go where it has to.
export PATH := $(CURDIR)/target/go/path:$(PATH):$(or $(CARGO_HOME),$(HOME)/.cargo)/bin

# The processor time of each fuzz target, in seconds.
FUZZ_SECONDS ?= 60
# The fuzz targets to run; all unless set.
FUZZ_TARGETS ?=

# What the demonstration and the tests of the other languages need. With an example, the dependencies have the features that they have in
# `cargo test --all-features`, so nothing is built twice.
DEBUG_CARGO := cargo build --all-features --lib --bin quorate --example standin
DEBUG_BUILD = $(WITH_ENGINE) $(DEBUG_CARGO)

.DEFAULT_GOAL := build

.PHONY: help demo check lint check-workflows check-toolchains directory-load bench bench-archive bench-backup bench-proofs fuzz install-deps

help:
	@echo "make               the libraries and the CLI, with the engine inside"
	@echo "make install       copy them under \$$(DESTDIR)\$$(PREFIX), /usr/local unless set; make uninstall removes them"
	@echo "make engine        only the engine, into target/engine"
	@echo "make demo          a cluster loses its leader; every write is accounted for"
	@echo "make wheel         the Python package, into target/wheels"
	@echo "make go-module     the Go packages with the library inside, into target/go-module"
	@echo "make deb           a Debian package, into target/packages"
	@echo "make packages      all that a release publishes, with checksums, into target/packages"
	@echo "make test          real servers and all four languages"
	@echo "make test-all      all that CI checks"
	@echo "make release-check the gate of a release, in parts; make release-status lists all parts"
	@echo "make check         formatting, lints and licences"
	@echo "make docs          the manual as a site, in target/book"
	@echo "make bench-peers   this driver beside others; QUICK=1 takes a rough look"
	@echo
	@echo "CONTRIBUTING.md and tests/README.md list the targets for one language, one campaign or one benchmark."

# `cargo run` takes no example beside a program, and so would build anew.
demo:
	@echo "compiling the engine and the CLI, which first takes about five minutes on two cores; make test uses the same build" >&2
	@$(DEBUG_BUILD)
	@scripts/install-deps.sh demo
	@"$$($(DEBUG_CARGO) --quiet --message-format json | sed -n 's|.*"executable":"\([^"]*/quorate\)".*|\1|p')" demo

check: lint lint-c-and-shell check-workflows test-online

lint:
	@scripts/install-deps.sh check
	cargo fmt --check
	cargo clippy --all-targets --all-features -- -D warnings
	cargo check --package quorate-client
	RUSTDOCFLAGS="-D warnings" cargo doc --no-deps --lib --all-features
	scripts/check-links.sh
	PATH="$$PATH:$(CURDIR)/target/cargo-deny/bin" cargo-deny check licenses bans sources

# With the Go of the other checks, whose standard library is compiled already.
check-workflows:
	@scripts/install-deps.sh workflows
	GOTOOLCHAIN=go1.27.5+auto go run github.com/rhysd/actionlint/cmd/actionlint@v1.7.7

check-toolchains:
	@scripts/install-deps.sh check
	scripts/check-oldest.sh
	scripts/check-macos.sh

directory-load: engine
	@scripts/install-deps.sh rust
	QUORATE_TEST_SECONDS=60 cargo test --all-features --test nodes host::eight_processes -- --nocapture

bench: engine
	@scripts/install-deps.sh bench
	cargo bench --bench dqlite $(if $(QUICK),-- --quick)
	cargo bench --bench postgres $(if $(QUICK),-- --quick)
	cargo bench --bench topology

bench-archive: build
	@scripts/install-deps.sh backup
	QUORATE_PROGRAM='$(CURDIR)/target/$(CARGO_PROFILE)/quorate' PYTHONPATH=tests/archive python3 benches/archive.py $(ARGUMENTS)

bench-backup: build
	@scripts/install-deps.sh backup
	python3 benches/backup.py target/$(CARGO_PROFILE)/quorate $(BACKUP)

bench-proofs: bindings-prefix
	@scripts/install-deps.sh bench
	$(WITH_LIBRARY) benches/proofs/run.sh

fuzz:
	@scripts/install-deps.sh fuzz
	python3 fuzz/run.py --seconds $(FUZZ_SECONDS) $(FUZZ_TARGETS)

install-deps:
	@scripts/install-deps.sh all

include scripts/make/engine.mk
include scripts/make/test.mk
include scripts/make/ffi.mk
include scripts/make/bindings.mk
include scripts/make/go-suites.mk
include bindings/python/suites/django/django.mk
include tests/faults/faults.mk
include benches/peers/peers.mk
include scripts/make/packages.mk
include scripts/make/simulation.mk
include scripts/make/mutants.mk
include tests/conformance/conformance.mk
include tests/errors/errors.mk
include tests/picodata/picodata.mk
include tests/harmless/harmless.mk
include tests/manual/manual.mk
