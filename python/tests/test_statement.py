"""A `with` statement is watched only if the interpreter behaves as expected. Locks work in either case."""

import pytest
from support import output_of

from semanode._blocks import _statement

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
        dis.opmap = dict(dis.opmap)  # it is immutable since Python 3.15
        for name in "BEFORE_WITH", "BEFORE_ASYNC_WITH", "LOAD_SPECIAL":
            dis.opmap.pop(name, None)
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
