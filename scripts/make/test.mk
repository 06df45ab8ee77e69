# The two levels of checks (tests/README.md), and the targets of the tests in Rust. Included by the Makefile.
#
#     make test ONLY='rust-nodes rust-dqlite'    these stages of tests/stages/stages.py, after a run has built them
#     make test JOBS=1                           one stage of tests at a time
#     make test SKIPS=fail                       a test that cannot run is a failure
#     make release-check PARTS='c asan' SEED=7   these parts of tests/stages/parts.py, with this seed
#     make release-check PARTS=rotation          the parts outside of the gate that are left

# How many tests of Rust run at a time in the targets below.
RUST_TEST_THREADS ?= $(shell nproc)
RUN_STAGES = python3 tests/stages/run.py --skips $(or $(SKIPS),print) --only '$(ONLY)' $(if $(JOBS),--jobs $(JOBS))

.PHONY: test test-all test-online test-long quick rust-test test-programs test-old-engine
.PHONY: test-debian-13 test-engines package-test test-damage test-portable equivalence equivalence-quick test-sources test-installs

TIERS = test
test-all: TIERS = test rest
test test-all:
	@scripts/install-deps.sh $(if $(filter rest,$(TIERS)),ci,test)
	@$(RUN_STAGES) $(TIERS)

test-online:
	@$(RUN_STAGES) online

# Stops make if its command line has another variable than these. A misspelt PARTS would start hours of work.
only-variables = $(foreach name,$(filter-out $(1),$(.VARIABLES)),$(if $(findstring command line,$(origin $(name))), \
	$(error make $@ does not take $(name); it takes $(or $(1),no variable))))

.PHONY: release-check release-status
release-check:
	@$(call only-variables,PARTS SEED SKIPS)
	@python3 tests/stages/release_check.py $$PARTS $(SKIPS:%=--skips %) $(if $(filter-out file,$(origin SEED)),--seed='$(SEED)')

release-status:
	@$(call only-variables,)
	@python3 tests/stages/release_check.py --status

test-programs:
	$(DEBUG_BUILD)
	cargo test --all-features --no-run

# A test of what only Linux does is in a module of this name.
SKIP_LINUX_ONLY := --skip linux_calls::

rust-test: engine
	@scripts/install-deps.sh rust
	RUST_TEST_THREADS=$(RUST_TEST_THREADS) cargo test --all-features --no-fail-fast
	QUORATE_PORTABLE=calls RUST_TEST_THREADS=$(RUST_TEST_THREADS) cargo test --quiet --all-features --lib -- \
		platform:: process:: net:: $(SKIP_LINUX_ONLY)

# For macOS, where no node runs: the libraries and the CLI are built, and the unit tests that need no server run.
.PHONY: test-client
test-client: build
	cargo test --all-features --lib -- platform:: process:: net:: sql:: value:: pool:: dqlite::wire:: $(SKIP_LINUX_ONLY)

# The tests that `make test` runs with fewer rounds or combinations. One restarts a node with 1 GiB, which a debug build checks too slowly:
# LZ4's decoder is generic, and so has the optimisation of this crate.
test-long: export QUORATE_TEST_LONG = 1
test-long: OPTIMISED_NODES = target."cfg(unix)".runner = ["env", "CARGO_BIN_EXE_quorate=$(CURDIR)/target/$(CARGO_PROFILE)/quorate"]
test-long: build
	@scripts/install-deps.sh rust
	cargo test --all-features --no-fail-fast --test outcomes --test dqlite --test program --test nodes -- every_outcome every_write a_million_rows \
		generated_queries generated_loads prometheus_alerts_on
	cargo test --all-features --test nodes --config '$(OPTIMISED_NODES)' -- a_database_grows_beside
	$(MAKE) --no-print-directory python-own PYTEST='tests/test_exit.py tests/test_reentry.py tests/test_signals.py'

# The engine's version of dqlite without our changes. The tests that need it would build it themselves.
.PHONY: stock-dqlite
stock-dqlite:
	@scripts/install-deps.sh engine
	engine/build.sh target/engine-upstream upstream

# The driver on stock nodes (bindings/testing/README.md) of the system's libdqlite, which on Debian 12 is 1.11.1.
test-old-engine: export QUORATE_TEST_LIBDQLITE ?= libdqlite.so.0
test-old-engine:
	@scripts/install-deps.sh rust
	RUST_TEST_THREADS=$(RUST_TEST_THREADS) cargo test --all-features --no-fail-fast --test dqlite

