"""Retries requests until a node replies. See docs/writing-a-client.md for the rules."""

from __future__ import annotations

import itertools
import logging
import math
import random
import time
from collections.abc import Callable, Sequence

from . import _hubs
from ._errors import BAD_CERTIFICATE, Deadlock, Unavailable, is_node_failure, is_temporary
from ._link import Attempt
from ._loop import Task, sleep
from ._nodes import Nodes

Commands = Sequence[Sequence[bytes]]

REQUEST_TIME = 10  # Added to the wait. Outlasts a failover or a slow name lookup.
_PROMPT = 0.05  # How long the application's own thread waits for a reply.
_WARNING_INTERVAL = 10  # The retries of one request in between are logged at the debug level.
_LISTED = 10  # With many waiters, parsing longer lists of the queue would delay renewals.
_LONGEST_WAIT = 24 * 3600  # A longer wait takes several requests.
_OPEN_WAITS = 3  # The connections that one waiter may keep open to silent nodes.


class Requester:
    """Sends the requests of one acquisition, observer or setting. With an `id`, it numbers every attempt."""

    def __init__(self, nodes: Nodes, ttl: float, key: bytes, owner: bytes = b"", id: bytes = b"") -> None:
        self.patience = min(2, ttl / 5)  # Leaves a renewal time to try three nodes.
        self.doubts = 0  # The attempts that were not refused, and so may have left something to withdraw.
        self.is_stopped = self._has_reply = False
        self._nodes, self._key, self._owner = nodes, key, owner
        # Redlock ports, which do not share their locks, reject IDs with this prefix.
        self._id = b"failover/" + id if id and len(nodes.all) > 1 else id
        self._numbers = itertools.count(1)
        self._sleepers: set[Task] = set()
        self._blocked: list[Attempt] = []

    def stop(self) -> None:
        """Makes current and later requests raise Unavailable, unless they are sent with `is_cleanup`. Thread-safe."""
        self.is_stopped = True
        for task in self._sleepers.copy():
            task.wake()

    async def sleep(self, until: float) -> None:
        """Also returns after `stop`."""
        self._sleepers.add(task := self._nodes.loop.current)
        if not self.is_stopped:
            await sleep(until)
        self._sleepers.discard(task)

    def close_blocked(self, keep: int = 0) -> None:
        """Closes the connections on which attempts still block, except the latest ones."""
        self._blocked = [attempt for attempt in self._blocked if not attempt.is_done]
        while len(self._blocked) > keep:
            self._blocked.pop(0).link.close()

    def try_here(self, commands: Commands, wait: float = 0, is_cleanup: bool = False) -> Attempt | None:
        """Makes a first attempt in the caller's thread, which costs far less CPU time than a switch to the loop.

        Returns None without an idle connection, or if patched sockets are tied to the loop's thread. Unless the attempt
        has succeeded, pass it to `send`.
        """
        if _hubs.current() is not None:
            return None
        index = self._nodes.current
        link = self._nodes.all[index].take_idle()
        if link is None:
            return None
        if wait <= 0 or link.has_session:
            attempt = self._new(index, commands, wait)
            if is_cleanup or not self.is_stopped:  # Checked last, so that a withdrawal has a higher number.
                link.exchange(attempt, _PROMPT)
                return attempt
        link.give_back()
        return None

    async def send(
        self,
        limit: float,
        commands: Commands,
        first: Attempt | None = None,
        wait_until: float = -math.inf,
        blocks: float = 0,
        is_holding: bool = False,
        is_cleanup: bool = False,
    ) -> Attempt:
        """Returns the first attempt that succeeds.

        An attempt that fails or is silent starts another at the next node. A silent one may still succeed.
        The request queues until `wait_until`. `blocks` is how long another kind of command may delay its reply.
        """
        nodes, count, task = self._nodes, len(self._nodes.all), self._nodes.loop.current
        name = b"%b %b" % (commands[0][0], self._key)
        attempts: list[Attempt] = []
        latest: Attempt | None = None
        due = warned = -math.inf
        started, patience, leave_node = 0, 0.0, False
        untrusted: set[int] = set()
        error: Exception | None = None
        cause: object = None  # Why the next attempt is needed. None is no fault.

        def on_probe(attempt: Attempt, is_queued: bool) -> None:
            nonlocal due, cause, leave_node
            if attempt.replaced == math.inf:
                leave_node = is_queued
                due, cause = (time.monotonic() + patience, "no reply") if is_queued else (0, None)
                task.wake()

        try:
            while is_cleanup or not self.is_stopped:
                now = time.monotonic()
                for attempt in [each for each in attempts if each.is_done]:
                    attempts.remove(attempt)
                    if attempt.error is None:
                        self.doubts -= attempt.replies == [None]
                        if attempt.replies == [None] and attempt is not latest and now < wait_until:
                            continue  # A later attempt has taken over the queue position.
                        nodes.current, self._has_reply = attempt.node, True
                        return attempt
                    error = attempt.error
                    if not is_temporary(error):
                        raise Deadlock(str(error)) if str(error).startswith("DEADLOCK ") else error
                    if not self._has_reply and BAD_CERTIFICATE.search(str(error)):  # A holder keeps trying.
                        untrusted.add(attempt.node)
                    if attempt is latest:
                        latest.replaced, leave_node, cause = now, is_node_failure(error), error
                        due = now + random.uniform(0, min(0.02 * started, 0.25))
                if now >= limit or len(untrusted) == count:
                    break
                is_silent = latest is not None and not latest.is_done
                if is_silent and latest and latest.wait <= 0:  # A pipeline that still delivers replies is only long.
                    due = max(due, latest.link.active + patience)
                if now < due:
                    await (sleep if is_cleanup else self.sleep)(min(due, limit))
                    continue
                node = nodes.current if latest is None else latest.node
                if cause is not None:
                    level = logging.DEBUG if now < warned + _WARNING_INTERVAL else logging.WARNING
                    warned = now if level == logging.WARNING else warned
                    message = "retrying %r, which failed at %s: %s"
                    nodes.loop.log(level, message, name.decode(errors="replace"), nodes.all[node].address, cause)
                if latest is not None:
                    latest.replaced = min(latest.replaced, now)
                if leave_node:  # The idle connections to this node are probably broken too.
                    nodes.all[node].close_idle()
                    node = nodes.current = (node + 1) % count
                latest = first if first and not started else self._new(node, commands, wait_until - now)
                latest.is_retry, latest.on_done = started > 0, task.wake
                if latest is not first:
                    nodes.all[node].send(latest, self.patience, is_holding, blocks > 0, is_silent)
                if latest.wait > 0 or blocks > 0:
                    self.close_blocked(_OPEN_WAITS - 1)
                    self._blocked.append(latest)
                if latest.wait > 0:
                    nodes.loop.spawn(self._probe(latest, on_probe))
                patience = blocks + self.patience * (2 ** (len(attempts) // count) + (0.5 if latest.wait > 0 else 0))
                due, started, leave_node, cause = now + patience, started + 1, True, "no reply"
                attempts.append(latest)
        finally:
            if latest := latest or first:
                latest.replaced = time.monotonic()
        raise Unavailable(f"{name.decode(errors='replace')}: {error or 'no reply'}") from error

    def _new(self, node: int, commands: Commands, wait: float) -> Attempt:
        wait = min(wait, _LONGEST_WAIT)
        self.doubts += 1
        more = [b"SEQ", self._id, b"%d" % next(self._numbers)] if self._id else []
        if wait > 0:
            more += [b"WAIT", b"%d" % math.ceil(wait * 1000)]
        return Attempt(node, [[*command, *more] for command in commands], wait)

    async def _probe(self, attempt: Attempt, report: Callable[[Attempt, bool], None]) -> None:
        """Confirms a wait until it is in doubt. A frozen node and a dropped connection cause no error."""
        for count in itertools.count(1):
            due = time.monotonic() + self.patience / 2
            while time.monotonic() < due:
                await sleep(due)
            if attempt.is_done or time.monotonic() >= min(attempt.replaced, attempt.sent + attempt.wait):
                return
            lists = count % 5 == 0
            command = [b"LOCK.QUEUE", b"COUNT", b"%d" % _LISTED] if lists else [b"LOCK.TOKEN", b"OWNER", self._owner]
            probe = Attempt(attempt.node, [[command[0], self._key, *command[1:]]])
            probe.on_done = self._nodes.loop.current.wake
            self._nodes.all[attempt.node].send(probe, self.patience)
            while not probe.is_done and not self.is_stopped:
                await self.sleep(math.inf)
            if self.is_stopped or is_node_failure(probe.error):
                return
            [reply] = probe.replies or [None]
            is_unknown = probe.error is not None or (lists and not any(self._owner in waiter for waiter in reply))
            if probe.error is None and (is_unknown and len(reply) < _LISTED if lists else reply is not None):
                return
            report(attempt, not is_unknown or time.monotonic() < attempt.sent + 60)
