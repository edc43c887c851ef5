"""The parts of fencing that need no database. The other tests are in the directory databases."""

import pickle

import pytest
from support import output_of

from semanode import Client, InvalidRequest, LockLost, OldSnapshot, StaleToken, fence


def test_import_loads_no_driver() -> None:
    script = """
        from semanode import fence
        public = {name.partition(".")[0] for name in sys.modules if not name.startswith("_")}
        print(public - sys.stdlib_module_names - before)  # Python does not list all of its private modules
    """
    prelude = "import sys; before = set(sys.modules)"
    assert output_of(script, prelude=prelude) == "{'semanode'}"


def test_errors_survive_pickling() -> None:
    stale = pickle.loads(pickle.dumps(StaleToken("stale", name="a", token=1, stored_token=2)))
    assert isinstance(stale, LockLost)
    assert (type(stale), str(stale), stale.token, stale.stored_token) == (StaleToken, "'a': stale", 1, 2)
    old = pickle.loads(pickle.dumps(OldSnapshot("old", name="a")))
    assert (type(old), str(old)) == (OldSnapshot, "'a': old")


@pytest.mark.parametrize("tx", [None, "postgresql://", object()], ids=lambda tx: type(tx).__name__)
async def test_unknown_object_error_lists_accepted_ones(client: Client, tx: object) -> None:
    async with client.lock("a") as lock:
        with pytest.raises(InvalidRequest, match=f"cannot fence {type(tx).__name__}: tx must be .*psycopg 2"):
            fence.advance(tx, lock)
        with pytest.raises(InvalidRequest, match=f"cannot fence {type(tx).__name__}: tx must be .*asyncpg"):
            await fence.advance_async(tx, lock)


def test_missing_await_is_reported(client: Client) -> None:
    with client.lock("a") as lock, pytest.warns(RuntimeWarning, match="'advance_async' was never awaited"):
        fence.advance_async(None, lock)
