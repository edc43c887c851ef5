"""An exception from a signal handler never leaves a lock renewed, and no lock ends while its block runs."""

import asyncio
import gc
from contextlib import AsyncExitStack, ExitStack, contextmanager

import pytest
from nodes import Nodes
from support import PATIENCE, Network, output_of

import semanode

# The interpreter runs signal handlers when a function starts and after a C function returns. A profile function that
# raises has the same effect, and can visit each of these points in turn.
EVERY_POINT = """
    import inspect, itertools, warnings
    from semanode._leases import _lease
    warnings.simplefilter("ignore")  # about coroutines that never started
    sys.unraisablehook = lambda _: None  # a point may be in a finalizer
    class Interrupt(BaseException): pass
    lock, service, errors = client.lock(name, ttl=3600, wait=20, reentrant=True), semanode.SemaphoreService(), []
    service.client = client

    def interrupt(frame, event, _):
        global left
        caller = frame.f_back if event == "call" else frame
        if event == "call" and caller.f_code.co_name == "_finish":
            return  # asyncio loses the wakeup of a task if its own call_soon is interrupted
        if event in ("call", "c_return") and any(str(f.f_globals.get("__package__")).startswith("semanode") for f in (frame, caller)):
            if (left := left - 1) == 0:
                raise Interrupt

    def block():
        with lock: pass
    def nested():
        with lock, lock: pass
    def acquire():
        lock.acquire()
        sys.setprofile(None)
        lock.release()
    async def async_block():
        async with lock: pass
    decorated, async_decorated = lock(lambda: None), lock(async_block)
    def isolate():
        return service.isolate_work_async(name, "me", 3600, lambda: None)

    async def main(form):
        global left
        for point in itertools.count(1):
            block()
            left = point
            try:
                sys.setprofile(interrupt)
                if work := form():
                    await work
            except Interrupt as error:
                errors.append(error)
            finally:
                sys.setprofile(None)
            assert not lock._entries and not semanode._blocks._caller.in_context(), point
            if left > 0:
                break
        await client.close(wait=20)
        print(len(errors) > 50, lock.locked(), client._session().blocks, _lease.renewing)

    loop = asyncio.new_event_loop()
    loop.set_exception_handler(lambda *_: None)
    """


@pytest.mark.parametrize(
    "form", ["block", "nested", "acquire", "decorated", "async_block", "async_decorated", "isolate"]
)
def test_exception_at_any_point_releases_the_lock(form: str) -> None:
    assert (
        output_of(f"{EVERY_POINT}loop.run_until_complete(main({form}))", name="a", patience=5 * PATIENCE)
        == "True False {} set()"
    )


@pytest.mark.parametrize("form", ["block", "async_block"])
def test_exception_at_any_point_releases_the_member_and_the_queue_of_a_pool(form: str) -> None:
    script = EVERY_POINT.replace("reentrant=True", "one_of=['member']")
    script += f"loop.run_until_complete(main({form})); print(list(client.list()))"
    assert output_of(script, name="a", patience=5 * PATIENCE) == "True False {} set()\n[]"


def test_exception_at_any_point_of_the_direct_path_releases_the_lock(cluster: Nodes, name: str) -> None:
    script = f"{EVERY_POINT}loop.run_until_complete(main(block))"
    assert output_of(script, cluster.endpoints, name, patience=5 * PATIENCE) == "True False {} set()"


@pytest.mark.parametrize("count", [1, 2])
@pytest.mark.parametrize("statement", ["with", "async with"])
def test_signals_that_are_pending_at_the_end_of_a_block_release_the_lock(statement: str, count: int) -> None:
    script = f"""
        import _thread
        sys.unraisablehook = lambda _: None
        lock, numbers = client.lock("a", wait=20), [signal.SIGUSR1, signal.SIGUSR2][:{count}]
        for number in numbers:
            signal.signal(number, signal.default_int_handler)
        async def main():
            try:
                {statement} lock:
                    1 in map(_thread.interrupt_main, numbers)  # runs no handler
            except KeyboardInterrupt:
                {statement} lock:
                    print(lock.token)
        asyncio.run(main())
        """
    assert output_of(script) == "2"


async def test_lock_outlasts_the_frame_that_entered_it(network: Network, client: semanode.Client) -> None:
    lock = client.lock("a")

    class Wrapper:
        def __enter__(self):
            assert lock.__exit__
            lock.__enter__()

        def __exit__(self, *error):
            lock.__exit__(*error)

    @contextmanager
    def generator():
        with lock:
            yield

    def assert_held():
        gc.collect()
        assert lock.owned() and not network.free("a")

    for manager in lock, Wrapper(), generator():
        with ExitStack() as stack:
            stack.enter_context(manager)
            moved = stack.pop_all()
        with moved:
            assert_held()
    async with AsyncExitStack() as stack:
        await stack.enter_async_context(lock)
        await asyncio.sleep(0)
        assert_held()
    leave = lock.__exit__
    lock.__enter__()
    del leave
    assert_held()
    lock.__exit__(None, None, None)
    assert network.free("a")


def test_collected_generator_keeps_its_lock_until_its_block_has_unwound(client: semanode.Client) -> None:
    lock, held = client.lock("a"), []

    def generator(cycle):
        with lock:
            try:
                yield
            finally:
                held.append(lock.owned())

    cycle = []
    cycle.append(generator(cycle))
    next(cycle[0])
    del cycle
    gc.collect()
    assert held == [True] and not lock.locked()


def test_explicit_enter_outlasts_the_block_around_it(client: semanode.Client) -> None:
    with client.lock("a", reentrant=True) as lock:
        lock.__enter__()
    assert lock.owned()
    lock.__exit__(None, None, None)
    assert not lock.locked()
