"""Runs the blocking lock that its argument names. See test/sdk/driver.ts for the protocol."""
import os
import sys
import threading
import uuid

import redis
import redis_lock

# As with Redis, a command may block only for as long as the socket timeout, which is 5 seconds by default.
client = redis.Redis.from_url(os.environ["LOCK_URL"], socket_timeout=None)


def report(job, event):
    os.write(1, f"{job} {event}\n".encode())


def hold_python_redis_lock(job, key, release):
    with redis_lock.Lock(client, key, expire=10, auto_renewal=True):
        report(job, "granted")
        release.wait()


def hold_native(job, key, release):
    owner = str(uuid.uuid4())
    assert client.execute_command("LOCK.ACQUIRE", key, owner, 10_000, "WAIT", 120_000), "timed out"
    report(job, "granted")
    while not release.wait(3):
        assert client.execute_command("LOCK.RENEW", key, owner, 10_000), "lock lost"
    assert client.execute_command("LOCK.RELEASE", key, owner) == 1, "lock lost"


hold = {"python-redis-lock": hold_python_redis_lock, "redis-py-native": hold_native}[sys.argv[1]]


def run(job, name, release):
    try:
        hold(job, name.split("/")[0], release)
        report(job, "ended released")
    except Exception as error:
        report(job, f"ended {type(error).__name__}: {error}")


releases = {}
for line in sys.stdin:
    command, job, *rest = line.split()
    if command == "acquire":
        releases[job] = threading.Event()
        threading.Thread(target=run, args=(job, rest[1], releases[job]), daemon=True).start()
    elif command == "release":
        releases[job].set()
