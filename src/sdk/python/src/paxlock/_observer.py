"""Follows the leader of an election."""

from __future__ import annotations

import math
import re
import time
from dataclasses import dataclass
from typing import Any

from ._errors import Unavailable
from ._nodes import Nodes
from ._requester import REQUEST_TIME, Requester

_ROUND = 4  # Only the end of a round reveals a frozen node or a dropped connection.


@dataclass(frozen=True)
class Leader:
    """The leader as observers see it. `token` is higher than that of every earlier leader."""

    candidate: str
    token: int
    data: str


class Observer:
    def __init__(self, nodes: Nodes, key: str) -> None:
        self.leader: Leader | None = None
        self.requester = Requester(nodes, key)
        self._key, self._version, self._is_first = key, 0, True

    def advance(self) -> bool:
        """Waits until `leader` has its first or its next value. Returns False once the requester is stopped."""
        while True:
            limit = time.monotonic() + REQUEST_TIME if self._is_first else math.inf
            command = ["LOCK.WATCH", self._key, self._version, "WAIT", _ROUND * 1000]
            try:
                [state], _ = self.requester.send(limit, command, blocks=_ROUND if self._version else 0)
            except Unavailable:
                if self.requester.is_stopped:
                    return False
                raise
            # After a quiet round, read the state again, because a cluster that was replaced has lower versions.
            self._version = 0 if state is None else int(state[0])
            if state is not None and ((leader := _leader_of(state[1])) != self.leader or self._is_first):
                self.leader, self._is_first = leader, False
                return True


def _leader_of(info: list[Any] | None) -> Leader | None:
    holders = _fields(info or []).get("holders")
    if not holders:
        return None
    holder = _fields(holders[0])
    return Leader(re.sub(r":[0-9a-f]{32}\Z", "", _text(holder["owner"])), int(holder["token"]), _text(holder["data"]))


def _fields(pairs: list[Any]) -> dict[str, Any]:
    return dict(zip(map(_text, pairs[::2]), pairs[1::2]))


def _text(value: bytes | str | None) -> str:
    return value.decode(errors="replace") if isinstance(value, bytes) else value or ""
