# SQLAlchemy and Django beside psycopg and sqlite3: bindings/python/suites/README.md. Included by scripts/make/bindings.mk.

.PHONY: suite-sqlalchemy suite-orm-values

# The tests of SQLAlchemy and Alembic. DIALECTS has the arguments of run.py.
suite-sqlalchemy:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	PYTHONPATH=$(CURDIR)/bindings/python/src:$(CURDIR)/bindings/python/tests \
		$(PYTHON) bindings/python/suites/dialects/run.py $(DIALECTS)

# python-test has a part of these cells.
suite-orm-values: export QUORATE_MATRIX := whole
suite-orm-values:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	cd bindings/python && '$(CURDIR)/$(PYTHON)' -m pytest -q -s tests/test_sqlalchemy_matrix.py
	$(WITH_DJANGO) long-term -m pytest -q -s test_matrix.py
