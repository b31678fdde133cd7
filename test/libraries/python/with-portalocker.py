"""The RedisLock of portalocker, which is held for as long as a connection is subscribed."""

from portalocker import AlreadyLocked, RedisLock
from redis.connection import parse_url

from user import main, url_of


class Lock:
    held_by_connection = True

    def __init__(self, mode, ports, name, lease):
        self.lock = RedisLock(
            name, redis_kwargs=parse_url(url_of(ports[0])), interrupt_on_lost=False
        )

    def acquire(self, wait):
        try:
            self.lock.acquire(timeout=wait, fail_when_locked=wait == 0)
            return True
        except AlreadyLocked:
            return False

    @property
    def lost(self):
        return self.lock.lost

    def release(self):
        held = self.lock.thread is not None and not self.lock.lost
        self.lock.release()
        return held


main(Lock)
