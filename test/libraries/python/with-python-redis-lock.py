"""The lock of python-redis-lock, whose waiters block on a list."""

import redis_lock
from redis import Redis

from user import main, url_of


class Lock:
    def __init__(self, mode, ports, name, lease):
        client = Redis.from_url(url_of(ports[0]), socket_timeout=None)
        self.lock = redis_lock.Lock(client, name, expire=lease)

    def acquire(self, wait):
        return self.lock.acquire(blocking=wait > 0, timeout=wait or None)

    def extend(self):
        self.lock.extend()

    def release(self):
        try:
            self.lock.release()
            return True
        except redis_lock.NotAcquired:
            return False


main(Lock)
