"""Runs blocking calls in the background."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent import futures
from typing import Any


def in_thread(function: Callable[..., Any], *args: Any, must_run: bool = False) -> futures.Future[Any]:
    """Starts a thread, because in a limited pool the waiters would block renewals and releases.

    With `must_run`, uses the caller's thread if no other can start, as during interpreter shutdown.
    """
    result: futures.Future[Any] = futures.Future()
    result.set_running_or_notify_cancel()

    def run() -> None:
        try:
            result.set_result(function(*args))
        except Exception as error:
            result.set_exception(error)

    try:
        threading.Thread(target=run, name="paxlock", daemon=True).start()
    except RuntimeError:
        if not must_run:
            raise
        run()
    return result
