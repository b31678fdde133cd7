"""Cancels contending asyncio tasks in every phase, and checks that the others get the lock one at a time."""

import asyncio
import sys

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


async def main() -> None:
    for step in range(50):
        await cancel_after(step / 5000)
    # The default executor has at most 32 threads.
    await asyncio.gather(*(job for step in range(40) for job in (work(), cancel_after(step / 100))))
    await work()
    print("done")


asyncio.run(main())
