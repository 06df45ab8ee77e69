# This driver beside the fastest ones of each language. Included by the Makefile.
.PHONY: bench-peers

# QUICK=1 takes a rough look.
bench-peers: engine
	@scripts/install-deps.sh peers
	python3 benches/peers/run.py

# Many rows into a real Picodata: QUORATE_PICODATA is its program, and ARGUMENTS are those of many_rows.py.
.PHONY: bench-many-rows
bench-many-rows: bindings-prefix
	@scripts/install-deps.sh peers
	python3 benches/peers/many_rows.py $(ARGUMENTS)

# Concurrent writes beside rqlite: RQLITED is its program, of version 8, and ARGUMENTS are those of writers.py.
.PHONY: bench-writers
bench-writers: engine
	@scripts/install-deps.sh peers
	@scripts/install-deps.sh faults
	python3 benches/peers/writers.py $(ARGUMENTS)

# Writes the tables of docs/performance.md. PARTS chooses among them, and ARGUMENTS are those of document.py. The part writers needs RQLITED.
.PHONY: bench-docs
bench-docs: engine
	@scripts/install-deps.sh peers
	@scripts/install-deps.sh ffi
	@scripts/install-deps.sh faults
	python3 benches/peers/document.py $(PARTS) $(ARGUMENTS)