test-debian-13:
	@scripts/install-deps.sh engines
	RUST_TEST_THREADS=$(RUST_TEST_THREADS) scripts/test-on-debian-13.sh

# Stock nodes on Debian's libcowsql.
.PHONY: test-cowsql
test-cowsql:
	@scripts/install-deps.sh engines
	DQLITE_FORK=cowsql RUST_TEST_THREADS=$(RUST_TEST_THREADS) scripts/test-on-debian-13.sh hazards:: stock_node failover:: values::

# On Linux, what the library does on other systems (src/platform).
test-portable: export QUORATE_PORTABLE = calls
test-portable: conformance
	RUST_TEST_THREADS=$(RUST_TEST_THREADS) cargo test --all-features --no-fail-fast -- $(SKIP_LINUX_ONLY)

test-damage: export QUORATE_DAMAGE_ROUNDS ?= 15
test-damage: engine
	@scripts/install-deps.sh rust
	cargo test --all-features --test nodes -- --nocapture damage::each_file

# Power cuts at each flush: tests/power/README.md.
.PHONY: test-power test-power-quick power-programs test-power-single test-power-cluster test-power-xfs test-power-btrfs
POWER := python3 tests/power/run.py
test-power: test-power-single test-power-cluster test-power-xfs test-power-btrfs

power-programs: engine faults-judge
	@scripts/install-deps.sh power-all
	$(DEBUG_BUILD)

test-power-cluster: power-programs
	$(POWER) --seed $(SEED) --lives cluster crowd rot cluster-parts

test-power-xfs test-power-btrfs: power-programs
	$(POWER) --seed $(SEED) --file-system $(@:test-power-%=%) --cuts 30

test-power-single: power-programs
	$(POWER) --seed $(SEED) --lives alone embedded restore convert parts
	$(POWER) --lives alone --operations write --no-sync '*/open-*'
	$(POWER) --lives embedded --operations write --no-sync '*/open-*'
	$(POWER) --lives alone --operations create --no-sync '*/.quorate-*.tmp'

# The lives mostly wait, so they run at the same time.
test-power-quick: faults-judge
	@scripts/install-deps.sh power
	$(DEBUG_BUILD)
	printf '%s\n' 'cluster convert' 'alone embedded parts' 'rot restore crowd' | xargs -L 1 -P 3 $(POWER) --cuts 1 --lives

# Continuous backup and point-in-time recovery: tests/archive/README.md.
.PHONY: test-archive test-archive-brief archive-campaign test-offsite
test-archive: engine
test-archive-brief: PYTEST = -k 'commands_of_the_manual or each_moment_and_its_parts or wait_behind \
	or any_machine or keeps_off and False-False or is_resumed or list_of_nodes or time_of_its_last_part'
test-archive test-archive-brief:
	@scripts/install-deps.sh python
	@scripts/install-deps.sh archive
	$(DEBUG_BUILD)
	$(PYTHON) -m pytest -q -p no:cacheprovider tests/archive $(PYTEST)

archive-campaign: engine
	@scripts/install-deps.sh archive
	$(DEBUG_BUILD)
	python3 tests/archive/campaign.py --seed $(SEED) $(CAMPAIGN)
	python3 tests/archive/sharing.py --seed $(SEED)

test-offsite: engine
	@scripts/install-deps.sh offsite
	$(DEBUG_BUILD)
	python3 tests/archive/offsite.py $(ARGUMENTS)

# Generated SQL on the engine, on the system's libdqlite and on Debian 13's; the engine's size of the log and its loss of a leader.
FIGURES := --include-ignored --nocapture --test-threads 1 generated::
test-engines: export GENERATED_SEEDS ?= 20
test-engines: export REWRITES ?= 5000
test-engines: engine
	@scripts/install-deps.sh engines
	cargo test --all-features --test dqlite -- $(FIGURES) the_log_follows death_of_a_leader
	QUORATE_TEST_LIBDQLITE=libdqlite.so.0 cargo test --all-features --test dqlite -- $(FIGURES)
	scripts/test-on-debian-13.sh $(FIGURES)

# Generated programs with a feature on and off: tests/equivalence/README.md.
equivalence: EQUIVALENCE ?= --programs 3000 --scenes 1000 --seed $(SEED)
equivalence-quick: EQUIVALENCE = --programs 138 --scenes 69
equivalence equivalence-quick:
	@scripts/install-deps.sh equivalence
	$(DEBUG_BUILD)
	python3 tests/equivalence/run.py $(EQUIVALENCE)

