"""Reference counting alone frees what an uncontended lock allocates. Cycles would keep the garbage collector busy."""

import pytest
from support import output_of

# A process of its own has no garbage from other tests, and virtual time has no timeouts on a busy machine.
SCRIPT = """
    import gc
    sys.path.append("tests")
    from virtual import FakeNode, connected, in_virtual_time, success

    @in_virtual_time
    async def main():
        async def work(name):
            for _ in range(3):
                async with client.lock(name):
                    pass

        async with connected(FakeNode(lambda *_: success(0.01), leader="self")) as backend:
            client = semanode.Client(backend=backend)
            names = [str(number) for number in range(%d)]
            await asyncio.gather(*map(work, names))  # opens the connections
            gc.collect()
            gc.set_debug(gc.DEBUG_SAVEALL)
            await asyncio.gather(*map(work, names))
            await asyncio.sleep(1)
            gc.collect()
            print(sorted({type(each).__name__ for each in gc.garbage}))
            gc.set_debug(0)

    main()
    """


@pytest.mark.parametrize("tasks", [1, 50], ids=["single requests", "batches"])
def test_uncontended_cycle_leaves_no_cyclic_garbage(tasks: int) -> None:
    assert output_of(SCRIPT % tasks) == "[]"
