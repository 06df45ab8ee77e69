# The conformance suite: tests/conformance/README.md says what it does. Included by the Makefile.
#
#     make conformance LANGUAGE=go DATABASE=postgres CASE='restart'

# The runners in C and Go.
CONFORMANCE := $(CURDIR)/target/conformance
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
	$(CC) -std=c23 -O1 -g -Wall -Wextra -Werror -pthread -Iinclude tests/conformance/runners/runner.c -Ltarget/debug -lquorate \
		-o '$(CONFORMANCE)/c'
	cd tests/conformance/runners/go && $(CONFORMANCE_GO) build -o '$(CONFORMANCE)/go' .

# What python-check and go-check do not cover: the programs of the campaigns and judges.
TEST_MODULES := conformance/runners/go errors/pgx faults/operations/porcupine harmless/client picodata/campaign/client
# The folders of imports, the settings, and the folder to check.
check-types = MYPYPATH=$(1) $(PYTHON) -m mypy --config-file tests/$(2)/mypy.ini tests/$(3)
conformance-lint: conformance-runners
	@scripts/install-deps.sh python
	for module in $(TEST_MODULES); do \
		(cd tests/$$module && ! gofmt -l . | grep . && $(CONFORMANCE_GO) vet . && \
			$(CONFORMANCE_GO) run honnef.co/go/tools/cmd/staticcheck@v0.8.2 .) || exit 1; \
	done
	$(call check-types,bindings/python/src:tests/faults,faults/operations,faults/operations)
	$(call check-types,bindings/python/src:tests/faults,faults/operations,faults/liveness)
	$(call check-types,bindings/python/src:tests/faults:tests/faults/operations,faults/operations,faults/replicas)
	$(call check-types,bindings/testing:tests/faults,conformance,picodata/campaign)
	$(call check-types,bindings/testing:tests/faults,conformance,harmless)
	$(call check-types,bindings/python/src:bindings/testing:tests/conformance,conformance,errors)
	$(call check-types,bindings/python/src:bindings/testing,conformance,conformance)
	$(call check-types,tests/manual,conformance,released/check.py tests/released/test_check.py tests/released/packages.py)
	python3 -m unittest discover --start-directory tests/picodata/campaign
