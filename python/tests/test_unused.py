"""A result or an election that the program drops unused causes one warning, and correct programs cause none."""

import sys

import pytest
from support import output_of

from semanode import Client

METHODS = ["wait_until_free", "touch_token", "release_token", "force_release", "revoke", "campaign"]


def test_each_method_warns_once():
    script = """
        for name in "ab":
            client.wait_until_free(name)
            client.touch_token(name, 1)
            client.release_token(name, 1)
            client.force_release(name, 1)
            client.revoke(name, 1)
            client.campaign(name, print)
    """
    for method, line in zip(METHODS, output_of(script).splitlines(), strict=True):
        assert f"Client.{method}" in line


def test_exit_waits_for_warning_in_progress():
    script = """
        import atexit, logging, threading
        logging_began, exiting = threading.Event(), threading.Event()
        semanode._runtime._timeouts.EXIT_PATIENCE = 30

        def slow_filter(record):
            logging_began.set()
            exiting.wait()
            time.sleep(0.1)
            return True

        logging.getLogger("semanode").addFilter(slow_filter)
        atexit.register(exiting.set)
        client.wait_until_free("a")
        logging_began.wait()
    """
    assert "did not wait" in output_of(script)


def test_exit_does_not_wait_for_greenlet_that_is_logging():
    pytest.importorskip("gevent")
    script = """
        import logging, threading
        from semanode._runtime import _log
        logging_began = threading.Event()
        semanode._runtime._timeouts.EXIT_PATIENCE = 3600

        def blocking_filter(record):
            logging_began.set()
            time.sleep(3600)

        logging.getLogger("semanode").addFilter(blocking_filter)
        _log.log(logging.WARNING, "text")
        threading.Thread(target=_log._backlog.flush, daemon=True).start()
        logging_began.wait()
        _log.finish()
        print("flushed", flush=True)
        os._exit(0)
    """
    assert output_of(script, prelude="from gevent import monkey; monkey.patch_all()") == "flushed"


def test_correct_program_gets_no_warning():
    script = """
        import contextlib, gc, pickle

        async def main():
            await client.wait_until_free("a")
            await asyncio.gather(client.release_token("a", 1), client.revoke("a", 1), return_exceptions=True)
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(client.wait_until_free("a"), 0)

        asyncio.run(main())
        with contextlib.suppress(semanode.NotHeld):
            client.touch_token("a", 1).result()
        pickle.dumps(client.release_token("a", 1))
        client.campaign("a", id).close()
        client.campaign("a", id).start().close()
        client.close()
        client.close().result()
        gc.collect()
    """
    assert output_of(script) == ""


@pytest.mark.skipif(sys.platform == "win32", reason="needs fork")
def test_child_may_drop_result_of_its_parent():
    script = """
        answer = client.wait_until_free("a")
        if os.fork():
            answer.result()
            os.wait()
        del answer
    """
    assert output_of(script) == ""


@pytest.mark.parametrize("last_line", ["", "client.close().result()"], ids=["open", "closed"])
def test_exit_waits_for_release_token(cluster, name, last_line):
    lock = Client(cluster.endpoints).lock(name, ttl=600)
    lock.acquire()
    script = f"""
        semanode._runtime._io_thread.EXIT_PATIENCE = 30
        answer = client.release_token(name, {lock.detach().token})
        {last_line}
    """
    assert output_of(script, cluster.endpoints, name) == ""
    assert not lock.locked()
