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

.PHONY: engine engine-if-possible

engine:
	@scripts/install-deps.sh engine
	@engine/place.sh required

engine-if-possible:
	@$(ENGINE_BUILD)
