"""A fair, renewed, exclusive Paxlock lock. Copy this file into your project.

Needs redis-py 8. MIT licence. docs/writing-a-client.md explains the rules.
"""

from __future__ import annotations

import itertools
import math
import os
import random
import re
import threading
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from concurrent import futures
from contextlib import contextmanager, suppress
from typing import Any

import redis
from redis import exceptions

_TEMPORARY = re.compile(r"(TRYAGAIN|CLUSTERDOWN|UNKNOWN|MISCONF|STALE) |QUOTA .* come back in")
_LONGEST_WAIT = 24 * 3600  # A longer wait takes several requests.


class NotAcquired(Exception):
    """The lock did not become free in time."""


class LockLost(Exception):
    """Another process may hold the lock."""


class Unavailable(Exception):
    """No node could serve the request in time."""


class Paxlock:
    """A thread-safe client for one cluster. All times are in seconds."""

    def __init__(self, urls: Sequence[str], *, ttl: float = 10, **options: Any) -> None:
        """`ttl` is the lease. `options`, such as `ssl_ca_certs`, are passed to redis-py."""
        if isinstance(urls, str) or not urls or not 1 <= ttl < math.inf:
            raise ValueError("pass a list of redis:// URLs, and a ttl of at least 1 second")
        self._ttl = ttl
        self._timeout = min(2, ttl / 5)  # Leaves a renewal time to try three nodes.
        options.update(socket_timeout=self._timeout, socket_connect_timeout=self._timeout)
        # Waiting requests must not use up the connections that renewals need.
        options.update(max_connections=2**31, protocol=2)
        self._pools = [redis.ConnectionPool.from_url(url, **options) for url in urls]
        # A failover to another database or tenant would find the lock free.
        logins = [pool.connection_kwargs for pool in self._pools]
        if len({(one.get("username"), one.get("db", 0)) for one in logins}) > 1:
            raise ValueError("all URLs must have the same user and database")
        self._current = 0

    @contextmanager
    def lock(self, key: str, *, wait: float = 0) -> Iterator[Lock]:
        """Holds `key` during a `with` block, which raises LockLost at its end after a loss."""
        if not wait >= 0:
            raise ValueError("wait must be 0 or more")
        lock, pid = Lock(self, key), os.getpid()
        lock._acquire(wait)
        try:
            threading.Thread(target=lock._keep_renewing, daemon=True).start()
            threading.Thread(target=lock._watch_deadline, daemon=True).start()
            yield lock
        finally:
            if os.getpid() == pid:  # A forked child must not release its parent's lock.
                lock._release()
        if lock.lost.is_set():
            lock.check()

    def close(self) -> None:
        """Closes the connections. Release all locks first."""
        for pool in self._pools:
            pool.disconnect()

    def _call(self, node: int, args: Sequence[Any], wait: float = 0) -> Any:
        connection = self._pools[node].get_connection()
        try:
            if wait > 0:  # Keeps the queue position if this connection closes.
                connection.send_command("LOCK.SESSION")
                connection.read_response()
            connection.send_command(*args)
            if not connection.can_read(wait + self._timeout):
                raise redis.TimeoutError("the node did not reply")
            return connection.read_response()
        except BaseException:
            connection.disconnect()  # The next request must not receive this one's reply.
            raise
        finally:
            self._pools[node].release(connection)

    def _call_waiting(self, node: int, args: Sequence[Any], wait: float) -> Any:
        """Probes the node during the wait, because a frozen node keeps its connections open."""
        reply: futures.Future[Any] = futures.Future()

        def run() -> None:
            try:
                reply.set_result(self._call(node, [*args, "WAIT", math.ceil(wait * 1000)], wait))
            except Exception as error:
                reply.set_exception(error)

        threading.Thread(target=run, daemon=True).start()
        while not futures.wait([reply], self._timeout / 2).done:
            try:
                self._call(node, ["LOCK.TOKEN", args[1]])
            except redis.RedisError as error:
                if _is_temporary(error):
                    raise
        return reply.result()


