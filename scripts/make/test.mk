# `make test` and `make test-builds`, their stages and their order, and `make quick`. Included by the Makefile.
#
# Tests mostly wait for servers, and compilers never wait. So two or three stages of tests run at a time, and what is compiled or
# linted runs beside them, at the lowest priority.
#
# `make test` runs the tests of all languages on one build of the library, the unoptimised one:
#
#     test-programs, engine -+- rust-test --+- go-test
#                            +- go-compile -+
#                            +- old-engine-quick - picodata-recordings - conformance - manual-test -+
#                                  +----------------------------------------------------------------+
#                                  +- portable-quick - faults-quick - equivalence-quick - python-test
#
# `make test-builds` has all that compiles it once more: optimised and packed, for the linters, and with other compilers.
#
#     test-programs, engine -+- build - ffi-threads - ffi-test, package-test
#                            +- lint - go-check - conformance-lint - check-toolchains

# How many tests of Rust run at a time. More than one for each processor would starve the servers that they start.
RUST_TEST_THREADS ?= $(shell nproc)
# How many stages run at a time. With 1, each has the machine alone.
STAGES ?= 4

.PHONY: test test-builds test-long quick rust-test c-test test-programs old-engine-quick test-old-engine test-debian-13 test-engines
.PHONY: package-test test-damage test-portable portable-quick equivalence equivalence-quick

test: LAST_STAGES := python-test go-test
test-builds: export FFI_MODES = compile plain asan valgrind
test-builds: LAST_STAGES := ffi-test package-test check-toolchains

# The tests do without the optimisations that take most of a release build.
test-builds: export CARGO_PROFILE_RELEASE_LTO = off
test-builds: export CARGO_PROFILE_RELEASE_CODEGEN_UNITS = 16
test-builds: export CARGO_PROFILE_RELEASE_OPT_LEVEL = 1
test-builds: export CARGO_PROFILE_RELEASE_DEBUG = false
test test-builds: install-deps
	@rm -f target/stages/times
	@start=$$(date +%s); $(MAKE) --no-print-directory --jobs $(STAGES) $(LAST_STAGES:%=stage/%); status=$$?; \
		echo; cat target/stages/times; grep -h '^NO ENGINE' target/stages/engine.log; \
		echo "make $@: $$(($$(date +%s) - start)) s"; exit $$status

stage/rust-test stage/old-engine-quick stage/go-compile stage/build stage/lint: stage/test-programs stage/engine
stage/picodata-recordings: stage/old-engine-quick
stage/conformance: stage/picodata-recordings
stage/manual-test: stage/conformance
stage/portable-quick: stage/manual-test
stage/faults-quick: stage/portable-quick
stage/equivalence-quick: stage/faults-quick
stage/python-test: stage/equivalence-quick
stage/go-test: stage/rust-test stage/go-compile
stage/ffi-threads: stage/build
stage/ffi-test stage/package-test: stage/ffi-threads
stage/go-check: stage/lint
stage/conformance-lint: stage/go-check
stage/check-toolchains: stage/conformance-lint

stage/test-programs stage/rust-test: HOW = shown
stage/old-engine-quick stage/picodata-recordings stage/conformance stage/manual-test stage/portable-quick: HOW = logged
stage/faults-quick stage/equivalence-quick stage/python-test stage/ffi-test stage/go-test: HOW = logged
stage/ffi-threads stage/package-test: HOW = logged
stage/engine stage/build stage/go-compile stage/lint stage/go-check stage/conformance-lint stage/check-toolchains: HOW = idle

# After test-programs, no stage asks cargo for the debug build, which would wait for clippy's lock. --assume-old keeps a stage from
# repeating an earlier one.
stage/%:
	@scripts/run-stage.sh $(HOW) $* $(if $(filter test-programs,$*),,DEBUG_BUILD=true) \
		$(if $(filter engine,$*),,ENGINE_BUILD=true) $(if $(filter go-test,$*),--assume-old=go-compile)

test-programs:
	cargo test --all-features --no-run
	$(DEBUG_BUILD)

# A test of what only Linux does is in a module of this name.
SKIP_LINUX_ONLY := --skip linux_calls::

