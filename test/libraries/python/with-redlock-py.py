"""redlock-py. It cannot extend a lock, and raises instead of returning one while a server is dead."""

import sys

from redis import exceptions
from redlock import MultipleRedlockException, Redlock

from user import LEASE, main, step, url_of


class Lock:
    def __init__(self, mode, ports, name, lease):
        self.manager = Redlock([url_of(port) for port in ports])
        self.name = name
        self.lease_ms = lease * 1000
        self.lock = None

    def acquire(self, wait):
        self.manager.retry_count = 1 + int(wait / self.manager.retry_delay)
        lock = self.manager.lock(self.name, self.lease_ms)
        self.lock = lock or self.lock
        return bool(lock)

    def release(self):
        self.manager.unlock(self.lock)


def with_dead_servers(ports):
    """The library raises only once it has a majority, which then keeps others out."""
    first, second = (Lock("Redlock", ports, "order:7", LEASE) for _ in range(2))
    errors = []
    try:
        first.acquire(0)
    except MultipleRedlockException as raised:
        errors = raised.errors
    step("a majority grants", 0 < len(errors) < len(ports) / 2)
    step("only dead servers fail", all(isinstance(e, exceptions.ConnectionError) for e in errors))
    step("another one is refused", not second.acquire(0))


if sys.argv[1] == "reports":
    with_dead_servers([int(text) for text in sys.argv[4:]])
else:
    main(Lock)
