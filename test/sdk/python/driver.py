"""Runs the commands of ../driver.ts with the Python client."""

from __future__ import annotations

import queue
import sys
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Any

from paxlock import Cancelled, Closed, Deadlock, Leader, Lock, LockLost, NotAcquired, Paxlock, Unavailable

ERRORS = {
    LockLost: "lost",
    NotAcquired: "not-acquired",
    Unavailable: "unavailable",
    Cancelled: "cancelled",
    Closed: "closed",
    Deadlock: "deadlock",
}
POLL = 0.02  # How often a holder looks at its signals.
output = threading.Lock()


def report(job: str, event: str) -> None:
    with output:
        print(job, event, flush=True)


@contextmanager
def reporting(job: str, event: str, success: str) -> Iterator[None]:
    try:
        yield
        report(job, f"{event} {success}")
    except Exception as error:
        report(job, f"failed {error}")
        report(job, f"{event} {ERRORS.get(type(error), error)}")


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
    """Returns the lock object of an `acquire` command. `prefix` selects the asyncio methods."""
    terms: dict[str, Any] = dict(pair.split("=") for pair in pairs)
    terms = {name: int(value) if value.isdigit() else value for name, value in terms.items()}
    for term, option in ("ttl", "ttl"), ("hold", "max_hold"):
        if term in terms:
            terms[option] = terms.pop(term) / 1000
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


def configure(job: str, client: Paxlock, key: str, limit: str = "") -> None:
    with reporting(job, "ended", "done"):
        client.set_limit(key, int(limit)) if limit else client.enable_priorities(key)


def close(job: str, client: Paxlock) -> None:
    with reporting(job, "ended", "done"):
        client.close()


def hold(job: str, manager: Any, inbox: queue.SimpleQueue[list[str]]) -> None:
    with reporting(job, "ended", "released"), manager as lock:
        report_grant(job, lock)
        signals = {"revoked": lock.revoked, "notified": lock.lost}
        while True:
            for event in [event for event, signal in signals.items() if signal.is_set()]:
                report(job, event)
                del signals[event]
            with suppress(queue.Empty):
                command, *args = inbox.get(timeout=POLL)
                if command == "release":
                    return
                if command == "check":
                    check(job, lock)
                    continue
                with reporting(job, "proclaimed", "done"):
                    lock.proclaim(*args)


if __name__ == "__main__":
    clients: dict[str, Paxlock] = {}
    locks: dict[str, Lock] = {}
    inboxes: dict[str, queue.SimpleQueue[list[str]]] = {}
    options: dict[str, str] = {}
    targets: dict[str, Any] = {"observe": observe, "priorities": configure, "limit": configure, "close": close}
    for line in sys.stdin:
        command, name, *args = line.split()
        if command == "tls":
            options = tls_options(name, *args)
        elif command == "client":
            clients[name] = Paxlock(args[1:], ttl=int(args[0]) / 1000, **options)
        elif command == "acquire":
            locks[name], inboxes[name] = request(clients[args[0]], "", *args[1:]), queue.SimpleQueue()
            threading.Thread(target=hold, args=(name, locks[name], inboxes[name]), daemon=True).start()
        elif command in targets:
            threading.Thread(target=targets[command], args=(name, clients[args[0]], *args[1:]), daemon=True).start()
        elif command == "cancel":
            locks[name].cancel()
        else:
            inboxes[name].put([command, *args])
