"""The lock objects that applications use."""

from __future__ import annotations

import asyncio
import functools
import inspect
import logging
import threading
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar, cast

from ._acquisition import RELEASE_TIME, Acquisition, Terms
from ._core import Core
from ._errors import Cancelled, Closed, NotAcquired
from ._loop import FORKED
from ._threads import Event, Future, new_lock

Function = TypeVar("Function", bound=Callable[..., Any])

_WITHDRAW_TIME = 0.1  # After an error, a slower withdrawal continues in the background.


class Lock:
    """One acquisition of a lock, permit or leadership. Send `token` with every write.

    The event `lost` is set when it is lost, and reads the clock like `check`. `tokens` has the token of each key. `key`
    and `token` are the first key's.
    """

    def __init__(self, core: Callable[[], Core], terms: Terms) -> None:
        self.key: str = terms.keys[0]
        self.token = 0
        self.tokens: dict[str, int] = {}
        self._lost = Event()
        self.lost: threading.Event = self._lost
        self._core, self._terms = core, terms
        self._acquisition: Acquisition | None = None
        self._unused = new_lock()
        self._is_cancelled = False

    @property
    def revoked(self) -> threading.Event:
        """Is set when another client asks the holder to release the lock. The lock stays held."""
        return self._held().watch_revocation()

    def check(self) -> None:
        """Raises LockLost unless the lock is held. Call it before a step that cannot be undone."""
        self._held().check()

    def cancel(self) -> bool:
        """Makes a current or later wait raise Cancelled, from any thread. Returns False if it is too late."""
        self._is_cancelled = True
        return self._acquisition is None or self._acquisition.give_up(Cancelled(f"{self.key}: the wait was cancelled"))

    def _held(self) -> Acquisition:
        if self._acquisition is None or not self._acquisition.is_handed_out:
            raise RuntimeError(f"{self.key} was not acquired: use `with`, `async with` or acquire()")
        return self._acquisition

    def _new(self, is_block: bool) -> Acquisition:
        if not self._unused.acquire(blocking=False):
            raise RuntimeError(f"a lock object is for one acquisition: ask the client for {self.key} again")
        self._acquisition = Acquisition(self._core(), self._terms, self._lost, is_block)
        if self._is_cancelled:
            self.cancel()
        return self._acquisition

    def _take(self, acquisition: Acquisition) -> None:
        acquisition.hand_out()
        self.tokens = {key: int(acquisition.tokens[name]) for key, name in zip(self._terms.keys, acquisition.keys)}
        self.token = self.tokens[self.key]

    def _proclaim(self, data: str) -> Future[None]:
        acquisition = self._held()
        if acquisition.core.loop.is_forked:
            raise RuntimeError(f"{self.key}: {FORKED}")
        if acquisition.core.is_closed:
            raise Closed
        acquisition.check()
        return acquisition.core.loop.spawn(acquisition.proclaim(data))

    def _raise_if_lost(self) -> None:
        # A forked child that only leaves its parent's block has lost nothing.
        if not self._held().core.loop.is_forked and self.lost.is_set():
            self.check()

    def _decorate_async(self, function: Function) -> Function:
        @functools.wraps(function)
        async def locked(*args: Any, **kwargs: Any) -> Any:
            async with AsyncLock(self._core, self._terms):
                return await function(*args, **kwargs)

        return cast(Function, locked)


class BlockingLock(Lock):
    """Use it in a `with` statement, as a decorator, or through `acquire` and `release`."""

    def acquire(self) -> BlockingLock:
        """Waits for the lock, and renews it until `release`. Raises NotAcquired if it is not free in time."""
        return self._acquire(is_block=False)

    def release(self) -> None:
        """Releases the lock, from any thread. Raises LockLost if it was lost before."""
        self._release()
        self._raise_if_lost()

    def proclaim(self, data: str) -> None:
        """Replaces the data that observers see. The token stays the same."""
        self._proclaim(data).result()

    def __enter__(self) -> BlockingLock:
        return self._acquire(is_block=True)

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        self._release()
        if kind is None:
            self._raise_if_lost()

    def __call__(self, function: Function) -> Function:
        """Acquires the lock anew for each call of a function or coroutine function."""
        if inspect.iscoroutinefunction(function):
            return self._decorate_async(function)
        message = f"{function!r} would run after the release of its lock: use `with` or `async with` inside it"
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(message)

        @functools.wraps(function)
        def locked(*args: Any, **kwargs: Any) -> Any:
            with BlockingLock(self._core, self._terms):
                result = function(*args, **kwargs)
            body = getattr(result, "gen", result) if type(result).__module__ == "contextlib" else result
            if inspect.iscoroutine(body):
                body.close()
            elif asyncio.isfuture(body):
                body.cancel()
            elif not (inspect.isgenerator(body) or inspect.isasyncgen(body)):
                return result
            raise TypeError(message)

        return cast(Function, locked)

    def _acquire(self, is_block: bool) -> BlockingLock:
        acquisition = self._new(is_block)
        try:
            if request := acquisition.start(may_block=True):
                request.result()
            self._take(acquisition)
        except BaseException as error:
            if not acquisition.give_up(error):
                self._release()
            elif acquisition.cleanup is not None:
                acquisition.cleanup.wait(_cleanup_time(error))
            raise
        return self

    def _release(self) -> None:
        # The loop's thread no longer runs while the interpreter shuts down.
        if (release := self._held().release(may_block=True)) and release.wait(RELEASE_TIME + 1):
            release.result()


