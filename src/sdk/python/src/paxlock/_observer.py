"""Follows the leader of an election."""

from __future__ import annotations

import math
import re
import time
from dataclasses import dataclass
from typing import Any

from ._errors import Unavailable
from ._link import fields
from ._requester import REQUEST_TIME, Requester

_ROUND = 4  # Only the end of a round reveals a frozen node or a dropped connection.


@dataclass(frozen=True)
class Leader:
    """The leader as observers see it. `token` is higher than that of every earlier leader."""

    candidate: str
    token: int
    data: str


class Observer:
    def __init__(self, requester: Requester, key: bytes) -> None:
        self.leader: Leader | None = None
        self._requester, self._key, self._version, self._is_first = requester, key, 0, True

    async def advance(self) -> bool:
        """Waits until `leader` has its first or its next value. Returns False once the requester is stopped."""
        while True:
            limit = time.monotonic() + REQUEST_TIME if self._is_first else math.inf
            command = [b"LOCK.WATCH", self._key, b"%d" % self._version, b"WAIT", b"%d" % (_ROUND * 1000)]
            try:
                [state] = (await self._requester.send(limit, [command], blocks=_ROUND if self._version else 0)).replies
            except Unavailable:
                if self._requester.is_stopped:
                    return False
                raise
            # After a quiet round, read the state again, because a cluster that was replaced has lower versions.
            self._version = 0 if state is None else int(state[0])
            if state is not None and ((leader := _leader_of(state[1])) != self.leader or self._is_first):
                self.leader, self._is_first = leader, False
                return True


def _leader_of(info: list[Any] | None) -> Leader | None:
    holders = fields(info).get(b"holders")
    if not holders:
        return None
    owner, token, data = (fields(holders[0])[name].decode(errors="replace") for name in (b"owner", b"token", b"data"))
    return Leader(re.sub(r":[0-9a-f]{32}\Z", "", owner), int(token), data)
