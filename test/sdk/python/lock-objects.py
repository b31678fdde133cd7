"""Checks what only the Python client has: decorators, handles, tasks and threads."""

import asyncio
import contextlib
import gc
import logging
import signal
import sys
import threading
import time
import unittest

import redis
from paxlock import Cancelled, Closed, Deadlock, LockLost, NotAcquired, Paxlock

URL = sys.argv[1]
server = redis.Redis.from_url(URL, protocol=2)
logging.disable(logging.WARNING)


def until(condition):
    limit = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < limit
        time.sleep(0.01)


def queue(key):
    return server.execute_command("LOCK.QUEUE", key)


def threads():
    return sum(thread.name == "paxlock" for thread in threading.enumerate())


class LockObjects(unittest.IsolatedAsyncioTestCase):
    def setUp(self):
        self.locks, self.key = Paxlock(URL, ttl=600), self.id()
        self.addCleanup(self.locks.close)

    async def asyncSetUp(self):
        asyncio.get_running_loop().set_debug(False)

    def is_taken(self):
        return server.exists(self.key) == 1

    def rival(self):
        server.execute_command("LOCK.ACQUIRE", self.key, "rival", 600_000)

    async def test_decorators_hold_the_lock_during_each_call(self):
        async def work():
            await asyncio.sleep(0)
            return self.is_taken()

        blocking = self.locks.lock(self.key)(self.is_taken)
        self.assertEqual([blocking(), blocking()], [True, True])
        for lock in self.locks.lock, self.locks.async_lock:
            guarded = lock(self.key, wait=60)(work)
            self.assertEqual(await asyncio.gather(guarded(), guarded()), [True, True])
        self.assertFalse(self.is_taken())

    def test_decorators_reject_work_that_would_run_later(self):
        def generator():
            yield

        async def async_generator():
            yield

        for function in generator, async_generator:
            self.assertRaises(TypeError, self.locks.lock(self.key), function)
        for function in generator, async_generator, self.is_taken:
            self.assertRaises(TypeError, self.locks.async_lock(self.key), function)
        for function in lambda: asyncio.sleep(0), lambda: generator(), contextlib.contextmanager(generator):
            self.assertRaises(TypeError, self.locks.lock(self.key)(function))

    async def test_a_decorator_cancels_the_tasks_that_a_function_returns(self):
        task = asyncio.create_task(asyncio.sleep(600))
        self.assertRaises(TypeError, self.locks.lock(self.key)(lambda: asyncio.gather(task)))
        await asyncio.wait([task], timeout=30)
        self.assertTrue(task.cancelled())

    def test_the_garbage_collector_releases_nothing(self):
        Paxlock(URL, ttl=3).lock(self.key).__enter__()
        gc.collect()
        time.sleep(3.5)
        self.assertTrue(self.is_taken())
        server.execute_command("LOCK.BREAK", self.key)

    def test_a_waiter_whose_event_loop_was_closed_keeps_no_lock(self):
        self.rival()
        loop = asyncio.new_event_loop()
        loop.set_exception_handler(lambda *_: None)
        task = loop.create_task(self.locks.async_lock(self.key, wait=600).acquire())
        loop.run_until_complete(asyncio.wait([task], timeout=0))
        until(lambda: queue(self.key))
        loop.close()
        server.delete(self.key)
        until(lambda: not queue(self.key) and not self.is_taken())

    def test_a_block_whose_event_loop_was_closed_is_no_longer_renewed(self):
        async def work():
            async with lock:
                entered.set_result(None)
                await asyncio.sleep(600)

        loop, lock = asyncio.new_event_loop(), self.locks.async_lock(self.key, ttl=3)
        loop.set_exception_handler(lambda *_: None)
        entered = loop.create_future()
        loop.create_task(work())
        loop.run_until_complete(entered)
        loop.close()
        until(lambda: lock.lost.is_set() and not self.is_taken())

    def test_a_handle_is_used_once(self):
        lock = self.locks.lock(self.key)
        self.assertRaises(RuntimeError, lock.release)
        self.assertGreater(lock.acquire().token, 0)
        self.assertFalse(lock.cancel())
        self.assertRaises(RuntimeError, lock.acquire)
        lock.release()
        lock.release()
        self.assertFalse(self.is_taken())
        unused = self.locks.lock(self.key)
        self.assertTrue(unused.cancel())
        self.assertRaises(Cancelled, unused.acquire)

    def test_bad_options_are_rejected(self):
        for options in {"ttl": 0}, {"wait": -1}, {"max_hold": 0}:
            self.assertRaises(ValueError, self.locks.lock, self.key, **options)

    def test_an_owner_never_shares_its_lock(self):
        with self.locks.lock(self.key, owner="worker"):
            self.assertRaises(Deadlock, self.locks.lock(self.key, owner="worker", wait=60).acquire)
            self.assertRaises(NotAcquired, Paxlock(URL).lock(self.key, owner="worker").acquire)
        self.locks.lock(self.key, owner="worker").acquire().release()

    def test_the_protocol_in_a_url_is_ignored(self):
        with self.locks.lead(self.key, "host"):
            self.assertEqual(next(Paxlock(f"{URL}?protocol=3").observe(self.key)).candidate, "host")

    async def test_a_loss_cancels_a_block_that_was_entered_under_wait_for(self):
        async def enter(stack):
            await stack.enter_async_context(self.locks.async_lock(self.key))

        for way in enter, lambda stack: stack.enter_async_context(self.locks.async_lock(self.key)):
            with self.assertRaises(LockLost):
                async with contextlib.AsyncExitStack() as stack:
                    await asyncio.wait_for(way(stack), 60)
                    server.execute_command("LOCK.BREAK", self.key)
                    await asyncio.sleep(30)
                    self.fail("the block was not cancelled")
        with self.assertRaises(TypeError):
            await asyncio.create_task(self.locks.async_lock(self.key).__aenter__())

    async def test_holders_and_waiting_tasks_need_no_threads_and_the_surplus_keeps_its_order(self):
        order = []

        async def work(index):
            async with self.locks.async_lock(self.key, wait=600):
                order.append(index)

        self.rival()
        holders = [await self.locks.async_lock(f"{self.key}-{index}").acquire() for index in range(100)]
        tasks = [asyncio.create_task(work(index)) for index in range(200)]
        await asyncio.sleep(0)
        until(lambda: len(queue(self.key)) == 64 and threads() == 1)
        server.delete(self.key)
        await asyncio.gather(*tasks, *(holder.release() for holder in holders))
        # Requests that are sent at about the same time may overtake each other.
        self.assertLess(order.index(64), order.index(199))

    def test_close_releases_no_handle_because_any_thread_may_work_under_it(self):
        def work():
            own.lost.wait()
            time.sleep(0.2)
            taken.append(server.exists(own.key, passed.key))
            with contextlib.suppress(LockLost):
                passed.release()

        own, passed, taken = self.locks.lock(self.key).acquire(), self.locks.lock(f"{self.key}-passed"), []
        thread = threading.Thread(target=passed.acquire)
        thread.start()
        thread.join()
        threading.Thread(target=work).start()
        self.locks.close()
        self.assertEqual(taken, [2])
        self.assertRaises(LockLost, own.release)
        self.assertEqual(server.exists(own.key, passed.key), 0)
        self.assertRaises(Closed, next, self.locks.observe(self.key))
        until(lambda: threads() == 0)

    async def test_close_lets_the_handle_of_another_task_expire(self):
        lock = await asyncio.create_task(self.locks.async_lock(self.key, ttl=3).acquire())
        closing = asyncio.create_task(self.locks.async_close())
        await asyncio.sleep(0.2)
        self.assertTrue(lock.lost.is_set() and self.is_taken() and not closing.done())
        await closing
        until(lambda: not self.is_taken())

    def test_close_inside_a_block_leaves_the_release_to_the_block(self):
        with self.assertRaises(LockLost), self.locks.lock(self.key):
            self.locks.close()
            self.assertTrue(self.is_taken())
        self.assertFalse(self.is_taken())

    async def test_async_close_inside_a_block_waits_for_the_others(self):
        async def other():
            async with self.locks.async_lock(f"{self.key}-other"):
                entered.set()
                await asyncio.sleep(600)

        entered, task = asyncio.Event(), asyncio.create_task(other())
        await entered.wait()
        with self.assertRaises(LockLost):
            async with self.locks.async_lock(self.key):
                await self.locks.async_close()
                taken = [server.exists(key) for key in (self.key, f"{self.key}-other")]
        self.assertEqual(taken, [1, 0])
        with self.assertRaises(LockLost):
            await task

    def test_a_signal_handler_can_close_the_client_of_a_waiting_thread(self):
        def interrupt():
            until(lambda: queue(self.key))
            signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)

        self.rival()
        signal.signal(signal.SIGUSR1, lambda *_: self.locks.close())
        threading.Thread(target=interrupt).start()
        self.assertRaises(Closed, self.locks.lead(self.key, "standby").acquire)
        self.assertEqual(queue(self.key), [])

    def tearDown(self):
        gc.collect()  # Ends the threads of the clients that a test has dropped.


if unittest.main(argv=sys.argv[:1], exit=False).result.wasSuccessful():
    print("done")
else:
    sys.exit(1)
