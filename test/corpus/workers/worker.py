"""The Python subjects of the corpus: `worker.py NAME PORT`. See ../README.md for the protocol.

Each subject is a generator for one use of a name. It yields the result of the acquisition together with its way to
renew, and releases when it is resumed.
"""

import sys
import uuid
from concurrent.futures import ThreadPoolExecutor, wait
from contextlib import suppress
from functools import cache

import redis

HOST, PORT = "127.0.0.1", int(sys.argv[2])
URL = f"redis://{HOST}:{PORT}/0"
client = redis.Redis(HOST, PORT)


def secret():
    return f"s3cret-{uuid.uuid4().hex[:8]}"


@cache
def django_cache(backend="django.core.cache.backends.redis.RedisCache"):
    from django.conf import settings
    from django.core.cache import cache as default

    settings.configure(SECRET_KEY="key", CACHES={"default": {"BACKEND": backend, "LOCATION": URL}})
    return default


@cache
def huey(name):
    import huey as library

    return getattr(library, name)("shop", host=HOST, port=PORT)


def dramatiq_backend():
    from dramatiq.rate_limits.backends import RedisBackend

    return RedisBackend(client=client)


def held_in(context, refusal=()):
    """Uses a context manager that raises `refusal` or returns False if the lock is taken."""
    try:
        with context as result:
            yield result is not False, None
    except refusal:
        yield False, None


def redis_py_lock(name, lease, owner=client):
    lock = owner.lock(name, timeout=lease)
    yield lock.acquire(blocking=False), lambda: lock.extend(1) and lock.reacquire()
    with suppress(redis.exceptions.LockNotOwnedError):
        lock.release()


def redis_py_lock_with_watch(name, lease):
    token = secret()

    def if_value(expected, write):
        with client.pipeline() as pipe:
            pipe.watch(name)
            if pipe.get(name) != expected:
                return False
            pipe.multi()
            write(pipe)
            return all(pipe.execute())

    yield (
        if_value(None, lambda pipe: pipe.set(name, token, ex=lease)),
        lambda: if_value(token.encode(), lambda pipe: pipe.expire(name, lease)),
    )
    if_value(token.encode(), lambda pipe: pipe.delete(name))


def redis_py_lock_with_get_and_del(name, lease):
    token = secret()
    is_own = lambda: client.get(name) == token.encode()
    yield client.set(name, token, nx=True, ex=lease), lambda: is_own() and client.expire(name, lease)
    if is_own():
        client.delete(name)


def django_lock_with_add(name, lease):
    store = django_cache()
    yield store.add(name, secret(), lease), lambda: store.touch(name, lease)
    store.delete(name)


def django_redis_lock(name, lease):
    yield from redis_py_lock(name, lease, django_cache("django_redis.cache.RedisCache"))


def huey_task_lock(name, _lease, storage="RedisHuey", ttl=None):
    from huey.exceptions import TaskLockedException

    yield from held_in(huey(storage).lock_task(name, ttl), TaskLockedException)


def huey_expiring_task_lock(name, lease):
    yield from huey_task_lock(name, lease, "RedisExpireHuey", lease)


def dramatiq_mutex(name, lease):
    from dramatiq.rate_limits import ConcurrentRateLimiter

    mutex = ConcurrentRateLimiter(dramatiq_backend(), name, limit=1, ttl=lease * 1000)
    yield from held_in(mutex.acquire(raise_on_failure=False))


def python_redis_lock_lock(name, lease):
    import redis_lock

    lock = redis_lock.Lock(client, name, expire=lease)
    yield lock.acquire(blocking=False), lambda: lock.extend() is None
    with suppress(redis_lock.NotAcquired):
        lock.release()


def pottery_lock(name, lease):
    from pottery import Redlock, ReleaseUnlockedLock

    lock = Redlock(key=name, masters={client}, auto_release_time=lease)
    yield lock.acquire(blocking=False), lambda: lock.extend() is None
    with suppress(ReleaseUnlockedLock):
        lock.release()


