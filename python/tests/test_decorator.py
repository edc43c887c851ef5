"""A decorated function does its work under the lock, or the decorator raises."""

import asyncio
import contextlib
import functools
from concurrent.futures import Future, ThreadPoolExecutor
from types import SimpleNamespace

import pytest
from support import Network

import semanode


def with_wraps(function):
    return functools.wraps(function)(lambda *args: function(*args))


def without_wraps(function):
    return lambda *args: function(*args)


class CallableObject:
    def __init__(self, function):
        self.function = function

    def __call__(self, *args):
        return self.function(*args)


every_wrapper = pytest.mark.parametrize("wrap", [with_wraps, without_wraps, CallableObject, functools.partial])


@every_wrapper
@pytest.mark.parametrize("at_least", [0, 3600])
def test_wrapped_coroutine_function_holds_the_lock(network: Network, client: semanode.Client, wrap, at_least) -> None:
    @client.lock("a", at_least=at_least, wait=0)
    @wrap
    async def work():
        await asyncio.sleep(0)
        return [hold.token for hold in network.state("a").holders] == [semanode.current_lock().token]

    with ThreadPoolExecutor(1) as thread:
        assert thread.submit(lambda: asyncio.run(work())).result()


async def test_wrapped_coroutine_function_does_not_block_the_loop(client: semanode.Client) -> None:
    @client.lock("a")
    @with_wraps
    async def work():
        await asyncio.sleep(0)
        return semanode.current_lock().token

    async def call():
        return await work()

    assert await asyncio.gather(call(), call(), call()) == [1, 2, 3]


async def test_coroutine_returned_by_a_coroutine_holds_the_lock(network: Network, client: semanode.Client) -> None:
    async def inner():
        return network.state("a").holding

    @client.lock("a")
    async def outer():
        return inner()

    assert await (await outer()) == 1


def test_wrapper_that_does_the_work_itself_is_allowed(network: Network, client: semanode.Client) -> None:
    async def coroutine():
        return network.state("a").holding

    def generator():
        yield network.state("a").holding

    assert client.lock("a")(functools.wraps(generator)(lambda: list(generator())))() == [1]
    with ThreadPoolExecutor(1) as thread:
        run = client.lock("a")(functools.wraps(coroutine)(lambda: asyncio.run(coroutine())))
        assert thread.submit(run).result() == 1


@every_wrapper
def test_wrapped_generator_function_is_rejected(network: Network, client: semanode.Client, wrap) -> None:
    def generator():
        yield

    async def async_generator():
        yield

    managers = contextlib.contextmanager(generator), contextlib.asynccontextmanager(async_generator)
    for function in generator, async_generator, *managers:
        with pytest.raises(TypeError, match="generator"):
            client.lock("a")(wrap(function))()
    assert network.free("a")


@pytest.mark.parametrize("result", [None, (n for n in range(3)), iter([1]), Future(), contextlib.nullcontext()])
def test_other_results_are_returned_unchanged(client: semanode.Client, result) -> None:
    assert client.lock("a")(lambda: result)() is result


async def test_name_is_computed_from_the_arguments(client: semanode.Client) -> None:
    @client.synchronized("accounts/{account.id}/{part}", ttl=5)
    def by_template(account, part="all"):
        return semanode.current_lock().name, semanode.current_lock().hold.timeout.seconds

    @client.synchronized(lambda number: f"jobs/{number % 2}")
    async def by_function(number):
        return semanode.current_lock().name

    assert by_template(SimpleNamespace(id=7)) == ("accounts/7/all", 5)
    assert by_template(part="x", account=SimpleNamespace(id=8)) == ("accounts/8/x", 5)
    assert await by_function(3) == "jobs/1"
    with pytest.raises(semanode.InvalidRequest, match="typo"):
        client.synchronized("{typo}")(lambda account: None)
    with pytest.raises(semanode.InvalidRequest, match="name must be a str"):
        client.synchronized(lambda: 7)(lambda: None)()
    with pytest.raises(semanode.NotHeld):
        semanode.current_lock()


async def test_plain_wrapper_waits_once_it_has_returned_a_coroutine(client: semanode.Client) -> None:
    @client.lock("a")
    @without_wraps
    async def work():
        await asyncio.sleep(0.01)

    async def call(delay):
        await asyncio.sleep(delay)
        await work()

    await asyncio.gather(*(call(0.004 * number) for number in range(5)))


async def test_wrapper_that_starts_a_task_is_rejected(network: Network, client: semanode.Client) -> None:
    async def work():
        pytest.fail("runs without the lock")

    with pytest.raises(TypeError, match="starts a task"):
        client.lock("a")(lambda: asyncio.ensure_future(work()))()
    await asyncio.sleep(0)
    assert network.free("a")


def job(): ...


async def async_job(): ...


class Jobs:
    def method(self): ...

    @classmethod
    def class_method(cls): ...


@pytest.mark.parametrize("function", [job, async_job, with_wraps(job), Jobs().method, Jobs.class_method])
@pytest.mark.parametrize("decorator", ["lock", "synchronized", "once"])
def test_job_store_rejects_a_name_that_refers_to_the_plain_function(client, decorator, function) -> None:
    background = pytest.importorskip("apscheduler.schedulers.background")
    locked = getattr(client, decorator)("a", at_least=1)(function)
    scheduled = background.BackgroundScheduler(timezone="UTC").add_job(locked)
    with pytest.raises(ValueError, match="cannot be serialized"):
        scheduled.__getstate__()
    assert locked.__name__ == function.__name__
