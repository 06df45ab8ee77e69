# Programs that meet a failure: README.md. Included by the Makefile.

.PHONY: test-errors errors-lint

test-errors: conformance-runners
	@scripts/install-deps.sh python
	cd tests/errors/pgx && $(CONFORMANCE_GO) build -o '$(CONFORMANCE)/pgx' .
	$(PYTHON) tests/errors/run.py --first $(SEED) $(OPTIONS)

# What python-check and go-check do not cover.
errors-lint:
	@scripts/install-deps.sh python
	@scripts/install-deps.sh go
	cd tests/errors/pgx && ! gofmt -l . | grep . && $(CONFORMANCE_GO) vet . && \
		$(CONFORMANCE_GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2 .
	MYPYPATH=bindings/python/src:bindings/testing:tests/conformance $(PYTHON) -m mypy --config-file tests/conformance/mypy.ini tests/errors
