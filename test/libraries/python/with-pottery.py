"""The Redlock of pottery, on several servers, some of which may be dead."""

from pottery import Redlock
from pottery.exceptions import ReleaseUnlockedLock
from redis import Redis

from user import main, url_of


class Lock:
    def __init__(self, mode, ports, name, lease):
        self.lock = Redlock(
            key=name,
            masters={Redis.from_url(url_of(port)) for port in ports},
            auto_release_time=lease,
            raise_on_redis_errors=True,
        )

    def acquire(self, wait):
        return self.lock.acquire(blocking=wait > 0, timeout=wait or -1)

    def extend(self):
        self.lock.extend()

    def release(self):
        try:
            self.lock.release()
            return True
        except ReleaseUnlockedLock:
            return False


main(Lock)
