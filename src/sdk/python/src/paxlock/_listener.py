"""Reports breaks and revocations to holders, from one subscribed connection. See rule 13 of writing-a-client.md."""

from __future__ import annotations

import functools
import json
import random
import time
from typing import TYPE_CHECKING

from ._errors import is_temporary
from ._link import Attempt, Link, fields
from ._loop import Task, sleep
from ._nodes import Nodes

if TYPE_CHECKING:
    from ._acquisition import Acquisition

GONE = "the lock was broken or has expired"
_LOSSES = ("broken", "expired", "lost", "released")
_PATIENCE = 2
_LINGER = 10  # How long the connection is kept for the next lock.

_Holders = dict[bytes, dict[bytes, "Acquisition"]]  # By key and token.


class Listener:
    def __init__(self, nodes: Nodes) -> None:
        self._nodes = nodes
        self._prefix = b"__lock@%d__:" % int(nodes.all[0].options.get("db") or 0)
        self._holders: _Holders = {}
        self._due: _Holders = {}  # The keys to subscribe to or unsubscribe from, with the holders to check then.
        self._failed: list[Acquisition] = []
        self._task: Task | None = None
        self._needed = 0.0

    def add(self, holder: Acquisition) -> None:
        """Also reads the state again if the holder is already known."""
        if not holder.is_renewed():
            return
        for key, token in holder.tokens.items():
            self._holders.setdefault(key, {})[token] = holder
            self._due.setdefault(key, {})[token] = holder
        self._task = self._task or Task(self._nodes.loop, self._run())
        self.wake()

    def remove(self, holder: Acquisition) -> None:
        self._needed = time.monotonic() + _LINGER
        for key, token in holder.tokens.items():
            if self._holders.get(key, {}).pop(token, None) and not self._holders[key]:
                del self._holders[key]
                self._due[key] = {}
        self.wake()

    def wake(self) -> None:
        if self._task is not None:
            self._task.wake()

    def _is_needed(self) -> bool:
        return bool(self._holders) or (time.monotonic() < self._needed and not self._nodes.loop.is_stopping)

    async def _run(self) -> None:
        nodes, node, failures = self._nodes, self._nodes.current, 0
        while self._holders:
            current, started = nodes.current, time.monotonic()
            reserved = nodes.all[current].shared(_PATIENCE)
            link = nodes.all[node].open(lambda _: self.wake(), reserved)
            link.on_message = self._on_message
            self._due, ping = {key: dict(holders) for key, holders in self._holders.items()}, started + 1
            # Only other requests can tell that a node is cut off, so follow them.
            while self._is_needed() and nodes.current == current:
                if link.is_closed or link.has_failed or link.is_silent(_PATIENCE * 2 ** (failures // len(nodes.all))):
                    break
                if time.monotonic() >= ping:
                    link.send(Attempt(node, [[b"PING"]]))
                    ping = time.monotonic() + 1
                    while self._failed:
                        self.add(self._failed.pop())
                while self._due:
                    self._subscribe(link, node, *self._due.popitem())
                await sleep(ping)
            failures = 0 if link.active > started + _PATIENCE else min(failures + 1, 3 * len(nodes.all))
            link.close()
            node = (node + 1) % len(nodes.all) if nodes.current == current else nodes.current
            due = time.monotonic() + random.uniform(0.05, 0.1) * (1 + failures)
            while self._holders and time.monotonic() < due:
                await sleep(due)
        self._task = None

    def _subscribe(self, link: Link, node: int, key: bytes, unread: dict[bytes, Acquisition]) -> None:
        attempt = Attempt(node, [[b"SUBSCRIBE" if key in self._holders else b"UNSUBSCRIBE", self._prefix + key]])
        attempt.on_done = functools.partial(self._read, attempt, key, unread)
        link.send(attempt)

    def _read(self, subscription: Attempt, key: bytes, holders: dict[bytes, Acquisition]) -> None:
        """Reads what the holders missed before the subscription."""
        if not holders or subscription.link.is_closed or self._retries(subscription, holders):
            return
        needs_info = any(holder.needs_info for holder in holders.values())
        commands = [[b"LOCK.INFO", key]] if needs_info else [[b"LOCK.CHECK", key, token] for token in holders]
        attempt = Attempt(subscription.node, commands)

        def compare() -> None:
            if self._retries(attempt, holders) or attempt.error is not None:
                return
            if needs_info:
                info = fields(attempt.replies[0])
                notice = fields(info.get(b"revoke"))
                ages = {each[b"token"]: each[b"since-ms"] for each in map(fields, info.get(b"holders", []))}
            else:
                notice, ages = {}, {token: 0 for token, is_held in zip(holders, attempt.replies) if is_held}
            for token, holder in holders.items():
                if token not in ages:
                    holder.lose(GONE)
                elif notice and notice[b"ago-ms"] <= ages[token] and token in notice.get(b"tokens", [token]):
                    holder.revoked.set()

        attempt.on_done = compare
        self._nodes.all[attempt.node].send(attempt, _PATIENCE)

    def _retries(self, attempt: Attempt, holders: dict[bytes, Acquisition]) -> bool:
        """After a permanent error, such as a missing permission, the next renewal finds a loss."""
        if is_temporary(attempt.error):
            self._failed += holders.values()
        return is_temporary(attempt.error)

    def _on_message(self, channel: bytes, text: bytes) -> None:
        message = json.loads(text)
        holder = self._holders.get(channel[len(self._prefix) :], {}).get(message.get("token", "").encode())
        if holder is not None and message["event"] == "revoked":
            holder.revoked.set()
        elif holder is not None and message["event"] in _LOSSES:
            holder.lose(GONE)
