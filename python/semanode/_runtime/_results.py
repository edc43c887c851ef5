"""The results of client calls, which both threads and coroutines can consume."""

import sys
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Generator
from typing import Any

from semanode._runtime._io_thread import Job, complete
from semanode._runtime._unused import UnusedWarning


class Answer[T]:
    """The result of a call in progress. Await it in a coroutine, or call `result()` in a thread.

    It is not a future. For `asyncio.wait`, wrap it with `asyncio.ensure_future`.
    """

    def __init__(self, call: Callable[[], Awaitable[T]], *, delays_exit: bool = False) -> None:
        self._job = complete(call) if delays_exit else Job(call).start()

    def __await__(self) -> Generator[Any, None, T]:
        self._reject_inherited()
        try:
            yield from self._job.__await__()
        finally:
            self._job.cancel()
        return self._job.result()

    def result(self) -> T:
        """Block until the call has finished, and return its result. In a coroutine this blocks the event loop."""
        self._reject_inherited()
        try:
            self._job.wait()
        finally:
            self._job.cancel()
        return self._job.result()

    def __reduce__(self) -> tuple[Any, ...]:
        """Wait for the call, and pickle its result."""
        return _finished, (self.result(),)

    def _reject_inherited(self) -> None:
        if not self._job.done and self._job.inherited:
            raise RuntimeError("this call belongs to the parent process: repeat it after the fork")


class RequiredAnswer[T](Answer[T]):
    """The result of a method that programs call for its effect. Dropping it unused causes a warning."""

    def __init__(self, method: str, call: Callable[[], Awaitable[T]], *, delays_exit: bool = False) -> None:
        super().__init__(call, delays_exit=delays_exit)
        self._unused = UnusedWarning(
            f"the program did not wait for Client.{method}, which may not have succeeded: await it, or call result()"
        )

    def __await__(self) -> Generator[Any, None, T]:
        self._unused.disarm()
        return super().__await__()

    def result(self) -> T:
        self._unused.disarm()
        return super().result()

    @property
    def _asyncio_future_blocking(self) -> None:
        """Count `gather` and `wait_for` as uses, even if their task is cancelled before it can call `__await__`.

        They read this attribute through `asyncio.isfuture`, for which None means that the object is not a future.
        """
        self._unused.disarm()


def _finished[T](result: T) -> Answer[T]:
    async def call() -> T:
        return result

    return Answer(call)


class Stream[T]:
    """An iterator for both `for` and `async for`.

    A step that is cancelled or interrupted loses nothing: the next step returns its item. After a step has raised an
    error, every later step raises that error again.
    """

    def __init__(self, items: AsyncGenerator[T]) -> None:
        self._items = items
        self._step: Job[T] | None = None
        self._consumed = False
        self._closed = False

    def __iter__(self) -> Stream[T]:
        return self

    def __aiter__(self) -> Stream[T]:
        return self

    def __next__(self) -> T:
        try:
            self._pending_step().wait()
            return self._consume()
        except StopAsyncIteration:
            raise StopIteration from None

    async def __anext__(self) -> T:
        await self._pending_step()
        return self._consume()

    def close(self) -> None:
        """End the iteration, including a step that another thread or task waits for. This does not block."""
        self._closed = True
        if self._step and not self._step.inherited:
            self._step.cancel()
            Job(self._close).start()

    async def aclose(self) -> None:
        """The same as `close`, for `contextlib.aclosing`."""
        self.close()

    async def _close(self) -> None:
        if self._step:
            await self._step
        await self._items.aclose()

    def __del__(self) -> None:
        # If no step is pending, asyncio closes the generator on the loop that started it.
        if self._step and not sys.is_finalizing():
            self._step.cancel()

    def _pending_step(self) -> Job[T]:
        if self._step and self._step.inherited:
            raise RuntimeError("this iterator belongs to the parent process: create a new one after the fork")
        needs_step = self._step is None or self._consumed
        if needs_step and not self._closed:
            self._step = Job(self._items.__anext__).start()
            self._consumed = False
        if self._closed or not self._step:  # read after the step has started, so that a concurrent close is not missed
            self.close()
            raise StopAsyncIteration
        return self._step

    def _consume(self) -> T:
        if self._closed:
            raise StopAsyncIteration
        if self._step is None or self._consumed or not self._step.done:
            raise RuntimeError("several threads or tasks read this iterator at the same time")
        item = self._step.result()
        self._consumed = True
        return item


class PagedStream(Stream[Any]):
    """A `Stream` of the items of pages. It takes one step per page, because a step costs more than an item."""

    def __init__(self, pages: AsyncGenerator[list[Any]]) -> None:
        super().__init__(pages)
        self._page: deque[Any] = deque()

    def __next__(self) -> Any:
        while self._needs_step():
            self._page.extend(super().__next__())
        return self._page.popleft()

    async def __anext__(self) -> Any:
        while self._needs_step():
            self._page.extend(await super().__anext__())
        return self._page.popleft()

    def _needs_step(self) -> bool:
        """After a close or a fork, the step ends the iteration or raises."""
        forked = self._step is not None and self._step.inherited
        return not self._page or self._closed or forked
