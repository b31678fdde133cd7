"""One acquisition, from its request to its release. See docs/writing-a-client.md for the rules."""

from __future__ import annotations

import asyncio
import logging
import math
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from ._core import Core, random_id
from ._errors import Cancelled, Closed, LockLost, NotAcquired, Unavailable
from ._lines import Place
from ._link import Attempt
from ._listener import GONE
from ._loop import FORKED, Task, sleep
from ._requester import REQUEST_TIME, Commands, Requester
from ._threads import Event, Future, Mutex

RELEASE_TIME = 5


class Terms(NamedTuple):
    keys: Sequence[Any]
    mode: Sequence[Any]  # The words of LOCK.ACQUIRE that select the kind of lock.
    wait: float
    ttl: float
    max_hold: float
    priority: int
    owner: str = ""
    candidate: str | None = None


def current_task() -> asyncio.Task[Any] | None:
    return asyncio.current_task() if asyncio._get_running_loop() else None


class Acquisition:
    """The coroutines run in the client's loop. All other methods are thread-safe."""

    def __init__(self, core: Core, terms: Terms, lost: Event, is_block: bool) -> None:
        self.core, self.terms, self.lost = core, terms, lost
        self.keys, self.name = core.nodes.encode(*terms.keys), ", ".join(map(str, terms.keys))
        self.tokens: dict[bytes, bytes] = {}
        self.reason = ""  # Why the application must not rely on the lock any more.
        self.error: BaseException | None = None  # Why the lock is not handed out.
        self.cleanup: Future[None] | None = None  # The withdrawal or release, unless it was immediate.
        self.on_loss: Callable[[], object] | None = None
        self.is_handed_out = self._is_released = False
        self.needs_info = not terms.mode or terms.mode[0] == "DATA"
        self.thread, self.task, self.is_block = threading.current_thread(), current_task(), is_block
        self.revoked, self._mutex = Event(), Mutex()
        self._deadline, self._hold_end, self._end = 0.0, math.inf, time.monotonic() + terms.wait
        self._place: Place | None = None
        self._keeper: Task | None = None
        self._ttl_ms, self._owner = b"%d" % round(terms.ttl * 1000), random_id()
        options = core.nodes.encode(*terms.mode, *(["PRIORITY", terms.priority] if terms.priority else []))
        id = self._owner
        if terms.owner or terms.candidate is not None:  # Observers in every language remove the suffix.
            [name] = core.nodes.encode(f"{terms.owner or terms.candidate}:")
            self._owner = name + (core.name_owner(self, terms.owner, id) if terms.owner else id)
        head = [b"LOCK.ACQUIREALL", b"%d" % len(self.keys)] if len(self.keys) > 1 else [b"LOCK.ACQUIRE"]
        self._request = [[*head, *self.keys, self._owner, self._ttl_ms, *options]]
        self._requester = Requester(core.nodes, terms.ttl, self.keys[0], self._owner, id)

    def watch_revocation(self) -> threading.Event:
        if not self.needs_info:
            self.needs_info = True
            if self._keeper is not None:
                self.core.loop.call(lambda: self.core.listener.add(self))
        return self.revoked

    def start(self, may_block: bool) -> Future[None] | None:
        """Sends the request. Call `hand_out` when the future, if any, has ended, or `give_up` after any error."""
        with self._mutex:
            if self.error is not None:
                raise self.error
            self.core.enter(self)
        first = None
        if may_block and (self.terms.wait == 0 or self.core.lines.has_room()):
            first = self._requester.try_here(self._request, self.terms.wait)
            if first and first.is_done and not first.error and self._accept_grant(first) and self._is_fresh():
                self._begin_hold()
                return None
        return self.core.loop.spawn(self._acquire(first))

    def hand_out(self) -> None:
        if self.core.loop.is_forked:  # The child has a copy of the greenlet or task that was waiting.
            raise RuntimeError(f"{self.name}: {FORKED}")
        is_renewed = self.is_renewed()  # A busy event loop may resume its task long after the grant.
        with self._mutex:
            if self.core.is_closed:
                self.give_up(Closed())
            elif not is_renewed:
                self.give_up(LockLost(f"{self.name}: {self.reason}"))
            if self.error is not None:
                raise self.error
            self.is_handed_out, self.lost.refresh = True, self.is_renewed

    def give_up(self, error: BaseException) -> bool:
        """Withdraws the request, unless the application has the lock. A grant is then never handed out."""
        if self.core.loop.is_forked:
            return not self.is_handed_out
        with self._mutex:
            if self.is_handed_out:
                return False
            if self.error is None:
                self.error, self.reason = error, "the request was withdrawn"
                self._requester.stop()
                if self.core.loop.is_running:
                    self.cleanup = self.core.loop.spawn(self._clean_up(None, False))
                else:
                    self._finish(True)
            return True

    def check(self) -> None:
        self.is_renewed()
        if self.core.loop.is_forked:
            raise LockLost(f"{self.name}: {FORKED}")
        with self._mutex:  # Waits until `lost` is set too.
            if self.reason:
                raise LockLost(f"{self.name}: {self.reason}")

    def is_renewed(self) -> bool:
        """Reads the clock, because timers run late after a pause."""
        if self.core.loop.is_forked:  # The parent may release the lock at any time.
            self.lost.set()
            return False
        now = time.monotonic()
        # Another thread may have stopped the renewals without having set `lost` yet, so call `lose` regardless.
        if now >= min(self._deadline, self._hold_end):
            self.lose("the lease could not be renewed in time" if now < self._hold_end else "max_hold has passed")
        return not self._requester.is_stopped

    def lose(self, reason: str, keeps_renewing: bool = False) -> None:
        if not keeps_renewing:
            self._requester.stop()
        with self._mutex:
            if self.reason:
                return
            self.reason = reason
            self.lost.set()
        self.signal()
        self.core.loop.log(logging.WARNING, "lost the lock %r: %s", self.name, reason)

    def signal(self) -> None:
        if (on_loss := self.on_loss) is not None and self.lost.is_set():
            with suppress(RuntimeError):  # The application's event loop has ended.
                on_loss()

    def release(self, may_block: bool) -> Future[None] | None:
        if self.core.loop.is_forked:  # A forked child must not release its parent's lock.
            return None
        self.is_renewed()
        with self._mutex:
            if self._is_released:
                return self.cleanup
            self._is_released, was_held = True, not self.reason
            self.reason = self.reason or "the lock was released"
        self._requester.stop()
        first = None
        try:
            first = self._requester.try_here(self._each(b"LOCK.RELEASE"), is_cleanup=True) if may_block else None
        finally:
            if first and first.is_done and not first.error and 0 not in first.replies:
                self._finish(True)
            else:
                self.cleanup = self.core.loop.spawn(self._clean_up(first, was_held))
        return self.cleanup

    def close(self, is_blocking: bool) -> bool:
        """Applies "Close" of docs/writing-a-client.md. Returns whether `close` waits for this acquisition."""
        if self.give_up(Closed()) or self._is_released:
            return True
        self.lose(str(Closed()), keeps_renewing=self.is_block)
        # The caller cannot release its own locks while it waits. If it blocks, neither can its thread's other tasks.
        return not (self.thread is threading.current_thread() and (is_blocking or self.task in (None, current_task())))

    async def proclaim(self, data: str) -> None:
        more = self.core.nodes.encode("DATA", data)
        try:
            if not await self._renew(min(self._deadline, time.monotonic() + REQUEST_TIME), more):
                self.lose(GONE)
        finally:
            self.check()

    async def keep(self) -> None:
        self._keeper = self.core.loop.current
        self.core.listener.add(self)
        while self.is_renewed():
            if self.task and self.task.get_loop().is_closed():
                if self.give_up(Cancelled("the event loop has ended")):
                    break  # The waiting task can never take the grant.
                if self.is_block and not self.task.done():
                    self.lose("the event loop has ended")  # The block can never release its lock.
                    break
            due, limit = self._deadline - self.terms.ttl * 2 / 3, min(self._deadline, self._hold_end)
            try:
                if time.monotonic() < due:
                    await self._requester.sleep(min(due, self._hold_end))
                elif not await self._renew(limit):
                    self.lose(GONE)
            except Exception as error:
                # After a timeout, `max_hold` may have passed, or `proclaim` may have extended the lease.
                if not isinstance(error, Unavailable) or limit == self._deadline:
                    self.lose(f"the renewal failed: {error}")
        self.core.listener.remove(self)
        while not (self._is_released or self.error) and time.monotonic() < self._deadline:
            await sleep(self._deadline)
        if not (self._is_released or self.error):  # The application may never release a lost lock.
            self._finish(False)

    async def _acquire(self, first: Attempt | None) -> None:
        limit, terms = self._end + REQUEST_TIME, self.terms
        try:
            if terms.wait > 0 and not self.error:
                line = (*self.keys, terms.priority, self.core.holds_any(terms.owner) and terms.owner)
                self._place = Place(line, self.core.loop.current)
                self.core.lines.enter(self._place, first is not None)
            polled = -math.inf
            while True:
                wait_until = self._end if await self._await_turn(polled) else -math.inf
                attempt = await self._requester.send(limit, self._request, first, wait_until)
                first, polled = None, time.monotonic()
                if self._accept_grant(attempt):
                    is_fresh = self._is_fresh()  # The grant may have happened at any time during the wait.
                    while not is_fresh and await self._renew(limit):
                        is_fresh = self._deadline > time.monotonic()  # A reply can outlast its lease.
                    if is_fresh:
                        self._leave_line()
                        return self._begin_hold()
                    if len(self.keys) > 1:  # Waiting with some of the keys could cause a deadlock.
                        await self._requester.send(limit, self._withdrawals())
                if time.monotonic() >= self._end:
                    raise NotAcquired(f"{self.name} was not free within {terms.wait} s")
        except Exception as error:
            self.give_up(error)

    async def _await_turn(self, polled: float) -> bool:
        """Returns True once the request may queue at a node, and False if it should try without waiting."""
        while (place := self._place) and not place.is_admitted and not self._requester.is_stopped:
            interval = self.core.lines.poll_interval(place)
            due = self._end if interval is None else min(self._end, polled + interval)
            if time.monotonic() >= due:
                return False
            await self._requester.sleep(due)
        return True

    def _leave_line(self) -> None:
        place, self._place = self._place, None
        if place is not None:
            self.core.lines.leave(place)

    def _accept_grant(self, attempt: Attempt) -> bool:
        if (grant := attempt.replies[0]) is not None:
            self.tokens = dict(zip(self.keys, [token for _, token in grant[0]] if len(self.keys) > 1 else grant))
            self._accept_lease(grant[1], attempt)
        return grant is not None

    def _accept_lease(self, remaining_ms: int, attempt: Attempt) -> None:
        self._deadline = attempt.sent + (remaining_ms * 0.99 - 2) / 1000  # Allows for drift and rounding.

    def _is_fresh(self) -> bool:
        return self._deadline - time.monotonic() > self.terms.ttl * 2 / 3

    def _begin_hold(self) -> None:
        self._hold_end = time.monotonic() + self.terms.max_hold
        self.core.keep(self)

    def _each(self, command: bytes, *words: bytes) -> Commands:
        return [[command, key, self._owner, *words, b"TOKEN", token] for key, token in self.tokens.items()]

    def _withdrawals(self) -> Commands:
        return [[b"LOCK.RELEASE", key, self._owner, b"WITHDRAW"] for key in self.keys]

    async def _renew(self, limit: float, more: Sequence[bytes] = ()) -> bool:
        attempt = await self._requester.send(limit, self._each(b"LOCK.RENEW", self._ttl_ms, *more), is_holding=not more)
        if None not in attempt.replies:
            self._accept_lease(min(reply[1] for reply in attempt.replies), attempt)
        return None not in attempt.replies

    async def _clean_up(self, first: Attempt | None, was_held: bool) -> None:
        """Releases or withdraws. If no node replies, the lease expires."""
        limit, requester, is_confirmed = time.monotonic() + RELEASE_TIME, self._requester, False
        needs_withdrawal, failure = requester.doubts > 0, None
        if self._place is not None and not self._place.is_admitted:
            self._leave_line()
        try:
            if self.is_handed_out:
                commands = self._each(b"LOCK.RELEASE")
                attempt = await requester.send(limit, commands, first, is_holding=True, is_cleanup=True)
                # After a 0, a late attempt may have acquired the lock again, with another token.
                needs_withdrawal = 0 in attempt.replies
                if was_held and needs_withdrawal and not attempt.is_retry:
                    with self._mutex:
                        self.reason = ""
                        self.lose(GONE)
            if needs_withdrawal:
                await requester.send(limit, self._withdrawals(), is_cleanup=True)
            is_confirmed = True
        except Exception as error:
            if self.is_handed_out and not isinstance(error, Unavailable):
                failure = error
        requester.close_blocked()
        self._leave_line()
        self._finish(is_confirmed)
        if failure is not None:
            raise failure

    def _finish(self, is_confirmed: bool) -> None:
        self.lost.refresh = None
        self.core.leave(self, self.terms.owner, is_confirmed)
        if self._keeper is not None:
            self._keeper.wake()
