"""Runs the commands of ../driver.ts with the Python client."""

from __future__ import annotations

import queue
import sys
import threading
from typing import Any

from paxlock import Leader, Lock, LockLost, NotAcquired, Paxlock, Unavailable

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


def request(client: Paxlock, prefix: str, key: str, wait_ms: str, *pairs: str) -> Any:
    """Returns the context manager of an `acquire` command. `prefix` selects the asyncio methods."""
    terms: dict[str, Any] = dict(pair.split("=") for pair in pairs)
    terms = {name: int(value) if value.isdigit() else value for name, value in terms.items()}
    if wait_ms != "Infinity":
        terms["wait"] = int(wait_ms) / 1000
    method = "lead" if "candidate" in terms else "semaphore" if "limit" in terms else "lock"
    return getattr(client, prefix + method)(key.split(",") if "," in key else key, **terms)


def report_grant(job: str, lock: Lock) -> None:
    assert lock.tokens[lock.key] == lock.token
    report(job, " ".join(["granted", *map(str, lock.tokens.values())]))


def report_leader(job: str, leader: Leader | None) -> None:
    report(job, f"leader {leader.candidate} {leader.token} {leader.data}" if leader else "leader none")


def observe(job: str, client: Paxlock, key: str) -> None:
    for leader in client.observe(key):
        report_leader(job, leader)


def enable_priorities(job: str, client: Paxlock, key: str) -> None:
    client.enable_priorities(key)
    report(job, "ended done")


def watch(job: str, lock: Lock) -> None:
    lock.lost.wait()
    report(job, "notified")


def hold(job: str, manager: Any, inbox: queue.Queue[str]) -> None:
    try:
        with manager as lock:
            report_grant(job, lock)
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
            task = (name, request(clients[args[0]], "", *args[1:]), inboxes[name])
            threading.Thread(target=hold, args=task, daemon=True).start()
        elif command in ("observe", "priorities"):
            target = observe if command == "observe" else enable_priorities
            threading.Thread(target=target, args=(name, clients[args[0]], args[1]), daemon=True).start()
        else:
            inboxes[name].put(command)
