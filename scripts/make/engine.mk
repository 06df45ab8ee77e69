# The engine: dqlite and SQLite as every package has them (engine/). Included by the Makefile.

.PHONY: engine

engine:
	@scripts/install-deps.sh engine
	@engine/place.sh
