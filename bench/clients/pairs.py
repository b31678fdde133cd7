"""The Python programs of main.ts. The first argument is `blocking` or `asyncio`."""

import asyncio
import sys
import time
import uuid

import redis
import redis.asyncio
from paxlock import Paxlock

mode, url, script, pairs, rounds = sys.argv[1:]
locks, blocking, awaited = Paxlock(url), redis.from_url(url), redis.asyncio.from_url(url)
sha = blocking.script_load(script)


async def plain() -> None:
    value = uuid.uuid4().hex
    if mode == "blocking":
        blocking.set(mode, value, px=10_000, nx=True)
        assert blocking.evalsha(sha, 1, mode, value)
    else:
        await awaited.set(mode, value, px=10_000, nx=True)
        assert await awaited.evalsha(sha, 1, mode, value)


async def own() -> None:
    if mode == "blocking":
        with locks.lock(mode):
            pass
    else:
        async with locks.async_lock(mode):
            pass


async def cpu_time(pair) -> float:
    before = time.process_time()
    for _ in range(int(pairs)):
        await pair()
    return (time.process_time() - before) * 1e6


async def main() -> None:
    for _ in range(int(rounds)):
        print(await cpu_time(plain), await cpu_time(own))
    await awaited.connection_pool.disconnect()


asyncio.run(main())
