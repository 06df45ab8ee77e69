# The manual: its site and its tests. Included by the Makefile.
.PHONY: docs manual-test

docs:
	@scripts/install-deps.sh docs
	PATH="$$PATH:$(CURDIR)/target/mdbook/bin" python3 tests/manual/book.py

# The programs use the debug library, and what Go has compiled for the conformance suite. `make test` has built both.
manual-test: $(if $(filter true,$(DEBUG_BUILD)),,conformance-runners)
	python3 tests/manual/pages.py
	python3 tests/manual/programs.py --go "env $(CONFORMANCE_GO)" $(PAGES)
