# Each target first installs what it needs and does not find (scripts/install-deps.sh), and says so.

# Where rustup puts cargo, for shells that do not know it, and where scripts/install-deps.sh puts Go where it has to.
export PATH := $(CURDIR)/target/go/path:$(PATH):$(or $(CARGO_HOME),$(HOME)/.cargo)/bin

# The processor time of each fuzz target, in seconds.
FUZZ_SECONDS ?= 60
# The fuzz targets to run; all unless set.
FUZZ_TARGETS ?=

# What the tests of the other languages need of Rust, with the options of `cargo test --all-features`, so that nothing is built twice.
DEBUG_BUILD = $(ENGINE_BUILD) && cargo build --all-features --lib --bin quorate --example standin

.DEFAULT_GOAL := build

.PHONY: help demo check lint check-toolchains check-released test-released directory-load bench bench-backup bench-proofs fuzz install-deps

help:
	@echo "make               the libraries and the program, as make install copies them"
	@echo "make demo          a cluster loses its leader; every write is accounted for"
	@echo "make engine        dqlite and SQLite as the packages have them, from Debian's source, for the programs in target"
	@echo "make quick         the lints and the tests of the core"
	@echo "make test          the tests of Rust, Go and Python, conformance in all four languages, a short fault campaign"
	@echo "make test-builds   what CI adds to that: the lints of Rust and Go, the packages, C under the sanitizers and valgrind, the oldest Rust, macOS"
	@echo "make rust-test     the tests of the crate and the program, with real servers"
	@echo "make test-long     the tests of outcomes, failovers and large results at their full size"
	@echo "make test-old-engine  all tests of tests/dqlite and tests/nodes with the system's libdqlite"
	@echo "make test-debian-13  all tests of tests/dqlite with Debian 13's libdqlite, which it fetches"
	@echo "make test-damage   damage to each file of a closed directory, at many places"
	@echo "make test-logins   generated chains of certificates and passfiles, beside psql"
	@echo "make test-cowsql   a part of tests/dqlite with Debian's libcowsql"
	@echo "make test-engines  generated SQL beside SQLite, the size of the log, and the loss of a leader, on three engines"
	@echo "make test-portable  the tests of Rust and the conformance suite, with the calls that the library makes on macOS"
	@echo "make test-picodata PICODATA=PATH  recordings, conformance, all languages and the fault campaign on real Picodata clusters"
	@echo "make conformance   the same cases in all four languages; LANGUAGE, DATABASE and CASE choose among them"
	@echo "make equivalence   generated programs with a feature on and off, compared in results and tables"
	@echo "make check         formatting, lints, documentation, the oldest Rust, macOS, licences and known faults of dependencies"
	@echo "make docs          the manual as a site with search, in target/book"
	@echo "make manual-test   the links, error texts and programs of the manual"
	@echo "make check-released  whether the public interface has all that the releases had, in each language"
	@echo "make test-released   the tests of the last release, against today's library and bindings"
	@echo "make directory-load  eight processes open a directory, write and close it, for a minute"
	@echo "make bench         what the driver costs, beside a raw socket loop and beside libpq"
	@echo "make bench-docs    measure the tables of docs/performance.md, or those of PARTS, and write them"
	@echo "make bench-backup  a backup of 500 MB under writes, restored and compared: times and memory"
	@echo "make bench-many-rows  many rows into a real Picodata (QUORATE_PICODATA), beside picodata-go and picopyn"
	@echo "make bench-peers   this driver beside others in each language, one table; QUICK=1 takes a rough look"
	@echo "make bench-wheel BESIDE=FILE  SELECTs and INSERTs with this wheel and its engine, beside another wheel"
	@echo "make bench-proofs  what it costs on PostgreSQL to be certain of outcomes, values and sessions"
	@echo "make faults        servers and their network fail under clients in four languages, and every call is accounted for"
	@echo "make faults-operator  dqlite clusters lose disks, files and machines, and an operator repairs them by the manual"
	@echo "make simulation    the driver in a simulated world: a hundred thousand runs in which servers and their network fail"
	@echo "make mutants       whether the tests notice faults that are put into outcomes, retries and groups; SAMPLE chooses them"
	@echo "make fuzz          each fuzz target, or FUZZ_TARGETS, for FUZZ_SECONDS (60 unless set), with a nightly Rust"
	@echo "make header        write include/quorate.h and include/symbols.txt anew"
	@echo "make install       copy them under \$$(DESTDIR)\$$(PREFIX), /usr/local unless set: C, the program, and the engine"
	@echo "make uninstall     remove what install has installed"
	@echo "make c-test        the C programs: plainly, under the sanitizers, under valgrind; also named ffi-test"
	@echo "make ffi-bench     what the C interface costs, beside the Rust one"
	@echo "make python-test   the Python package: its tests, SQLAlchemy's suite, a part of Django's"
	@echo "make package-test  the wheel and the archive for Go, each in a clean environment"
	@echo "make suite-django  Django's own suite beside sqlite3, and the site of its tutorial in a browser, with two releases"
	@echo "make bench-django  that site under load, beside sqlite3 and PostgreSQL, and while the leader is killed"
	@echo "make python-test-on INTERPRETER=python3.9    its tests with another Python"
	@echo "make python-bench  a million rows into pandas, beside sqlite3"
	@echo "make wheel         the Python package with the library, the program and the engine inside, into target/wheels"
	@echo "make deb           a Debian package of what make install installs, into target/packages"
	@echo "make packages      wheels and Go packages for Linux, with each libc, and for macOS, which need no Rust"
	@echo "make go-check      gofmt, go vet and staticcheck"
	@echo "make go-test       the Go packages, with the race detector, against real servers"
	@echo "make libraries     programs over GORM, SQLAlchemy, Celery and others, on each database"
	@echo "make suites        the own tests of Django, peewee, sqlite-utils and others, beside sqlite3; parameters beside psycopg"
	@echo "make install-deps  what the targets above need"

demo:
	@$(ENGINE_BUILD)
	@scripts/install-deps.sh demo
	@cargo run --bin quorate -- demo

check: lint check-toolchains

lint:
	@scripts/install-deps.sh check
	cargo fmt --check
	cargo clippy --all-targets --all-features -- -D warnings
	RUSTDOCFLAGS="-D warnings" cargo doc --no-deps --lib --all-features
	scripts/check-links.sh
	scripts/check-dependencies.sh

check-toolchains:
	@scripts/install-deps.sh check
	scripts/check-oldest.sh
	scripts/check-macos.sh

check-released:
	@scripts/install-deps.sh check
	scripts/check-released.sh

test-released:
	@scripts/install-deps.sh test
	tests/released/run.sh

directory-load: engine
	@scripts/install-deps.sh rust
	QUORATE_TEST_SECONDS=60 cargo test --all-features --test nodes host::eight_processes -- --nocapture

bench: engine
	@scripts/install-deps.sh bench
	cargo bench --bench dqlite
	cargo bench --bench postgres
	cargo bench --bench topology

bench-backup: build
	@scripts/install-deps.sh backup
	python3 benches/backup.py target/release/quorate $(BACKUP)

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
include bindings/python/suites/django/django.mk
include tests/faults/faults.mk
include benches/peers/peers.mk
include scripts/make/packages.mk
include scripts/make/simulation.mk
include scripts/make/mutants.mk
include tests/conformance/conformance.mk
include tests/picodata/picodata.mk
include tests/manual/manual.mk
