# The bindings for other languages: their tests and packages. Included by the Makefile.

# What the Python binding is tested with, installed by scripts/install-deps.sh.
PYTHON := target/python-venv/bin/python

# The folders outside of the package that have Python programs.
PYTHON_PROGRAMS := benches bindings/testing examples ffi-tests fuzz/run.py tests

.PHONY: python-check python-test python-test-on python-suite python-bench test-logins wheel bench-wheel

python-check:
	@scripts/install-deps.sh python
	$(PYTHON) bindings/python/tools/declare.py --check
	cd bindings/python && ../../$(PYTHON) -m ruff check --quiet
	$(PYTHON) -m ruff check --quiet --config bindings/python/pyproject.toml $(PYTHON_PROGRAMS)
	cd bindings/python && ../../$(PYTHON) -m mypy

# Against real servers: the tests, the wheel in a clean environment, and SQLAlchemy's suite.
python-test: python-check
	$(DEBUG_BUILD)
	$(MAKE) --no-print-directory wheel
	cd bindings/python && ../../$(PYTHON) -m pytest -q
	$(MAKE) --no-print-directory python-suite
	$(MAKE) --no-print-directory libraries-quick-python
	$(MAKE) --no-print-directory django-quick

# The tests with another Python: make python-test-on INTERPRETER=python3.9. A wheel has to be there for its own tests.
python-test-on:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	$(INTERPRETER) -m venv --clear target/python-venv-on
	target/python-venv-on/bin/pip install --quiet --disable-pip-version-check --requirement bindings/python/requirements.txt
	QUORATE_LIBRARY=$(CURDIR)/target/debug/libquorate.so \
		target/python-venv-on/bin/pip install --quiet --disable-pip-version-check --no-deps --no-build-isolation \
		--editable bindings/python
	cd bindings/python && ../../target/python-venv-on/bin/python -m pytest -q

python-suite:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	$(PYTHON) bindings/python/tests/sqlalchemy_suite/run.py

# Generated chains of certificates and passfiles beside psql; python-test has the first 150 seeds.
test-logins: export QUORATE_LOGIN_SEEDS ?= 0-5000
test-logins:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	cd bindings/python && ../../$(PYTHON) -m pytest -q -s tests/test_generated_logins.py

python-bench: engine
	@scripts/install-deps.sh python
	cargo build --release --lib --bin quorate
	QUORATE_LIBRARY=$(CURDIR)/target/release/libquorate.so QUORATE_PROGRAM=$(CURDIR)/target/release/quorate $(PYTHON) bindings/python/bench/arrow.py
	QUORATE_LIBRARY=$(CURDIR)/target/release/libquorate.so QUORATE_PROGRAM=$(CURDIR)/target/release/quorate $(PYTHON) bindings/python/bench/calls.py

wheel: engine
	@scripts/install-deps.sh wheel
	cargo build --release --lib --bin quorate
	sh scripts/stage.sh
	sh bindings/python/tools/wheel.sh target/release/stage/libquorate.so target/release/stage/quorate

bench-wheel: wheel
	python3 benches/wheels.py $(BESIDE) target/wheels/quorate-*.whl

.PHONY: bindings-prefix go-check go-test

# The library installed as a user has it, for the tests of the bindings.
BINDINGS_PREFIX := $(CURDIR)/target/prefix
WITH_LIBRARY := PKG_CONFIG_PATH='$(BINDINGS_PREFIX)/lib/pkgconfig' LD_LIBRARY_PATH='$(BINDINGS_PREFIX)/lib'

bindings-prefix:
	@scripts/install-deps.sh install
	cargo build --release --lib --bin quorate
	$(DEBUG_BUILD)
	PREFIX='$(BINDINGS_PREFIX)' DESTDIR= sh scripts/install.sh

go-check: bindings-prefix
	@scripts/install-deps.sh go
	$(WITH_LIBRARY) sh bindings/go/check.sh

go-test: go-check
	$(WITH_LIBRARY) sh bindings/go/test.sh
	sh scripts/check-go-package.sh
	$(MAKE) --no-print-directory libraries-quick-go

# Programs over the libraries that people use, on each database that they are for: docs/libraries.md. With QUORATE_LIBDQLITE
# they run on another dqlite than the engine.
.PHONY: libraries libraries-quick libraries-quick-go libraries-quick-python

LIBRARIES_LOG := $(CURDIR)/target/libraries.log
LIBRARIES_PYTHON := ../../../target/libraries-venv/bin/python

libraries: bindings-prefix
	@scripts/install-deps.sh libraries
	$(DEBUG_BUILD)
	cd bindings/go/libraries && go generate ./... && $(WITH_LIBRARY) go vet ./...
	cd bindings/go/libraries && $(WITH_LIBRARY) go test -count=1 -timeout 300s -v ./... >$(LIBRARIES_LOG) || \
		{ cat $(LIBRARIES_LOG); exit 1; }
	@grep -E '^ *--- |SKIPPED' $(LIBRARIES_LOG)
	cd bindings/python/libraries && $(LIBRARIES_PYTHON) -m pytest -q -rs

libraries-quick: libraries-quick-go libraries-quick-python

libraries-quick-go: bindings-prefix
	@scripts/install-deps.sh go
	cd bindings/go/libraries && $(WITH_LIBRARY) go test -count=1 -timeout 120s ./bun ./crdb ./gorm ./sqlx

libraries-quick-python:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	cd bindings/python/libraries && ../../../$(PYTHON) -m pytest -q test_alembic.py test_documented.py test_frames.py \
		test_sqlalchemy.py

# Real programs for sqlite3, judged by their own tests, and parameters beside psycopg: bindings/python/suites/README.md.
.PHONY: suites suites-sqlite3 suite-psycopg

suites: suites-sqlite3 suite-psycopg
	$(MAKE) --no-print-directory suite-django

# PROGRAMS chooses among them.
suites-sqlite3:
	@scripts/install-deps.sh suites
	$(DEBUG_BUILD)
	QUORATE_LIBRARY=$(CURDIR)/target/debug/libquorate.so target/suites-venv/bin/python bindings/python/suites/run.py $(PROGRAMS)

# python-test has the first seed.
suite-psycopg: export QUORATE_PSYCOPG_SEEDS ?= 10
suite-psycopg:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	cd bindings/python && ../../$(PYTHON) -m pytest -q -s tests/test_beside_psycopg.py
