# The backend for Django: bindings/python/suites/django. Included by the Makefile.

.PHONY: django-quick suite-django deploy-django bench-django

WITH_DJANGO := python3 bindings/python/suites/django/environments.py

# The backend's own tests, and a few apps of Django's suite.
django-quick:
	@scripts/install-deps.sh python
	$(DEBUG_BUILD)
	$(WITH_DJANGO) long-term -m pytest -q --ignore=test_browser.py .
	python3 bindings/python/suites/django/run.py --quick

# With the long-term release and the newest one, unless DJANGO_RELEASE is `long-term` or `newest`.
# DJANGO has the arguments of run.py, such as the names of apps.
suite-django:
	@scripts/install-deps.sh django
	$(DEBUG_BUILD)
	SUITE_CASES=15000 $(WITH_DJANGO) $(or $(DJANGO_RELEASE),all) -m pytest -q .
	python3 bindings/python/suites/django/run.py $(DJANGO_RELEASE:%=--release %) $(DJANGO)

# SERVERS chooses among gunicorn, uwsgi and mod_wsgi.
deploy-django:
	@scripts/install-deps.sh deployments
	$(DEBUG_BUILD)
	$(WITH_DJANGO) long-term deployments.py $(SERVERS)

bench-django: build
	@scripts/install-deps.sh python
	QUORATE_LIBRARY=$(CURDIR)/target/$(CARGO_PROFILE)/libquorate.so $(WITH_DJANGO) long-term load.py --write $(ARGUMENTS)
