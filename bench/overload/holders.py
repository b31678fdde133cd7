"""Holds redis-py locks on a default pool for `npm run bench -- overload`; see holders.ts."""

import os
import signal
import sys
import threading
import time

import redis
from redis.exceptions import LockNotOwnedError

LEASE_SECONDS = 10
RETRY_SECONDS = 0.1

port, *times_ms = map(int, sys.argv[1:])
client = redis.Redis(host="127.0.0.1", port=port)
stop = threading.Event()


def report(event):
    os.write(1, f"{event}\n".encode())


def hold(lock, seconds):
    end = time.monotonic() + seconds
    while not stop.wait(min(LEASE_SECONDS / 3, end - time.monotonic())) and time.monotonic() < end:
        lock.reacquire()
    lock.release()


def work(key, seconds):
    while not stop.wait(RETRY_SECONDS):
        lock = client.lock(key, timeout=LEASE_SECONDS)
        is_granted = False
        try:
            is_granted = lock.acquire()
            report("granted")
            hold(lock, seconds)
        except LockNotOwnedError:
            report("lost")
        except redis.RedisError:
            report("refused" if is_granted else "shed")


signal.signal(signal.SIGTERM, lambda *_: stop.set())
threads = [threading.Thread(target=work, args=(f"redis-py:{index}", ms / 1000)) for index, ms in enumerate(times_ms)]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
