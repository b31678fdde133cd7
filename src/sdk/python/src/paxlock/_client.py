"""The connections to one cluster."""

from __future__ import annotations

import asyncio
import math
import os
import re
import socket
import time
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import Any

import redis

from ._errors import REPEATABLE
from ._lock import Attempt, Lock
from ._threads import in_thread

_STEP_TIME = 20  # A connection that is silent for this long is closed.


class Paxlock:
    """A thread-safe client for one cluster. All times are in seconds."""

    def __init__(self, urls: Sequence[str], *, ttl: float = 10, **options: Any) -> None:
        """`ttl` is the lease. `options`, such as `ssl_ca_certs`, are passed to redis-py."""
        if isinstance(urls, str) or not urls or not 1 <= ttl < math.inf:
            raise ValueError("pass a list of redis:// URLs, and a ttl of at least 1 second")
        self._ttl = ttl
        self._patience = min(2, ttl / 5)  # Leaves a renewal time to try three nodes.
        options.update(socket_timeout=_STEP_TIME, socket_connect_timeout=_STEP_TIME)
        options.setdefault("redis_connect_func", _log_in)
        # Waiting requests must not use up the connections that renewals need.
        options.update(max_connections=2**31, protocol=2)
        self._pools = [redis.ConnectionPool.from_url(url, **options) for url in urls]
        for pool in self._pools:
            verifies = pool.connection_kwargs.get("ssl_cert_reqs", "required") not in (None, "none", 0)
            if verifies and pool.connection_class is redis.SSLConnection:
                pool.connection_kwargs.setdefault("ssl_check_hostname", True)  # Off in redis-py 5.
        # A failover to another database or tenant would find the lock free.
        logins = [pool.connection_kwargs for pool in self._pools]
        if len({(one.get("username"), one.get("db", 0)) for one in logins}) > 1:
            raise ValueError("all URLs must have the same user and database")
        self._current = 0

    @contextmanager
    def lock(self, key: str, *, wait: float = 0) -> Iterator[Lock]:
        """Holds `key` during a `with` block, which raises LockLost at its end after a loss."""
        lock, pid = Lock(self, key), os.getpid()
        lock._acquire(wait)
        try:
            in_thread(lock._watch_deadline)
            yield lock
        finally:
            if os.getpid() == pid:  # A forked child must not release its parent's lock.
                lock._release()
        if lock.lost.is_set():
            lock.check()

    @asynccontextmanager
    async def async_lock(self, key: str, *, wait: float = 0) -> AsyncIterator[Lock]:
        """Holds `key` during an `async with` block. A loss cancels the block, which raises LockLost."""
        lock = Lock(self, key)
        await lock._acquire_async(wait)
        task: Any = asyncio.current_task()
        is_inside, interrupted, is_own_cancellation = True, False, False

        def interrupt(_: object) -> None:
            nonlocal interrupted
            interrupted = is_inside and task.cancel()

        try:
            watch = asyncio.wrap_future(in_thread(lock._watch_deadline))
            watch.add_done_callback(interrupt)
            try:
                yield lock
            finally:
                is_inside = False
                watch.cancel()
                # Before Python 3.11, a task does not count its cancellations.
                is_own_cancellation = interrupted and not (hasattr(task, "uncancel") and task.uncancel())
        except asyncio.CancelledError:
            if not is_own_cancellation:
                raise
        finally:
            await asyncio.wrap_future(in_thread(lock._release, must_run=True))
        if lock.lost.is_set():
            lock.check()

    def close(self) -> None:
        """Closes the connections. Release all locks first."""
        for pool in self._pools:
            pool.disconnect()

    def _call(self, attempt: Attempt, *args: Any) -> Any:
        pool = self._pools[attempt.node]
        connection = pool.get_connection(args[0]) if redis.VERSION < (5, 3) else pool.get_connection()
        try:
            if attempt.wait > 0:
                connection.send_command("LOCK.SESSION")  # Keeps the queue position if this connection closes.
                connection.read_response()
                args += ("WAIT", math.ceil(attempt.wait * 1000))
            connection.send_command(*args)
            while attempt.wait > 0 and not connection.can_read(1):
                if time.monotonic() > attempt.replaced + _STEP_TIME:
                    raise redis.TimeoutError("the node did not reply")
            return connection.read_response()
        except BaseException as error:
            if not REPEATABLE.match(str(error)):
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
