"""The lock of redis-py, at one address, by Sentinel and in cluster mode."""

from redis import Redis, RedisCluster, Sentinel
from redis.exceptions import LockError

from user import HOST, main, url_of


class Lock:
    def __init__(self, mode, ports, name, lease):
        self.lock = connect(mode, ports).lock(name, timeout=lease, thread_local=False)

    def acquire(self, wait):
        return self.lock.acquire(blocking=wait > 0, blocking_timeout=wait)

    def extend(self):
        self.lock.reacquire()

    def release(self):
        try:
            self.lock.release()
            return True
        except LockError:
            return False


def connect(mode, ports):
    if mode == "Sentinel":
        return Sentinel([(HOST, port) for port in ports]).master_for("locks")
    if mode == "cluster":
        return RedisCluster(HOST, ports[0])
    return Redis.from_url(url_of(ports[0]))


main(Lock)
