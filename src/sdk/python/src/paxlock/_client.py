"""The kinds of locks that an application can request."""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import AsyncGenerator, AsyncIterator, Generator, Iterable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from typing import Any

from ._lock import Lock
from ._nodes import Nodes
from ._observer import Leader, Observer
from ._requester import REQUEST_TIME, Requester
from ._threads import in_thread


class Paxlock:
    """A thread-safe client for one cluster. All times are in seconds.

    A `with` block raises LockLost at its end if its lock was lost. An `async with` block is cancelled first.
    A `priority`, from 0 to 9, counts only after `enable_priorities`.
    """

    def __init__(self, urls: str | Sequence[str], *, ttl: float = 10, **options: Any) -> None:
        """`urls` is an agent's URL, or a list of the nodes'. `ttl` is the lease. `options` are passed to redis-py."""
        if not urls or not 1 <= ttl < math.inf:
            raise ValueError("pass a redis:// URL or a list of them, and a ttl of at least 1 second")
        self._ttl = ttl
        patience = min(2, ttl / 5)  # Leaves a renewal time to try three nodes.
        self._nodes = Nodes([urls] if isinstance(urls, str) else urls, patience, options)
        self._observers: set[Observer] = set()

    @contextmanager
    def lock(
        self, key: str | Iterable[str], *, wait: float = 0, shared: bool = False, priority: int = 0
    ) -> Iterator[Lock]:
        """Holds `key`, or all of several keys, during a `with` block."""
        with self._new(key, ["SHARED"] if shared else [], priority)._hold(wait) as lock:
            yield lock

    @asynccontextmanager
    async def async_lock(
        self, key: str | Iterable[str], *, wait: float = 0, shared: bool = False, priority: int = 0
    ) -> AsyncIterator[Lock]:
        """Like `lock`, for `async with`."""
        async with self._new(key, ["SHARED"] if shared else [], priority)._hold_async(wait) as lock:
            yield lock

    @contextmanager
    def semaphore(
        self, key: str, limit: int, *, permits: int = 1, wait: float = 0, priority: int = 0
    ) -> Iterator[Lock]:
        """Holds some of a semaphore's `limit` permits during a `with` block. All clients must pass the same limit."""
        with self._new(key, ["PERMITS", permits, "OF", limit], priority)._hold(wait) as lock:
            yield lock

    @asynccontextmanager
    async def async_semaphore(
        self, key: str, limit: int, *, permits: int = 1, wait: float = 0, priority: int = 0
    ) -> AsyncIterator[Lock]:
        """Like `semaphore`, for `async with`."""
        async with self._new(key, ["PERMITS", permits, "OF", limit], priority)._hold_async(wait) as lock:
            yield lock

    @contextmanager
    def lead(
        self, key: str, candidate: str, *, data: str = "", wait: float = math.inf, priority: int = 0
    ) -> Iterator[Lock]:
        """Waits to win the election `key`, and leads during a `with` block. Observers see `candidate` and `data`."""
        with self._new(key, ["DATA", data] if data else [], priority, candidate)._hold(wait) as lock:
            yield lock

    @asynccontextmanager
    async def async_lead(
        self, key: str, candidate: str, *, data: str = "", wait: float = math.inf, priority: int = 0
    ) -> AsyncIterator[Lock]:
        """Like `lead`, for `async with`."""
        async with self._new(key, ["DATA", data] if data else [], priority, candidate)._hold_async(wait) as lock:
            yield lock

    def observe(self, key: str) -> Generator[Leader | None, None, None]:
        """Yields the current leader and then each change, or None while there is no leader, until `close`.

        After the first value, it waits out any outage. It can skip a short term.
        """
        with self._observing(key) as observer:
            while observer.advance():
                yield observer.leader

    async def async_observe(self, key: str) -> AsyncGenerator[Leader | None, None]:
        """Like `observe`, for `async for`."""
        with self._observing(key) as observer:
            while await asyncio.wrap_future(in_thread(observer.advance)):
                yield observer.leader

    def enable_priorities(self, key: str) -> None:
        """Makes the queue of `key` honour priorities. The cluster keeps this setting, so one call is enough."""
        command = ["LOCK.SETOPTIONS", key, "POLICY", "PRIORITY"]
        Requester(self._nodes, key).send(time.monotonic() + REQUEST_TIME, command)

    def close(self) -> None:
        """Ends the observers and closes the connections. Release all locks first."""
        for observer in self._observers.copy():
            observer.requester.stop()
        for pool in self._nodes.pools:
            pool.disconnect()

    def _new(self, keys: str | Iterable[str], options: list[Any], priority: int, candidate: str | None = None) -> Lock:
        return Lock(self._nodes, self._ttl, keys, options + (["PRIORITY", priority] if priority else []), candidate)

    @contextmanager
    def _observing(self, key: str) -> Iterator[Observer]:
        observer = Observer(self._nodes, key)
        self._observers.add(observer)
        try:
            yield observer
        finally:
            observer.requester.stop()
            self._observers.discard(observer)
