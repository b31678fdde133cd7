"""The state that the calls of one client share in one process."""

from __future__ import annotations

import asyncio
import os
import time
from collections import deque
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from ._errors import Closed, Deadlock
from ._lines import Lines
from ._listener import Listener
from ._loop import sleep
from ._nodes import Nodes
from ._requester import Requester
from ._threads import Future, Mutex, new_lock

if TYPE_CHECKING:
    from ._acquisition import Acquisition

CLOSE_TIME = 10
_SHORT_HOLD = 0.05  # A hold that ends sooner needs no task and no subscription.


def random_id() -> bytes:
    return os.urandom(16).hex().encode()


class Core:
    """All methods are thread-safe."""

    def __init__(self, urls: Sequence[str], options: dict[str, Any]) -> None:
        self.is_closed = False
        self.nodes = Nodes(urls, options)
        self.loop, self.lines, self.listener = self.nodes.loop, Lines(), Listener(self.nodes)
        self._acquisitions: set[Acquisition] = set()
        self._requesters: set[Requester] = set()
        self._granted: deque[tuple[float, Acquisition]] = deque()
        self._sweeping = new_lock()
        self._owners: dict[str, list[Acquisition]] = {}
        self._owners_mutex = Mutex()
        self._suffix = random_id()

    def enter(self, acquisition: Acquisition) -> None:
        self._acquisitions.add(acquisition)  # First, so that `close` either finds it or has set its flag.
        if self.is_closed:
            raise Closed

    def name_owner(self, acquisition: Acquisition, owner: str, id: bytes) -> bytes:
        """Returns the suffix of the owner's name. See "Owners" in docs/writing-a-client.md."""
        with self._owners_mutex:
            earlier = [other for other in self._owners.get(owner, []) if set(other.keys) & set(acquisition.keys)]
            if any(not other.reason for other in earlier):
                raise Deadlock(f"{owner} already holds or awaits {acquisition.name}")
            self._owners.setdefault(owner, []).append(acquisition)
            return id if earlier else self._suffix

    def holds_any(self, owner: str) -> bool:
        return any(other.tokens for other in tuple(self._owners.get(owner, ())))

    def leave(self, acquisition: Acquisition, owner: str, is_confirmed: bool) -> None:
        self._acquisitions.discard(acquisition)
        if owner:
            with self._owners_mutex:
                self._suffix = self._suffix if is_confirmed else random_id()
                self._owners[owner] = [other for other in self._owners.get(owner, []) if other is not acquisition]
                if not self._owners[owner]:
                    del self._owners[owner]

    def keep(self, acquisition: Acquisition) -> None:
        """Renews a granted lock and listens for its events, unless it is soon released."""
        self._granted.append((time.monotonic() + _SHORT_HOLD, acquisition))
        if self._sweeping.acquire(blocking=False):
            self.loop.spawn(self._sweep())

    @contextmanager
    def requester(self, key: str, ttl: float) -> Iterator[tuple[Requester, bytes]]:
        """Yields a requester that `close` stops, and the encoded key."""
        [name] = self.nodes.encode(key)
        self._requesters.add(requester := Requester(self.nodes, ttl, name))
        try:
            if self.is_closed:
                raise Closed
            yield requester, name
        finally:
            requester.stop()
            self._requesters.discard(requester)
            if self.loop.is_running:
                self.loop.call(requester.close_blocked)

    def close(self, is_blocking: bool) -> Future[None] | None:
        """Returns the future of the wait for the locks, if there is anything to wait for."""
        self.is_closed = True
        for requester in self._requesters.copy():
            requester.stop()
        # Waits end first, so that they do not receive the locks that are released next.
        acquisitions = sorted(self._acquisitions.copy(), key=lambda each: each.is_handed_out)
        awaited = [each for each in acquisitions if each.close(is_blocking)]
        if self.loop.is_running:
            return self.loop.spawn(self._await_all(awaited))
        self.loop.stop()
        return None

    @contextmanager
    def sparing_current_task(self) -> Iterator[None]:
        """Delays the cancellation of the caller's own blocks, which would end its wait for the others."""
        own = {each: each.on_loss for each in self._acquisitions.copy() if each.task is asyncio.current_task()}
        for acquisition in own:
            acquisition.on_loss = None
        try:
            yield
        finally:
            for acquisition, on_loss in own.items():
                acquisition.on_loss = on_loss
                acquisition.signal()

    async def _await_all(self, acquisitions: list[Acquisition]) -> None:
        limit = time.monotonic() + CLOSE_TIME
        for acquisition in acquisitions:
            while acquisition in self._acquisitions and time.monotonic() < limit:
                await sleep(time.monotonic() + 0.005)
        self.loop.stop()
        self.listener.wake()
        if not self._acquisitions:
            self.nodes.close()

    async def _sweep(self) -> None:
        while True:
            while self._granted:
                await sleep(max(self._granted[0][0], time.monotonic() + _SHORT_HOLD / 2))
                now = time.monotonic()
                while self._granted and self._granted[0][0] <= now:
                    if (acquisition := self._granted.popleft()[1]) in self._acquisitions:
                        self.loop.spawn(acquisition.keep())
            self._sweeping.release()
            if not (self._granted and self._sweeping.acquire(blocking=False)):
                return
