"""What the application and the client's thread share. After monkey-patching, `threading` only serves greenlets."""

from __future__ import annotations

import asyncio
import functools
import math
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from typing import TYPE_CHECKING, Generic, TypeVar

from . import _hubs

T = TypeVar("T")

new_lock: Callable[[], threading.Lock] = _hubs.native("allocate_lock")
thread_id: Callable[[], int] = _hubs.native("get_ident")
_new_reentrant_lock = _hubs.native("RLock")

_LONGEST_WAIT = 3600  # Without a timer, gevent takes a wait for another thread for a deadlock.


def start_thread(function: Callable[[], None], daemon: bool = True) -> None:
    """Starts a native thread. In a patched process, it is always a daemon."""
    if _hubs.of_threads() is None:
        threading.Thread(target=function, name="paxlock", daemon=daemon).start()
    else:
        _hubs.native("start_new_thread")(function, ())


class Mutex:
    """A native reentrant lock. It does not exclude the greenlets of one thread, so its holder must not wait or log.

    It keeps only the lock's methods, because eventlet's patch replaces every RLock that it finds in an object.
    """

    __slots__ = ("__enter__", "__exit__")

    if TYPE_CHECKING:

        def __enter__(self) -> object: ...
        def __exit__(self, *_: object) -> None: ...

    else:

        def __init__(self) -> None:
            lock = _new_reentrant_lock()
            self.__enter__, self.__exit__ = lock.__enter__, lock.__exit__


class Event(threading.Event):
    """Any thread can set it. A greenlet that waits lets the others run."""

    def __init__(self) -> None:
        self._flag = False
        self._wakers: set[Callable[[], object]] = set()
        self.refresh: Callable[[], object] | None = None  # Runs before the event is read, and may set it.

    def is_set(self) -> bool:
        if not self._flag and (refresh := self.refresh) is not None:
            refresh()
        return self._flag

    def set(self) -> None:
        self._flag = True
        while self._wakers:
            with suppress(KeyError, RuntimeError):  # The waiter or its event loop has just ended.
                self._wakers.pop()()

    def clear(self) -> None:
        self._flag = False

    def wait(self, timeout: float | None = None) -> bool:
        end = time.monotonic() + (math.inf if timeout is None else timeout)
        while not self.is_set() and (left := end - time.monotonic()) > 0:
            wake, pause = _new_waiter()
            self._wakers.add(wake)
            try:
                if not self._flag:
                    pause(min(left, _LONGEST_WAIT))
            finally:
                self._wakers.discard(wake)
        return self._flag

    async def async_wait(self, timeout: float | None = None) -> None:
        loop = asyncio.get_running_loop()
        woken = loop.create_future()

        def finish() -> None:
            if not woken.done():
                woken.set_result(None)

        timer = None if timeout is None else loop.call_later(timeout, finish)
        self._wakers.add(wake := functools.partial(loop.call_soon_threadsafe, finish))
        try:
            if not self._flag:
                await woken
        finally:
            self._wakers.discard(wake)
            if timer is not None:
                timer.cancel()


class Future(Event, Generic[T]):
    """The outcome of a task. A caller that stops waiting does not cancel the task."""

    _value: T
    _error: Exception | None = None

    def succeed(self, value: T) -> None:
        self._value = value
        self.set()

    def fail(self, error: Exception) -> None:
        self._error = error
        self.set()

    def result(self) -> T:
        self.wait()
        if self._error is not None:
            raise self._error
        return self._value

    async def async_result(self) -> T:
        await self.async_wait()
        return self.result()


def _new_waiter() -> tuple[Callable[[], object], Callable[[float], object]]:
    """Returns a thread-safe function that ends the pause, and the function that pauses the caller."""
    if (hubs := _hubs.current()) is not None and hubs.may_block():
        event = hubs.new_event()
        return functools.partial(hubs.mailbox(), event.set), event.wait
    lock = new_lock()
    lock.acquire()
    return lock.release, functools.partial(lock.acquire, True)