class Lock:
    """Send `token` with every write. The event `lost` is set when the lock is lost."""

    def __init__(self, client: Paxlock, key: str) -> None:
        self.key = key
        self.token = 0
        self.lost = threading.Event()
        self._client = client
        self._owner = uuid.uuid4().hex
        self._ttl_ms = round(client._ttl * 1000)
        self._numbers = itertools.count(1)
        self._deadline = 0.0
        self._mutex = threading.Lock()
        self._ended = threading.Event()
        self._reason = ""

    def check(self) -> None:
        """Raises LockLost unless the lock is held. Call it before a step that cannot be undone."""
        if not self._is_held():
            raise LockLost(f"{self.key}: {self._reason}")

    def _is_held(self) -> bool:
        if time.monotonic() >= self._deadline:
            self._end("the lease could not be renewed in time")
        return not self._ended.is_set()

    def _end(self, reason: str, is_loss: bool = True) -> None:
        with self._mutex:
            if not self._ended.is_set():
                self._reason = reason
                self._ended.set()
                if is_loss:
                    self.lost.set()

    def _acquire(self, wait: float) -> None:
        end = time.monotonic() + wait
        retry = self._retry_after(wait)
        try:
            while True:
                reply, sent, _ = self._send(retry, "LOCK.ACQUIRE", self._ttl_ms, wait_until=end)
                if reply is not None:
                    self._accept(reply, sent)
                    # The grant may have happened at any time during the wait.
                    is_fresh = self._deadline - time.monotonic() > self._client._ttl * 2 / 3
                    if is_fresh or self._renew(retry):
                        return
                if time.monotonic() >= end:
                    break
        except BaseException:
            with suppress(Unavailable, redis.RedisError):
                self._send(self._retry_after(0), "LOCK.RELEASE", "WITHDRAW")
            raise
        raise NotAcquired(f"{self.key} was not free within {wait} s")

    def _accept(self, reply: Sequence[Any], sent: float) -> None:
        self.token = int(reply[0])
        self._deadline = sent + (reply[1] * 0.99 - 2) / 1000  # Allows for drift and rounding.

    def _renew(self, retry: Callable[[], bool]) -> bool:
        reply, sent, _ = self._send(retry, "LOCK.RENEW", self._ttl_ms, "TOKEN", self.token)
        if reply is not None:
            self._accept(reply, sent)
        return reply is not None

    def _keep_renewing(self) -> None:
        try:
            while not self._ended.wait(self._deadline - time.monotonic() - self._client._ttl * 2 / 3):
                if self._is_held() and not self._renew(self._is_held):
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
            reply, _, retried = self._send(self._retry_after(0), "LOCK.RELEASE", "TOKEN", self.token)
            if was_held and reply == 0 and not retried:
                self._reason = "the lock was broken or has expired"
                self.lost.set()

    def _retry_after(self, wait: float) -> Callable[[], bool]:
        """Allows retries during `wait`, and then for long enough to outlast a failover."""
        limit = time.monotonic() + wait + 5
        return lambda: time.monotonic() < limit

    def _send(
        self, retry: Callable[[], bool], command: str, *rest: Any, wait_until: float = -math.inf
    ) -> tuple[Any, float, bool]:
        """Tries the nodes in turn. Returns the reply, its send time, and whether it is a retry's."""
        client, node, failures = self._client, self._client._current, 0
        # Redlock ports, which do not share their locks, reject IDs with this prefix.
        seq_id = ("failover/" if len(client._pools) > 1 else "") + self._owner
        while True:
            args = [command, self.key, self._owner, *rest, "SEQ", seq_id, next(self._numbers)]
            sent = time.monotonic()
            wait = min(wait_until - sent, _LONGEST_WAIT)
            try:
                reply = client._call_waiting(node, args, wait) if wait > 0 else client._call(node, args)
                return reply, sent, failures > 0
            except redis.RedisError as error:
                if not _is_temporary(error):
                    raise
                node = client._current = (node + 1) % len(client._pools)
                failures += 1
                time.sleep(random.uniform(0, min(0.02 * failures, 0.25)))
                if not retry():
                    raise Unavailable(f"{command} {self.key}: {error}") from error


def _is_temporary(error: redis.RedisError) -> bool:
    if isinstance(error, (redis.ConnectionError, redis.TimeoutError)):
        return not isinstance(error, redis.AuthenticationError)
    # redis-py removes the code from the message of the errors that it knows.
    known = isinstance(error, (exceptions.TryAgainError, exceptions.ClusterDownError))
    return known or _TEMPORARY.match(str(error)) is not None
