"""The tests of quorate.django. They need the environment of a release of Django, which `environments.py` gives them."""

import django
from django.conf import settings

# Each test adds the databases that it needs.
settings.configure(USE_TZ=True)
django.setup()
