"""Runs the redis-py recipe. See test/sdk/driver.ts for the protocol."""
import os
import sys
import threading
import time

import redis

import locks

# With an agent, the client has default settings and no error is expected.
url = os.getenv("LOCK_URL")
client = redis.Redis.from_url(url) if url else locks.client


def renew(lock):
    for attempts_left in range(0 if url else 20, -1, -1):
        try:
            return lock.reacquire()
        except redis.RedisError as error:
            if attempts_left == 0 or isinstance(error, redis.exceptions.LockError):
                raise
            time.sleep(0.1)


def report(job, event):
    os.write(1, f"{job} {event}\n".encode())


def count(job, key, release):
    value = client.incr(key)
    report(job, "granted")
    while not release.is_set():
        value += 1
        assert client.incr(key) == value, "a request ran twice"


def hold(job, name, release):
    key, kind = name.split("/")

    try:
        if kind == "counter":
            count(job, key, release)
        else:
            with client.lock(key, timeout=10) as lock:
                report(job, "granted")
                while not release.wait(3):
                    renew(lock)
        report(job, "ended released")
    except Exception as error:
        report(job, f"ended {type(error).__name__}: {error}")


releases = {}
for line in sys.stdin:
    command, job, *rest = line.split()
    if command == "acquire":
        releases[job] = threading.Event()
        threading.Thread(target=hold, args=(job, rest[1], releases[job]), daemon=True).start()
    elif command == "release":
        releases[job].set()
