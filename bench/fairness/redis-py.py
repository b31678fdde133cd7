"""Runs redis-py workers for `npm run bench -- fairness`; see workers.ts."""

import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis

load = json.loads(sys.argv[1])
holder = threading.Lock()


def work(client, end):
    # By default, redis-py retries forever.
    result = {"grants": 0, "gaveUp": 0, "longestMs": 0}
    while time.monotonic() < end:
        start = time.monotonic()
        with client.lock(load["key"], timeout=load["leaseMs"] / 1000):
            result["longestMs"] = max(result["longestMs"], (time.monotonic() - start) * 1000)
            if not holder.acquire(blocking=False):
                raise RuntimeError("two workers hold the lock")
            result["grants"] += 1
            time.sleep(load["holdMs"] / 1000)
            holder.release()
    return result


clients = [redis.Redis(host="127.0.0.1", port=port) for port in load["ports"]]
for client in clients:
    client.ping()
end = time.monotonic() + load["durationMs"] / 1000
with ThreadPoolExecutor(len(clients)) as pool:
    print(json.dumps(list(pool.map(lambda client: work(client, end), clients))))
