"""Values × fields × positions through Django's ORM, beside the same code on its backend for sqlite3."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from functools import partial
from pathlib import Path
from typing import Any
from uuid import UUID

from django.db import connections, models, transaction
from django.db.models import Case, F, Func, Max, Value, When
from django.db.models.functions import Cast, Coalesce, Greatest
from verdicts import IS_WHOLE, judge

NOON = datetime(2024, 3, 1, 12, tzinfo=UTC)
# A field, a value that it holds, and a value nearby.
SUBJECTS: dict[str, tuple[Any, Any, Any]] = {
    "integer": (models.BigIntegerField, 2**53, 2**53 + 1),
    "integer, float": (models.IntegerField, 7, 7.4),
    "integer, decimal": (models.IntegerField, 1999, Decimal(100)),
    "decimal": (partial(models.DecimalField, max_digits=10, decimal_places=2), Decimal("100.00"), Decimal("100.004")),
    "long decimal": (partial(models.DecimalField, max_digits=30, decimal_places=0), Decimal(10**19), Decimal(10**19 + 1)),
    "float": (models.FloatField, 0.1, float("inf")),
    "text": (partial(models.CharField, max_length=3), "007", "%s ? 'é"),
    "text, decimal": (models.TextField, Decimal("9.50"), Decimal(10)),
    "boolean": (models.BooleanField, False, True),
    "bytes": (models.BinaryField, b"", b"\0\xff"),
    "uuid": (models.UUIDField, UUID(int=1), UUID(int=11)),
    "json": (models.JSONField, {"b": [1.0, None]}, "1"),
    "date": (models.DateField, date(1, 1, 1), NOON.date()),
    "time": (models.TimeField, time(12), time(12, 0, 0, 400)),
    "duration": (models.DurationField, timedelta(-1), timedelta(1, 0, 400)),
    "utc": (models.DateTimeField, NOON, NOON.replace(microsecond=500000)),
    "east": (models.DateTimeField, NOON, NOON.astimezone(timezone(timedelta(hours=5.75)))),
}


def cells(rows: Any, value: Any, near: Any) -> Iterator[tuple[str, Callable[[], Any]]]:
    model, field = rows.model, rows.model._meta.get_field("v")

    def found(lookup: str, given: Any) -> Any:
        return list(rows.filter(**{f"v__{lookup}": [given] * 2 if lookup in ("in", "range") else given}).values_list("id"))

    def selected(expression: Any) -> Any:
        return list(rows.values_list(expression))

    def stored(write: Callable[[], object]) -> Any:
        write()
        # The unary plus hides the declared type from the converters.
        return selected(Func("v", template="+%(expressions)s", output_field=models.Field()))

    for lookup in ("exact", "lt", "lte", "gt", "gte", "in", "range"):
        yield f"find {lookup}", partial(found, lookup, near)
        yield f"find {lookup} as read", partial(found, lookup, rows.get(id=1).v)
    given = Value(near, field)
    for name, expression in {
        "column": F("v"),
        "alone": given,
        "untyped": Value(near),
        "cast": Cast(given, field),
        "coalesce": Coalesce("v", given),
        "case": Case(When(v=value, then=given)),
        "greatest": Greatest("v", given),
        "sum": F("v") + near,
        "product": F("v") * near,
        "quotient": F("v") / near,
    }.items():
        yield f"select {name}", partial(selected, expression)
        yield f"find {name}", partial(found, "gte", expression)
        yield f"store {name}", partial(stored, partial(rows.update, v=expression))
    yield "select maximum", lambda: rows.aggregate(Max("v"))
    upsert = {"update_conflicts": True, "unique_fields": ["id"], "update_fields": ["v"]}
    for name, write in {
        "one": lambda: rows.create(v=near),
        "many": lambda: rows.bulk_create(model(v=one) for one in (value, near, None)),
        "changes": lambda: rows.bulk_update([model(1, near), model(2, value)], ["v"]),
        "upsert": lambda: rows.bulk_create([model(1, near)], **upsert),
        "as read": lambda: rows.get(id=2).save(),
    }.items():
        yield f"store {name}", partial(stored, write)


def answers(engine: str, path: Path) -> dict[str, object]:
    alias, found = f"matrix_{path.name}", dict[str, object]()
    connections.settings[alias] = connections.configure_settings({"default": {"ENGINE": engine, "NAME": path}})["default"]
    for number, (name, (field, value, near)) in enumerate(SUBJECTS.items()):
        meta = type("Meta", (), {"app_label": alias})
        model: Any = type(f"Item{number}", (models.Model,), {"v": field(null=True), "Meta": meta, "__module__": __name__})
        with connections[alias].schema_editor() as editor:
            editor.create_model(model)
        rows = model.objects.using(alias).order_by("id")
        rows.bulk_create(model(v=one) for one in (value, near, None))
        for turn, (position, ask) in enumerate(cells(rows, value, near), number):
            if IS_WHOLE or turn % 4 == 0:
                with transaction.atomic(alias):
                    try:
                        found[f"{name}: {position}"] = repr(ask())
                    except Exception as error:
                        found[f"{name}: {position}"] = Exception(repr(error))
                    transaction.set_rollback(True, alias)
    connections[alias].close()
    return found


def test_beside_sqlite3(tmp_path: Path) -> None:
    judge("Django", answers("django.db.backends.sqlite3", tmp_path / "file"), answers("quorate.django", tmp_path / "db"), {})
