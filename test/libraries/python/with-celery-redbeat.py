"""celery-redbeat, whose lock lets one scheduler run: it is taken at the start, and extended by each tick."""

import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from celery import Celery, signals
from celery.beat import Service
from redis import Redis
from redis.exceptions import LockNotOwnedError

from user import CONTENTION, LEASE, LEASE_IN_CONTENTION, PATIENCE, SHORT_LEASE, TRANSIENT, url_of
from user import close_connections, step

port = int(sys.argv[4])


class Beat:
    """A scheduler as `celery beat` starts it. It has a thread of its own, to which its lock belongs."""

    def __init__(self, lease):
        app = Celery(broker="memory://")
        app.conf.update(
            redbeat_redis_url=url_of(port),
            redbeat_lock_timeout=lease,
            beat_schedule={"report": {"task": "report", "schedule": 1}},
        )
        service = Service(app, max_interval=0.2, scheduler_cls="redbeat.RedBeatScheduler")
        self.scheduler = service.scheduler
        self.thread = ThreadPoolExecutor(1)
        self.started = self.thread.submit(signals.beat_init.send, service)

    def ticks(self):
        """Runs a tick once the scheduler has started. Returns False if the lock is lost."""
        try:
            self.thread.submit(self.scheduler.tick).result(PATIENCE)
            return True
        except LockNotOwnedError:
            return False

    def close(self):
        self.thread.submit(self.scheduler.close).result(PATIENCE)


def walk():
    first = Beat(SHORT_LEASE)
    step("the first scheduler gets the lock", first.ticks())
    second = Beat(LEASE)
    for _ in range(SHORT_LEASE + 1):
        first.ticks()
        time.sleep(1)
    step("its ticks extend the lock, and the second one waits", not second.started.done())
    entry = first.scheduler.Entry.from_key("redbeat:report", app=first.scheduler.app)
    step("its task has been sent", entry.total_run_count > 0)
    step("the second one takes over when the ticks stop", second.ticks())
    step("the first one cannot go on", not first.ticks())
    first.close()
    close_connections([port])
    step("the second one goes on with a new connection", second.ticks())
    lock = second.scheduler.lock
    second.close()
    step("it releases the lock as it ends", not lock.locked())
    step("the next one gets it", Beat(LEASE).ticks())


def keep():
    """A scheduler ticks for longer than its lease, while a rival asks for its lock."""
    beat = Beat(LEASE_IN_CONTENTION)
    step("a scheduler gets the lock", beat.ticks())
    rival = Redis.from_url(url_of(port)).lock(beat.scheduler.lock.name)
    end = time.monotonic() + CONTENTION
    while time.monotonic() < end:
        with suppress(*TRANSIENT):
            step("it has the lock still", beat.ticks() and not rival.acquire(blocking=False))
        time.sleep(0.2)


if sys.argv[1] == "keeping":
    keep()
else:
    walk()
