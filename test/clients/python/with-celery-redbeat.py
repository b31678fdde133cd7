"""celery-redbeat, whose lock lets one scheduler run: it is taken at the start, and extended by each tick."""

import sys
import time
from threading import Thread

from celery import Celery, signals
from celery.beat import Service
from redis.exceptions import LockNotOwnedError

from user import HOST, LEASE, PATIENCE, SHORT_LEASE, close_connections, step

port = int(sys.argv[4])


def start(lease):
    """A scheduler as `celery beat` starts it, and the thread that ends when it has the lock."""
    app = Celery(broker="memory://")
    app.conf.update(
        redbeat_redis_url=f"redis://{HOST}:{port}",
        redbeat_lock_timeout=lease,
        beat_schedule={"report": {"task": "report", "schedule": 1}},
    )
    service = Service(app, max_interval=0.2, scheduler_cls="redbeat.RedBeatScheduler")
    scheduler = service.scheduler
    waiting = Thread(target=signals.beat_init.send, args=[service], daemon=True)
    waiting.start()
    return scheduler, waiting


def has_lock(scheduler, waiting):
    waiting.join(PATIENCE)
    return scheduler.lock is not None and scheduler.lock.owned()


def ticks(scheduler):
    try:
        scheduler.tick()
        return True
    except LockNotOwnedError:
        return False


first, waiting = start(SHORT_LEASE)
step("the first scheduler gets the lock", has_lock(first, waiting))
second, waiting = start(LEASE)
for _ in range(SHORT_LEASE + 1):
    first.tick()
    time.sleep(1)
step("its ticks extend the lock, and the second one waits", waiting.is_alive())
entry = first.Entry.from_key("redbeat:report", app=first.app)
step("its task has been sent", entry.total_run_count > 0)
step("the second one takes over when the ticks stop", has_lock(second, waiting))
step("the first one cannot go on", not ticks(first))
first.close()
close_connections([port])
step("the second one goes on with a new connection", ticks(second))
lock = second.lock
second.close()
step("it releases the lock as it ends", not lock.locked())
third, waiting = start(LEASE)
step("the next one gets it", has_lock(third, waiting))
