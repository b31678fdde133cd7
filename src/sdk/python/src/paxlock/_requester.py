"""Retries requests until a node replies. See docs/writing-a-client.md for the rules."""

from __future__ import annotations

import itertools
import logging
import math
import queue
import random
import threading
import time
from collections.abc import Callable, Sequence
from concurrent import futures
from typing import Any

import redis

from ._errors import BAD_CERTIFICATE, REPEATABLE, Unavailable, is_node_failure
from ._nodes import Attempt, Nodes
from ._threads import in_thread

log = logging.getLogger("paxlock")

REQUEST_TIME = 10  # Added to the wait. Outlasts a failover or a slow name lookup.
_WARNING_INTERVAL = 10  # The retries of one request in between are logged at the debug level.
_LISTED = 10  # With many waiters, parsing longer lists of the queue would delay renewals.
_LONGEST_WAIT = 24 * 3600  # A longer wait takes several requests.


class Requester:
    """Sends the requests of one acquisition or observer. With an `owner`, it numbers every attempt."""

    def __init__(self, nodes: Nodes, key: str, owner: str = "") -> None:
        self.number = 0
        self._nodes, self._key, self._owner = nodes, key, owner
        self._id = owner[-32:]
        self._mutex = threading.Lock()
        self._has_reply = self.is_stopped = False
        self._wake: Callable[[], None] = lambda: None

    def stop(self) -> None:
        """Makes the current request and later ones raise Unavailable, unless they are sent with `is_cleanup`."""
        self.is_stopped = True
        self._wake()

    def send(
        self,
        limit: float,
        *commands: Sequence[Any],
        wait_until: float = -math.inf,
        blocks: float = 0,
        is_cleanup: bool = False,
    ) -> tuple[list[Any], Attempt]:
        """Returns the first replies to any attempt, and that attempt.

        An attempt that fails or is silent starts another at the next node. A silent one may still succeed.
        The request queues until `wait_until`. `blocks` is how long another kind of command may delay its reply.
        """
        nodes, count, name = self._nodes, len(self._nodes.pools), f"{commands[0][0]} {self._key}"
        # An event is an attempt with its result, or with a report from `_probe`.
        events: queue.SimpleQueue[tuple[Any, futures.Future[Any] | str]] = queue.SimpleQueue()
        self._wake = lambda: events.put((None, "stopped"))

        def start(node: int) -> Attempt:
            new = Attempt(node, min(wait_until - time.monotonic(), _LONGEST_WAIT), started > 0)
            with self._mutex:
                self.number += 1
                # Redlock ports, which do not share their locks, reject IDs with this prefix.
                sequence = ["SEQ", ("failover/" if count > 1 else "") + self._id, self.number] if self._id else []
            call = in_thread(nodes.call, new, *([*each, *sequence] for each in commands), must_run=new.wait <= 0)
            call.add_done_callback(lambda _: events.put((new, call)))
            if new.wait > 0:
                in_thread(self._probe, new, call, lambda report: events.put((new, report)))
            return new

        latest, leave_node, patience = Attempt(nodes.current), False, 0.0
        due = warned = -math.inf
        started = unanswered = 0
        untrusted: set[int] = set()
        error: BaseException | None = None
        cause: object = None  # Why the next attempt is needed. None is no fault.
        try:
            while (now := time.monotonic()) < limit and (is_cleanup or not self.is_stopped):
                if now >= due and events.empty():
                    latest.replaced, node, previous = now, latest.node, latest.node
                    if leave_node:  # The idle connections to this node are probably broken too.
                        nodes.pools[node].disconnect(inuse_connections=False)
                        node = nodes.current = (node + 1) % count
                    latest, leave_node = start(node), True
                    if cause is not None:
                        level = logging.DEBUG if now < warned + _WARNING_INTERVAL else logging.WARNING
                        warned = now if level == logging.WARNING else warned
                        log.log(level, "retrying %r, which failed at %s: %s", name, nodes.address(previous), cause)
                    patience = blocks + nodes.patience * (2 ** (unanswered // count) + (0.5 if latest.wait > 0 else 0))
                    due, started, unanswered, cause = now + patience, started + 1, unanswered + 1, "no reply"
                try:
                    attempt, result = events.get(timeout=max(min(due, limit) - now, 0))
                except queue.Empty:
                    continue
                now = time.monotonic()
                if isinstance(result, str):
                    if attempt is latest and now < latest.replaced:
                        leave_node = result == "queued"
                        due, cause = (now + patience, "no reply") if leave_node else (now, None)
                    continue
                unanswered -= 1
                if (failure := result.exception()) is None:
                    if result.result() == [None] and attempt is not latest and now < wait_until:
                        continue  # A later attempt has taken over the queue position.
                    nodes.current, self._has_reply = attempt.node, True
                    return result.result(), attempt
                error = failure
                if not is_node_failure(error) and not REPEATABLE.match(str(error)):
                    raise error
                if not self._has_reply and BAD_CERTIFICATE.search(str(error)):  # A holder keeps trying.
                    untrusted.add(attempt.node)
                    if len(untrusted) == count:
                        break
                if attempt is latest:
                    latest.replaced, leave_node, cause = now, is_node_failure(error), error
                    due = now + random.uniform(0, min(0.02 * started, 0.25))
        finally:
            latest.replaced = time.monotonic()
        raise Unavailable(f"{name}: {error or 'no reply'}") from error

    def _probe(self, attempt: Attempt, call: futures.Future[Any], report: Callable[[str], None]) -> None:
        """Confirms a wait until it is in doubt. A frozen node and a dropped connection cause no error."""
        nodes = self._nodes
        for count in itertools.count(1):
            is_done = futures.wait([call], nodes.patience / 2).done
            if is_done or time.monotonic() >= min(attempt.replaced, attempt.sent + attempt.wait):
                return
            is_unknown = False
            try:
                if count % 5 == 0:
                    [waiters] = nodes.call(Attempt(attempt.node), ["LOCK.QUEUE", self._key, "COUNT", _LISTED])
                    is_unknown = self._id not in str(waiters)
                    if is_unknown and len(waiters) < _LISTED:
                        return
                elif nodes.call(Attempt(attempt.node), ["LOCK.TOKEN", self._key, "OWNER", self._owner]) != [None]:
                    return
            except redis.RedisError as error:
                if is_node_failure(error):
                    return
                is_unknown = True
            report("repeat" if is_unknown and time.monotonic() > attempt.sent + 60 else "queued")