def redlock_py_lock(name, lease):
    from redlock import Redlock

    manager = Redlock([client], retry_count=1, retry_delay=0.01)
    lock = manager.lock(name, lease * 1000)
    yield lock, None
    manager.unlock(lock)


def portalocker_lock(name, _lease):
    from portalocker import AlreadyLocked, RedisLock

    lock = RedisLock(name, connection=client, timeout=0, fail_when_locked=True)
    yield from held_in(lock, AlreadyLocked)


def celery_redbeat_scheduler_lock(_name, lease):
    from celery import Celery, signals
    from celery.beat import Service

    app = Celery(broker="memory://")
    app.conf.update(redbeat_redis_url=URL, redbeat_lock_timeout=lease, result_expires=None)
    # A scheduler that is refused tries again only after this interval.
    service = Service(app, max_interval=3600, scheduler_cls="redbeat.RedBeatScheduler")
    scheduler, thread = service.scheduler, ThreadPoolExecutor(1)
    started = thread.submit(signals.beat_init.send, service)
    yield wait([started], 0.5).done, lambda: thread.submit(scheduler.tick).result() is not None
    with suppress(redis.exceptions.LockNotOwnedError):
        thread.submit(scheduler.close).result()


def django_cache_with_get_or_set(name, lease):
    store = django_cache()
    yield store.get_or_set(name, secret, lease), lambda: store.touch(name, lease)
    store.delete(name)


def django_session(_name, lease):
    django_cache()
    from django.contrib.sessions.backends.cache import SessionStore

    def visit():
        later = SessionStore(session.session_key)
        later["cart"] = secret()
        later.save()
        return True

    session = SessionStore()
    session["user"] = secret()
    session.set_expiry(lease)
    session.save()
    yield True, visit
    SessionStore(session.session_key).flush()


def redis_py_cache(name, lease):
    yield client.get(name) or client.set(name, secret(), ex=lease), lambda: client.expire(name, lease)
    client.delete(name)


def redis_py_one_time_code(name, lease):
    yield client.set(name, secret(), nx=True, ex=lease), None
    client.getdel(name)


def redis_py_idempotency_key(name, lease):
    is_first = client.set(name, secret(), nx=True, ex=lease)
    if not is_first:
        client.get(name)
    yield is_first, None
    client.set(name, secret(), ex=86400)


def redis_py_throttle(name, lease):
    yield client.set(name, 1, nx=True, ex=lease), None


def limits_fixed_window(name, lease, strategy="FixedWindowRateLimiter"):
    import limits

    storage = limits.storage.RedisStorage(URL, connection_pool=client.connection_pool)
    limiter = getattr(limits.strategies, strategy)(storage)
    yield limiter.hit(limits.RateLimitItemPerSecond(1, lease), name), None


def limits_moving_window(name, lease):
    yield from limits_fixed_window(name, lease, "MovingWindowRateLimiter")


def dramatiq_rate_limiter(name, lease):
    from dramatiq.rate_limits import BucketRateLimiter

    limiter = BucketRateLimiter(dramatiq_backend(), name, limit=2, bucket=lease * 1000)
    yield from held_in(limiter.acquire(raise_on_failure=False))


@cache
def huey_task():
    return huey("RedisHuey").task(name="send")(lambda text: text)


def huey_queue(_name, _lease):
    queue, result = huey("RedisHuey"), huey_task()(secret())
    yield True, None
    queue.execute(queue.dequeue())
    result.get()


def main():
    subject = globals()[sys.argv[1].replace("-", "_")]
    # A use that is dropped would release its lock.
    uses, held, renew = [], None, None
    print("=ready", flush=True)
    for line in sys.stdin:
        verb, name, lease_ms = line.split()
        if verb == "acquire":
            uses.append(subject(name, int(lease_ms) // 1000))
            result, renewal = next(uses[-1])
            if result:
                held, renew = uses[-1], renewal
        elif verb == "renew":
            result = renew and renew()
        else:
            result = held is None or next(held, True)
            held = None
        print("=none" if verb == "renew" and not renew else f"={str(bool(result)).lower()}", flush=True)


main()
