"""Type annotations that programs written against the specification use. This file is only checked by mypy."""

import enum
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from datetime import timedelta
from functools import partial
from typing import Any, Protocol, cast

import semanode

MINUTE = timedelta(minutes=1)


class SemaphoreStatusEnu(enum.Enum):
    ACQUIRED = 1
    OWNED_BY_SOMEONE_ELSE = 3


class Isolates(Protocol):
    """The part of the interface that a program needs, for its own fakes."""

    async def isolate_work_async[T](
        self,
        semaphore_name: str,
        owner: str,
        timeout: timedelta,
        work_async: Callable[[], Awaitable[T]],
        notify: Callable[[str], None] | None = None,
        sleep_between_attempts: timedelta = timedelta(seconds=15),
    ) -> T: ...


@dataclass
class SemaphoreInfo:
    status: SemaphoreStatusEnu
    owner: str


class Acquires(Protocol):
    """A program that also defines its own SemaphoreInfo needs only one cast."""

    async def acquire_semaphore_async(self, name: str, owner: str, timeout: timedelta) -> SemaphoreInfo: ...


def connect() -> tuple[Isolates, Acquires]:
    return semanode.SemaphoreService(), cast(Acquires, semanode.SemaphoreService())


def is_mine(info: semanode.SemaphoreInfo) -> bool:
    return info.status == SemaphoreStatusEnu.ACQUIRED


def status_of(info: semanode.SemaphoreInfo) -> SemaphoreStatusEnu:
    return info.status


async def isolate_awaitable[T](service: semanode.SemaphoreService, work: Callable[[], Awaitable[T]]) -> T:
    return await service.isolate_work_async("name", "owner", MINUTE, work)


async def isolate_coroutine[T](service: semanode.SemaphoreService, work: Callable[[], Coroutine[Any, Any, T]]) -> T:
    return await service.isolate_work_async("name", "owner", MINUTE, work)


async def add(a: int, b: int) -> int:
    return a + b


async def main(service: semanode.SemaphoreService) -> int:
    three: int = await service.isolate_work_async("name", "owner", MINUTE, partial(add, 1, 2))
    return (
        three
        + await isolate_awaitable(service, partial(add, 1, 2))
        + await isolate_coroutine(service, partial(add, 1, 2))
    )
