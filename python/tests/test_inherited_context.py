"""A thread that inherits its creator's context, as on free-threaded builds, never silently gets a wrong token."""

import pytest
from support import output_of

# The first holder starts the pool's thread, and the second holder then submits work to it.
TWO_HOLDERS = """
    import concurrent.futures, threading
    gpus, pool = client.lock("gpus", permits=2), concurrent.futures.ThreadPoolExecutor(1)
    first = threading.Thread(target=lambda: gpus.acquire() and pool.submit(int).result())
    first.start()
    first.join()
    def token():
        try:
            return {lock}.token
        except semanode.NotHeld:
            return "not held"
    async def in_task():
        return token()
    with gpus:
        result = {call}
    for thread in threading.enumerate():
        if thread.name == "semanode":  # it writes the warning
            thread.join()
    print(result)
    """

every_lookup = pytest.mark.parametrize("lock", ["gpus", "semanode.current_lock()"])


@pytest.fixture(autouse=True)
def inherit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHON_THREAD_INHERIT_CONTEXT", "1")


@every_lookup
def test_pool_thread_does_not_see_the_lock_of_its_creator(lock: str) -> None:
    assert output_of(TWO_HOLDERS.format(lock=lock, call="pool.submit(token).result()")) == "not held"


@every_lookup
def test_to_thread_passes_the_callers_token_without_a_warning(lock: str) -> None:
    assert output_of(TWO_HOLDERS.format(lock=lock, call="asyncio.run(gpus.to_thread(token))")) == "2"


@every_lookup
def test_copy_of_an_inherited_context_warns_once(lock: str) -> None:
    call = "list(pool.map(asyncio.run, [in_task(), in_task()]))"
    assert output_of(TWO_HOLDERS.format(lock=lock, call=call)).count("another holder's lock and token") == 1
