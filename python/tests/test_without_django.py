"""The rule for Django's transactions costs other programs nothing."""

import pytest
from support import output_of

pytest.importorskip("django")

LOCK_TWICE = """
    from semanode._blocks import _django, _kept
    from semanode._runtime import _timeouts

    calls = set()

    def record(frame, event, argument):
        if event == "call" and frame.f_globals.get("__name__") in (_django.__name__, _kept.__name__):
            calls.add(frame.f_code.co_name)

    async def renew(*arguments):
        print("renewed")

    client._session().backend.renew = renew
    del _timeouts.WAIT_IN_TRANSACTION  # no wait may use it
    sys.setprofile(record)
    for _ in range(2):
        with client.lock("a") as lock:
            print(lock.token)
    sys.setprofile(None)
    print(lock.locked(), *sorted(calls))
"""
EARLY_RETURNS = "_enclosing connections_in_transaction keep latest take_again"


def test_program_without_django_does_not_load_it_or_send_more() -> None:
    script = LOCK_TWICE + '    print([module for module in sys.modules if module.startswith(("django", "asgiref"))])'
    assert output_of(script).splitlines() == ["1", "2", f"False {EARLY_RETURNS}", "[]"]


def test_program_may_import_django_without_configuring_it() -> None:
    assert output_of(LOCK_TWICE, prelude="import django.db").splitlines() == ["1", "2", f"False {EARLY_RETURNS}"]
