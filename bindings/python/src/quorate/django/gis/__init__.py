"""The backend for GeoDjango: Django's own for SpatiaLite, on dqlite.

DATABASES = {"default": {"ENGINE": "quorate.django.gis", "NAME": BASE_DIR / "db.sqlite3"}}
"""
