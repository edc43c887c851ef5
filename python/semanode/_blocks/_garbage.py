"""Decides whether an object is garbage without running the garbage collector, whose finalizers would release locks.

The test is the collector's own, applied to a few objects around the target. An object whose reference count exceeds the
references from those objects is in use elsewhere, and so is everything that it refers to. An object that is left out
can therefore make garbage look reachable, but never the reverse. Other threads keep running, so confirm the result.
"""

from __future__ import annotations

import gc
import sys
import time
from collections import Counter, deque
from functools import partial
from itertools import chain, filterfalse, starmap
from types import CoroutineType, ModuleType
from typing import Any

SUPPORTED = sys.implementation.name == "cpython"

MAX_OBJECTS = 2000
MAX_REFERRERS = 32
"""The most objects whose referrers one pass over the heap looks for. Each of them slows the pass."""
MAX_HEAP_BLOCKS = 2_000_000
"""A larger heap is not searched, because each pass over it would stop all threads for too long."""
MAX_SEARCH_TIME = 0.5
"""The CPU time after which a search starts no further pass, in seconds."""


class Neighborhood:
    """The objects around a target. Any reference that the caller still holds makes its object reachable."""

    def __init__(self, target: object, *, excluded: tuple[type, ...], weak: tuple[type, ...]) -> None:
        """Instances of `excluded` are left out. References from instances of `weak` keep nothing alive."""
        self._target = id(target)
        self._objects = {id(target): target}
        self._excluded_types = (type, ModuleType, *excluded)
        self._weak_types = weak
        self._weak: set[int] = set()

    def add(self, related: object, *, weak: bool = False) -> None:
        """Add an object. With `weak`, its references keep nothing alive."""
        self._objects[id(related)] = related
        if weak or issubclass(type(related), self._weak_types):
            self._weak.add(id(related))

    def add_referrers(self) -> None:
        """Add the objects that lead to the target. Each step back is a pass over the whole heap."""
        if sys.getallocatedblocks() > MAX_HEAP_BLOCKS:
            return
        deadline = time.thread_time() + MAX_SEARCH_TIME
        latest = [self._objects[self._target]]
        while 0 < len(latest) <= MAX_REFERRERS and time.thread_time() < deadline:
            latest = _find_referrers(latest)
            if any(map(_suggests_use, latest)):
                return
            latest = [each for each in latest if self._accepts(each)]
            for each in latest:
                self.add(each)

    def is_garbage(self) -> bool:
        """Report whether only garbage refers to the target."""
        self._add_referents()
        edges = {key: list(map(id, gc.get_referents(each))) for key, each in self._objects.items()}
        internal = Counter(chain.from_iterable(edges.values()))
        pending = [key for key, count in _count_references(self._objects).items() if count != internal[key]]
        reachable = set()
        while pending:
            key = pending.pop()
            if key in edges and key not in reachable and key not in self._weak:
                reachable.add(key)
                pending += edges[key]
        return self._target not in reachable

    def _add_referents(self) -> None:
        """Add what the objects refer to, the nearest first."""
        pending = deque(self._objects)
        while pending and len(self._objects) < MAX_OBJECTS:
            key = pending.popleft()
            if key in self._weak:
                continue
            for referent in gc.get_referents(self._objects[key]):
                if self._accepts(referent):
                    self.add(referent)
                    pending.append(id(referent))

    def _accepts(self, candidate: Any) -> bool:
        """Report whether an object is new and worth adding. Unlike `isinstance`, `type` runs no code of a proxy."""
        kind = type(candidate)
        if id(candidate) in self._objects or candidate is self._objects:
            return False
        if not gc.is_tracked(candidate) or issubclass(kind, self._excluded_types) or _is_globals(candidate):
            return False
        is_container = kind in (dict, list, set, tuple, deque)
        return not is_container or len(candidate) <= MAX_OBJECTS


def _is_globals(candidate: object) -> bool:
    return type(candidate) is dict and "__spec__" in candidate


def _suggests_use(referrer: object) -> bool:
    """Report whether further passes would most likely be wasted. Only an unfinished coroutine refers to anything."""
    return type(referrer) is CoroutineType or _is_globals(referrer)


def _find_referrers(objects: list[object]) -> list[object]:
    """Return the referrers of any of the objects, except for tuples.

    Another thread may still be building a tuple, and fails if that has a second reference. These iterators drop the
    tuples without running bytecode, so no other thread runs in between.
    """
    referrers = chain.from_iterable(starmap(gc.get_referrers, [objects]))
    without_tuples = list(filterfalse(partial(type.__instancecheck__, tuple), referrers))
    return [each for each in without_tuples if each is not objects]


def _count_references(objects: dict[int, object]) -> dict[int, int]:
    """Return the reference count of each value, without the references of the dictionary and of this function."""
    [own] = map(sys.getrefcount, {0: object()}.values())
    counts = map(sys.getrefcount, objects.values())
    return {key: count - own for key, count in zip(objects, counts, strict=True)}
