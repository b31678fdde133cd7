"""Runs the redis-py recipe. See test/languages/driver.ts for the protocol."""
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from locks import client, with_lock


def report(job, event):
    os.write(1, f"{job} {event}\n".encode())


def count(job, key, release):
    value = client.incr(key)
    report(job, "granted")
    while not release.is_set():
        value += 1
        assert client.incr(key) == value, "a request ran twice"


def hold(job, name, release):
    key, kind = name.split("/")

    def work(renew):
        report(job, "granted")
        while not release.wait(3):
            with ThreadPoolExecutor() as other_thread:
                other_thread.submit(renew).result()

    try:
        if kind == "counter":
            count(job, key, release)
        else:
            with_lock(key, work)
        report(job, "ended released")
    except Exception as error:
        report(job, f"ended {type(error).__name__}: {error}")


releases = {}
for line in sys.stdin:
    command, job, *rest = line.split()
    if command == "acquire":
        releases[job] = threading.Event()
        threading.Thread(target=hold, args=(job, rest[1], releases[job]), daemon=True).start()
    elif command == "release":
        releases[job].set()
