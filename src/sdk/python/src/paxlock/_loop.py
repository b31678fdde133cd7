"""The background thread of a client, which runs its waits, renewals and subscriptions as coroutines.

It is a native thread, also under gevent or eventlet, so a busy application cannot starve it and a forked child has no
copy of it. It never blocks and never runs the application's code, so it can report a loss on time.
"""

from __future__ import annotations

import _socket
import functools
import heapq
import itertools
import logging
import math
import os
import selectors
import time
import types
from collections import deque
from collections.abc import Callable, Coroutine, Generator
from contextlib import suppress
from typing import TYPE_CHECKING, Any, TypeVar

from . import _hubs
from ._threads import Future, Mutex, new_lock, start_thread, thread_id

if TYPE_CHECKING:
    from ._link import Link

T = TypeVar("T")

_log = logging.getLogger("paxlock")
FORKED = "it belongs to the process from which this one was forked"
_LONGEST_SLEEP = 10  # A timer cannot be removed, so this limits how long it keeps a finished task in memory.


@types.coroutine
def sleep(until: float) -> Generator[float, None, None]:
    """Pauses the task until that time or its `wake`. It may return earlier, so call it in a loop."""
    yield until


def _in_thread(function: Callable[[], None], daemon: bool = True) -> None:
    """Uses the caller's thread if no other can start, as during interpreter shutdown."""
    try:
        start_thread(function, daemon)
    except RuntimeError:
        function()


class Task:
    def __init__(self, loop: Loop, coroutine: Coroutine[Any, Any, Any]) -> None:
        self.result: Future[Any] = Future()
        self.timer = math.inf
        self._loop, self._coroutine, self._is_awake = loop, coroutine, False

    def wake(self) -> None:
        """Thread-safe."""
        if not self._is_awake:
            self._is_awake = True
            self._loop.call(self._step)

    def _step(self) -> None:
        if self.result.is_set():
            return
        self._loop.current, self._is_awake = self, False
        self._loop.tasks.add(self)
        try:
            return self._loop.set_timer(self, self._coroutine.send(None))
        except StopIteration as stop:
            self.result.succeed(stop.value)
        except Exception as error:
            self.result.fail(error)
        self._is_awake = True
        self._loop.tasks.remove(self)


