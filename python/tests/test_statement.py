"""A `with` statement is watched only if the interpreter behaves as expected. Locks work in either case."""

import asyncio
import gc
import weakref

import pytest
from support import output_of

from semanode._blocks import _statement
from semanode.testing import FakeCluster

USE_LOCK = """
    lock = client.lock("a")
    async def main():
        with lock:
            print(lock.locked())
        async with lock:
            print(await lock.locked_async())
        print(await lock.locked_async())
    asyncio.run(main())
    """


def test_statements_are_watched_on_this_interpreter():
    assert _statement._with_opcodes


def test_lock_works_if_the_instructions_are_unknown():
    prelude = """
        import dis, inspect
        dis.opmap = dict(dis.opmap)  # it is immutable
        del dis.opmap["LOAD_SPECIAL"]
        """
    assert output_of(USE_LOCK, prelude=prelude).split() == ["True", "True", "False"]


@pytest.mark.parametrize("form", ["__exit__", "__aexit__"])
def test_statements_are_not_watched_if_the_interpreter_drops_the_exit_method(form):
    script = f"""
    import functools
    from semanode._blocks import _statement
    look_up = _statement._Exit.__get__
    def look_up_and_copy(self, lock, owner=None):
        method = look_up(self, lock, owner)
        if isinstance(method, functools.partial) and self._function.__name__ == {form!r}:
            return functools.partial(method.func, *method.args, **method.keywords)
        return method
    _statement._Exit.__get__ = look_up_and_copy
    _statement.check_interpreter()
    print(len(_statement._with_opcodes))
    """
    assert output_of(script + USE_LOCK).split() == ["0", "True", "True", "False"]


def weak_references():
    """Return all weak references. The list keeps them alive, as the snapshot of a memory profiler would."""
    return [item for item in gc.get_objects() if type(item) is weakref.ref]


def test_blocks_end_normally_if_their_weak_references_outlive_them():
    kept = []

    async def main(lock):
        with lock:
            kept.append(weak_references())
        assert not await lock.locked_async()
        async with lock:
            kept.append(weak_references())
        assert not await lock.locked_async()

    with FakeCluster().client() as client:
        asyncio.run(main(client.lock("a")))


def test_block_ends_normally_after_a_collection_in_another_thread():
    script = """
    import gc
    lock = client.lock("a")
    async def main():
        async with lock:
            await asyncio.to_thread(gc.collect)
    for _ in range(30):
        asyncio.run(main())
    print(lock.locked())
    """
    assert output_of(script) == "False"
