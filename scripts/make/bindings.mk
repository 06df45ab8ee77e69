# The bindings for other languages: their tests and packages. Included by the Makefile.

# What the Python binding is tested with, installed by scripts/install-deps.sh.
PYTHON := target/python-venv/bin/python

# The folders outside of the package that have Python programs.
PYTHON_PROGRAMS := benches bindings/testing engine/tools examples ffi-tests fuzz/run.py tests

.PHONY: python-check python-own python-test python-package-test python-test-on python-suite python-bench test-logins wheel bench-wheel bench-workloads

python-check:
	@scripts/install-deps.sh python
	$(PYTHON) bindings/python/tools/declare.py --check
	cd bindings/python && '$(CURDIR)/$(PYTHON)' -m ruff check --quiet
	$(PYTHON) -m ruff check --quiet --config bindings/python/pyproject.toml $(PYTHON_PROGRAMS)
	cd bindings/python && '$(CURDIR)/$(PYTHON)' -m mypy
	$(PYTHON) -m mypy --strict --exclude test_ tests/stages bindings/testing/not_run.py bindings/testing/causes.py bindings/testing/stock_node.py bindings/testing/dqlite_testing engine/tools

# Against real servers: the tests, SQLAlchemy's suite, and a part of Django's.
python-test: python-check python-own python-suite libraries-quick-python django-quick

# PYTEST has further arguments, and MARKED chooses by marks. `make test-picodata` runs the tests that need a real Picodata.
python-own:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	cd bindings/python && '$(CURDIR)/$(PYTHON)' -m pytest -q --ignore=tests/test_package.py -m 'not real_picodata$(if $(MARKED), and $(MARKED))' $(PYTEST)

python-package-test: wheel
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	cd bindings/python && '$(CURDIR)/$(PYTHON)' -m pytest -q tests/test_package.py

# The tests with another Python: make python-test-on INTERPRETER=python3.15t. A wheel has to be there for its own tests.
python-test-on:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	$(INTERPRETER) -m venv --clear target/python-venv-on
	target/python-venv-on/bin/pip install --quiet --disable-pip-version-check --requirement bindings/python/requirements.txt
	QUORATE_LIBRARY=$(CURDIR)/target/debug/libquorate.so \
		target/python-venv-on/bin/pip install --quiet --disable-pip-version-check --no-deps --no-build-isolation \
		--editable bindings/python
	cd bindings/python && '$(CURDIR)/target/python-venv-on/bin/python' -m pytest -q

python-suite:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	$(PYTHON) bindings/python/tests/sqlalchemy_suite/run.py

# Generated chains of certificates and passfiles beside psql; python-test has the first 150 seeds.
test-logins: export QUORATE_LOGIN_SEEDS ?= $(SEED)-$(shell expr $(SEED) + 5000)
test-logins:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	cd bindings/python && '$(CURDIR)/$(PYTHON)' -m pytest -q -s tests/test_generated_logins.py

python-bench: build
	@scripts/install-deps.sh python
	QUORATE_LIBRARY=$(CURDIR)/target/$(CARGO_PROFILE)/libquorate.so QUORATE_PROGRAM=$(CURDIR)/target/$(CARGO_PROFILE)/quorate $(PYTHON) bindings/python/bench/arrow.py
	QUORATE_LIBRARY=$(CURDIR)/target/$(CARGO_PROFILE)/libquorate.so QUORATE_PROGRAM=$(CURDIR)/target/$(CARGO_PROFILE)/quorate $(PYTHON) bindings/python/bench/calls.py

# What Python programs do, beside sqlite3. WORKLOADS has parts of the names to run.
bench-workloads: build
	@scripts/install-deps.sh python
	QUORATE_LIBRARY=$(CURDIR)/target/$(CARGO_PROFILE)/libquorate.so QUORATE_PROGRAM=$(CURDIR)/target/$(CARGO_PROFILE)/quorate $(PYTHON) $(if $(filter spellings everyday,$(WORKLOADS)),benches/$(WORKLOADS).py,benches/workloads.py $(WORKLOADS))

wheel: wheel-tools build
	sh bindings/python/tools/wheel.sh '$(STAGE)/libquorate.so' '$(STAGE)/quorate'

# These two come before the build, so that nobody waits for it in vain.
.PHONY: wheel-tools go-module-platform go-module
wheel-tools:
	@scripts/install-deps.sh wheel

go-module-platform:
	@scripts/go-module.sh check

go-module: go-module-platform build
	@scripts/go-module.sh

bench-wheel: wheel
	python3 benches/wheels.py $(BESIDE) target/wheels/quorate-*.whl

.PHONY: bindings-prefix debug-library go-check go-compile go-own go-test go-package-test

# The library installed as a user has it, for packages and benchmarks.
BINDINGS_PREFIX := $(CURDIR)/target/prefix
WITH_LIBRARY := PKG_CONFIG_PATH='$(BINDINGS_PREFIX)/lib/pkgconfig' LD_LIBRARY_PATH='$(BINDINGS_PREFIX)/lib'

bindings-prefix: build
	$(DEBUG_BUILD)
	PREFIX='$(BINDINGS_PREFIX)' DESTDIR= sh scripts/install.sh

