"""A web application that locks, caches and queues, a job with a short lease, and a Celery worker."""

import os
import threading
import time
from pathlib import Path

import redis
from celery import Celery
from celery.contrib.testing.worker import start_worker

URL = os.environ["REDIS_URL"]
app = Celery("traffic", broker=URL)
done = threading.Semaphore(0)


@app.task(name="send")
def send(text: str) -> None:
    done.release()


web = redis.Redis.from_url(URL, client_name="web")
reports = redis.Redis.from_url(URL.rsplit("/", 1)[0] + "/2", client_name="reports")
with web.lock("warm-up", timeout=60):
    print("ready", flush=True)
while not Path("go").exists():
    time.sleep(0.05)

with start_worker(app, pool="solo", perform_ping_check=False, shutdown_timeout=60):
    for number in range(5):
        with web.lock(f"cart:{number}", timeout=60) as lock:
            assert not web.lock(f"cart:{number}", timeout=60).acquire(blocking=False)
            lock.extend(10)
        if web.get(f"page:{number}") is None:
            web.set(f"page:{number}", "s3cret page", ex=600)
        web.delete(f"page:{number - 1}")
        send.delay("s3cret mail")
        done.acquire()

for number in range(2):
    lock = reports.lock(f"report:{number}", timeout=0.2)
    lock.acquire()
    time.sleep(0.5)
    try:
        lock.release()
        raise AssertionError("the lease has not expired")
    except redis.exceptions.LockNotOwnedError:
        pass
