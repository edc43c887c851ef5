"""Shows the wait for a lock, and its loss, in OpenTelemetry's traces and metrics. Copy this file into your program.

Pass a wrapper what you would otherwise enter:

    with traced(name, client.lock(name)) as lock:
        ...
"""

import time
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AbstractAsyncContextManager, AbstractContextManager, asynccontextmanager, contextmanager

from opentelemetry import metrics, trace

import semanode

tracer = trace.get_tracer("locks")
meter = metrics.get_meter("locks")
waits = meter.create_histogram("lock.wait", "ms")
errors = meter.create_counter("lock.errors")


@contextmanager
def traced(name: str, block: AbstractContextManager[semanode.Lock]) -> Iterator[semanode.Lock]:
    with _span(name) as acquired, block as lock:
        acquired()
        yield lock


@asynccontextmanager
async def traced_async(name: str, block: AbstractAsyncContextManager[semanode.Lock]) -> AsyncIterator[semanode.Lock]:
    with _span(name) as acquired:
        async with block as lock:
            acquired()
            yield lock


@contextmanager
def _span(name: str) -> Iterator[Callable[[], None]]:
    """Encloses a lock's block, and yields the function that records the grant."""
    began = time.monotonic()
    with tracer.start_as_current_span("lock", attributes={"sema.lock": name}) as span:

        def acquired() -> None:
            span.add_event("acquired")
            waits.record((time.monotonic() - began) * 1000)

        try:
            yield acquired
        except semanode.SemaError as error:
            errors.add(1, {"type": type(error).__name__})
            raise
