"""The types of functions that `Client.once` decorates. This file is only checked by mypy."""

from typing import assert_type

import semanode

client = semanode.Client()


@client.once("plain", at_least=1)
def plain(number: int) -> str:
    return str(number)


@client.once("coroutine", at_least=1)
async def coroutine(number: int) -> str:
    return str(number)


async def main() -> None:
    assert_type(plain(1), str | None)
    assert_type(await coroutine(number=1), str | None)
    plain("1")  # type: ignore[arg-type]
    client.once("name")  # type: ignore[call-arg]
