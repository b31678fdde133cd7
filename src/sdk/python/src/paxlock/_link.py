"""One connection. redis-py opens it and logs in. It is then used without blocking, which redis-py cannot do."""

from __future__ import annotations

import math
import os
import selectors
import ssl
import time
import weakref
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Any

import redis
from redis.connection import DefaultParser

from . import _hubs
from ._errors import is_node_failure
from ._loop import Loop
from ._threads import Event

STEP_TIME = 20  # A connection that is silent for this long is closed.
_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


class Attempt:
    """A pipeline of commands, and its outcome. `wait` is how long the node may queue it."""

    link: Link

    def __init__(self, node: int, commands: Sequence[Sequence[bytes]], wait: float = 0) -> None:
        self.node, self.commands, self.wait = node, commands, wait
        self.sent = time.monotonic()
        self.replaced = math.inf  # When the next attempt started or the request ended.
        self.is_retry = self.is_done = False
        self.replies: list[Any] = []
        self.error: Exception | None = None
        self.on_done: Callable[[], object] | None = None

    def finish(self, error: Exception | None = None) -> None:
        self.error, self.is_done = self.error or error, True
        on_done, self.on_done = self.on_done, None
        if on_done is not None:
            on_done()


class Link:
    """Belongs to the loop's thread, but in an unpatched process any thread may take an idle one for `exchange`."""

    def __init__(self, loop: Loop, connection: Any, on_idle: Callable[[Link], None]) -> None:
        self.is_closed = self.has_failed = self.has_session = False
        self.on_message: Callable[[bytes, bytes], None] | None = None
        self.active = time.monotonic()  # When the last reply arrived, or the wait for one began.
        # A greenlet of the loop's hub needs no mailbox to wait for another.
        self.dialed = hubs.new_event() if (hubs := _hubs.of_sockets()) else Event()
        self._loop, self._connection, self._on_idle = loop, connection, on_idle
        self._socket: Any = None
        self._pending: deque[Attempt] = deque()
        self._input, self._output, self._events = b"", bytearray(), 0
        _links.add(self)

    def dial(self, after: Link | None = None) -> None:
        """Connects in another thread or greenlet, because name lookups and logins block."""

        def connect() -> None:
            failure = None
            try:
                if after is not None:
                    after.dialed.wait(1)
                self._connection.connect()
            except Exception as error:
                failure = redis.ConnectionError(error) if isinstance(error, OSError) else error
            self.dialed.set()
            self._loop.call(lambda: self._connected(failure))

        self._loop.run_blocking(connect)

    def is_silent(self, seconds: float) -> bool:
        return bool(self._pending) and time.monotonic() >= self.active + seconds

    def is_usable(self) -> bool:
        """Notices if the node has closed a connection that nobody was reading."""
        if self._socket is not None and not self._pending and not self.is_closed:
            self._read()
        return not (self.is_closed or self.has_failed)

    def send(self, attempt: Attempt) -> None:
        attempt.link = self
        if attempt.wait > 0 and not self.has_session:  # A session keeps the queue position if the connection closes.
            session = Attempt(attempt.node, [[b"LOCK.SESSION"]])
            session.on_done = lambda: attempt.finish(session.error) if session.error else self._send_in_session(attempt)
            return self.send(session)
        if not self._output:
            self._loop.call(self.flush)
        self._add(attempt)

    def exchange(self, attempt: Attempt, seconds: float) -> None:
        """Sends and receives in the caller's thread. If the reply is not prompt, the loop takes over."""
        attempt.link = self
        try:
            self._add(attempt)
            self._write()
            if not self.is_closed:
                self._socket.settimeout(seconds)
                self._read()
            if not self.is_closed:
                self._socket.settimeout(0)
        except BaseException:  # After a KeyboardInterrupt, the position in the stream is unknown.
            self.close()
            raise
        if attempt.is_done:
            self._settle()
        else:
            self._loop.call(self.flush)

    def give_back(self) -> None:
        self._on_idle(self)

    def flush(self) -> None:
        if self._socket is not None and not self.is_closed and self._pending:
            self._write()
            self._settle()

    def serve(self) -> None:
        if self._events:
            self._read()
            self._write()
            self._settle()

    def expire(self, now: float) -> None:
        if self.is_silent(STEP_TIME) and (self._pending[0].wait <= 0 or now > self._pending[0].replaced + STEP_TIME):
            self.close(redis.TimeoutError("the node did not reply"))

    def retire(self) -> None:
        """Closes the connection once no reply is outstanding."""
        self.has_failed = True
        if not self._pending:
            self.close()

    def close(self, error: Exception | None = None) -> None:
        if self.is_closed:
            return
        self._select(0)
        self.is_closed = True
        if self._socket is not None:
            self._connection.disconnect()
        while self._pending:
            self._pending.popleft().finish(error or redis.ConnectionError("the connection was closed"))
        self._on_idle(self)

    def _connected(self, error: Exception | None) -> None:
        if error is not None or self.is_closed:
            self._connection.disconnect()
            return self.close(error)
        self._socket, self.active = self._connection._sock, time.monotonic()
        self._socket.settimeout(0)
        self._write()
        self._settle()

    def _send_in_session(self, attempt: Attempt) -> None:
        self.has_session = True
        self._add(attempt)  # `serve` writes it.

    def _add(self, attempt: Attempt) -> None:
        if not self._pending:
            self.active = time.monotonic()
        self._pending.append(attempt)
        for command in attempt.commands:
            self._output += b"*%d\r\n" % len(command)
            self._output += b"".join([b"$%d\r\n%b\r\n" % (len(word), word) for word in command])

    def _write(self) -> None:
        try:
            if self._output and not self.is_closed:
                del self._output[: self._socket.send(self._output)]
        except _WOULD_BLOCK:
            pass
        except OSError as error:
            self.close(redis.ConnectionError(error))

    def _read(self) -> None:
        try:
            data = self._socket.recv(65536)
        except OSError as error:
            if not isinstance(error, _WOULD_BLOCK) and error.errno is not None:  # A timeout has no number.
                self.close(redis.ConnectionError(error))
            return
        if not data:
            return self.close(redis.ConnectionError("the node closed the connection"))
        data, start, self.active = self._input + data, 0, time.monotonic()
        try:
            while start < len(data) and not self.is_closed:
                reply, start = _parse(data, start)
                self._deliver(reply)
        except EOFError:
            pass
        except Exception as error:
            self.close(redis.ConnectionError(f"unexpected reply: {error!r}"))
        self._input = data[start:]

    def _deliver(self, reply: Any) -> None:
        if self.on_message is not None and isinstance(reply, list) and reply[0] == b"message":
            return self.on_message(reply[1], reply[2])
        attempt = self._pending[0]
        attempt.replies.append(reply)
        if isinstance(reply, Exception):
            attempt.error = attempt.error or reply
            self.has_failed |= is_node_failure(reply)  # A load balancer may have a better node.
        if len(attempt.replies) == len(attempt.commands):
            self._pending.popleft().finish()

    def _settle(self) -> None:
        if self.is_closed:
            return
        if self._pending or self.on_message is not None:
            return self._select(selectors.EVENT_READ | (selectors.EVENT_WRITE if self._output else 0))
        self._select(0)
        if self.has_failed:
            self.close()
        else:
            self.give_back()

    def _select(self, events: int) -> None:
        if events != self._events:
            if self._events:
                self._loop.selector.unregister(self._socket)
            if events:
                self._loop.selector.register(self._socket, events, self)
            self._events = events


