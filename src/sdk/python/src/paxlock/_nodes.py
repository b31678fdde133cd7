"""Chooses the connection for each attempt. See "Connections" in docs/writing-a-client.md."""

from __future__ import annotations

import os
import re
import socket
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

import redis
from redis.connection import parse_url

from ._link import STEP_TIME, Attempt, Link
from ._loop import Loop


def share_of_files(divisor: int, most: int) -> int:
    """Returns `most`, or less if the process may open only few files."""
    if sys.platform == "win32":
        return most
    files = os.sysconf("SC_OPEN_MAX")
    return most if files < 0 else max(2, min(most, files // divisor))


class Node:
    def __init__(self, loop: Loop, url: str, options: dict[str, Any]) -> None:
        in_url = parse_url(url)
        if "connection_class" in options:
            in_url.pop("connection_class", None)
        options = {"redis_connect_func": _log_in, **options, **in_url}
        options.update(socket_timeout=STEP_TIME, socket_connect_timeout=STEP_TIME, protocol=2)
        self.pool = redis.ConnectionPool(**options)  # Only describes the connections.
        self.options = options = self.pool.connection_kwargs
        verifies = options.get("ssl_cert_reqs", "required") not in (None, "none", 0)
        if verifies and self.pool.connection_class is redis.SSLConnection:
            options.setdefault("ssl_check_hostname", True)  # Off in redis-py 5.
        self.address = str(options.get("path") or f"{options.get('host', 'localhost')}:{options.get('port', 6379)}")
        self._loop = loop
        self._idle: list[Link] = []
        self._short: set[Link] = set()  # Each carries one short request.
        self._shared: dict[bool, Link] = {}  # Pipelines: one for holders, and one for the surplus of other requests.

    def take_idle(self) -> Link | None:
        """Thread-safe."""
        with suppress(IndexError):
            while not (link := self._idle.pop()).is_usable():
                pass
            return link
        return None

    def send(
        self,
        attempt: Attempt,
        patience: float,
        is_holding: bool = False,
        blocks: bool = False,
        after_silence: bool = False,
    ) -> None:
        """After a silent attempt, a holder leaves the pipeline if it can, because one slow key delays all replies."""
        if blocks or attempt.wait > 0:
            reserved = self.shared(patience)
            link = self.take_idle() or self.open(self._recycle, reserved)
        elif len(self._short) >= share_of_files(32, 8) or (is_holding and not after_silence):
            link = self.shared(patience, is_holding)
        else:
            link = self.take_idle() or self.open(self._recycle)
            self._short.add(link)
        link.send(attempt)

    def shared(self, patience: float, is_holding: bool = True) -> Link:
        """Returns a pipelined connection, by default the reserved one. Replaces it if it does not work."""
        link = self._shared.get(is_holding)
        if link is None or not link.is_usable() or link.is_silent(patience):
            if link is not None:
                link.retire()
            link = self._shared[is_holding] = self.open(lambda _: None)
        return link

    def open(self, on_idle: Callable[[Link], None], after: Link | None = None) -> Link:
        link = Link(self._loop, self.pool.connection_class(**self.options), on_idle)
        link.dial(after)
        return link

    def close_idle(self) -> None:
        while link := self.take_idle():
            link.close()

    def close(self) -> None:
        self.close_idle()
        while self._shared:
            self._shared.popitem()[1].retire()

    def _recycle(self, link: Link) -> None:
        self._short.discard(link)
        if self._loop.is_stopping:
            link.close()
        elif not link.is_closed:
            self._idle.append(link)


class Nodes:
    def __init__(self, urls: Sequence[str], options: dict[str, Any]) -> None:
        self.loop = Loop(self.close)
        self.all = [Node(self.loop, url, options) for url in urls]
        self.current = 0
        self._encoder = self.all[0].pool.get_encoder()
        # A failover to another database or tenant would find the lock free.
        if len({(node.options.get("username"), node.options.get("db", 0)) for node in self.all}) > 1:
            raise ValueError("all URLs must have the same user and database")

    def encode(self, *words: Any) -> list[bytes]:
        return [bytes(self._encoder.encode(word)) for word in words]

    def close(self) -> None:
        for node in self.all:
            node.close()


def _log_in(connection: Any) -> None:
    connection.on_connect()
    if not connection.client_name:
        with suppress(redis.ResponseError):  # The user may lack the permission.
            name = re.sub("[^!-~]", "_", f"{socket.gethostname()}:{os.getpid()}")
            connection.send_command("CLIENT", "SETNAME", name)
            connection.read_response()
