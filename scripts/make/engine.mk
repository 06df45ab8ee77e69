# The engine: dqlite and SQLite as every package has them (docs/engine.md). Included by the Makefile.

# Without its tools, place.sh says that there is no engine, and the build goes on.
ENGINE_BUILD := { scripts/install-deps.sh engine; engine/place.sh; }

.PHONY: engine

engine:
	@$(ENGINE_BUILD)
