"""The copies of a client in one process share client IDs, but remain separate callers."""

import copy
import pickle
import sys
import weakref
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial

import pytest
from support import output_of

from semanode import Client, _copies, _settings

ADDRESS = "127.0.0.1:1"
TOKEN = "sema_" + "a" * 48
SETTINGS = _settings.read(ADDRESS, token=TOKEN)


def read_token():
    return TOKEN


@pytest.mark.parametrize("token", [None, TOKEN, read_token])
def test_copies_use_one_client_id_and_distinct_numbers(token):
    pickled = pickle.dumps(Client(ADDRESS, token=token))
    attempts = [pickle.loads(pickled)._session().attempts.begin() for _ in range(5)]
    assert len({attempt.client for attempt in attempts}) == 1
    assert len({attempt.number for attempt in attempts}) == 5


def test_copies_with_other_settings_share_nothing():
    variants = [SETTINGS, _settings.read("127.0.0.1:2", token=TOKEN)]
    for field in ("ca", "cert", "key", "server_name", "token", "token_file"):
        variants.append(replace(SETTINGS, **{field: "other"}))
    for token in (None, lambda: "a", lambda: "b", partial(str, "a"), partial(str, "b")):
        variants.append(replace(SETTINGS, token=token))
    assert len(set(map(_copies.attempts_for, variants))) == len(variants)


def test_key_omits_secrets(monkeypatch):
    monkeypatch.setattr(_copies, "_shared", lambda *key: key)
    key = _copies.attempts_for(replace(SETTINGS, token_file=TOKEN))
    assert TOKEN.encode() not in pickle.dumps(key)


def test_old_settings_are_evicted():
    first = weakref.ref(_copies.attempts_for(replace(SETTINGS, token="first")))
    for number in range(_copies.MAX_SETTINGS):
        _copies.attempts_for(replace(SETTINGS, token=str(number)))
    assert first() is None


@pytest.mark.skipif(sys.platform == "win32", reason="needs fork")
def test_forked_child_takes_new_client_id():
    script = """
        import copy
        inherited = copy.copy(client)
        parent_id = inherited._session().attempts.begin().client
        if os.fork():
            os.wait()
        else:
            print([each._session().attempts.begin().client == parent_id for each in (inherited, copy.copy(client))])
    """
    assert output_of(script, [ADDRESS]) == "[False, False]"


def test_copies_exclude_each_other(cluster, name):
    original = Client(cluster.endpoints).lock(name, reentrant=True, wait=0)
    with copy.deepcopy(original):
        assert not copy.deepcopy(original).acquire(blocking=False)

    locks = [copy.deepcopy(original) for _ in range(8)]
    with ThreadPoolExecutor(len(locks)) as pool:
        acquired = list(pool.map(lambda lock: lock.acquire(blocking=False), locks))
    assert acquired.count(True) == 1
    locks[acquired.index(True)].release()
