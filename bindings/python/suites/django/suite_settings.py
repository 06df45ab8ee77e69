"""The settings for Django's own suite. run.py chooses the backend."""

import os
import warnings

DATABASES = {alias: {"ENGINE": os.environ["SUITE_ENGINE"], "NAME": ":memory:"} for alias in ("default", "other")}
if member := os.environ.get("SUITE_MEMBER"):
    for alias, database in DATABASES.items():
        database["TEST"] = {"NAME": member.replace("NAME", alias)}
SECRET_KEY = "not a secret"
PASSWORD_HASHERS = ["django.contrib.auth.hashers.MD5PasswordHasher"]
USE_TZ = False
TEST_RUNNER = "suite_runner.Runner"
if os.environ["SUITE_VERSION"].startswith("5."):
    DEFAULT_AUTO_FIELD = "django.db.models.AutoField"

# One test sets a password, and Django's runner makes an error of each RuntimeWarning.
warnings.filterwarnings("ignore", "the database '.*' ignores PASSWORD", RuntimeWarning)
