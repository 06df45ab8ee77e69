# The conformance suite: tests/conformance/README.md says what it does. Included by the Makefile.
#
#     make conformance LANGUAGE=go DATABASE=postgres CASE='restart'

# The runners in C and Go, and the debug library under the name that programs ask the loader for.
CONFORMANCE := $(CURDIR)/target/conformance
# From Go 1.27 on, database/sql lets the driver convert values, so that their errors have a kind and an outcome. Go's cache does
# not know what pkg-config prints, but it knows CGO_CFLAGS.
CONFORMANCE_GO := GOTOOLCHAIN=go1.27.5+auto CGO_CFLAGS='-I$(CURDIR)/include' PKG_CONFIG_PATH='$(CONFORMANCE)' go

.PHONY: conformance conformance-runners conformance-lint

# LANGUAGE is also a variable of the locale, so only the command line sets it.
conformance: conformance-runners
	python3 tests/conformance/run.py $(if $(filter command line,$(origin LANGUAGE)),--language $(LANGUAGE)) \
		$(if $(DATABASE),--database $(DATABASE)) $(if $(CASE),'$(CASE)')

conformance-runners:
	@scripts/install-deps.sh go
	$(DEBUG_BUILD) --example conformance_runner
	@mkdir -p '$(CONFORMANCE)'
	ln -sf ../debug/libquorate.so '$(CONFORMANCE)/libquorate.so.0'
	$(CC) -std=c11 -O1 -g -Wall -Wextra -Werror -pthread -Iinclude tests/conformance/runners/runner.c -Ltarget/debug -lquorate \
		-o '$(CONFORMANCE)/c'
	sed -e 's|@PREFIX@|$(CURDIR)|' -e 's|@LIBDIR@|$(CURDIR)/target/debug|' -e 's|@VERSION@|0|' scripts/quorate.pc.in \
		>'$(CONFORMANCE)/quorate.pc'
	cd tests/conformance/runners/go && $(CONFORMANCE_GO) build -o '$(CONFORMANCE)/go' .

# What the lints of Rust and of the Python programs do not cover.
conformance-lint: conformance-runners faults-lint
	@scripts/install-deps.sh python
	cd tests/conformance/runners/go && ! gofmt -l . | grep . && $(CONFORMANCE_GO) vet . && \
		$(CONFORMANCE_GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2 .
	MYPYPATH=bindings/python/src:bindings/testing $(PYTHON) -m mypy --config-file tests/conformance/mypy.ini tests/conformance
