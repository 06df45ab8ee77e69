# The campaign of harmless events: README.md. Included by the Makefile.

.PHONY: harmless harmless-lint

harmless: debug-library
	@scripts/install-deps.sh harmless
	cd tests/harmless/client && GOTOOLCHAIN=go1.27.5+auto $(WITH_DEBUG_LIBRARY) go build -o '$(CURDIR)/target/harmless/client' .
	$(WITH_PICODATA) GOTOOLCHAIN=go1.27.5+auto python3 tests/harmless/run.py $(EVENTS) $(ARGUMENTS)

# What python-check and go-check do not cover.
harmless-lint: $(DEBUG_LIBRARY)/quorate.pc
	@scripts/install-deps.sh python
	@scripts/install-deps.sh go
	cd tests/harmless/client && ! gofmt -l . | grep . && export GOTOOLCHAIN=go1.27.5+auto $(WITH_DEBUG_LIBRARY) && \
		go vet . && go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 .
	MYPYPATH=bindings/testing:tests/faults:tests/released/judge $(PYTHON) -m mypy --config-file tests/conformance/mypy.ini tests/harmless
