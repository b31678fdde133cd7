"""Runs the commands of ../driver.ts with the asyncio interface of the Python client."""

from __future__ import annotations

import asyncio
import sys
from typing import Any

from driver import POLL, check, configure, report, report_grant, report_leader, reporting, request, tls_options
from paxlock import AsyncLock, Paxlock


async def work(job: str, lock: AsyncLock, inbox: asyncio.Queue[list[str]]) -> None:
    while (words := await inbox.get())[0] != "release":
        if words[0] == "check":
            check(job, lock)
            continue
        with reporting(job, "proclaimed", "done"):
            await lock.proclaim(words[1])


async def watch(job: str, lock: AsyncLock) -> None:
    while not lock.revoked.is_set():
        await asyncio.sleep(POLL)
    report(job, "revoked")


async def hold(job: str, manager: Any, inbox: asyncio.Queue[list[str]]) -> None:
    try:
        with reporting(job, "ended", "released"):
            async with manager as lock:
                report_grant(job, lock)
                watcher = asyncio.create_task(watch(job, lock))
                worker = asyncio.create_task(work(job, lock, inbox))
                try:
                    await asyncio.shield(worker)
                except asyncio.CancelledError:
                    if lock.lost.is_set():
                        report(job, "notified")
                        await worker
                    raise
                finally:
                    watcher.cancel()
    except asyncio.CancelledError:
        report(job, "ended cancelled")


async def close(job: str, client: Paxlock) -> None:
    with reporting(job, "ended", "done"):
        await client.async_close()


async def observe(job: str, client: Paxlock, key: str) -> None:
    try:
        async for leader in client.async_observe(key):
            report_leader(job, leader)
    except asyncio.CancelledError:
        report(job, "ended cancelled")


async def main() -> None:
    clients: dict[str, Paxlock] = {}
    inboxes: dict[str, asyncio.Queue[list[str]]] = {}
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
        elif command in ("priorities", "limit"):
            tasks[name] = asyncio.create_task(asyncio.to_thread(configure, name, clients[args[0]], *args[1:]))
        elif command == "close":
            tasks[name] = asyncio.create_task(close(name, clients[args[0]]))
        elif command == "cancel":
            tasks[name].cancel()
        else:
            inboxes[name].put_nowait([command, *args])


asyncio.run(main())
