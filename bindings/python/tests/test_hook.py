"""The statement hook, the log of slow statements, and OpenTelemetry."""

from __future__ import annotations

import _thread
import dataclasses
import datetime
import decimal
import logging
import signal
import sys
import threading
import uuid
from collections.abc import Iterator
from typing import Any

import pytest
import quorate
import quorate.opentelemetry
import sqlalchemy as sa
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import SpanKind, StatusCode
from quorate import _hook

from clusters import wait_for

MANY_ROWS = "WITH RECURSIVE c(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < 5000) SELECT n FROM c"
NOTICES = "LOOP RAISE NOTICE 'more'; END LOOP"


class Tracing:
    def __init__(self) -> None:
        self.exporter, self.provider = InMemorySpanExporter(), TracerProvider()
        self.provider.add_span_processor(SimpleSpanProcessor(self.exporter))
        self.span = self.provider.get_tracer("test").start_as_current_span

    def children(self, parent: Any) -> list[Any]:
        return [span for span in self.exporter.get_finished_spans() if span.parent == parent.get_span_context()]


@pytest.fixture
def tracing() -> Iterator[Tracing]:
    tracing = Tracing()
    quorate.opentelemetry.instrument(tracing.provider)
    yield tracing
    quorate.opentelemetry.uninstrument()
    assert not _hook._contexts


def test_a_span_is_a_child_of_the_call_that_sent_it(dqlite: str, tracing: Tracing) -> None:
    with quorate.connect(dqlite) as connection:
        with tracing.span("reader") as reader:
            cursor = connection.execute(MANY_ROWS)
        assert not tracing.children(reader)
        with tracing.span("writer") as writer:
            thread = threading.Thread(target=cursor.fetchall)
            thread.start()
            thread.join()
            connection.execute("CREATE TABLE t (a UNIQUE)")
            with pytest.raises(quorate.IntegrityError):
                connection.execute("INSERT INTO t VALUES ('secret'), (?)", ["secret"])
            connection.rollback()
    (read,) = tracing.children(reader)
    assert (read.kind, read.attributes["db.response.returned_rows"]) == (SpanKind.CLIENT, 5000)
    spans = tracing.children(writer)
    assert [span.name for span in spans] == ["CREATE TABLE", "BEGIN", "INSERT t", "ROLLBACK"]
    failed = spans[2]
    assert failed.status.status_code == StatusCode.ERROR and "secret" not in failed.to_json()
    assert failed.attributes["db.query.text"] == "INSERT INTO t VALUES (?), (?)"
    assert (failed.attributes["db.system.name"], failed.attributes["error.type"]) == ("dqlite", "2067")
    assert f"{failed.attributes['server.address']}:{failed.attributes['server.port']}" in dqlite
    assert spans[1].end_time <= failed.start_time < failed.end_time <= spans[3].start_time


def test_instrument_reaches_sqlalchemy(tracing: Tracing, engine: sa.Engine) -> None:
    with engine.connect() as connection, tracing.span("parent") as parent:
        connection.execute(sa.text("SELECT 1")).all()
    assert [span.attributes["db.system.name"] for span in tracing.children(parent)] == ["picodata"]


def test_parameters_are_reported_as_they_were_sent(dqlite: str) -> None:
    reports: list[quorate.Report] = []
    zone = datetime.timezone(datetime.timedelta(hours=2))
    values = (None, True, 1, 0.5, "é", b"\0\1", b"", datetime.datetime(2020, 1, 2, 3, 4, 5, 6, zone), datetime.date(2020, 1, 2))
    values += (uuid.uuid4(), decimal.Decimal("1.50"))
    with quorate.Pool(dqlite, on_statement=reports.append, report_values=True) as pool:
        pool.exec(f"SELECT {', '.join('?' * len(values))}", values)
        pool.exec("SELECT :a", {"a": 1})
    assert [report.parameters for report in reports] == [values, {"a": 1}]
    with pytest.raises(quorate.ProgrammingError, match="while the statement hook runs"):
        reports[0].span()