_links: weakref.WeakSet[Link] = weakref.WeakSet()


def _disconnect_child() -> None:
    """A child's copies of the sockets would keep a dead parent's waiters queued.

    The descriptors are replaced instead of closed, because the socket objects still own their numbers.
    """
    for link in list(_links):
        if (sock := getattr(link._connection, "_sock", None)) is not None and sock.fileno() >= 0:
            with suppress(OSError), open(os.devnull, "rb", buffering=0) as null:
                os.dup2(null.fileno(), sock.fileno(), inheritable=False)
    _links.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_disconnect_child)


def fields(pairs: list[Any] | None) -> dict[bytes, Any]:
    """Reads a map in a RESP2 reply."""
    return dict(zip(pairs[::2], pairs[1::2])) if pairs else {}


def _parse(data: bytes, start: int) -> tuple[Any, int]:
    """Returns a RESP2 reply and its end. Raises EOFError if it is incomplete."""
    end = data.find(b"\r\n", start)
    if end < 0:
        raise EOFError
    kind, line, start = data[start : start + 1], data[start + 1 : end], end + 2
    if kind == b"+":
        return line, start
    if kind == b"-":
        return DefaultParser.parse_error(line.decode(errors="replace")), start  # type: ignore[no-untyped-call]
    number = int(line)
    if kind == b":":
        return number, start
    if number < 0:
        return None, start
    if kind == b"$":
        if len(data) < start + number + 2:
            raise EOFError
        return data[start : start + number], start + number + 2
    items = []
    for _ in range(number):
        item, start = _parse(data, start)
        items.append(item)
    return items, start
