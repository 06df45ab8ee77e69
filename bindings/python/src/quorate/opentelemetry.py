"""OpenTelemetry spans for statements. It needs the extra `quorate[opentelemetry]`.

    import quorate.opentelemetry

    quorate.opentelemetry.instrument()

Each statement produces a `client` span with the standard database attributes, as a child of the span that was current
when it was sent.
"""

from __future__ import annotations

from dataclasses import dataclass, field

try:
    from opentelemetry import trace
except ImportError as error:
    raise ImportError("quorate.opentelemetry needs OpenTelemetry: pip install 'quorate[opentelemetry]'") from error

from quorate import __version__, _hook
from quorate.reports import Report

__all__ = ["Hook", "instrument", "uninstrument"]


@dataclass
class Hook:
    """A statement hook that creates spans, for one pool: `Pool(url, on_statement=Hook())`. Without a `tracer_provider` it
    uses the global one."""

    tracer_provider: trace.TracerProvider | None = None
    _tracer: trace.Tracer = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        self._tracer = trace.get_tracer("quorate", __version__, self.tracer_provider)

    def __call__(self, report: Report) -> None:
        described = report.span()
        span = self._tracer.start_span(
            described.name, kind=trace.SpanKind.CLIENT, attributes=described.attributes, start_time=report.started_ns
        )
        for event in described.events:
            span.add_event(event.name, event.attributes, event.time_ns)
        if described.error is not None:
            span.set_status(trace.Status(trace.StatusCode.ERROR, described.error))
        span.end(report.started_ns + round(report.duration * 1e9))


def instrument(tracer_provider: trace.TracerProvider | None = None) -> None:
    """Trace all pools that are opened from now on without their own `on_statement`, including those that `connect` and
    SQLAlchemy open."""
    _hook.default = Hook(tracer_provider)


def uninstrument() -> None:
    """Undo `instrument` for pools that are opened from now on."""
    _hook.default = None