def test_one_option_logs_slow_statements(dqlite: str, caplog: pytest.LogCaptureFixture) -> None:
    with quorate.Pool(dqlite, log_slow="1ns") as pool, caplog.at_level(logging.WARNING, "quorate"):
        pool.query_row('SELECT 1 AS "a\x1b\nb"')
    (message,) = [one for one in caplog.messages if one.startswith("slow statement: duration=")]
    assert message.endswith(r'returned=1 changed=0: SELECT ? AS "a\u{1b}\nb"')


def test_an_exception_of_the_hook_does_not_hide_the_result(dqlite: str, monkeypatch: pytest.MonkeyPatch) -> None:
    told: list[Any] = []
    monkeypatch.setattr(sys, "unraisablehook", told.append)
    with quorate.Pool(dqlite, on_statement=lambda _: 1 / 0) as pool:
        assert [pool.query_row("SELECT 7") for _ in range(2)] == [(7,), (7,)]
    assert [one.exc_type for one in told] == [ZeroDivisionError] * 2
    with pytest.raises(TypeError, match="on_statement must be a function"):
        quorate.Pool(dqlite, on_statement="print")


@pytest.fixture
def ctrl_c_raises() -> Iterator[None]:
    """A program that a shell starts in the background ignores SIGINT, and Python leaves it ignored."""
    before = signal.signal(signal.SIGINT, signal.default_int_handler)
    yield
    signal.signal(signal.SIGINT, before)


@pytest.mark.usefixtures("ctrl_c_raises")
@pytest.mark.parametrize("on_connection", [False, True])
@pytest.mark.parametrize(
    ("callback", "rest"),
    [("on_statement", "NULL"), ("on_statement", "RAISE 'failed'"), ("on_notice", NOTICES), ("on_event", NOTICES)],
)
def test_no_ctrl_c_is_lost_in_a_callback(picodata: str, on_connection: bool, callback: str, rest: str) -> None:
    """The signal interrupts no wait, so that its handler runs when the callback is entered. `on_event` is never called."""

    def interrupt() -> None:
        wait_for(lambda: holder.execute("SELECT 1 FROM pg_locks WHERE objid = 34 AND NOT granted").fetchall())
        _thread.interrupt_main()
        holder.commit()

    options: dict[str, Any] = {callback: lambda _: None}
    with quorate.connect(picodata) as holder, quorate.Pool(picodata, **options) as pool, pool.connection() as connection:
        holder.execute("SELECT pg_advisory_xact_lock(34)")
        connection.autocommit = True
        run = connection.execute if on_connection else pool.exec
        sender = threading.Thread(target=interrupt)
        sender.start()
        with pytest.raises(KeyboardInterrupt) as caught:
            run(f"DO $$ BEGIN PERFORM pg_advisory_xact_lock(34); {rest}; END $$")
        sender.join()
        assert rest != NOTICES or getattr(caught.value.__cause__, "kind", None) == "cancelled"
        assert pool.query_row("SELECT 1") == (1,)


def test_connections_with_functions_that_look_alike_have_their_own(dqlite: str) -> None:
    @dataclasses.dataclass
    class Recorder:
        texts: list[str] = dataclasses.field(default_factory=list, repr=False)

        def hook(self, report: quorate.Report) -> None:
            self.texts.append(report.sql)

    one, other = Recorder(), Recorder()
    first, second, third = (quorate.connect(dqlite, on_statement=recorder.hook) for recorder in (one, other, other))
    with first, second, third:
        second.execute("SELECT 1")
        assert (one.texts, other.texts, second.pool) == ([], ["SELECT 1"], third.pool)


@pytest.mark.parametrize("name", ["on_statement", "on_notice", "password"])
def test_a_function_that_would_never_be_awaited_is_refused(picodata: str, name: str) -> None:
    async def function(*_: object) -> None: ...

    options: dict[str, Any] = {name: function}
    with pytest.raises(TypeError, match=f"{name} is never awaited"):
        quorate.Pool(picodata, **options)
