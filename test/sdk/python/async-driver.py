"""Runs the commands of ../driver.ts with the asyncio interface of the Python client."""

from __future__ import annotations

import asyncio
import sys
from typing import Any

from driver import ERRORS, check, enable_priorities, report, report_grant, report_leader, request, tls_options
from paxlock import Lock, Paxlock


async def work(job: str, lock: Lock, inbox: asyncio.Queue[str]) -> None:
    while await inbox.get() == "check":
        check(job, lock)


async def hold(job: str, manager: Any, inbox: asyncio.Queue[str]) -> None:
    try:
        async with manager as lock:
            report_grant(job, lock)
            try:
                await work(job, lock, inbox)
            except asyncio.CancelledError:
                if lock.lost.is_set():
                    report(job, "notified")
                    await work(job, lock, inbox)
                raise
        report(job, "ended released")
    except asyncio.CancelledError:
        report(job, "ended cancelled")
    except Exception as error:
        report(job, f"failed {error}")
        report(job, f"ended {ERRORS.get(type(error), error)}")


async def observe(job: str, client: Paxlock, key: str) -> None:
    try:
        async for leader in client.async_observe(key):
            report_leader(job, leader)
    except asyncio.CancelledError:
        report(job, "ended cancelled")


async def main() -> None:
    clients: dict[str, Paxlock] = {}
    inboxes: dict[str, asyncio.Queue[str]] = {}
    tasks: dict[str, asyncio.Task[None]] = {}
    options: dict[str, str] = {}
    while line := await asyncio.to_thread(sys.stdin.readline):
        command, name, *args = line.split()
        if command == "tls":
            options = tls_options(name, *args)
        elif command == "client":
            clients[name] = Paxlock(args[1] if len(args) == 2 else args[1:], ttl=int(args[0]) / 1000, **options)
        elif command == "acquire":
            inboxes[name] = asyncio.Queue()
            tasks[name] = asyncio.create_task(hold(name, request(clients[args[0]], "async_", *args[1:]), inboxes[name]))
        elif command == "observe":
            tasks[name] = asyncio.create_task(observe(name, clients[args[0]], args[1]))
        elif command == "priorities":
            tasks[name] = asyncio.create_task(asyncio.to_thread(enable_priorities, name, clients[args[0]], args[1]))
        elif command == "cancel":
            tasks[name].cancel()
        else:
            inboxes[name].put_nowait(command)


asyncio.run(main())
