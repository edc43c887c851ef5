"""The guarantees of Lock. Each test sets up a situation that could violate one of them."""

import asyncio
import os
import random
import signal
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from datetime import timedelta
from typing import Any

import pytest
from nodes import Nodes
from support import PATIENCE, Network, cut, eventually, held_elsewhere, no_fault, once, started, wait_until

import semanode
from semanode._attempts import MAX_OPEN, Attempts
from semanode._runtime import _clock

# The lease.


async def test_loss_is_reported_before_the_next_grant(network: Network, client: semanode.Client) -> None:
    """The grant arrives late and renewals fail. The lease must count from before the request was sent."""

    async def slow(call: str) -> None:
        if call == "acquire":
            await asyncio.sleep(0.3)

    network.after = slow
    granted: list[float] = []

    async def other() -> None:
        network.after = no_fault
        async with client.lock("a"):
            granted.append(_clock.now())

    waiting, lost = None, 0.0
    with pytest.raises(semanode.LockLost, match="could not be renewed"):
        async with client.lock("a", timeout=3) as lock:
            network.before = cut("renew")
            waiting = asyncio.create_task(other())
            try:
                await asyncio.sleep(PATIENCE)
            finally:
                lost = _clock.now()
                with pytest.raises(semanode.LockLost):
                    lock.check()
    assert waiting
    await waiting
    assert lost < granted[0]


async def test_loss_is_reported_before_real_nodes_grant_again(cluster: Nodes, name: str) -> None:
    """The holder's only node is paused while another client waits at the other nodes.

    A stall cannot reverse the order, because the I/O thread runs the holder's timer before it delivers the grant.
    """
    cut_off = next(id for id in cluster.addresses if id != cluster.leader())
    client = semanode.Client(cluster.addresses[cut_off])
    other = semanode.Client([address for id, address in cluster.addresses.items() if id != cut_off])
    granted = 0.0

    async def wait() -> None:
        nonlocal granted
        async with other.lock(name):
            granted = _clock.now()

    waiting, lost = None, 0.0
    with pytest.raises(semanode.LockLost, match="could not be renewed"):
        async with client.lock(name, timeout=2):
            waiting = asyncio.create_task(wait())
            cluster.pause(cut_off)
            try:
                await asyncio.sleep(PATIENCE)
            finally:
                lost = _clock.now()
    assert waiting
    await waiting
    assert lost < granted
    await asyncio.gather(client.close(), other.close())


def test_first_check_after_a_process_pause_raises() -> None:
    """`check` must not depend on the I/O thread, so the child process keeps all other threads from running."""
    script = """
        import logging
        logging.disable()  # the stall is also logged
        sys.setswitchinterval(1000)
        with client.lock("a", timeout=1) as lock:
            now = last = time.monotonic()
            print("held", flush=True)
            while now < last + 1:  # ignore the shorter pauses of a busy machine
                last, now = now, time.monotonic()
            try:
                lock.check()
            except semanode.LockLost:
                print("lost", flush=True)
                os._exit(0)
        """
    with started(script) as child:
        assert child.stdout and child.stdout.readline() == "held\n"
        child.send_signal(signal.SIGSTOP)
        time.sleep(1.1)  # longer than the TTL
        child.send_signal(signal.SIGCONT)
        assert child.stdout.readline() == "lost\n"


def test_late_renewal_does_not_revive_a_lost_lock(network: Network, client: semanode.Client) -> None:
    """The I/O thread stalls during a renewal, as it would if another thread kept the GIL."""
    renewed = threading.Event()

    async def stall(call: str) -> None:
        if call == "renew" and not renewed.is_set():
            time.sleep(0.8)  # noqa: ASYNC251, blocks on purpose
            renewed.set()

    with suppress(semanode.LockLost), client.lock("a", timeout=0.6) as lock:
        network.after = stall
        time.sleep(0.6)
        with pytest.raises(semanode.LockLost):
            lock.check()
        assert renewed.wait(PATIENCE)
        client.get("a").result()  # the I/O thread has now processed the late response
        with pytest.raises(semanode.LockLost):
            lock.check()


