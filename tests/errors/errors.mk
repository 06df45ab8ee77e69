# Programs that meet a failure: README.md. Included by the Makefile.

.PHONY: test-errors

test-errors: conformance-runners
	@scripts/install-deps.sh python
	cd tests/errors/pgx && $(CONFORMANCE_GO) build -o '$(CONFORMANCE)/pgx' .
	$(PYTHON) tests/errors/run.py --first $(SEED) $(OPTIONS)
	$(PYTHON) tests/errors/batches.py --first $(SEED) $(OPTIONS)
