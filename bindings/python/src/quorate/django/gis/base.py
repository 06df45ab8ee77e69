"""The backend, which Django finds by the name of this module."""

from __future__ import annotations

from django.contrib.gis.db.backends.spatialite import base as spatialite

from quorate.django import base, features, introspection


class DatabaseFeatures(features.DatabaseFeatures, spatialite.DatabaseWrapper.features_class):
    pass


class DatabaseIntrospection(introspection.DatabaseIntrospection, spatialite.DatabaseWrapper.introspection_class):
    pass


class DatabaseWrapper(base.DatabaseWrapper, spatialite.DatabaseWrapper):
    """Django's backend for SpatiaLite, with the connections of `quorate.sqlite3`."""

    features_class = DatabaseFeatures
    introspection_class = DatabaseIntrospection
