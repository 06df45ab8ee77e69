# The conformance suite: tests/conformance/README.md says what it does. Included by the Makefile.
#
#     make conformance LANGUAGE=go DATABASE=postgres CASE='restart'

# The runners in C and Go.
CONFORMANCE := $(CURDIR)/target/conformance
# From Go 1.27 on, database/sql lets the driver convert values, so that their errors have a kind and an outcome.
CONFORMANCE_GO := GOTOOLCHAIN=go1.27.5+auto $(WITH_DEBUG_LIBRARY) go

.PHONY: conformance conformance-runners conformance-lint

# LANGUAGE is also a variable of the locale, so only the command line sets it.
conformance: conformance-runners
	python3 tests/conformance/run.py $(if $(filter command line,$(origin LANGUAGE)),--language $(LANGUAGE)) \
		$(if $(DATABASE),--database $(DATABASE)) $(if $(CASE),'$(CASE)')

conformance-runners: $(DEBUG_LIBRARY)/quorate.pc
	@scripts/install-deps.sh go
	$(DEBUG_BUILD) --example conformance_runner
	@mkdir -p '$(CONFORMANCE)'
	$(CC) -std=c11 -O1 -g -Wall -Wextra -Werror -pthread -Iinclude tests/conformance/runners/runner.c -Ltarget/debug -lquorate \
		-o '$(CONFORMANCE)/c'
	cd tests/conformance/runners/go && $(CONFORMANCE_GO) build -o '$(CONFORMANCE)/go' .

# What the lints of Rust and of the Python programs do not cover.
conformance-lint: conformance-runners faults-lint picodata-campaign-lint harmless-lint errors-lint
	@scripts/install-deps.sh python
	cd tests/conformance/runners/go && ! gofmt -l . | grep . && $(CONFORMANCE_GO) vet . && \
		$(CONFORMANCE_GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2 .
	MYPYPATH=bindings/python/src:bindings/testing $(PYTHON) -m mypy --config-file tests/conformance/mypy.ini tests/conformance
	MYPYPATH=bindings/python/src:bindings/testing:tests/conformance:tests/manual $(PYTHON) -m mypy \
		--config-file tests/conformance/mypy.ini tests/released/judge
