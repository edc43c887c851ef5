"""The client works in a subinterpreter, and a block can pass work to one. Each test has a process of its own."""

import textwrap
from importlib.util import find_spec
from pathlib import Path

import pytest
from nodes import Nodes
from support import PATIENCE, output_of

PRELUDE = """
import logging, threading, semanode
from semanode.testing import FakeCluster
client, happened = FakeCluster().client(), threading.Event()

def work(*args):
    happened.set()
    args[-1].lost.wait()
"""

FEATURES = {
    "election": """
        with client.campaign("leader", work):
            assert happened.wait(PATIENCE)
    """,
    "shards": """
        with client.spread("feeds", ["a", "b"], work):
            assert happened.wait(PATIENCE)
    """,
    "token function": """
        with semanode.Client(ENDPOINTS, ca=CA, token=lambda: TOKEN) as client:
            with client.lock("billing/subinterpreter", wait=PATIENCE):
                pass
    """,
    "warning": """
        handler = logging.Handler()
        handler.emit = lambda record: happened.set()
        logging.getLogger("semanode").addHandler(handler)
        fake = FakeCluster()
        with fake.client().lock("a") as lock:
            lock.mark_done()
            fake.lose("a")
        assert happened.wait(PATIENCE)
    """,
}


@pytest.mark.parametrize("feature", FEATURES)
def test_feature_works_in_a_subinterpreter(feature: str, request: pytest.FixtureRequest) -> None:
    names: dict[str, object] = {"PATIENCE": PATIENCE}
    if feature == "token function":
        cluster: Nodes = request.getfixturevalue("tls_cluster")
        token = Path(cluster.token_file).read_text().strip()
        names |= {"ENDPOINTS": cluster.endpoints, "CA": cluster.tls["ca"], "TOKEN": token}
    job = PRELUDE + textwrap.dedent(FEATURES[feature])
    script = f"""
        from concurrent.futures import InterpreterPoolExecutor
        with InterpreterPoolExecutor(1) as pool:
            pool.submit(exec, {f"import sys; sys.path.insert(0, '.')\n{job}"!r}, {names!r}).result()
        print("done")
    """
    assert output_of(script, patience=2 * PATIENCE) == "done"


@pytest.mark.parametrize("library", ["asyncio", "uvloop"])
def test_default_executor_may_use_subinterpreters(library: str) -> None:
    if not find_spec(library):
        pytest.skip(f"needs {library}")
    script = f"""
        import math, {library}
        from concurrent.futures import InterpreterPoolExecutor

        async def main():
            loop = asyncio.get_running_loop()
            loop.set_default_executor(InterpreterPoolExecutor(1))
            async with client.lock("a"):
                print(await loop.run_in_executor(None, math.factorial, 5))
            print((await client.get("a")).free)

        {library}.run(main())
    """
    assert output_of(script) == "120\nTrue"


def test_abandoned_job_in_a_subinterpreter_keeps_the_lock() -> None:
    script = """
        from concurrent.futures import InterpreterPoolExecutor

        async def main():
            loop = asyncio.get_running_loop()
            loop.set_default_executor(InterpreterPoolExecutor(1))
            (started, start), (finished, finish) = os.pipe(), os.pipe()
            async with client.lock("a"):
                job = loop.run_in_executor(None, exec, f"import os; os.write({start}, b'x'); os.read({finished}, 1)", {})
                os.read(started, 1)
                job.cancel()
            print((await client.get("a")).free)
            os.write(finish, b"x")
            await client.wait_until_free("a")

        asyncio.run(main())
    """
    assert output_of(script) == "False"
