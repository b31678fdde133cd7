"""The kinds of locks that an application can request."""

from __future__ import annotations

import math
import os
import time
import weakref
from collections.abc import AsyncGenerator, Generator, Iterable, Sequence
from typing import Any

from ._acquisition import Terms
from ._core import CLOSE_TIME, Core
from ._errors import Closed, Unavailable
from ._lock import AsyncLock, BlockingLock
from ._observer import Leader, Observer
from ._requester import REQUEST_TIME


class Paxlock:
    """A thread-safe client for one cluster. All times are in seconds.

    A lock's `ttl` replaces the client's lease. After `max_hold`, the lock is no longer renewed and counts as lost.
    An `owner` names one sequence of work, so that its deadlocks are detected. A `priority`, from 0 to 9, counts only
    after `enable_priorities`.
    """

    def __init__(self, urls: str | Sequence[str], *, ttl: float = 10, **options: Any) -> None:
        """`urls` is an agent's URL, or a list of the nodes'. `ttl` is the lease. `options` are passed to redis-py."""
        if not urls or not 1 <= ttl < math.inf:
            raise ValueError("pass a redis:// URL or a list of them, and a ttl of at least 1 second")
        self._urls, self._ttl, self._options = [urls] if isinstance(urls, str) else list(urls), ttl, options
        self._cores: dict[int, Core] = {}  # By process, because a forked child has no use for its parent's.
        self._core()

    def lock(
        self,
        key: str | Iterable[str],
        *,
        wait: float = 0,
        shared: bool = False,
        priority: int = 0,
        ttl: float | None = None,
        max_hold: float = math.inf,
        owner: str = "",
    ) -> BlockingLock:
        """Returns a lock on `key`, or on all of several keys. It is acquired when it is used."""
        return BlockingLock(
            self._core, self._terms(key, ["SHARED"] * bool(shared), wait, ttl, max_hold, priority, owner)
        )

    def async_lock(
        self,
        key: str | Iterable[str],
        *,
        wait: float = 0,
        shared: bool = False,
        priority: int = 0,
        ttl: float | None = None,
        max_hold: float = math.inf,
        owner: str = "",
    ) -> AsyncLock:
        """Like `lock`, for asyncio."""
        return AsyncLock(self._core, self._terms(key, ["SHARED"] * bool(shared), wait, ttl, max_hold, priority, owner))

    def semaphore(
        self,
        key: str,
        limit: int,
        *,
        permits: int = 1,
        wait: float = 0,
        priority: int = 0,
        ttl: float | None = None,
        max_hold: float = math.inf,
        owner: str = "",
    ) -> BlockingLock:
        """Returns a lock on some of `limit` permits. Without `set_limit`, all clients must pass the same limit."""
        mode = ["PERMITS", permits, "OF", limit]
        return BlockingLock(self._core, self._terms(key, mode, wait, ttl, max_hold, priority, owner))

    def async_semaphore(
        self,
        key: str,
        limit: int,
        *,
        permits: int = 1,
        wait: float = 0,
        priority: int = 0,
        ttl: float | None = None,
        max_hold: float = math.inf,
        owner: str = "",
    ) -> AsyncLock:
        """Like `semaphore`, for asyncio."""
        mode = ["PERMITS", permits, "OF", limit]
        return AsyncLock(self._core, self._terms(key, mode, wait, ttl, max_hold, priority, owner))

    def lead(
        self,
        key: str,
        candidate: str,
        *,
        data: str = "",
        wait: float = math.inf,
        priority: int = 0,
        ttl: float | None = None,
        max_hold: float = math.inf,
    ) -> BlockingLock:
        """Returns a lock whose holder leads the election `key`. Observers see `candidate` and `data`."""
        mode = ["DATA", data] if data else []
        return BlockingLock(self._core, self._terms(key, mode, wait, ttl, max_hold, priority, "", candidate))

    def async_lead(
        self,
        key: str,
        candidate: str,
        *,
        data: str = "",
        wait: float = math.inf,
        priority: int = 0,
        ttl: float | None = None,
        max_hold: float = math.inf,
    ) -> AsyncLock:
        """Like `lead`, for asyncio."""
        mode = ["DATA", data] if data else []
        return AsyncLock(self._core, self._terms(key, mode, wait, ttl, max_hold, priority, "", candidate))

    def observe(self, key: str) -> Generator[Leader | None, None, None]:
        """Yields the current leader and then each change, or None while there is no leader, until `close`.

        After the first value, it waits out any outage. It can skip a short term.
        """
        with (core := self._core()).requester(key, self._ttl) as (requester, name):
            observer = Observer(requester, name)
            while core.loop.spawn(observer.advance()).result():
                yield observer.leader

    async def async_observe(self, key: str) -> AsyncGenerator[Leader | None, None]:
        """Like `observe`, for `async for`."""
        with (core := self._core()).requester(key, self._ttl) as (requester, name):
            observer = Observer(requester, name)
            while await core.loop.spawn(observer.advance()).async_result():
                yield observer.leader

    def enable_priorities(self, key: str) -> None:
        """Makes the queue of `key` honour priorities. The cluster keeps this setting, so one call is enough."""
        self._set_option(key, "POLICY", "PRIORITY")

    def set_limit(self, key: str, limit: int) -> None:
        """Overrides the limit that clients pass for the semaphore `key`. The cluster keeps it, and 0 removes it."""
        self._set_option(key, "LIMIT", limit)

    def close(self) -> None:
        """Ends all waits and observers, and signals a loss to all holders. Later calls raise Closed.

        Releases no lock, but waits for up to 10 seconds until other threads have released theirs. A running block keeps
        its lock until it ends. A handle is no longer renewed.
        """
        if closing := self._core().close(is_blocking=True):
            closing.wait(CLOSE_TIME + 1)

    async def async_close(self) -> None:
        """Like `close`, but lets the other tasks leave their blocks meanwhile."""
        core = self._core()
        with core.sparing_current_task():
            if closing := core.close(is_blocking=False):
                await closing.async_result()

    def _core(self) -> Core:
        pid = os.getpid()
        if pid not in self._cores:
            core = Core(self._urls, self._options)
            core.is_closed = any(parent.is_closed for parent in list(self._cores.values()))
            weakref.finalize(self, core.loop.stop).atexit = False
            self._cores.setdefault(pid, core)
        return self._cores[pid]

    def _terms(
        self,
        key: Any,
        mode: list[Any],
        wait: float,
        ttl: float | None,
        max_hold: float,
        priority: int,
        owner: str,
        candidate: str | None = None,
    ) -> Terms:
        is_several = not isinstance(key, (str, bytes, bytearray, memoryview)) and isinstance(key, Iterable)
        keys, ttl = list(dict.fromkeys(key)) if is_several else [key], self._ttl if ttl is None else ttl
        if not keys:
            raise ValueError("pass at least one key")
        if not (wait >= 0 and 1 <= ttl < math.inf and max_hold > 0):
            raise ValueError("wait must be 0 or more, ttl at least 1 second, and max_hold more than 0")
        return Terms(keys, mode, wait, ttl, max_hold, priority, owner, candidate)

    def _set_option(self, key: str, *option: Any) -> None:
        with (core := self._core()).requester(key, self._ttl) as (requester, name):
            command = core.nodes.encode("LOCK.SETOPTIONS", name, *option)
            try:
                core.loop.spawn(requester.send(time.monotonic() + REQUEST_TIME, [command])).result()
            except Unavailable:
                if core.is_closed:
                    raise Closed from None
                raise