class AsyncLock(Lock):
    """Like BlockingLock, for asyncio. If the lock is lost, an `async with` block is cancelled and raises LockLost."""

    _is_inside = _is_interrupted = False

    async def acquire(self) -> AsyncLock:
        """Waits for the lock, and renews it until `release`. A loss cancels no task, so use `check`."""
        await self._acquire(is_block=False)
        return self

    async def release(self) -> None:
        """Releases the lock, from any task. Raises LockLost if it was lost before."""
        await self._release()
        self._raise_if_lost()

    async def proclaim(self, data: str) -> None:
        """Replaces the data that observers see. The token stays the same."""
        await self._proclaim(data).async_result()

    async def __aenter__(self) -> AsyncLock:
        task: Any = asyncio.current_task()
        only_enters = getattr(task.get_coro(), "__name__", "") in ("__aenter__", "enter_async_context")
        if only_enters and _caller_of_wait_for(task) is None:
            raise TypeError("a loss could not cancel this block: enter it in the task that does the work")
        acquisition = await self._acquire(is_block=True)
        self._is_inside = True
        task.add_done_callback(self._follow)
        acquisition.on_loss = functools.partial(task.get_loop().call_soon_threadsafe, self._interrupt)
        acquisition.signal()
        return self

    async def __aexit__(self, kind: type[BaseException] | None, *_: object) -> None:
        acquisition = self._held()
        task: Any = acquisition.task
        self._is_inside, acquisition.on_loss = False, None
        task.remove_done_callback(self._follow)
        # Before Python 3.11, a task does not count its cancellations.
        is_own_cancellation = self._is_interrupted and not (hasattr(task, "uncancel") and task.uncancel())
        await self._release()
        if kind is None or (is_own_cancellation and issubclass(kind, asyncio.CancelledError)):
            self._raise_if_lost()

    def __call__(self, function: Function) -> Function:
        """Acquires the lock anew for each call of a coroutine function."""
        if not any(map(inspect.iscoroutinefunction, (function, inspect.unwrap(function)))):
            raise TypeError(f"{function!r} is not a coroutine function: use `async with` inside it, or a blocking lock")
        return self._decorate_async(function)

    async def _acquire(self, is_block: bool) -> Acquisition:
        acquisition = self._new(is_block)
        try:
            if request := acquisition.start(may_block=False):
                await request.async_result()
            self._take(acquisition)
        except (Exception, asyncio.CancelledError) as error:
            if acquisition.give_up(error) and acquisition.cleanup is not None:
                await acquisition.cleanup.async_wait(_cleanup_time(error))
            raise
        return acquisition

    async def _release(self) -> None:
        if release := self._held().release(may_block=False):
            await release.async_result()

    def _interrupt(self) -> None:
        task: Any = self._held().task
        if self._is_inside and not self._is_interrupted:
            self._is_interrupted = task.cancel()

    def _follow(self, ended: asyncio.Task[Any]) -> None:
        """Passes the block on to the task in which it continues."""
        acquisition, caller = self._held(), _caller_of_wait_for(ended)
        if caller is not None:
            acquisition.task, self._is_interrupted = caller, False
            caller.add_done_callback(self._follow)
            acquisition.signal()
        elif self._is_inside:
            message = "the task that entered the lock %r has ended, so a loss cancels nothing: use check()"
            acquisition.core.loop.log(logging.WARNING, message, acquisition.name)


def _cleanup_time(error: BaseException) -> float:
    """After a refusal, the process may exit next."""
    return RELEASE_TIME if isinstance(error, NotAcquired) else _WITHDRAW_TIME


def _caller_of_wait_for(task: asyncio.Task[Any]) -> asyncio.Task[Any] | None:
    """Before Python 3.12, `asyncio.wait_for` runs its argument in a task of its own."""
    for other in asyncio.all_tasks():
        coroutine: Any = other.get_coro()
        while isinstance(coroutine, Coroutine) and (frame := getattr(coroutine, "cr_frame", None)):
            if frame.f_code is asyncio.wait_for.__code__ and frame.f_locals.get("fut") is task:
                return other
            coroutine = coroutine.cr_await  # type: ignore[attr-defined]
    return None
