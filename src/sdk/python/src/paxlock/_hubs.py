"""Adapts to gevent and eventlet, which replace threads with greenlets. Each native thread has its own hub of them."""

from __future__ import annotations

import _socket
import _thread
import importlib
import os
import selectors
import socket
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from typing import Any

Post = Callable[[Callable[[], object]], None]


def _origin(value: Any) -> str:
    return str(value.__module__).partition(".")[0]


def native(name: str) -> Any:
    """Returns a member of `_thread` as it was before any monkey-patching."""
    patcher = _origin(_thread.start_new_thread)
    if patcher == "gevent":
        return importlib.import_module("gevent.monkey").get_original("_thread", name)
    if patcher == "eventlet":
        return getattr(importlib.import_module("eventlet.patcher").original("_thread"), name)
    return getattr(_thread, name)


def native_socket_pair() -> tuple[_socket.socket, _socket.socket]:
    """Returns non-blocking sockets that belong to no hub."""
    one, other = (_socket.socket(fileno=each.detach()) for each in socket.socketpair())
    one.setblocking(False)
    other.setblocking(False)
    return one, other


_local = native("_local")()


class Hubs:
    """Each method acts on the hub of the calling thread."""

    def mailbox(self) -> Post:
        """Returns a function with which any thread can make this hub run a call. The call must not block."""
        identity = (os.getpid(), self._hub())
        if getattr(_local, "identity", None) != identity:
            _local.post, _local.identity = self._open_mailbox(deque()), identity
        post: Post = _local.post
        return post

    def may_block(self) -> bool:
        """False in the hub's own greenlet, where a signal handler may run."""
        raise NotImplementedError

    def spawn(self, function: Callable[..., object], *args: Any) -> None:
        raise NotImplementedError

    def new_event(self) -> Any:
        """Returns an event with `set` and `wait(timeout)`, for the greenlets of one hub."""
        raise NotImplementedError

    def new_selector(self) -> selectors.BaseSelector:
        """Returns a selector that lets the other greenlets run while it waits."""
        raise NotImplementedError

    def end_thread(self) -> None:
        """Frees the hub's file descriptors."""
        raise NotImplementedError

    def _hub(self) -> Any:
        raise NotImplementedError

    def _open_mailbox(self, calls: deque[Callable[[], object]]) -> Post:
        raise NotImplementedError


class _Gevent(Hubs):
    def __init__(self) -> None:
        self._gevent, self._event, self._selectors = map(
            importlib.import_module, ("gevent", "gevent.event", "gevent.selectors")
        )

    def may_block(self) -> bool:
        return self._gevent.getcurrent() is not self._hub()

    def spawn(self, function: Callable[..., object], *args: Any) -> None:
        self._gevent.spawn(function, *args)

    def new_event(self) -> Any:
        return self._event.Event()

    def new_selector(self) -> selectors.BaseSelector:
        selector: selectors.BaseSelector = self._selectors.GeventSelector()
        return selector

    def end_thread(self) -> None:
        self._hub().destroy(destroy_loop=True)

    def _hub(self) -> Any:
        return self._gevent.get_hub()

    def _open_mailbox(self, calls: deque[Callable[[], object]]) -> Post:
        watcher = self._hub().loop.async_(ref=False)
        watcher.start(_run_all, calls)

        def post(call: Callable[[], object]) -> None:
            calls.append(call)
            with suppress(ValueError):  # The hub was destroyed.
                watcher.send()

        return post


class _Eventlet(Hubs):
    # A forked child shares its parent's epoll instance, and removes the mailbox from it. The parent then adds it again.
    _REREGISTER = 0.2

    def __init__(self) -> None:
        self._eventlet, self._hubs, self._selectors = map(
            importlib.import_module, ("eventlet", "eventlet.hubs", "eventlet.green.selectors")
        )

    def may_block(self) -> bool:
        return self._eventlet.getcurrent() is not self._hub().greenlet

    def spawn(self, function: Callable[..., object], *args: Any) -> None:
        self._eventlet.spawn_n(function, *args)

    def new_event(self) -> Any:
        event = self._eventlet.Event()
        event.set = event.send
        return event

    def new_selector(self) -> selectors.BaseSelector:
        selector: selectors.BaseSelector = self._selectors.SelectSelector()
        return selector

    def end_thread(self) -> None:
        hub = self._hub()
        hub.abort(wait=True)
        if hasattr(getattr(hub, "poll", None), "close"):
            hub.poll.close()

    def _hub(self) -> Any:
        return self._hubs.get_hub()

    def _open_mailbox(self, calls: deque[Callable[[], object]]) -> Post:
        (alarm, bell), pid = native_socket_pair(), os.getpid()

        def read() -> None:
            while os.getpid() == pid:  # A forked child has a copy of this greenlet, which must not take the bytes.
                with suppress(BlockingIOError):
                    bell.recv(4096)
                _run_all(calls)
                with suppress(TimeoutError):
                    self._hubs.trampoline(bell.fileno(), read=True, timeout=self._REREGISTER, timeout_exc=TimeoutError)

        def post(call: Callable[[], object]) -> None:
            calls.append(call)
            with suppress(BlockingIOError):
                alarm.send(b"!")

        self.spawn(read)
        return post


def _run_all(calls: deque[Callable[[], object]]) -> None:
    while calls:
        calls.popleft()()


_KINDS: dict[str, Callable[[], Hubs]] = {"gevent": _Gevent, "eventlet": _Eventlet}
_adapters: dict[str, Hubs] = {}


def _patcher_of(value: Any) -> Hubs | None:
    if (name := _origin(value)) not in _KINDS:
        return None
    return _adapters.get(name) or _adapters.setdefault(name, _KINDS[name]())


def of_sockets() -> Hubs | None:
    """Returns the library that has patched `socket`. Do not keep the result, because the patch may come later."""
    return _patcher_of(socket.socket)


def of_threads() -> Hubs | None:
    return _patcher_of(_thread.start_new_thread)


def current() -> Hubs | None:
    """Returns the library whose greenlets the application runs."""
    return of_sockets() or of_threads()