# The unoptimised library, where pkg-config and the loader find it. Go's cache does not know what pkg-config prints, but it knows
# CGO_CFLAGS.
DEBUG_LIBRARY := $(CURDIR)/target/debug-library
WITH_DEBUG_LIBRARY := CGO_CFLAGS='-I$(CURDIR)/include' PKG_CONFIG_PATH='$(DEBUG_LIBRARY)' LD_LIBRARY_PATH='$(DEBUG_LIBRARY)'

debug-library: $(DEBUG_LIBRARY)/quorate.pc
	$(DEBUG_BUILD)

# The folder holds nothing else: Go inspects every object file below a -L, and fails on one that cargo is still writing.
$(DEBUG_LIBRARY)/quorate.pc: scripts/quorate.pc.in scripts/make/bindings.mk
	@mkdir -p '$(@D)'
	ln -sf ../debug/libquorate.so '$(@D)/libquorate.so'
	ln -sf ../debug/libquorate.so '$(@D)/libquorate.so.1'
	sed -e 's|@PREFIX@|$(CURDIR)|' -e 's|@LIBDIR@|$(@D)|' -e 's|@VERSION@|0|' $< >'$@'

go-check: debug-library
	@scripts/install-deps.sh go
	$(WITH_DEBUG_LIBRARY) sh bindings/go/check.sh

go-compile: debug-library
	@scripts/install-deps.sh go
	$(WITH_DEBUG_LIBRARY) sh bindings/go/compile.sh

go-test: go-own libraries-quick-go

# GO_SKIP is a pattern for tests to leave out; GO_RUN one for those to run, in the packages GO_FOLDERS.
go-own: go-compile
	$(WITH_DEBUG_LIBRARY) SKIP='$(GO_SKIP)' RUN='$(GO_RUN)' sh bindings/go/test.sh $(GO_FOLDERS)

# With the static library, and the installed version of Go.
go-package-test: bindings-prefix go-module
	@scripts/install-deps.sh go
	cd bindings/go && $(WITH_LIBRARY) go test -tags quorate_static -count=1 -timeout 120s -run 'Values|Errors' ./quorate
	sh scripts/check-go-package.sh

# Programs over the libraries that people use, on each database that they are for: docs/libraries.md. With
# QUORATE_TEST_LIBDQLITE their clusters consist of stock nodes.
.PHONY: libraries libraries-quick-go libraries-quick-python

LIBRARIES_LOG := $(CURDIR)/target/libraries.log
LIBRARIES_PYTHON := '$(CURDIR)/target/libraries-venv/bin/python'

libraries: bindings-prefix
	@scripts/install-deps.sh libraries
	$(DEBUG_BUILD)
	cd bindings/go/libraries && go generate ./... && $(WITH_LIBRARY) go vet ./...
	cd bindings/go/libraries && $(WITH_LIBRARY) go test -count=1 -timeout 300s -v ./... >$(LIBRARIES_LOG) || \
		{ cat $(LIBRARIES_LOG); exit 1; }
	@grep -E '^ *--- |NOT RUN' $(LIBRARIES_LOG)
	cd bindings/python/libraries && $(LIBRARIES_PYTHON) -m pytest -q -rs

libraries-quick-go: debug-library
	@scripts/install-deps.sh go
	cd bindings/go/libraries && $(WITH_DEBUG_LIBRARY) go test -count=1 -timeout 120s ./bun ./crdb ./gorm ./sqlx

# Only the environment of `make libraries` has DuckDB.
libraries-quick-python:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	cd bindings/python/libraries && '$(CURDIR)/$(PYTHON)' -m pytest -q test_alembic.py test_documented.py test_frames.py \
		test_sqlalchemy.py -k 'not duckdb'

# Real programs for sqlite3, judged by their own tests, and parameters beside psycopg: bindings/python/suites/README.md.
.PHONY: suites suites-sqlite3 suite-cpython suite-psycopg bench-suites

include bindings/python/suites/dialects/dialects.mk

suites: suites-sqlite3 suite-cpython suite-psycopg suite-sqlalchemy suite-orm-values suite-django

suite-cpython:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	QUORATE_LIBRARY=$(CURDIR)/target/debug/libquorate.so $(PYTHON) bindings/python/suites/cpython.py

# PROGRAMS chooses among them.
suites-sqlite3:
	@scripts/install-deps.sh suites
	$(DEBUG_BUILD)
	QUORATE_LIBRARY=$(CURDIR)/target/debug/libquorate.so target/suites-venv/bin/python bindings/python/suites/run.py $(PROGRAMS)

# The time of some of them. ARGUMENTS are those of times.py.
bench-suites: build
	@scripts/install-deps.sh suites
	QUORATE_LIBRARY=$(CURDIR)/target/$(CARGO_PROFILE)/libquorate.so QUORATE_PROGRAM=$(CURDIR)/target/$(CARGO_PROFILE)/quorate \
		target/suites-venv/bin/python bindings/python/suites/times.py $(ARGUMENTS)

# python-test has the first seed.
suite-psycopg: export QUORATE_PSYCOPG_SEEDS ?= 10
suite-psycopg:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	cd bindings/python && '$(CURDIR)/$(PYTHON)' -m pytest -q -s tests/test_beside_psycopg.py tests/test_psycopg_values.py
