"""The tests of quorate.django. They need the environment of a release of Django, which `environments.py` gives them."""

import django
from django.conf import settings
from not_run import pytest_terminal_summary  # noqa: F401

# Each test adds the databases that it needs.
settings.configure(USE_TZ=True)
django.setup()
