"""The wrappers of examples/tracing, with the OpenTelemetry SDK."""

import asyncio
import importlib.util
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest
from support import PATIENCE, eventually

import semanode
from semanode.testing import FakeCluster

pytest.importorskip("opentelemetry.sdk")

from opentelemetry.sdk.metrics import MeterProvider
from opentelemetry.sdk.metrics.export import InMemoryMetricReader
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter
from opentelemetry.trace import StatusCode

ROOT = Path(__file__).parents[2]


class Wrapper:
    """Runs blocking work under the wrapper for threads, or under the one for coroutines."""

    def __init__(self, is_async):
        self.fake = FakeCluster()
        self._is_async = is_async
        self._spans = InMemorySpanExporter()
        self._reader = InMemoryMetricReader()
        tracers = TracerProvider(shutdown_on_exit=False)
        tracers.add_span_processor(SimpleSpanProcessor(self._spans))
        meters = MeterProvider([self._reader], shutdown_on_exit=False)

        spec = importlib.util.spec_from_file_location("traced", ROOT / "examples/tracing/traced.py")
        example = importlib.util.module_from_spec(spec)
        with (
            mock.patch("opentelemetry.trace.get_tracer", tracers.get_tracer),
            mock.patch("opentelemetry.metrics.get_meter", meters.get_meter),
        ):
            spec.loader.exec_module(example)
        self.traced = example.traced_async if is_async else example.traced

    async def run(self, name, work, **options):
        lock = self.fake.client().lock(name, **options)
        if self._is_async:
            async with self.traced(name, lock) as held:
                return await asyncio.to_thread(work, held)

        def in_thread():
            with self.traced(name, lock) as held:
                return work(held)

        return await asyncio.to_thread(in_thread)

    def result(self):
        [span] = self._spans.get_finished_spans()
        points = {"lock.wait": [], "lock.errors": []}
        for resource in self._reader.get_metrics_data().resource_metrics:
            for scope in resource.scope_metrics:
                points |= {metric.name: metric.data.data_points for metric in scope.metrics}
        return SimpleNamespace(
            name=span.attributes["sema.lock"],
            failed=span.status.status_code is StatusCode.ERROR,
            acquired="acquired" in [event.name for event in span.events],
            waits=sum(point.count for point in points["lock.wait"]),
            errors=[point.attributes["type"] for point in points["lock.errors"]],
        )


@pytest.fixture(params=[False, True], ids=["threads", "coroutines"])
def wrapper(request):
    return Wrapper(is_async=request.param)


async def test_span_shows_a_wait(wrapper):
    client = wrapper.fake.client()
    async with client.lock("report"):
        call = asyncio.create_task(wrapper.run("report", lambda lock: lock.token))
        await eventually(lambda: client.get("report").result().waiting, "the wrapper waits")
    assert await call
    assert wrapper.result() == SimpleNamespace(name="report", failed=False, acquired=True, waits=1, errors=[])


async def test_span_shows_a_busy_lock(wrapper):
    async with wrapper.fake.client().lock("report"):
        with pytest.raises(semanode.LockHeld):
            await asyncio.create_task(wrapper.run("report", pytest.fail, wait=0))
    expected = SimpleNamespace(name="report", failed=True, acquired=False, waits=0, errors=["LockHeld"])
    assert wrapper.result() == expected


async def test_span_shows_a_loss(wrapper):
    def work(lock):
        wrapper.fake.lose("report")
        assert lock.lost.wait(PATIENCE)

    with pytest.raises(semanode.LockLost):
        await wrapper.run("report", work)
    expected = SimpleNamespace(name="report", failed=True, acquired=True, waits=1, errors=["LockLost"])
    assert wrapper.result() == expected


async def test_failed_work_is_no_error_of_the_lock(wrapper):
    with pytest.raises(ZeroDivisionError):
        await wrapper.run("report", lambda _: 1 / 0)
    assert wrapper.result() == SimpleNamespace(name="report", failed=True, acquired=True, waits=1, errors=[])
    assert (await wrapper.fake.client().get("report")).free


async def test_wrapper_does_not_let_a_loss_cancel_the_commit_of_the_fastapi_helper():
    wrapper = Wrapper(is_async=True)
    client = wrapper.fake.client()
    example = (ROOT / "examples/web/fastapi/async_app.py").read_text("utf-8")
    [helper] = re.findall(r"^@asynccontextmanager\nasync def locked.*?\n\n\n", example, re.M | re.S)
    names = {"asynccontextmanager": asynccontextmanager, "AsyncIterator": AsyncIterator, "semanode": semanode}
    names |= {"client": client, "TTL": 3600}
    exec(helper, names)

    async with wrapper.traced("account", names["locked"]("account")) as lock:
        wrapper.fake.revoke("account", grace=3600)
        assert await lock.lost.wait_async()  # in a plain block, this raises the cancellation
    assert wrapper.result() == SimpleNamespace(name="account", failed=False, acquired=True, waits=1, errors=[])
