"""The names of a group of shard workers, and the assignment of their shards.

The clients of all languages must agree on these results, and tests/conformance/spread.json has their common test cases. A
client with another assignment must use another group name, or some shards would have no worker.
"""

import heapq
from collections.abc import Collection
from hashlib import sha256

from semanode._validation import MAX_OWNER_BYTES


def shard_name(name: str, shard: str) -> str:
    return f"{name}/shards/{shard}"


def worker_name(name: str, key: str) -> str:
    return f"{name}/workers/{key}"


def group_name(name: str, shards: Collection[str]) -> str:
    """Return the semaphore of the workers with these shards. No worker is then assigned a shard that it lacks."""
    lines = sorted(shard.encode() for shard in shards)
    digest = sha256(b"\n".join(lines)).hexdigest()
    return f"{name}/groups/{digest[:16]}"


def member_owner(owner: str, key: str) -> str:
    """Return the owner that identifies a worker in its group."""
    suffix = f"#{key}"
    shortened = owner.encode()[: MAX_OWNER_BYTES - len(suffix)]
    return shortened.decode(errors="ignore") + suffix


def assign(shards: Collection[str], workers: Collection[str]) -> dict[str, set[str]]:
    """Return the share of each worker. Their sizes differ by at most one, and few shards move if the workers change.

    This goes through all pairs of a shard and a worker in the order of their hashes, and skips assigned shards and full
    workers. The heap has each shard's next pair. One sort of all pairs would hold the GIL long enough to delay renewals.
    """
    least, extra = divmod(len(shards), len(workers))
    shares: dict[str, set[str]] = {worker: set() for worker in workers}
    pairs = [_first_pair(shard, workers) for shard in shards]
    heapq.heapify(pairs)
    available = set(workers)
    while pairs:
        _, shard, worker = heapq.heappop(pairs)
        share = shares[worker]
        takes_extra = len(share) == least and extra > 0
        if len(share) < least or takes_extra:
            share.add(shard)
            if takes_extra:
                extra -= 1
        else:
            available.discard(worker)  # a full worker stays full
            heapq.heappush(pairs, _first_pair(shard, available))
    return shares


def _first_pair(shard: str, workers: Collection[str]) -> tuple[bytes, str, str]:
    return min((sha256(f"{worker}\n{shard}".encode()).digest(), shard, worker) for worker in workers)
