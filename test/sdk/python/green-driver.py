"""Runs driver.py under the library that the argument names: gevent or eventlet."""

import sys

if sys.argv[1] == "gevent":
    from gevent import monkey

    monkey.patch_all()
else:
    import eventlet

    eventlet.monkey_patch()

import os
import queue
import runpy
import select


def lines():
    """Reads standard input without blocking the other greenlets."""
    rest, file = b"", os.dup(0)  # eventlet never selects descriptor 0.
    while select.select([file], [], []) and (data := os.read(file, 65536)):
        *complete, rest = (rest + data).split(b"\n")
        yield from map(bytes.decode, complete)


sys.stdin, queue.SimpleQueue = lines(), queue.Queue
runpy.run_path("driver.py", run_name="__main__")
