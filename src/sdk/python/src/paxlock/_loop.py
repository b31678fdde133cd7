"""The background thread of a client, which runs its waits, renewals and subscriptions as coroutines.

It is not an asyncio loop, because under gevent the application would see that loop as its own. It never blocks and
never runs the application's code, so it can report a loss on time.
"""

from __future__ import annotations

import heapq
import itertools
import logging
import math
import selectors
import socket
import threading
import time
import types
from collections import deque
from collections.abc import Callable, Coroutine, Generator
from concurrent.futures import Future
from contextlib import suppress
from typing import TYPE_CHECKING, Any, TypeVar

if TYPE_CHECKING:
    from ._link import Link

T = TypeVar("T")

_log = logging.getLogger("paxlock")
_LONGEST_SLEEP = 10  # A timer cannot be removed, so this limits how long it keeps a finished task in memory.


@types.coroutine
def sleep(until: float) -> Generator[float, None, None]:
    """Pauses the task until that time or its `wake`. It may return earlier, so call it in a loop."""
    yield until


def in_thread(function: Callable[[], None], daemon: bool = True) -> None:
    """Uses the caller's thread if no other can start, as during interpreter shutdown."""
    try:
        threading.Thread(target=function, name="paxlock", daemon=daemon).start()
    except RuntimeError:
        function()


class Task:
    def __init__(self, loop: Loop, coroutine: Coroutine[Any, Any, Any]) -> None:
        self.result: Future[Any] = Future()
        self.result.set_running_or_notify_cancel()
        self.timer = math.inf
        self._loop, self._coroutine, self._is_awake = loop, coroutine, False

    def wake(self) -> None:
        """Thread-safe."""
        if not self._is_awake:
            self._is_awake = True
            self._loop.call(self._step)

    def _step(self) -> None:
        if self.result.done():
            return
        self._loop.current, self._is_awake = self, False
        self._loop.tasks.add(self)
        try:
            return self._loop.set_timer(self, self._coroutine.send(None))
        except StopIteration as stop:
            self.result.set_result(stop.value)
        except Exception as error:
            self.result.set_exception(error)
        self._is_awake = True
        self._loop.tasks.remove(self)


class Loop:
    """Only `call`, `spawn`, `stop` and `log` are thread-safe."""

    current: Task
    selector: selectors.BaseSelector

    def __init__(self, on_end: Callable[[], None]) -> None:
        self._on_end = on_end
        self.tasks: set[Task] = set()
        self.is_running = self.is_stopping = self._is_sleeping = False
        self._ready: deque[Callable[[], object]] = deque()
        self._timers: list[tuple[float, int, Task]] = []
        self._order = itertools.count()
        self._starting = threading.RLock()
        self._thread: threading.Thread | None = None
        self._records: deque[tuple[Any, ...]] = deque()
        self._logging = threading.Lock()

    def call(self, function: Callable[[], object]) -> None:
        self._ready.append(function)
        if not self.is_running:
            self._start()
        self._interrupt()

    def spawn(self, coroutine: Coroutine[Any, Any, T]) -> Future[T]:
        task = Task(self, coroutine)
        task.wake()
        return task.result

    def stop(self) -> None:
        """Ends the thread whenever it has no task."""
        self.is_stopping = True
        self._interrupt()

    def log(self, level: int, *message: Any) -> None:
        if threading.current_thread() is not self._thread:
            _log.log(level, *message)
        elif _log.isEnabledFor(level):  # A slow handler must not delay renewals.
            self._records.append((level, *message))
            if self._logging.acquire(blocking=False):
                in_thread(self._write_log, daemon=False)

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
            in_thread(self._write_log, daemon=False)

    def _interrupt(self) -> None:
        if self._is_sleeping:
            self._is_sleeping = False
            with suppress(OSError):
                self._alarm.send(b"!")

    def _start(self) -> None:
        with self._starting:
            if self.is_running:
                return
            self.selector = selectors.DefaultSelector()
            self._alarm, bell = socket.socketpair()
            self.selector.register(bell, selectors.EVENT_READ)
            self._thread = threading.Thread(target=self._run, args=(bell,), name="paxlock", daemon=True)
            self._thread.start()
            self.is_running = True

    def _run(self, bell: socket.socket) -> None:
        checked = 0.0
        with self.selector, self._alarm, bell:
            while not (self.is_stopping and self._try_to_end()):
                now = time.monotonic()
                if now > checked + 1:
                    checked = now
                    for link in self._links():
                        link.expire(now)
                self._is_sleeping = True
                timeout = 0 if self._ready else min(self._timers[0][0] - now if self._timers else 1, 1)
                events = self.selector.select(timeout)
                self._is_sleeping = False
                for key, _ in events:
                    if key.data is None:
                        bell.recv(4096)
                    else:
                        key.data.serve()
                self._run_tasks()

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
        if self.tasks or self._ready:
            return False
        for link in self._links():
            link.close()
        self._on_end()
        with self._starting:
            self.is_running = False  # From now on, `call` starts another thread.
            self.is_running = bool(self._ready)
            return not self.is_running