async def test_machine_suspension_counts_against_the_lease(
    client: semanode.Client, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Timers stop while the machine is suspended, so the client must not use one timer for the whole lease."""
    now = _clock.now
    with pytest.raises(semanode.LockLost):
        async with client.lock("a", timeout=3600):
            await client.get("a")  # the I/O thread is now idle
            monkeypatch.setattr(_clock, "now", lambda: now() + 3600)
            async with asyncio.timeout(PATIENCE):
                await asyncio.sleep(3600)


async def test_lock_is_renewed_while_the_event_loop_is_blocked(network: Network, client: semanode.Client) -> None:
    async with client.lock("a", timeout=0.6) as lock:
        time.sleep(1)  # noqa: ASYNC251, blocks on purpose
        lock.check()
        busy_until = time.monotonic() + 1
        while time.monotonic() < busy_until:
            lock.check()
        await asyncio.sleep(0)
        lock.check()
        with pytest.raises(semanode.LockHeld):
            async with client.lock("a", wait=0):
                pass


@pytest.mark.parametrize("fault", [Nodes.kill, Nodes.pause])
async def test_lock_is_renewed_after_leader_failure(
    cluster: Nodes, name: str, fault: Callable[[Nodes, str], None]
) -> None:
    client = semanode.Client(cluster.endpoints)
    async with client.lock(name, timeout=9) as lock:
        fault(cluster, cluster.leader())
        before = lock.hold.expires_at
        await eventually(lambda: lock.hold.expires_at != before, "the lock is renewed")
        lock.check()
    await client.close()


async def test_lock_is_valid_after_a_wait_longer_than_its_ttl(client: semanode.Client) -> None:
    """The grant may have happened at any time during the wait, so the client renews it before the block begins."""
    async with client.lock("a"):
        waiting = asyncio.create_task(anext(hold(client, "a", timeout=0.6)))
        await asyncio.sleep(1)
    (await waiting).check()


async def hold(client: semanode.Client, name: str, **options: Any) -> Any:
    async with client.lock(name, **options) as lock:
        yield lock


# Leaving a block.


async def test_block_is_cancelled_when_the_lock_is_lost(network: Network, client: semanode.Client) -> None:
    with pytest.raises(semanode.LockLost, match="'report': the lock expired") as lost:
        async with client.lock("report", timeout=0.3):
            network.expire("report")
            await asyncio.sleep(PATIENCE)
    assert lost.value.name == "report"
    task = asyncio.current_task()
    assert task and task.cancelling() == 0
    await asyncio.sleep(0)  # raises if a cancellation is still pending


async def test_external_cancellation_propagates(network: Network, client: semanode.Client) -> None:
    """The task ends with CancelledError even if the lock is lost at the same time."""
    for lose in (False, True):
        inside = asyncio.Event()

        async def work(lose: bool = lose, inside: asyncio.Event = inside) -> None:
            async with client.lock("a", timeout=0.3):
                if lose:
                    network.expire("a")
                inside.set()
                try:
                    await asyncio.sleep(PATIENCE)
                except asyncio.CancelledError:
                    await asyncio.sleep(0 if not lose else PATIENCE)  # wait for the second cancellation
                    raise

        task = asyncio.create_task(work())
        await inside.wait()
        if lose:
            await eventually(task.cancelling, "the block is cancelled")
        task.cancel()
        with pytest.raises(asyncio.CancelledError):
            await task
        assert network.free("a")


async def test_enclosing_timeout_raises_timeout_error(network: Network, client: semanode.Client) -> None:
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(0.05), client.lock("a"):
            await asyncio.sleep(PATIENCE)
    assert network.free("a")


async def test_block_error_takes_precedence_over_lock_lost(network: Network, client: semanode.Client) -> None:
    with pytest.raises(KeyError):
        async with client.lock("a"):
            network.expire("a")
            raise KeyError
    with pytest.raises(KeyError), client.lock("a"):
        network.expire("a")
        raise KeyError


def test_unchecked_loss_raises_at_the_end_of_the_block(network: Network, client: semanode.Client) -> None:
    with pytest.raises(semanode.LockLost), client.lock("a"):
        network.expire("a")
    with client.lock("a"):
        pass


# Cancelled acquires and lost responses.


async def test_cancelled_acquires_leave_nothing_behind(network: Network, client: semanode.Client) -> None:
    seed = random.randrange(1 << 32)
    print("seed", seed)
    rng = random.Random(seed)

    async def delay(_: str) -> None:
        await asyncio.sleep(rng.choice([0, 0.002]))

    network.before = network.after = delay
    held = 0

    async def acquire(name: str) -> None:
        nonlocal held
        async with client.lock(name):
            held += 1

    names = [f"{i % 20}" for i in range(300)]
    tasks = []
    for name in names:
        tasks.append(asyncio.create_task(acquire(name)))
        await asyncio.sleep(rng.uniform(0, 0.001))
        rng.choice(tasks).cancel()
    for task in tasks:
        await asyncio.sleep(rng.uniform(0, 0.001))
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
    assert [name for name in set(names) if not network.free(name)] == []
    assert 0 < held < len(names), "want both cancelled and completed acquires"


async def test_cancelled_acquires_leave_nothing_on_real_nodes(cluster: Nodes, name: str) -> None:
    """Each acquire is cancelled at a random time between its start and shortly after its grant.

    The environment variable CANCELLED sets the number of acquires. The default is 100.
    """
    count, client = int(os.environ.get("CANCELLED", 100)), semanode.Client(cluster.endpoints)
    seed = random.randrange(1 << 32)
    rng, inside, mean_latency = random.Random(seed), 0, 0.05

    async def acquire(number: int, granted: asyncio.Event) -> None:
        nonlocal inside, mean_latency
        began = time.monotonic()
        # Two thirds of the acquires find their lock free, and the rest have to queue.
        async with client.lock(f"{name}/{number - number % 3 // 2}"):
            inside += 1
            granted.set()
            mean_latency += (time.monotonic() - began - mean_latency) / 10
            await asyncio.sleep(PATIENCE)

    async def cancel(number: int) -> None:
        task = asyncio.create_task(acquire(number, granted := asyncio.Event()))
        if number % 10 == 0:  # so that the latency is measured, however high it is
            await eventually(granted.is_set, "the grant")
        await asyncio.sleep(rng.uniform(0, 1.5 * mean_latency))
        task.cancel()
        await asyncio.wait({task})

    for first in range(0, count, 10):
        await asyncio.gather(*(cancel(number) for number in range(first, min(first + 10, count))))
    with suppress(TimeoutError):
        async with asyncio.timeout(10):  # the undo continues in the background, and the TTL is 30 s
            while [semaphore async for semaphore in client.list(name)]:
                await asyncio.sleep(0.05)
    left = [semaphore.name async for semaphore in client.list(name)]
    print(f"seed {seed}: {count} cancelled, {inside} of them after the grant, {len(left)} left behind")
    assert left == []
    assert 0 < inside < count
    await client.close()


@pytest.mark.parametrize("at_least", [0, 3600])
async def test_cancellation_racing_with_the_grant_undoes_it(
    network: Network, client: semanode.Client, at_least: int
) -> None:
    """The task is cancelled after the grant has arrived, but before the task has processed it."""

    async def acquire() -> None:
        async with client.lock("a", at_least=at_least):
            pytest.fail("a cancelled task entered the block")

    task = asyncio.create_task(acquire())
    await asyncio.sleep(0)
    wait_until(lambda: not network.free("a"), "the grant")  # blocks the loop, which gets the response too late
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    await eventually(lambda: network.free("a"), "the acquire is undone")


@pytest.mark.parametrize("wakes", [True, False])
def test_keyboard_interrupt_removes_the_waiter(network: Network, client: semanode.Client, wakes: bool) -> None:
    before = signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's background jobs ignore SIGINT
    main = threading.main_thread().ident
    assert main

    def interrupt() -> None:
        while client.get("a").result().waiting == 0:
            time.sleep(0.005)
        if wakes:
            signal.pthread_kill(main, signal.SIGINT)
        else:  # the handler becomes pending, as if the signal had arrived just before the wait
            signal.raise_signal(signal.SIGINT)

    holder = held_elsewhere(client, "a")
    thread = threading.Thread(target=interrupt)
    thread.start()
    with pytest.raises(KeyboardInterrupt), client.lock("a"):
        pytest.fail("two callers hold the lock")
    signal.signal(signal.SIGINT, before)
    thread.join()
    assert client.get("a").result().waiting == 0
    holder.release()
    assert network.free("a")


async def test_wait_across_several_requests_keeps_its_position(
    cluster: Nodes, name: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("semanode._runtime._timeouts.MAX_WAIT_PER_REQUEST", 0.2)
    client, served = semanode.Client(cluster.endpoints), []

    async def wait(index: int) -> None:
        async with client.lock(name):
            served.append(index)

    async def queued(count: int) -> None:
        while (await client.get(name)).waiting < count:
            await asyncio.sleep(0.005)

    async with client, client.lock(name, timeout=PATIENCE):
        waiters = [asyncio.create_task(wait(index)) for index in range(2)]
        await queued(2)
        cluster.kill(cluster.leader())
        await asyncio.sleep(1)  # several requests
        await queued(2)
    await asyncio.gather(*waiters)
    assert served == [0, 1]


async def test_lost_response_does_not_leak_the_lock(network: Network, client: semanode.Client) -> None:
    network.after = once(semanode.OutcomeUnknown("the response was lost"))
    async with client.lock("a", wait=PATIENCE) as lock:
        assert lock.token == 1, "the retry must return the original grant"
        first, second = network.attempts
        assert (first.retry, second.number, second.retry) == (False, first.number, True)

    network.after = once(semanode.OutcomeUnknown("the response was lost"))
    with pytest.raises(semanode.OutcomeUnknown):
        async with client.lock("a", wait=0):
            pytest.fail("entered the block although the outcome is unknown")
    await eventually(lambda: network.free("a"), "the acquire is undone")


def test_long_wait_does_not_exhaust_attempt_numbers() -> None:
    """The cluster remembers only MAX_OPEN attempt numbers per client ID, starting at the lowest open one."""
    attempts = Attempts()
    waiting = attempts.begin()
    for _ in range(2 * MAX_OPEN):
        attempt = attempts.begin()
        assert attempt.number - attempt.lowest_open < MAX_OPEN
        attempts.end(attempt)
    assert attempt.client != waiting.client
    attempts.end(waiting)
    assert attempts.begin().client == waiting.client, "the first client ID must be reused"


# Threads, event loops, processes.


def test_client_works_in_several_event_loops(client: semanode.Client) -> None:
    async def work() -> int:
        async with client.lock("a") as lock:
            assert (await client.get("a")).holding == 1
            return lock.token

    with ThreadPoolExecutor(1) as thread:  # pytest owns the event loop of the main thread
        assert [thread.submit(lambda: asyncio.run(work())).result() for _ in range(3)] == [1, 2, 3]


def test_held_lock_can_be_checked_from_another_thread(network: Network, client: semanode.Client) -> None:
    seen: list[object] = []

    def work(lock: semanode.Lock) -> None:
        try:
            lock.check()
            seen.append(lock.token)
        except semanode.SemaError as error:
            seen.append(type(error))

    with client.lock("a") as first, client.lock("b") as second:
        for lock in (first, second):
            thread = threading.Thread(target=work, args=[lock])
            thread.start()
            thread.join()
    work(first)
    assert seen == [1, 2, semanode.NotHeld]


def test_process_exits_cleanly_without_close(cluster: Nodes, name: str) -> None:
    """The process exits promptly and prints nothing, even right after a cancelled acquire."""
    script = """
        with client.lock(name):
            client.get(name).result()
        async def main():
            async with client.lock(name), asyncio.timeout(0.2):
                await asyncio.create_task(client.lock(name).acquire_async())
        try:
            asyncio.run(main())
        except TimeoutError:
            print("done", flush=True)
        """
    with started(script, endpoints=cluster.endpoints, name=name) as child:
        assert child.stdout and child.stdout.readline() == "done\n"
        assert child.wait(PATIENCE) == 0
        assert child.stdout.read() == ""
    assert semanode.Client(cluster.endpoints).get(name).result().holding == 0


def test_pending_undo_finishes_before_the_process_exits() -> None:
    """The program gets OutcomeUnknown without waiting for the undo, so the exit handler has to wait for it."""
    script = """
        class Slow(Memory):
            async def acquire(self, *args):
                raise semanode.OutcomeUnknown("the response was lost")
            async def undo(self, *args):
                await asyncio.sleep(0.3)
                print("undone", flush=True)
        try:
            with semanode.Client(backend=Slow()).lock("a", wait=0):
                pass
        except semanode.OutcomeUnknown:
            pass
        """
    with started(script) as child:
        assert child.stdout and child.stdout.read() == "undone\n"


def test_forked_child_does_not_inherit_locks(cluster: Nodes, name: str) -> None:
    """A forked child neither renews nor releases its parent's locks, and sees them as lost."""
    script = """
        with client.lock(name, timeout=3) as lock:
            if os.fork() == 0:
                try:
                    lock.check()
                except semanode.LockLost as error:
                    print(error, flush=True)
                with client.lock(name + "/child") as own:
                    own.check()
                    print("child holds", client.get(name + "/child").result().holding, flush=True)
                raise SystemExit
            os.wait()
            time.sleep(3.5)
            lock.check()
            print("parent holds", client.get(name).result().holders[0].token == lock.token, flush=True)
            if os.fork() == 0:
                print("parent is killed", flush=True)
                time.sleep(100)
            os.kill(os.getpid(), signal.SIGKILL)
        """
    with started(script, endpoints=cluster.endpoints, name=name) as child:
        assert child.stdout
        lines = [child.stdout.readline().strip() for _ in range(4)]
        assert lines == [
            f"{name!r}: the lock belongs to the parent process",
            "child holds 1",
            "parent holds True",
            "parent is killed",
        ]
        with semanode.Client(cluster.endpoints).lock(name, wait=PATIENCE):
            pass  # the second child is still alive, but does not renew the lock


# Options, decorators and inspection.


async def test_permits_and_shared_locks_allow_concurrent_holders(client: semanode.Client) -> None:
    async with client.lock("a", permits=3) as one, client.lock("a", permits=3, weight=2) as two:
        assert (one.slots, two.slots) == ((0,), (1, 2))
        assert (one.fence, two.fence) == ("1", "2,1")
        with pytest.raises(semanode.LockHeld):
            async with client.lock("a", permits=3, wait=0):
                pass
    async with client.lock("b", shared=True), client.lock("b", shared=True):
        pass


def test_minimum_hold_time_outlasts_the_block(client: semanode.Client) -> None:
    with client.lock("a", at_least=60):
        pass
    with pytest.raises(semanode.LockHeld), client.lock("a", wait=0):
        pass


def test_lock_held_error_names_the_holder(client: semanode.Client) -> None:
    holder = held_elsewhere(client, "a", owner="me")
    for wait in (0, 0.05, timedelta(milliseconds=50)):
        with pytest.raises(semanode.LockHeld, match="'a': held by 'me'") as held, client.lock("a", wait=wait):
            pass
        assert held.value.holder and held.value.holder.owner == "me"
    assert client.get("a").result().waiting == 0
    holder.release()


async def test_decorated_functions_are_mutually_exclusive(client: semanode.Client) -> None:
    running = 0

    @client.lock("a")
    async def work(result: int) -> int:
        nonlocal running
        running += 1
        await asyncio.sleep(0)
        assert running == 1
        running -= 1
        return result

    assert await asyncio.gather(*(work(i) for i in range(5))) == list(range(5))

    @client.lock("b", wait=0)
    def again() -> None:
        again()

    with pytest.raises(semanode.LockHeld):
        again()
    with pytest.raises(TypeError, match="generator"):
        client.lock("a")(hold)


async def test_list_and_watch_report_held_locks(client: semanode.Client) -> None:
    async with client.lock("a"), client.lock("b"):
        assert [semaphore.name async for semaphore in client.list()] == ["a", "b"]
        async for change in client.watch("b"):
            assert [semaphore.name for semaphore in change.semaphores] == ["b"]
            break
        with pytest.raises(semanode.NotHeld):
            await client.force_release("a", 99)


def test_invalid_wait_and_timeout_are_rejected(client: semanode.Client) -> None:
    with pytest.raises(semanode.InvalidRequest, match="wait"):
        client.lock("a", wait=-1)
    with pytest.raises(semanode.InvalidRequest, match="timeout"), client.lock("a", timeout=0):
        pass


@pytest.mark.parametrize("wait", [0, 0.01])
async def test_acquire_returns_false_only_if_the_call_has_a_limit(client: semanode.Client, wait: float) -> None:
    """Programs that are written for `threading.Lock` ignore the result of a plain `acquire()`."""
    held = held_elsewhere(client, "a")
    lock = client.lock("a", wait=wait)
    with pytest.raises(semanode.LockHeld):
        lock.acquire()
    with pytest.raises(semanode.LockHeld):
        await lock.acquire_async()
    for limit in ({"timeout": wait}, {"blocking": False}):
        assert lock.acquire(**limit) is False
        assert await lock.acquire_async(**limit) is False
    held.release()
