"""Runs the redis-py recipe. See test/languages/driver.ts for the protocol."""
import os
import sys
import threading

from locks import with_lock


def report(job, event):
    os.write(1, f"{job} {event}\n".encode())


def hold(job, key, release):
    def work(renew):
        report(job, "granted")
        while not release.wait(3):
            renew()

    try:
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
