"""One acquisition, from its request to its release. See docs/writing-a-client.md for the rules."""

from __future__ import annotations

import asyncio
import itertools
import math
import queue
import random
import threading
import time
import uuid
from collections.abc import Callable, Sequence
from concurrent import futures
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

import redis

from ._errors import BAD_CERTIFICATE, REPEATABLE, LockLost, NotAcquired, Unavailable, is_node_failure
from ._threads import in_thread

if TYPE_CHECKING:
    from ._client import Paxlock

_ACQUIRE_TIME = 10  # Added to the wait. Outlasts a failover or a slow name lookup.
_RELEASE_TIME = 5
_WITHDRAW_TIME = 0.1  # After an error, a slower withdrawal continues in the background.
_LISTED = 10  # With many waiters, parsing longer lists of the queue would delay renewals.
_LONGEST_WAIT = 24 * 3600  # A longer wait takes several requests.


@dataclass
class Attempt:
    node: int
    wait: float = 0
    is_retry: bool = False
    sent: float = field(default_factory=time.monotonic)
    replaced: float = math.inf  # When the next attempt started or the request ended.


class Lock:
    """Send `token` with every write. The event `lost` is set when the lock is lost."""

    def __init__(self, client: Paxlock, key: str) -> None:
        self.key = key
        self.token = 0
        self.lost = threading.Event()
        self._client = client
        self._owner = uuid.uuid4().hex
        self._ttl_ms = round(client._ttl * 1000)
        self._number = 0
        self._deadline = 0.0
        self._mutex = threading.RLock()
        self._ended = threading.Event()
        self._reason = ""
        self._wake: Callable[[], None] = lambda: None  # Makes the current request notice `_ended`.

    def check(self) -> None:
        """Raises LockLost unless the lock is held. Call it before a step that cannot be undone."""
        if not self._is_held():
            raise LockLost(f"{self.key}: {self._reason}")

    def _is_held(self) -> bool:
        if time.monotonic() >= self._deadline:
            self._end("the lease could not be renewed in time")
        with self._mutex:  # Waits until `lost` is set too.
            return not self._ended.is_set()

    def _end(self, reason: str, is_loss: bool = True) -> None:
        with self._mutex:
            if not self._ended.is_set():
                self._reason = reason
                self._ended.set()
                if is_loss:
                    self.lost.set()
                self._wake()

    def _acquire(self, wait: float) -> None:
        if not wait >= 0:
            raise ValueError("wait must be 0 or more")
        end = time.monotonic() + wait
        limit = end + _ACQUIRE_TIME
        try:
            while True:
                reply, sent, _ = self._send(limit, "LOCK.ACQUIRE", self._ttl_ms, wait_until=end)
                if reply is not None:
                    self._accept(reply, sent)
                    # The grant may have happened at any time during the wait.
                    is_fresh = self._deadline - time.monotonic() > self._client._ttl * 2 / 3
                    while not is_fresh and self._renew(limit):
                        is_fresh = self._deadline > time.monotonic()  # A reply can outlast its lease.
                    if is_fresh:
                        in_thread(self._keep_renewing)
                        return
                if time.monotonic() >= end:
                    raise NotAcquired(f"{self.key} was not free within {wait} s")
        except BaseException as error:
            self._end("the request was withdrawn", is_loss=False)
            is_refused = isinstance(error, NotAcquired)
            if self._number > 1 or not is_refused:  # Only a single refused attempt leaves no doubt.
                limit = time.monotonic() + _RELEASE_TIME
                withdrawal = in_thread(self._send, limit, "LOCK.RELEASE", "WITHDRAW", must_run=True)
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

    def _accept(self, reply: Sequence[Any], sent: float) -> None:
        self.token = int(reply[0])
        self._deadline = sent + (reply[1] * 0.99 - 2) / 1000  # Allows for drift and rounding.

    def _renew(self, limit: float) -> bool:
        reply, sent, _ = self._send(limit, "LOCK.RENEW", self._ttl_ms, "TOKEN", self.token)
        if reply is not None:
            self._accept(reply, sent)
        return reply is not None

    def _keep_renewing(self) -> None:
        try:
            while not self._ended.wait(self._deadline - time.monotonic() - self._client._ttl * 2 / 3):
                if self._is_held() and not self._renew(self._deadline):
                    self._end("the lock was broken or has expired")
        except Exception as error:
            self._end(f"the renewal failed: {error}")

    def _watch_deadline(self) -> None:
        while self._is_held():
            self._ended.wait(self._deadline - time.monotonic())

    def _release(self) -> None:
        was_held = self._is_held()
        self._end("the lock was released", is_loss=False)
        with suppress(Unavailable):  # The lease then expires.
            limit = time.monotonic() + _RELEASE_TIME
            reply, _, retried = self._send(limit, "LOCK.RELEASE", "TOKEN", self.token)
            if was_held and reply == 0 and not retried:
                self._reason = "the lock was broken or has expired"
                self.lost.set()
            if reply == 0:  # A late attempt may have acquired the lock again, with another token.
                self._send(limit, "LOCK.RELEASE", "WITHDRAW")

    def _send(self, limit: float, command: str, *rest: Any, wait_until: float = -math.inf) -> tuple[Any, float, bool]:
        """Returns the first reply to any attempt, that attempt's send time, and whether it was a retry.

        An attempt that fails or is silent starts another at the next node. A silent one may still succeed.
        """
        client, nodes = self._client, len(self._client._pools)
        # Redlock ports, which do not share their locks, reject IDs with this prefix.
        args = [command, self.key, self._owner, *rest, "SEQ", ("failover/" if nodes > 1 else "") + self._owner]
        # An event is an attempt with its result, or with a report from `_probe`.
        events: queue.SimpleQueue[tuple[Any, futures.Future[Any] | str]] = queue.SimpleQueue()
        self._wake = lambda: events.put((None, "ended"))

        def start(node: int) -> Attempt:
            new = Attempt(node, min(wait_until - time.monotonic(), _LONGEST_WAIT), started > 0)
            with self._mutex:
                number = self._number = self._number + 1
            call = in_thread(client._call, new, *args, number, must_run=new.wait <= 0)
            call.add_done_callback(lambda _: events.put((new, call)))
            if new.wait > 0:
                in_thread(self._probe, new, call, lambda report: events.put((new, report)))
            return new

        latest, leave_node, due, patience = Attempt(client._current), False, -math.inf, 0.0
        started = unanswered = 0
        untrusted: set[int] = set()
        error: BaseException | None = None
        try:
            while (now := time.monotonic()) < limit and (command == "LOCK.RELEASE" or not self._ended.is_set()):
                if now >= due and events.empty():
                    latest.replaced, node = now, latest.node
                    if leave_node:  # The idle connections to this node are probably broken too.
                        client._pools[node].disconnect(inuse_connections=False)
                        node = client._current = (node + 1) % nodes
                    latest, leave_node = start(node), True
                    patience = client._patience * (2 ** (unanswered // nodes) + (0.5 if latest.wait > 0 else 0))
                    due, started, unanswered = now + patience, started + 1, unanswered + 1
                try:
                    attempt, result = events.get(timeout=max(min(due, limit) - now, 0))
                except queue.Empty:
                    continue
                now = time.monotonic()
                if isinstance(result, str):
                    if attempt is latest and now < latest.replaced:
                        due, leave_node = (now + patience, True) if result == "queued" else (now, False)
                    continue
                unanswered -= 1
                if (failure := result.exception()) is None:
                    if result.result() is None and attempt is not latest and now < wait_until:
                        continue  # A later attempt has taken over the queue position.
                    client._current = attempt.node
                    return result.result(), attempt.sent, attempt.is_retry
                error = failure
                if not is_node_failure(error) and not REPEATABLE.match(str(error)):
                    raise error
                if self.token == 0 and BAD_CERTIFICATE.search(str(error)):  # A holder keeps trying.
                    untrusted.add(attempt.node)
                    if len(untrusted) == nodes:
                        break
                if attempt is latest:
                    latest.replaced, leave_node = now, is_node_failure(error)
                    due = now + random.uniform(0, min(0.02 * started, 0.25))
        finally:
            latest.replaced = time.monotonic()
        raise Unavailable(f"{command} {self.key}: {error or 'no reply'}") from error

    def _probe(self, attempt: Attempt, call: futures.Future[Any], report: Callable[[str], None]) -> None:
        """Confirms a wait until it is in doubt. A frozen node and a dropped connection cause no error."""
        client = self._client
        for count in itertools.count(1):
            is_done = futures.wait([call], client._patience / 2).done
            if is_done or time.monotonic() >= min(attempt.replaced, attempt.sent + attempt.wait):
                return
            is_unknown = False
            try:
                if count % 5 == 0:
                    waiters = client._call(Attempt(attempt.node), "LOCK.QUEUE", self.key, "COUNT", _LISTED)
                    is_unknown = self._owner not in str(waiters)
                    if is_unknown and len(waiters) < _LISTED:
                        return
                elif client._call(Attempt(attempt.node), "LOCK.TOKEN", self.key, "OWNER", self._owner):
                    return
            except redis.RedisError as error:
                if is_node_failure(error):
                    return
                is_unknown = True
            report("repeat" if is_unknown and time.monotonic() > attempt.sent + 60 else "queued")