class Loop:
    """Only `is_forked`, `call`, `spawn`, `stop` and `log` are thread-safe."""

    current: Task
    selector: selectors.BaseSelector

    def __init__(self, on_end: Callable[[], None]) -> None:
        self._on_end = on_end
        self.tasks: set[Task] = set()
        self.is_running = self.is_stopping = self._is_sleeping = False
        self._ready: deque[Callable[[], object]] = deque()
        self._timers: list[tuple[float, int, Task]] = []
        self._order = itertools.count()
        self._pid, self._starting = os.getpid(), Mutex()
        self._thread: int | None = None
        self._greenlets = 0
        self._application: _hubs.Post | None = None  # The hub that has last started a task.
        self._records: deque[tuple[Any, ...]] = deque()
        self._logging = new_lock()

    @property
    def is_forked(self) -> bool:
        """True in a child process, which must not use the parent's sockets or mutexes."""
        return os.getpid() != self._pid

    def call(self, function: Callable[[], object]) -> None:
        if self.is_forked:
            return
        self._ready.append(function)
        if not self.is_running:
            self._start()
        self._interrupt()

    def spawn(self, coroutine: Coroutine[Any, Any, T]) -> Future[T]:
        if self.is_forked:
            coroutine.close()
            raise RuntimeError(FORKED)
        if (hubs := _hubs.current()) is not None and thread_id() != self._thread:
            self._application = hubs.mailbox()
        task = Task(self, coroutine)
        task.wake()
        return task.result

    def stop(self) -> None:
        """Ends the thread whenever it has no task."""
        self.is_stopping = True
        self._interrupt()

    def log(self, level: int, *message: Any) -> None:
        """A slow handler must not delay renewals, so the loop's thread runs none."""
        if thread_id() != self._thread or self.is_forked:
            _log.log(level, *message)
        elif (hubs := _hubs.current()) is not None and self._application is not None:
            # The locks and sockets of the handlers belong to the application's hub.
            self._application(functools.partial(hubs.spawn, _log.log, level, *message))
        elif _log.isEnabledFor(level):
            self._records.append((level, *message))
            if self._logging.acquire(blocking=False):
                _in_thread(self._write_log, daemon=False)

    def run_blocking(self, function: Callable[[], None]) -> None:
        """Runs a function that blocks on sockets. Patched sockets must stay in one hub, which is then the loop's."""
        if (hubs := _hubs.of_sockets()) is None:
            return _in_thread(function)

        def run() -> None:
            try:
                function()
            finally:
                self._greenlets -= 1

        self._greenlets += 1
        hubs.spawn(run)

    def set_timer(self, task: Task, until: float) -> None:
        if until < task.timer or task.timer == math.inf:
            task.timer = min(until, time.monotonic() + _LONGEST_SLEEP)
            heapq.heappush(self._timers, (task.timer, next(self._order), task))

    def _write_log(self) -> None:
        try:
            while self._records:
                _log.log(*self._records.popleft())
        finally:
            self._logging.release()
        if self._records and self._logging.acquire(blocking=False):
            _in_thread(self._write_log, daemon=False)

    def _interrupt(self) -> None:
        if self._is_sleeping and not self.is_forked:
            self._is_sleeping = False
            with suppress(OSError):
                self._alarm.send(b"!")

    def _start(self) -> None:
        with self._starting:
            if self.is_running:
                return
            alarm, bell = _hubs.native_socket_pair()
            self._alarm = alarm
            start_thread(functools.partial(self._run, alarm, bell))
            self.is_running = True

    def _run(self, alarm: _socket.socket, bell: _socket.socket) -> None:
        self._thread, checked = thread_id(), 0.0
        hubs = _hubs.current()
        selector = self.selector = hubs.new_selector() if hubs else selectors.DefaultSelector()
        selector.register(bell, selectors.EVENT_READ)
        while not (self.is_stopping and self._try_to_end()):
            if hubs is None and (hubs := _hubs.current()) is not None:  # The process has just been patched.
                with selector as native:
                    selector = self.selector = hubs.new_selector()
                    for key in native.get_map().values():
                        selector.register(key.fileobj, key.events, key.data)
            now = time.monotonic()
            if now > checked + 1:
                checked = now
                for link in self._links():
                    link.expire(now)
            self._is_sleeping = True
            timeout = 0 if self._ready else min(self._timers[0][0] - now if self._timers else 1, 1)
            events = selector.select(timeout)
            if self.is_forked:  # Only a greenlet of this thread, such as a credential provider, can have forked.
                return
            self._is_sleeping = False
            for key, _ in events:
                if key.data is None:
                    with suppress(BlockingIOError):
                        bell.recv(4096)
                else:
                    key.data.serve()
            self._run_tasks()
        for each in selector, alarm, bell:
            each.close()
        if hubs is not None:
            hubs.end_thread()

    def _run_tasks(self) -> None:
        now = time.monotonic()
        while self._timers and self._timers[0][0] <= now:
            due, _, task = heapq.heappop(self._timers)
            if due == task.timer:
                task.timer = math.inf
                task.wake()
        for _ in range(2):  # The second round writes the commands of the first, in one batch per connection.
            for _ in range(len(self._ready)):
                self._ready.popleft()()

    def _links(self) -> list[Link]:
        return [key.data for key in self.selector.get_map().values() if key.data is not None]

    def _try_to_end(self) -> bool:
        if self.tasks or self._ready or self._greenlets:
            return False
        for link in self._links():
            link.close()
        self._on_end()
        with self._starting:
            self.is_running = False  # From now on, `call` starts another thread.
            self.is_running = bool(self._ready)
            self._thread = self._thread if self.is_running else None  # Another thread may get the same ID.
            return not self.is_running
