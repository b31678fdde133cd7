"""Runs redis-py workers for `npm run bench -- fairness`; see workers.ts."""

import json
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis

workload, warm_up = map(json.loads, sys.argv[1:])
holder = threading.Lock()


def now_ms():
    return time.monotonic() * 1000


def work(client, load, start_ms):
    # By default, redis-py retries forever.
    result = {"grantsMs": [], "gaveUp": 0, "slowestUnlockMs": 0}
    while now_ms() < start_ms + load["durationMs"]:
        with client.lock(load["key"], timeout=load["leaseMs"] / 1000):
            if not holder.acquire(blocking=False):
                raise RuntimeError("two workers hold the lock")
            result["grantsMs"].append(now_ms() - start_ms)
            time.sleep(load["holdMs"] / 1000)
            holder.release()
            unlock_ms = now_ms()
        result["slowestUnlockMs"] = max(result["slowestUnlockMs"], now_ms() - unlock_ms)
    return result


def connect(port):
    client = redis.Redis(host="127.0.0.1", port=port, single_connection_client=workload["mode"] == "shared")
    client.ping()
    return client


def run(clients, load):
    start_ms = now_ms()
    with ThreadPoolExecutor(len(clients)) as pool:
        return list(pool.map(lambda client: work(client, load, start_ms), clients))


ports = workload["ports"]
clients = [connect(port) for port in ports] if workload["mode"] == "separate" else [connect(ports[0])] * len(ports)
run(clients, warm_up)
print(json.dumps(run(clients, workload)))
