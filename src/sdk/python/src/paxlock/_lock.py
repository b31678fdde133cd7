"""One acquisition, from its request to its release. See docs/writing-a-client.md for the rules."""

from __future__ import annotations

import asyncio
import os
import threading
import time
import uuid
from collections.abc import AsyncIterator, Iterable, Iterator, Sequence
from concurrent import futures
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any

import redis

from ._errors import LockLost, NotAcquired, Unavailable
from ._nodes import Nodes
from ._requester import REQUEST_TIME, Requester, log
from ._threads import in_thread

_RELEASE_TIME = 5
_WITHDRAW_TIME = 0.1  # After an error, a slower withdrawal continues in the background.
_GONE = "the lock was broken or has expired"


class Lock:
    """A held lock, permit or leadership. Send `token` with every write. The event `lost` is set when it is lost.

    `tokens` has the token of each key. `key` and `token` are those of the first.
    """

    def __init__(
        self, nodes: Nodes, ttl: float, keys: str | Iterable[str], options: Sequence[Any], candidate: str | None = None
    ) -> None:
        is_several = isinstance(keys, Iterable) and not isinstance(keys, (str, bytes, bytearray, memoryview))
        self._keys: list[Any] = list(dict.fromkeys(keys)) if is_several else [keys]
        if not self._keys:
            raise ValueError("pass at least one key")
        self.key: str = self._keys[0]
        self.token = 0
        self.tokens: dict[str, int] = {}
        self._tokens: dict[str, int] = {}
        self.lost = threading.Event()
        self._name = ", ".join(map(str, self._keys))
        # Observers in every language remove this suffix from a candidate's name.
        self._owner = ("" if candidate is None else f"{candidate}:") + uuid.uuid4().hex
        self._requester = Requester(nodes, self.key, self._owner)
        self._ttl, self._ttl_ms, self._options = ttl, round(ttl * 1000), options
        self._deadline = 0.0
        self._mutex = threading.RLock()
        self._ended = threading.Event()
        self._reason = ""
        self._is_logged = threading.Lock()

    def check(self) -> None:
        """Raises LockLost unless the lock is held. Call it before a step that cannot be undone."""
        if not self._is_held():
            raise LockLost(f"{self._name}: {self._reason}")

    @contextmanager
    def _hold(self, wait: float) -> Iterator[Lock]:
        pid = os.getpid()
        self._acquire(wait)
        try:
            in_thread(self._watch_deadline)
            yield self
        finally:
            if os.getpid() == pid:  # A forked child must not release its parent's lock.
                self._release()
        if self.lost.is_set():
            self.check()

    @asynccontextmanager
    async def _hold_async(self, wait: float) -> AsyncIterator[Lock]:
        await self._acquire_async(wait)
        task: Any = asyncio.current_task()
        is_inside, interrupted, is_own_cancellation = True, False, False

        def interrupt(_: object) -> None:
            nonlocal interrupted
            interrupted = is_inside and task.cancel()

        try:
            watch = asyncio.wrap_future(in_thread(self._watch_deadline))
            watch.add_done_callback(interrupt)
            try:
                yield self
            finally:
                is_inside = False
                watch.cancel()
                # Before Python 3.11, a task does not count its cancellations.
                is_own_cancellation = interrupted and not (hasattr(task, "uncancel") and task.uncancel())
        except asyncio.CancelledError:
            if not is_own_cancellation:
                raise
        finally:
            await asyncio.wrap_future(in_thread(self._release, must_run=True))
        if self.lost.is_set():
            self.check()

    def _is_held(self) -> bool:
        if time.monotonic() >= self._deadline:
            self._end("the lease could not be renewed in time")
        with self._mutex:  # Waits until `lost` is set too.
            return not self._ended.is_set()

    def _end(self, reason: str, is_loss: bool = True) -> None:
        with self._mutex:
            if self._ended.is_set():
                return
            self._reason = reason
            self._ended.set()
            self._requester.stop()
            if is_loss:
                self.lost.set()

    def _log_loss(self) -> None:
        """Never runs in the thread that reports the loss to asyncio, which a slow log handler would delay."""
        if self.lost.is_set() and self._is_logged.acquire(blocking=False):
            log.warning("lost the lock %r: %s", self._name, self._reason)

    def _acquire(self, wait: float) -> None:
        if not wait >= 0:
            raise ValueError("wait must be 0 or more")
        end = time.monotonic() + wait
        limit = end + REQUEST_TIME
        try:
            while True:
                if self._request(limit, end):
                    # The grant may have happened at any time during the wait.
                    is_fresh = self._deadline - time.monotonic() > self._ttl * 2 / 3
                    while not is_fresh and self._renew(limit):
                        is_fresh = self._deadline > time.monotonic()  # A reply can outlast its lease.
                    if is_fresh:
                        in_thread(self._keep_renewing)
                        return
                    if len(self._keys) > 1:  # Waiting with some of the keys could cause a deadlock.
                        self._withdraw(limit, is_cleanup=False)
                if time.monotonic() >= end:
                    raise NotAcquired(f"{self._name} was not free within {wait} s")
        except BaseException as error:
            self._end("the request was withdrawn", is_loss=False)
            is_refused = isinstance(error, NotAcquired)
            if self._requester.number > 1 or not is_refused:  # Only a single refused attempt leaves no doubt.
                withdrawal = in_thread(self._withdraw, time.monotonic() + _RELEASE_TIME, must_run=True)
                futures.wait([withdrawal], _RELEASE_TIME if is_refused else _WITHDRAW_TIME)
            raise

    async def _acquire_async(self, wait: float) -> None:
        acquisition = in_thread(self._acquire, wait)

        def undo() -> None:
            if acquisition.exception() is None:  # The grant came before the cancellation.
                self._release()

        try:
            await asyncio.wrap_future(acquisition)
        except asyncio.CancelledError:
            self._end("the request was cancelled", is_loss=False)
            with suppress(asyncio.TimeoutError, redis.RedisError):
                await asyncio.wait_for(asyncio.wrap_future(in_thread(undo)), _WITHDRAW_TIME)
            raise

    def _request(self, limit: float, end: float) -> bool:
        keys = self._keys
        head = ["LOCK.ACQUIREALL", len(keys)] if len(keys) > 1 else ["LOCK.ACQUIRE"]
        command = [*head, *keys, self._owner, self._ttl_ms, *self._options]
        [grant], attempt = self._requester.send(limit, command, wait_until=end)
        if grant is None:
            return False
        tokens = [token for _, token in grant[0]] if len(keys) > 1 else [grant[0]]
        self._tokens = dict(zip(keys, map(int, tokens)))
        self.token, self.tokens = int(tokens[0]), dict(self._tokens)
        self._accept(grant[1], attempt.sent)
        return True

    def _accept(self, remaining_ms: int, sent: float) -> None:
        self._deadline = sent + (remaining_ms * 0.99 - 2) / 1000  # Allows for drift and rounding.

    def _renew(self, limit: float) -> bool:
        commands = (["LOCK.RENEW", key, self._owner, self._ttl_ms, "TOKEN", self._tokens[key]] for key in self._keys)
        replies, attempt = self._requester.send(limit, *commands)
        if None in replies:
            return False
        self._accept(min(reply[1] for reply in replies), attempt.sent)
        return True

    def _keep_renewing(self) -> None:
        try:
            while not self._ended.wait(self._deadline - time.monotonic() - self._ttl * 2 / 3):
                if self._is_held() and not self._renew(self._deadline):
                    self._end(_GONE)
        except Exception as error:
            self._end(f"the renewal failed: {error}")
        if not self._is_held():
            self._log_loss()

    def _watch_deadline(self) -> None:
        while self._is_held():
            self._ended.wait(self._deadline - time.monotonic())

    def _release(self) -> None:
        was_held = self._is_held()
        self._end("the lock was released", is_loss=False)
        with suppress(Unavailable):  # The lease then expires.
            limit = time.monotonic() + _RELEASE_TIME
            commands = (["LOCK.RELEASE", key, self._owner, "TOKEN", self._tokens[key]] for key in self._keys)
            replies, attempt = self._requester.send(limit, *commands, is_cleanup=True)
            if was_held and 0 in replies and not attempt.is_retry:
                self._reason = _GONE
                self.lost.set()
            if 0 in replies:  # A late attempt may have acquired the lock again, with another token.
                self._withdraw(limit)
        self._log_loss()

    def _withdraw(self, limit: float, is_cleanup: bool = True) -> None:
        commands = (["LOCK.RELEASE", key, self._owner, "WITHDRAW"] for key in self._keys)
        self._requester.send(limit, *commands, is_cleanup=is_cleanup)
