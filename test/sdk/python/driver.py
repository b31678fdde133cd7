"""Runs the commands of ../driver.ts with the Python client."""

import queue
import sys
import threading

from paxlock import Lock, LockLost, NotAcquired, Paxlock, Unavailable

ERRORS = {LockLost: "lost", NotAcquired: "not-acquired", Unavailable: "unavailable"}
output = threading.Lock()


def report(job: str, event: str) -> None:
    with output:
        print(job, event, flush=True)


def tls_options(ca: str, certificate: str = "") -> dict[str, str]:
    identity = {"ssl_certfile": f"{certificate}.pem", "ssl_keyfile": f"{certificate}.key"}
    return {"ssl_ca_certs": f"{ca}.pem", **(identity if certificate else {})}


def check(job: str, lock: Lock) -> None:
    try:
        lock.check()
        report(job, "checked held")
    except LockLost:
        report(job, "checked lost")


def watch(job: str, lock: Lock) -> None:
    lock.lost.wait()
    report(job, "notified")


def hold(job: str, client: Paxlock, key: str, wait: float, inbox: queue.Queue[str]) -> None:
    try:
        with client.lock(key, wait=wait) as lock:
            report(job, f"granted {lock.token}")
            threading.Thread(target=watch, args=(job, lock), daemon=True).start()
            while inbox.get() == "check":
                check(job, lock)
        report(job, "ended released")
    except Exception as error:
        report(job, f"failed {error}")
        report(job, f"ended {ERRORS.get(type(error), error)}")


if __name__ == "__main__":
    clients: dict[str, Paxlock] = {}
    inboxes: dict[str, queue.Queue[str]] = {}
    options: dict[str, str] = {}
    for line in sys.stdin:
        command, name, *args = line.split()
        if command == "tls":
            options = tls_options(name, *args)
        elif command == "client":
            clients[name] = Paxlock(args[1:], ttl=int(args[0]) / 1000, **options)
        elif command == "acquire":
            inboxes[name] = queue.Queue()
            task = (name, clients[args[0]], args[1], int(args[2]) / 1000, inboxes[name])
            threading.Thread(target=hold, args=task, daemon=True).start()
        else:
            inboxes[name].put(command)
