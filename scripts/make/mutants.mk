# Whether the tests notice a fault in the code that decides outcomes, retries and groups. Included by the Makefile.
#
#     make mutants SAMPLE=3/20

# One of so many parts of all mutants. Each mutant takes a build, and the same part has the same mutants.
SAMPLE ?= 0/40
MUTATED := dqlite/outcome postgres/outcome/mod connection/recovery connection/retry connection/transaction_state \
	connection/group pool/groups dqlite/session/together receipts/settle sql/sharing
# The tests of the library that need no server. A mutant that they miss may still be caught by those in tests/.
MUTANT_TESTS := simulation:: outcome:: connection:: pool:: receipts:: sql::sharing::

.PHONY: mutants

mutants:
	@scripts/install-deps.sh mutants
	SIMULATION_RUNS=200 cargo mutants --all-features --output target --no-shuffle --sharding round-robin --shard $(SAMPLE) \
		$(MUTATED:%=--file src/%.rs) $(MUTANT_OPTIONS) --cargo-arg=--lib -- -- $(MUTANT_TESTS)
