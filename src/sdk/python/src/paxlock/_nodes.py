"""The connections to one cluster."""

from __future__ import annotations

import math
import os
import re
import socket
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

import redis

from ._errors import REPEATABLE

_STEP_TIME = 20  # A connection that is silent for this long is closed.


@dataclass
class Attempt:
    node: int
    wait: float = 0
    is_retry: bool = False
    sent: float = field(default_factory=time.monotonic)
    replaced: float = math.inf  # When the next attempt started or the request ended.


class Nodes:
    def __init__(self, urls: Sequence[str], patience: float, options: dict[str, Any]) -> None:
        self.patience = patience
        self.current = 0
        options.update(socket_timeout=_STEP_TIME, socket_connect_timeout=_STEP_TIME)
        options.setdefault("redis_connect_func", _log_in)
        # Waiting requests must not use up the connections that renewals need.
        options.update(max_connections=2**31, protocol=2)
        self.pools = [redis.ConnectionPool.from_url(url, **options) for url in urls]
        for pool in self.pools:
            verifies = pool.connection_kwargs.get("ssl_cert_reqs", "required") not in (None, "none", 0)
            if verifies and pool.connection_class is redis.SSLConnection:
                pool.connection_kwargs.setdefault("ssl_check_hostname", True)  # Off in redis-py 5.
        # A failover to another database or tenant would find the lock free.
        logins = [pool.connection_kwargs for pool in self.pools]
        if len({(one.get("username"), one.get("db", 0)) for one in logins}) > 1:
            raise ValueError("all URLs must have the same user and database")

    def address(self, node: int) -> str:
        options = self.pools[node].connection_kwargs
        return str(options.get("path") or f"{options.get('host', 'localhost')}:{options.get('port', 6379)}")

    def call(self, attempt: Attempt, *commands: Sequence[Any]) -> list[Any]:
        """Sends the commands as one pipeline, and returns their replies. An attempt that waits has one command."""
        pool = self.pools[attempt.node]
        connection = pool.get_connection(commands[0][0]) if redis.VERSION < (5, 3) else pool.get_connection()
        try:
            if attempt.wait > 0:
                connection.send_command("LOCK.SESSION")  # Keeps the queue position if this connection closes.
                connection.read_response()
                commands = ([*commands[0], "WAIT", math.ceil(attempt.wait * 1000)],)
            connection.send_packed_command(connection.pack_commands(commands))
            while attempt.wait > 0 and not connection.can_read(1):
                if time.monotonic() > attempt.replaced + _STEP_TIME:
                    raise redis.TimeoutError("the node did not reply")
            return [connection.read_response() for _ in commands]
        except BaseException as error:
            if len(commands) > 1 or not REPEATABLE.match(str(error)):
                connection.disconnect()  # The next request must not receive this one's reply.
            raise
        finally:
            pool.release(connection)


def _log_in(connection: Any) -> None:
    connection.on_connect()
    if not connection.client_name:
        with suppress(redis.ResponseError):  # The user may lack the permission.
            name = re.sub("[^!-~]", "_", f"{socket.gethostname()}:{os.getpid()}")
            connection.send_command("CLIENT", "SETNAME", name)
            connection.read_response()
