"""Scenarios shared by all libraries: a walk through every lock operation, and a contention test.

Each library has a program in this directory that passes `main` a lock class with these methods:

- `acquire(wait)` waits up to `wait` seconds for the lock, and returns whether it was acquired;
- `extend()` restarts the lease, and is omitted if the library cannot do that;
- `release()` returns whether the lock was still held, or None if the library does not report it.

A lock that ends with its connection also has `lost`. Its holder stops working once that is true.
"""

import os
import random
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from redis import Redis
from redis import exceptions

HOST = "127.0.0.1"
# The URL of `paxlock app create`, if the test has made one.
URL = os.environ.get("REDIS_URL")
# All in seconds. Leases are long, so that no lock expires by accident on a slow machine.
LEASE = 60
SHORT_LEASE = 5
PATIENCE = 60

WORKERS = 5
CONTENTION = 20
LEASE_IN_CONTENTION = 10

# Errors that are retried.
TRANSIENT = (
    exceptions.ConnectionError,
    exceptions.TimeoutError,
    exceptions.ClusterDownError,
    exceptions.TryAgainError,
    exceptions.ReadOnlyError,
    exceptions.MasterDownError,
)


def url_of(port):
    return URL or f"redis://{HOST}:{port}"


def main(lock_class):
    """Arguments: what to do, the mode, a folder, and the ports."""
    what, mode, folder, *texts = sys.argv[1:]
    ports = [int(text) for text in texts]

    def new_lock(lease):
        return lock_class(mode, ports, "order:7", lease)

    if what == "walk":
        walk(new_lock, ports)
    else:
        contend(new_lock, folder)


def walk(new_lock, ports):
    first, second, third = (new_lock(LEASE) for _ in range(3))
    step("a free lock is granted", first.acquire(0))
    step("a held one is refused", not second.acquire(0))
    with ThreadPoolExecutor() as pool:
        turn = pool.submit(take_turn, second)
        time.sleep(1)
        step("another one waits", not turn.done())
        step("it is released", first.release() is not False)
        step("the other one has its turn", turn.result(PATIENCE))
    step("it cannot be released twice", first.release() is not True)

    if getattr(first, "held_by_connection", False):
        step("it is granted again", first.acquire(PATIENCE))
        close_connections(ports)
        step("it is lost with its connection", second.acquire(PATIENCE))
    else:
        short = new_lock(SHORT_LEASE)
        step("it is granted for a short time", short.acquire(0))
        if hasattr(short, "extend"):
            time.sleep(SHORT_LEASE * 0.6)
            short.extend()
            time.sleep(SHORT_LEASE * 0.6)
            step("an extended lock is still held", not second.acquire(0))
        step("it is lost when its lease ends", second.acquire(PATIENCE))
        first = short
    step("the late owner cannot release it", first.release() is not True)
    step("its new owner has it still", not third.acquire(0))

    if not getattr(first, "held_by_connection", False):
        close_connections(ports)
    step("it is released by a new connection", second.release() is not False)
    step("and granted to the next", third.acquire(PATIENCE))
    third.release()


def step(title, passed):
    if not passed:
        sys.exit(f"not so: {title}")
    print("1 passed:", title, flush=True)


def take_turn(lock):
    return lock.acquire(PATIENCE) and lock.release() is not False


def close_connections(ports):
    """The servers close the connections of all their clients."""
    for port in ports:
        # A node that is down has no connections.
        with suppress(exceptions.ConnectionError), Redis.from_url(url_of(port)) as client:
            for kind in ("normal", "pubsub"):
                client.client_kill_filter(_type=kind, skipme=True)


def contend(new_lock, folder):
    """Workers contend for the lock. If the holder's file already exists, the lock was granted twice."""
    end = time.monotonic() + CONTENTION
    guard = os.path.join(folder, "held")

    def leaders_die():
        """No error is acceptable before the first leader is killed."""
        return os.path.exists(os.path.join(folder, "leaders-die"))

    def work():
        lock = new_lock(LEASE_IN_CONTENTION)
        turns = 0
        while time.monotonic() < end:
            if not patiently(lock.acquire, PATIENCE):
                continue
            os.close(os.open(guard, os.O_CREAT | os.O_EXCL))
            done = time.monotonic() + (1 if random.random() < 0.02 else 0.003)
            while time.monotonic() < done and not getattr(lock, "lost", False):
                time.sleep(0.003)
            os.remove(guard)
            # A release whose answer is lost is sent again, and finds the lock gone.
            if patiently(lock.release) is False and not leaders_die():
                raise RuntimeError("the lock was lost before its lease ended")
            turns += 1
        return turns

    def patiently(ask, *arguments):
        last = time.monotonic() + PATIENCE
        while True:
            try:
                return ask(*arguments)
            except Exception as error:
                # pottery and redlock-py wrap the servers' errors in their own.
                causes = getattr(error, "redis_errors", getattr(error, "errors", [error]))
                passes = all(isinstance(cause, TRANSIENT) for cause in causes)
                if not leaders_die() or not passes or time.monotonic() > last:
                    raise
                print("asks again after", repr(error), flush=True)
                time.sleep(0.1)

    with ThreadPoolExecutor(WORKERS) as pool:
        workers = [pool.submit(work) for _ in range(WORKERS)]
    print(sum(worker.result() for worker in workers), "passed: turns")
