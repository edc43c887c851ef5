"""A program written against the specification, with its own status enum. Only `connect` is specific to Sema."""

import asyncio
import enum
import sys
from collections.abc import Callable
from datetime import UTC, datetime, timedelta

import semanode

MINUTE = timedelta(minutes=1)


class SemaphoreStatusEnu(enum.Enum):
    ACQUIRED = 1
    RELEASE_IN_THE_MEAN_TIME = 2
    OWNED_BY_SOMEONE_ELSE = 3
    FORCED_RELEASE = 4


AGAIN = {SemaphoreStatusEnu.RELEASE_IN_THE_MEAN_TIME, SemaphoreStatusEnu.FORCED_RELEASE}
TEXTS = {
    SemaphoreStatusEnu.ACQUIRED: "mine",
    SemaphoreStatusEnu.RELEASE_IN_THE_MEAN_TIME: "free",
    SemaphoreStatusEnu.OWNED_BY_SOMEONE_ELSE: "taken",
    SemaphoreStatusEnu.FORCED_RELEASE: "left",
}


def connect(endpoints: list[str]) -> semanode.SemaphoreService:
    return semanode.SemaphoreService(endpoints)


class Job:
    """A job that is deployed on several hosts and must run on only one at a time."""

    def __init__(self, service: semanode.SemaphoreService, name: str, host: str) -> None:
        self.service, self.name, self.host = service, name, host
        self.log: list[str] = []

    async def step(self, timeout: timedelta = MINUTE) -> bool:
        """Acquire, renew and release with explicit calls. Return False if another owner holds the semaphore."""
        info = await self.service.acquire_semaphore_async(self.name, self.host, timeout)
        while info.status in AGAIN:
            self.log.append(TEXTS[info.status])
            info = await self.service.acquire_semaphore_async(self.name, self.host, timeout)
        if info.status != SemaphoreStatusEnu.ACQUIRED:
            self.log.append(f"{TEXTS[info.status]} by {info.owner}")
            return False
        left: timedelta = info.expires_at_utc - datetime.now(UTC)
        assert SemaphoreStatusEnu.ACQUIRED == info.status and left <= info.timeout + timedelta(seconds=5)
        await self.service.touch_semaphore_async(self.name)
        self.log.append(TEXTS[info.status])
        await self.service.release_semaphore_async(self.name)
        return True

    async def holder(self) -> str | None:
        info = await self.service.get_semaphore_async(self.name)
        return None if info is None else info.owner

    async def count(self) -> int:
        await asyncio.sleep(0)
        return len(self.log)

    async def isolated(self, notify: Callable[[str], None] | None = None) -> int:
        """Run the work through `isolate_work_async`, with positional and with keyword arguments."""
        counted: int = await self.service.isolate_work_async(self.name, self.host, MINUTE, self.count, notify)
        again: int = await self.service.isolate_work_async(
            semaphore_name=self.name,
            owner=self.host,
            timeout=MINUTE,
            work_async=lambda: self.count(),
            notify=self.log.append,
            sleep_between_attempts=timedelta(seconds=1),
        )
        return counted + again


if __name__ == "__main__":
    print(asyncio.run(Job(connect(sys.argv[2:]), sys.argv[1], "host").isolated(print)))
