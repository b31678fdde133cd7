"""Uses the Lock of redis-py with its default settings. The argument is a port."""

import sys
import time
import uuid

import redis

client = redis.Redis(port=int(sys.argv[1]))
for number in range(10):
    with client.lock(f"invoice:{uuid.uuid4()}", timeout=20):
        time.sleep(0.02)
    with client.lock(f"export:{number}", timeout=20) as lock:
        lock.extend(20)
    with client.lock(f"user:{number}:mail", timeout=20):
        assert not client.lock(f"user:{number}:mail").acquire(blocking=False)
    client.set(f"idempotency:{uuid.uuid4()}", "done", nx=True, px=200)

try:
    with client.lock("report:2", timeout=1) as lock:
        while lock.locked():
            time.sleep(0.1)
    sys.exit("the lease has not expired")
except redis.exceptions.LockNotOwnedError:
    pass
