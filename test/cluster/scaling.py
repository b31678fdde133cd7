"""Workers take turns with the lock of redis-py until the process is stopped. The arguments are the ports.
The variable LOGIN may hold `user:password@`.

Prints `turn` after each turn. Any other output is a fault.
"""

import os
import sys
import time
from threading import Thread

from redis import Redis, exceptions

RESOURCES = 6
LEASE_SECONDS = 10
TRANSIENT = ("TRYAGAIN", "CLUSTERDOWN", "UNKNOWN")

# For each resource, the time until which its holder may rely on the lock.
held_until = {}


def report(line):
    os.write(1, f"{line}\n".encode())


def take_turn(client, name):
    lock = client.lock(name, timeout=LEASE_SECONDS)
    until = time.monotonic() + LEASE_SECONDS
    if not lock.acquire(blocking=False):
        return
    if min(until, held_until.get(name, 0)) > time.monotonic():
        report(f"{name} has two holders")
    held_until[name] = max(until, held_until.get(name, 0))
    try:
        time.sleep(0.15)
        if not lock.owned() and time.monotonic() < until:
            report(f"{name} was lost")
    finally:
        if held_until[name] == until:
            held_until[name] = 0
    try:
        lock.release()
    except exceptions.LockNotOwnedError:
        # The lease has ended, or the client has repeated a release whose reply was lost.
        pass
    report("turn")


def work(port, name):
    client = Redis.from_url(f"redis://{os.environ.get('LOGIN', '')}127.0.0.1:{port}")
    while True:
        try:
            take_turn(client, name)
        except (exceptions.ConnectionError, exceptions.TimeoutError):
            pass
        except exceptions.ResponseError as error:
            # Newer versions of redis-py remove the error code from the text.
            kind = type(error).__name__.upper()
            if not str(error).startswith(TRANSIENT) and not kind.startswith(TRANSIENT):
                report(f"{name}: {error}")
        time.sleep(0.2)


ports = [int(text) for text in sys.argv[1:]]
for index in range(2 * RESOURCES):
    Thread(target=work, args=(ports[index % len(ports)], f"python:{index % RESOURCES}")).start()