rust-test: engine
	@scripts/install-deps.sh rust
	RUST_TEST_THREADS=$(RUST_TEST_THREADS) cargo test --all-features --no-fail-fast
	QUORATE_PORTABLE=calls RUST_TEST_THREADS=$(RUST_TEST_THREADS) cargo test --quiet --all-features --lib -- \
		platform:: process:: net:: $(SKIP_LINUX_ONLY)

# The tests of Rust that `make test` runs with fewer rounds or combinations.
test-long: export QUORATE_TEST_LONG = 1
test-long: engine
	@scripts/install-deps.sh rust
	cargo test --all-features --no-fail-fast --test outcomes --test dqlite --test program -- every_outcome every_write a_million_rows

# The modules of tests/dqlite whose results depend on the version of the engine. The others mostly wait for elections, or
# talk to servers that play a script.
ENGINE_TESTS := abandoned:: batch:: directory:: dump:: files:: functions:: generated:: guarded_values:: hazards:: large_writes:: \
	partial_writes:: statements:: transactions:: values::

# With the system's libdqlite, which on Debian 12 is 1.11.1.
old-engine-quick test-old-engine: export QUORATE_LIBDQLITE ?= libdqlite.so.0
old-engine-quick:
	@scripts/install-deps.sh rust
	RUST_TEST_THREADS=$(RUST_TEST_THREADS) cargo test --quiet --all-features --test dqlite -- $(ENGINE_TESTS) --skip ed_transactions::
	RUST_TEST_THREADS=$(RUST_TEST_THREADS) cargo test --quiet --all-features --test program -- any_engine::

test-old-engine:
	@scripts/install-deps.sh rust
	RUST_TEST_THREADS=$(RUST_TEST_THREADS) cargo test --all-features --no-fail-fast --test dqlite --test nodes

test-debian-13: test-programs
	@scripts/install-deps.sh engines
	RUST_TEST_THREADS=$(RUST_TEST_THREADS) scripts/test-on-debian-13.sh

# Nodes on Debian's libcowsql.
.PHONY: test-cowsql
test-cowsql: test-programs
	@scripts/install-deps.sh engines
	DQLITE_FORK=cowsql RUST_TEST_THREADS=$(RUST_TEST_THREADS) scripts/test-on-debian-13.sh hazards:: abandoned:: failover:: values:: functions::

# On Linux, what the library does on other systems (src/platform).
test-portable portable-quick: export QUORATE_PORTABLE = calls
test-portable: conformance
	RUST_TEST_THREADS=$(RUST_TEST_THREADS) cargo test --all-features --no-fail-fast -- $(SKIP_LINUX_ONLY)

# After conformance, which has built its runners.
portable-quick:
	python3 tests/conformance/run.py --language c --database postgres

test-damage: export QUORATE_DAMAGE_ROUNDS ?= 15
test-damage: engine
	@scripts/install-deps.sh rust
	cargo test --all-features --test nodes -- --nocapture damage::each_file

# Generated SQL, the size of the log and the loss of a leader, with the engine, with the system's libdqlite, and with Debian 13's.
FIGURES := --include-ignored --nocapture --test-threads 1 generated:: the_log_follows death_of_a_leader
test-engines: export GENERATED_SEEDS ?= 20
test-engines: export REWRITES ?= 5000
test-engines: engine
	@scripts/install-deps.sh engines
	cargo test --all-features --test dqlite -- $(FIGURES)
	QUORATE_LIBDQLITE=libdqlite.so.0 cargo test --all-features --test dqlite -- $(FIGURES)
	scripts/test-on-debian-13.sh $(FIGURES)

# Generated programs with a feature on and off: tests/equivalence/README.md.
equivalence: EQUIVALENCE ?= --programs 3000
equivalence-quick: EQUIVALENCE = --programs 138
equivalence equivalence-quick:
	@scripts/install-deps.sh equivalence
	$(DEBUG_BUILD)
	python3 tests/equivalence/run.py $(EQUIVALENCE)

c-test: ffi-test

# The wheel and the archive for Go, each in a place that has nothing else.
package-test: python-package-test go-package-test

quick: python-check engine
	@scripts/install-deps.sh rust
	cargo fmt --check
	@scripts/install-deps.sh go
	! gofmt -l bindings/go | grep .
	scripts/check-links.sh
	cargo clippy --all-targets --all-features -- -D warnings
	SIMULATION_RUNS=200 RUST_TEST_THREADS=$(RUST_TEST_THREADS) cargo test --quiet --all-features --lib --test source
