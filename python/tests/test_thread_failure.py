"""If the I/O thread cannot continue, every lock is reported as lost, and no call waits for the thread."""

import sys

import pytest
from nodes import Nodes
from support import on_io_thread, output_of, wait_until

import semanode
from semanode._runtime import _io_thread

# The failure is permanent, so each test needs a process of its own.
FAULTS = """
    import logging, threading
    from semanode._runtime import _io_thread, _loop
    logging.getLogger("semanode").addHandler(logging.NullHandler())
    loop = _io_thread.loop()

    def exhaust(*_):
        raise MemoryError

    def fail_selector():
        loop.submit(lambda: setattr(loop.selector, "select", exhaust))

    def fail_timer():
        loop.submit(lambda: loop.call_later(0, exhaust))

    def describe(error):
        assert "I/O thread has failed" in str(error), repr(error)
        return type(error).__name__

    def error_of(function):
        try:
            function()
        except Exception as error:
            return describe(error)
    """


@pytest.mark.parametrize("fault", ["fail_selector", "fail_timer"])
def test_failure_ends_blocks_waits_and_later_calls(fault: str) -> None:
    script = f"""
    notified = threading.Event()

    async def hold():
        async with client.lock("a", ttl=3600, on_lost=lambda _: notified.set()):
            await asyncio.sleep(3600)

    async def watch():
        async for _ in client.watch("a"):
            pass

    async def main():
        calls = asyncio.gather(hold(), hold(), watch(), return_exceptions=True)
        while not (await client.get("a")).waiting:
            await asyncio.sleep(0.005)
        {fault}()
        print(*sorted(map(describe, await calls)))

    asyncio.run(main())
    notified.wait()
    print(error_of(client.lock("b").acquire), error_of(client.get("a").result))
    """
    assert output_of(FAULTS + script).splitlines() == [
        "LockLost RuntimeError RuntimeError",
        "RuntimeError RuntimeError",
    ]


def test_failure_ends_a_lock_that_the_thread_has_not_taken_over(cluster: Nodes, name: str) -> None:
    script = """
    deferred = []
    loop.defer = lambda function, delay: deferred.append(function)
    lock = client.lock(name, ttl=3600)
    while lock.acquire() and not deferred:
        lock.release()
    fail_selector()
    print(lock.lost.wait(), error_of(lock.check), error_of(lock.release), error_of(client.lock(name + "b").acquire))
    """
    assert output_of(FAULTS + script, cluster.endpoints, name) == "True LockLost LockLost RuntimeError"


def test_failure_during_a_release_is_no_loss() -> None:
    script = """
    async def release(*_):
        fail_selector()
        await asyncio.sleep(3600)

    Memory.release = release
    with client.lock("a", ttl=3600):
        pass
    print(loop.failed.done)
    """
    assert output_of(FAULTS + script) == "True"


def test_failure_ends_the_release_of_a_service() -> None:
    script = """
    from datetime import timedelta
    service = semanode.SemaphoreService(backend=Memory())
    asyncio.run(service.acquire_semaphore_async("a", "owner", timedelta(hours=1)))
    fail_selector()
    loop.failed.wait()
    print(error_of(lambda: asyncio.run(service.release_semaphore_async("a"))))
    """
    assert output_of(FAULTS + script) == "RuntimeError"


@pytest.mark.skipif(sys.platform != "linux", reason="other systems may ignore the limit")
def test_failure_is_reported_once_memory_is_free_again() -> None:
    script = """
    import resource
    lock = client.lock("a", ttl=3600)
    lock.acquire()
    limits, report = resource.getrlimit(resource.RLIMIT_AS), loop._report
    usual_memory = _loop.REPORT_MEMORY
    _loop.REPORT_MEMORY = 2**31  # more than the allocator has in stock, even in a free-threaded Python

    def report_without_memory(failure):
        loop._report = report
        resource.setrlimit(resource.RLIMIT_AS, (1, limits[1]))
        reported = report(failure)
        resource.setrlimit(resource.RLIMIT_AS, limits)
        _loop.REPORT_MEMORY = usual_memory
        print(reported)
        return reported

    loop._report = report_without_memory
    fail_selector()
    print(lock.lost.wait())
    """
    assert output_of(FAULTS + script).split() == ["False", "True"]


@pytest.mark.skipif(sys.platform != "linux", reason="other systems may ignore the limit")
def test_failure_is_reported_while_memory_stays_short() -> None:
    script = """
    import resource
    lock = client.lock("a", ttl=3600)
    lock.acquire()
    limits, ballast = resource.getrlimit(resource.RLIMIT_AS), []

    def fill(_):
        with open("/proc/self/statm") as file:
            size = int(file.read().split()[0]) * resource.getpagesize()
        resource.setrlimit(resource.RLIMIT_AS, (size, limits[1]))
        while True:
            ballast.append(bytes(_loop.REPORT_MEMORY // 2))

    loop.submit(lambda: setattr(loop.selector, "select", fill))
    lost = lock.lost.wait()
    resource.setrlimit(resource.RLIMIT_AS, limits)
    print(lost)
    """
    assert output_of(FAULTS + script) == "True"


def test_failure_ends_the_connections_of_waiters(cluster: Nodes, name: str) -> None:
    script = """
    from semanode._runtime import _native

    def is_connected(sock):
        try:
            while sock.recv(4096):
                pass
        except BlockingIOError:
            return True
        except ConnectionError:
            pass
        return False

    waiter = threading.Thread(target=error_of, args=[client.lock(name).acquire])
    waiter.start()
    while not client.get(name).result().waiting:
        pass
    fail_selector()
    waiter.join()
    while loop.thread_id:
        threading.Event().wait(0.005)
    watched = set(loop.selector.get_map()) - {loop._reader.fileno()}
    print({is_connected(sock) for sock in _native.sockets if sock.fileno() in watched})
    """
    with semanode.Client(cluster.endpoints) as client, client.lock(name):
        assert output_of(FAULTS + script, cluster.endpoints, name) == "{False}"


def test_memory_error_of_one_connection_is_no_failure(cluster: Nodes, name: str) -> None:
    script = """
    from contextlib import suppress
    from semanode._runtime._native import Socket
    receive, failed = Socket.recv, threading.Event()

    def fail_once(sock, size):
        if sock is loop._reader or failed.is_set():
            return receive(sock, size)
        failed.set()
        raise MemoryError

    Socket.recv = fail_once
    with suppress(MemoryError):
        client.get(name).result()
    print(client.get(name).result().free, failed.is_set())
    """
    assert output_of(FAULTS + script, cluster.endpoints, name) == "True True"


def test_finished_calls_leave_no_subscribers(cluster: Nodes, name: str) -> None:
    def subscribers() -> set[object]:
        return set(_io_thread.loop().failed._callbacks.copy())

    before = on_io_thread(subscribers)
    with semanode.Client(cluster.endpoints) as client:
        for at_most in (None, None, None, 3600):  # only the I/O thread acquires a lock with a maximum
            with client.lock(name, at_most=at_most):
                pass
    wait_until(lambda: subscribers() <= before, "the calls have unsubscribed")
