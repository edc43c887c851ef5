"""A lock whose object was collected is logged, and stays held. A lock that can be released is never logged."""

import asyncio
import gc

import pytest
from support import output_of
from virtual import Warnings, in_virtual_time

import semanode
from semanode._blocks._caller import Caller
from semanode._runtime._timeouts import WARNING_INTERVAL
from semanode.testing import FakeCluster

TTL = 10


async def leak(client: semanode.Client, name: str) -> None:
    await client.lock(name, ttl=TTL).acquire_async()


@in_virtual_time
async def test_each_leak_is_logged_once_and_stays_held(warnings: Warnings) -> None:
    client = FakeCluster().client()
    for name in "ab":
        await asyncio.create_task(leak(client, name))
    await asyncio.sleep(0)  # the loop drops the callback that refers to the task
    Caller.current().thread.task_entries.clear()  # as when the thread exits
    gc.collect()
    await asyncio.sleep(5 * WARNING_INTERVAL)
    [(first, text), (second, _)] = warnings
    assert 3 * TTL < first < 5 * TTL
    assert second - first >= WARNING_INTERVAL
    assert text.startswith("'a' is still being renewed, but this process can no longer release it")
    assert f"acquired at {__file__}:{leak.__code__.co_firstlineno + 1}), because its Lock object is unreachable" in text
    assert (await client.get("a")).free is False


@in_virtual_time
async def test_locks_that_can_be_released_are_not_logged(warnings: Warnings) -> None:
    client = FakeCluster().client()
    handed_over = client.lock("handed over", ttl=TTL)
    await asyncio.create_task(handed_over.acquire_async())
    await client.lock("current", ttl=TTL).acquire_async()
    async with client.lock("block", ttl=TTL):
        gc.collect()
        await asyncio.sleep(10 * TTL)
    await semanode.current_lock().release_async()
    await handed_over.release_async()
    assert not warnings


# Whole programs, with Python's default logging. `check` does the work of several renewals without waiting for them.

CHECK = """
    import contextvars, gc, threading
    from semanode._leases import _lease
    from semanode._runtime import _log, _timeouts
    from semanode._runtime._results import Answer
    _timeouts.SUSPICIOUS_TTLS = 0
    gc.disable()  # gc.collect does nothing while another thread collects, or after a fork at that time

    def check(renewals=4):
        async def renew():
            for lease in list(_lease.renewing):
                if not lease.inherited:
                    lease.on_renewal(lease)
        for _ in range(renewals):
            gc.collect()  # at first, the I/O thread may still refer to the lock
            Answer(renew).result()
        while _log._backlog._messages or _log._backlog._flushing.locked():
            client.get("a").result()

    def rows(name):
        with client.lock(name):
            yield

    def leak(name):
        contextvars.Context().run(client.lock(name).acquire)
    """


def warned_names(script: str, prelude: str = "") -> list[str]:
    lines = output_of(CHECK + script, prelude=prelude).splitlines()
    return [line.partition(" is still being renewed")[0] for line in lines]


def test_leak_is_printed_by_default() -> None:
    assert warned_names("leak('a'); check()") == ["'a'"]


def test_collected_generator_is_not_logged_while_it_unwinds() -> None:
    script = """
    def unwind_slowly():
        with client.lock("a"):
            try:
                yield
            finally:
                check(renewals=1)
                print("unwound")
    cycle = [unwind_slowly()]
    cycle.append(cycle)
    contextvars.Context().run(next, cycle[0])
    del cycle
    check()
    """
    assert warned_names(script) == ["unwound"]


def test_client_does_not_inspect_the_objects_of_a_holder() -> None:
    script = """
    sys.addaudithook(lambda event, _: event.startswith("gc.") and print(event))
    client.lock("a").acquire()
    next(generator := rows("b"))
    check()
    """
    assert warned_names(script) == []


def test_locks_that_are_held_at_exit_are_not_logged() -> None:
    script = """
    import atexit
    def main():
        client.lock("a").acquire()
    main()
    next(generator := rows("b"))
    atexit.register(check)
    """
    assert warned_names(script) == []


def test_forked_child_does_not_report_the_locks_of_its_parent() -> None:
    script = """
    entered = threading.Event()
    def hold():
        client.lock("parent").acquire()
        entered.set()
        time.sleep(3600)
    threading.Thread(target=hold, daemon=True).start()
    entered.wait()
    if not os.fork():
        client = semanode.Client(backend=Memory())
        leak("child")
        check()
        os._exit(0)
    os.wait()
    check()
    """
    assert warned_names(script) == ["'child'"]


def test_gevent_does_not_report_the_locks_of_a_waiting_greenlet() -> None:
    pytest.importorskip("gevent")
    script = """
    entered = threading.Event()
    def hold():
        client.lock("acquired").acquire()
        with client.lock("block"):
            for _ in rows("generator"):
                entered.set()
                time.sleep(3600)
    gevent.spawn(hold)
    entered.wait()
    check()
    print("none so far", flush=True)
    leak("leaked")
    check()
    os._exit(0)
    """
    prelude = "import gevent.monkey; gevent.monkey.patch_all()"
    assert warned_names(script, prelude) == ["none so far", "'leaked'"]
