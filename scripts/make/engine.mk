# The engine: dqlite and SQLite as every package has them (docs/engine.md). Included by the Makefile.
#
#     make install ENGINE=system    without it, for the system's libdqlite

ifeq ($(origin ENGINE),command line)
ifneq ($(filter-out system,$(ENGINE)),)
$(error ENGINE is "$(ENGINE)"; the only value is "system")
endif
endif
override ENGINE := $(strip $(ENGINE))
export ENGINE
ifneq ($(filter-out system,$(QUORATE_ENGINE)),)
$(error QUORATE_ENGINE is "$(QUORATE_ENGINE)"; to do without the engine, give make ENGINE=system)
endif

# make puts the engine beside what cargo builds, so build.rs need not build one inside.
export QUORATE_ENGINE := system

# For the demonstration and the tests, which go on without the sources and say so.
ENGINE_BUILD := scripts/install-deps.sh engine && engine/place.sh wanted

# -Werror, unless the engine is only built to be used: a newer compiler has new warnings.
export ENGINE_WARNINGS ?= $(if $(filter-out build install demo wheel deb packages release,$(MAKECMDGOALS)),error,print)

# The git repository in which the sources are changed: engine/README.md.
TREE ?= target/engine-tree

.PHONY: engine engine-if-possible engine-tree engine-save engine-rebase

engine:
	@scripts/install-deps.sh engine
	@engine/place.sh required

engine-if-possible:
	@$(ENGINE_BUILD)

engine-tree engine-save engine-rebase:
	@scripts/install-deps.sh engine-tree
	@python3 -B engine/tools/tree.py $(patsubst tree,open,$(@:engine-%=%)) '$(TREE)'
