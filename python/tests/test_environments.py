"""The client under monkey patching, frozen time, other event loops and forks from C. See also test_servers.py."""

import sys
import sysconfig

import pytest
from nodes import Nodes
from servers.harness import require
from support import output_of

PATCHES = {
    "gevent": "from gevent import monkey; monkey.patch_all()",
    "eventlet": "import warnings; warnings.filterwarnings('ignore', r'\\s*Eventlet is deprecated'); "
    "import eventlet; eventlet.monkey_patch()",
}


@pytest.mark.parametrize("library", PATCHES)
@pytest.mark.parametrize("patch_late", [False, True])
def test_locks_work_under_monkey_patching(tls_cluster: Nodes, name: str, library: str, patch_late: bool) -> None:
    require(modules=[library])
    endpoints = [endpoint.replace("127.0.0.1", "localhost") for endpoint in tls_cluster.endpoints]
    script = f"""
        os.environ["SEMANODE_TLS_SERVER_NAME"] = "node.sema"
        client = semanode.Client({endpoints}, **{tls_cluster.tls})
        if {patch_late}:
            import warnings; warnings.simplefilter("ignore")
            client.get(name).result()
            {PATCHES[library]}
        import threading
        lock, tokens, lost = client.lock(name), [], threading.Event()
        def work():
            with lock:
                tokens.append(lock.token)
                time.sleep(0.01)
                assert tokens[-1] == lock.token
        greenlets = [threading.Thread(target=work) for _ in range(20)]
        [greenlet.start() for greenlet in greenlets]
        [greenlet.join() for greenlet in greenlets]
        try:
            with client.lock(name, ttl=4, on_lost=lambda error: lost.set()) as lock:
                before = lock.hold
                while lock.hold == before:  # never yields to other greenlets
                    lock.check()
                client.force_release(name, lock.token).result()
                lost.wait()
        except semanode.LockLost:
            print(len(set(tokens)), lost.is_set(), asyncio._get_running_loop())
        """
    assert output_of(script, name=name, prelude="" if patch_late else PATCHES[library], patience=180) == "20 True None"


@pytest.mark.parametrize("library", PATCHES)
def test_waiting_greenlet_survives_a_signal_handler_that_raises_in_the_relay(library: str) -> None:
    require(modules=[library])
    script = """
        import threading
        from semanode._runtime import _green
        from semanode._runtime._promise import Promise
        def shut_down(*_):  # as Celery does
            signal.signal(signal.SIGTERM, signal.SIG_IGN)
            raise SystemExit
        signal.signal(signal.SIGTERM, shut_down)
        promise, relay = Promise(), _green.relay(_green.library())
        waiter = threading.Thread(target=lambda: print(promise.wait()))
        waiter.start()
        try:
            relay.post(lambda: signal.raise_signal(signal.SIGTERM))
            while True:
                time.sleep(0.01)
        except SystemExit:
            promise.resolve(None)
            waiter.join()
        """
    assert output_of(script, prelude=PATCHES[library]) == "True"


@pytest.mark.parametrize("import_while_frozen", [False, True])
def test_fake_cluster_under_frozen_time(import_while_frozen: bool) -> None:
    require(modules=["freezegun"])
    freeze = "import asyncio, freezegun; frozen = freezegun.freeze_time('2020-01-01').start()"
    script = f"""
        from semanode.testing import FakeCluster
        {"" if import_while_frozen else freeze}
        async def main():
            fake = FakeCluster()
            async with fake.client().lock("a") as lock:
                frozen.tick(3600)
                lock.check()
                print(await asyncio.create_task(fake.client().lock("a").acquire_async(timeout=0.05)))
            await fake.service().acquire_semaphore_async("a", "dead", 60)
            fake.advance(60)
            with fake.client().lock("a", wait=5):
                print("acquired")
        asyncio.run(main())
        """
    assert output_of(script, prelude=freeze if import_while_frozen else "").split() == ["False", "acquired"]


def test_lock_works_under_uvloop(cluster: Nodes, name: str) -> None:
    require(modules=["uvloop"])
    script = """
        import uvloop
        uvloop.install()
        async def main():
            async with client.lock(name):
                print((await client.get(name)).holding)
        asyncio.run(main())
        """
    assert output_of(script, cluster.endpoints, name) == "1"


def test_io_thread_and_loop_are_hidden_from_the_program() -> None:
    script = """
        import threading
        with client.lock("a"):
            print(threading.active_count(), asyncio._get_running_loop())
        """
    assert output_of(script) == "1 None"


@pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")
def test_fork_without_python_hooks(cluster: Nodes, name: str) -> None:
    script = """
        import ctypes, pathlib
        with client.lock(name):
            pass
        def sleeping():  # a fork from C copies the state of the GIL, so no thread may be waiting for it
            return any("poll" in file.read_text() for file in pathlib.Path("/proc/self/task").glob("*/wchan"))
        for _ in range(100):
            time.sleep(0.1)
            if sleeping():
                break
        if ctypes.PyDLL(None).fork() == 0:
            with client.lock(name):
                print("child", flush=True)
            os._exit(0)
        os.wait()
        with client.lock(name):
            print("parent")
        """
    assert output_of(script, cluster.endpoints, name).split() == ["child", "parent"]


def test_generator_that_holds_a_lock_does_not_block_the_exit() -> None:
    script = """
        def generator():
            with client.lock("a"):
                yield
        unfinished = generator()
        next(unfinished)
        """
    assert output_of(script + "import atexit; atexit.register(print, 'exits')") == "exits"


def test_threads_end_safely_if_greenlet_is_imported() -> None:
    """The optional cleanup of greenlet can crash a free-threaded Python. On others, the client leaves it enabled."""
    require(modules=["greenlet"])
    script = """
        from threading import Thread
        def hold():
            with client.lock(str(time.monotonic_ns())):
                time.sleep(0.001)
        def start_threads():
            for _ in range(200):
                thread = Thread(target=hold)
                thread.start()
                thread.join()
        others = [Thread(target=start_threads) for _ in range(3)]
        for other in others:
            other.start()
        start_threads()
        for other in others:
            other.join()
        print("disabled" if greenlet.get_clocks_used_doing_optional_cleanup() is None else "enabled")
        """
    expected = "disabled" if sysconfig.get_config_var("Py_GIL_DISABLED") else "enabled"
    assert output_of(script, prelude="import greenlet") == expected
