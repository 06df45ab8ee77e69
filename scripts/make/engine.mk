# The engine: dqlite and SQLite as every package has them (docs/engine.md). Included by the Makefile.

ifeq ($(origin ENGINE),command line)
$(error quorate always links its engine: leave out ENGINE=$(ENGINE))
endif

# build.rs takes the engine from the cache that engine/build.sh has filled.
export QUORATE_ENGINE_CACHE := $(shell here='$(CURDIR)/engine' && . engine/common.sh && find_cache && cd "$$cache" && pwd)

# A command follows, which runs while the engine is compiled.
WITH_ENGINE := scripts/install-deps.sh engine && engine/beside.sh

# -Werror, unless the engine is only built to be used: a newer compiler has new warnings.
export ENGINE_WARNINGS ?= $(if $(filter-out build engine install demo wheel go-module deb packages release,$(MAKECMDGOALS)),error,print)

# The git repository in which the sources are changed: engine/README.md.
TREE ?= target/engine-tree

.PHONY: engine engine-tree engine-save engine-rebase

engine:
	@$(WITH_ENGINE) true

engine-tree engine-save engine-rebase:
	@scripts/install-deps.sh engine-tree
	@python3 -B engine/tools/tree.py $(patsubst tree,open,$(@:engine-%=%)) '$(TREE)'

# The checks of the engine: tests/engine/README.md. OPTIONS are those of their scripts.
.PHONY: lint-c-and-shell test-dqlite test-dqlite-upstream test-upstream test-asan test-tsan engine-coverage

lint-c-and-shell:
	@scripts/install-deps.sh lint-c-and-shell
	scripts/lint-c-and-shell.sh

test-dqlite test-dqlite-upstream:
	@scripts/install-deps.sh dqlite-suite
	python3 tests/engine/suite.py $(if $(filter %-upstream,$@),--upstream) --seed $(SEED) $(OPTIONS)

test-upstream:
	@scripts/install-deps.sh engine-tree
	engine/build.sh target/engine-upstream upstream
	QUORATE_TEST_LIBDQLITE='$(CURDIR)/target/engine-upstream/libdqlite.so.0' python3 tests/upstream/run.py --pinned

test-asan: VARIANT = address
test-tsan: VARIANT = thread
engine-coverage: VARIANT = coverage
test-asan test-tsan engine-coverage: engine
	@scripts/install-deps.sh $(if $(filter coverage,$(VARIANT)),coverage,sanitizers)
	$(DEBUG_BUILD)
	python3 tests/engine/instrumented.py $(VARIANT) --seed $(SEED) $(OPTIONS)
