# The campaign of harmless events: README.md. Included by the Makefile.

.PHONY: harmless

harmless: debug-library
	@scripts/install-deps.sh harmless
	cd tests/harmless/client && GOTOOLCHAIN=go1.27.5+auto $(WITH_DEBUG_LIBRARY) go build -o '$(CURDIR)/target/harmless/client' .
	$(WITH_PICODATA) GOTOOLCHAIN=go1.27.5+auto python3 tests/harmless/run.py $(EVENTS) $(ARGUMENTS)