# Generated programs on sqlite3 and on quorate.sqlite3: tests/sessions/README.md.
.PHONY: sessions
sessions: SESSIONS ?= --programs 2000 --all-paths --first $(SEED)
sessions:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	$(PYTHON) tests/sessions/run.py $(SESSIONS)

# Statements beside open results: tests/results/README.md.
.PHONY: open-results
open-results: debug-library
	@scripts/install-deps.sh python
	@scripts/install-deps.sh go
	$(WITH_DEBUG_LIBRARY) GOTOOLCHAIN=go1.27.5+auto $(PYTHON) tests/results/run.py --first $(SEED) $(OPTIONS)
	$(PYTHON) tests/results/memory.py 200 2000

# Connections that wait while their database or cluster changes: tests/bystanders/README.md.
.PHONY: bystanders soak
bystanders: PROGRAM = run.py --all --seeds 3 --seed $(SEED)
soak: PROGRAM = soak.py --minutes $(or $(MINUTES),45) --seed $(SEED)
bystanders soak: engine
	@scripts/install-deps.sh equivalence
	$(DEBUG_BUILD)
	python3 tests/bystanders/$(PROGRAM)

# Dead clients, memory, descriptors and roles: tests/limits/README.md.
.PHONY: limits limits-quick
limits: PYTEST = --long -s
limits limits-quick: debug-library
	@scripts/install-deps.sh python
	@scripts/install-deps.sh faults
	$(PYTHON) -m pytest -q -p no:cacheprovider tests/limits $(PYTEST)

# A program's own SQLite on a cluster: tests/vfs/README.md.
.PHONY: test-vfs test-vfs-languages
test-vfs: CHOSEN = not test_other_languages
test-vfs-languages: CHOSEN = test_other_languages
test-vfs test-vfs-languages: debug-library
	@scripts/install-deps.sh python
	@scripts/install-deps.sh $(@:test-%=%)
	$(PYTHON) -m pytest -q -p no:cacheprovider tests/vfs -k '$(CHOSEN)' $(PYTEST)

# Clusters that meet, and restores into a live one: tests/recovery/README.md.
.PHONY: recovery recovery-quick
recovery: PYTEST = --long -s --earlier="$$(tests/released/build.sh)/quorate"
recovery recovery-quick: debug-library
	@scripts/install-deps.sh python
	$(PYTHON) -m pytest -q -p no:cacheprovider -o tmp_path_retention_policy=failed tests/recovery $(PYTEST)

# Where the sources of the engine come from, and what is refused.
test-sources:
	@scripts/install-deps.sh python
	$(PYTHON) -m pytest -q -p no:cacheprovider tests/builds/test_sources.py tests/builds/test_changes.py

# The runner of stages, the two levels, and the nodes of Python's tests.
.PHONY: test-tools
test-tools:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	$(PYTHON) -m pytest -q -p no:cacheprovider tests/stages tests/engine bindings/testing

# The crate, the sdist and a git address, each in a program outside the checkout, and a second build of the engine.
test-installs: engine
	@scripts/install-deps.sh python
	@scripts/install-deps.sh wheel
	$(PYTHON) -m pytest -v -p no:cacheprovider tests/builds/test_installs.py

# The promises to the last release: tests/released/README.md.
.PHONY: test-released check-released test-upgrades
COMPARE = GOTOOLCHAIN=go1.27.5+auto $(WITH_DEBUG_LIBRARY) $(PYTHON) tests/released/check.py
test-released: debug-library
	@scripts/install-deps.sh python
	@scripts/install-deps.sh go
	@scripts/install-deps.sh deb
	$(PYTHON) -m pytest -q -p no:cacheprovider tests/released
	python3 tests/released/packages.py
	$(COMPARE) $(or $(CHECKS),options c python manual)

check-released: debug-library
	@scripts/install-deps.sh python
	@scripts/install-deps.sh go
	cargo semver-checks --version || cargo install --locked cargo-semver-checks
	$(COMPARE) go rust

UPGRADE := QUORATE_LIBRARY=$(CURDIR)/target/debug/libquorate.so \
	PYTHONPATH=bindings/python/src:bindings/testing:tests/faults:tests/faults/operations python3 tests/released/upgrade.py
test-upgrades: engine
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	old=$$(tests/released/build.sh) && $(UPGRADE) "$$old" && \
		QUORATE_OLD_BUILD=$$old $(PYTHON) -m pytest -q bindings/python/tests/test_rolling_deploy.py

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
