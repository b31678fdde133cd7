"""Cancels contending asyncio tasks in every phase, and checks that the others get the lock one at a time.

Observers end with their task or their client, and leave no thread behind.
"""

import asyncio
import sys
import threading

from paxlock import Paxlock

locks = Paxlock([sys.argv[1]], ttl=600)
holders: set[int] = set()


async def work() -> None:
    async with locks.async_lock("k", wait=60) as lock:
        assert not holders
        holders.add(lock.token)
        try:
            await asyncio.sleep(0.002)
        finally:
            holders.clear()


async def cancel_after(delay: float) -> None:
    task = asyncio.create_task(work())
    await asyncio.sleep(delay)
    was_running = task.cancel()
    await asyncio.wait([task])
    assert task.cancelled() if was_running else task.result() is None


async def observe() -> None:
    async for _ in locks.async_observe("k"):
        pass


async def main() -> None:
    cancelled, closed = asyncio.create_task(observe()), asyncio.create_task(observe())
    for step in range(50):
        await cancel_after(step / 5000)
    # The default executor has at most 32 threads.
    await asyncio.gather(*(job for step in range(40) for job in (work(), cancel_after(step / 100))))
    await work()
    cancelled.cancel()
    await asyncio.wait([cancelled])
    assert cancelled.cancelled() and not closed.done()
    locks.close()
    await closed
    while any(thread.name == "paxlock" for thread in threading.enumerate()):
        await asyncio.sleep(0.05)
    print("done")


asyncio.run(main())
