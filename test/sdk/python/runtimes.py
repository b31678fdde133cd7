"""Checks busy holders and forks. Arguments: the URL, `threads`, `gevent` or `eventlet`, and when or what to patch."""

import sys

URL, LIBRARY, WHEN = sys.argv[1:]


def patch():
    options = {"thread": False} if WHEN == "sockets-only" else {}
    if LIBRARY == "gevent":
        from gevent import monkey

        monkey.patch_all(**options)
    elif LIBRARY == "eventlet":
        import eventlet

        eventlet.monkey_patch(**options)


if WHEN != "last":
    patch()

import asyncio
import ctypes
import logging
import os
import signal
import threading
import time
import unittest

import redis
from paxlock import Cancelled, LockLost, Paxlock

locks = Paxlock(URL, ttl=600)
if WHEN == "last":
    early = locks.lock(f"{LIBRARY}-early").acquire()
    patch()

server = redis.Redis.from_url(URL, protocol=2)
logged = []
logger = logging.getLogger("paxlock")
logger.addFilter(lambda record: logged.append(record.getMessage()))
holding_the_interpreter = ctypes.PyDLL(None)


def spawn(function):
    """Returns the function that waits for its end."""
    if LIBRARY == "threads":
        (thread := threading.Thread(target=function)).start()
        return thread.join
    task = __import__(LIBRARY).spawn(function)
    return task.get if LIBRARY == "gevent" else task.wait


def until(condition):
    limit = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < limit
        time.sleep(0.01)


def compute(seconds):
    """Lets native threads run, but no greenlet."""
    ctypes.CDLL(None).usleep(int(seconds * 1e6))


def in_child(function):
    if (pid := os.fork()) == 0:
        try:
            function()
            os._exit(0)
        except BaseException:
            sys.excepthook(*sys.exc_info())
            os._exit(1)
    return pid


class Runtime(unittest.TestCase):
    def setUp(self):
        self.key = f"{LIBRARY}-{WHEN}-{self.id()}"

    def queue(self):
        return server.execute_command("LOCK.QUEUE", self.key)

    def rival(self):
        server.execute_command("LOCK.ACQUIRE", self.key, "rival", 600_000)

    def test_a_busy_holder_is_renewed_and_learns_of_a_break(self):
        with self.assertRaises(LockLost), locks.lock(self.key, ttl=3) as lock:
            compute(3.5)
            self.assertFalse(lock.lost.is_set())
            self.assertEqual(server.execute_command("LOCK.BREAK", self.key), 1)
            for _ in range(3000):
                compute(0 if lock.lost.is_set() else 0.01)
            self.assertTrue(lock.lost.is_set())
        until(lambda: any(self.key in message for message in logged))

    def test_lost_reads_the_clock_before_any_other_thread_runs(self):
        self.addCleanup(sys.setswitchinterval, sys.getswitchinterval())
        with self.assertRaises(LockLost), locks.lock(self.key, ttl=3) as lock:
            sys.setswitchinterval(60)
            holding_the_interpreter.sleep(3)
            is_lost = lock.lost.is_set()
        self.assertTrue(is_lost)

    def test_waiters_take_turns_and_let_the_others_run(self):
        def work():
            for _ in range(5):
                with locks.lock(self.key, wait=60) as lock:
                    tokens.append(lock.token)
                    time.sleep(0.001)
                    self.assertEqual(tokens[-1], lock.token)

        tokens = []
        self.rival()
        joins = [spawn(work) for _ in range(10)]
        until(lambda: len(self.queue()) == 10)
        server.delete(self.key)
        for join in joins:
            join()
        self.assertEqual((len(set(tokens)), tokens), (50, sorted(tokens)))

    def test_the_events_wake_their_waiters(self):
        lock = locks.lock(self.key).acquire()
        self.assertFalse(lock.lost.wait(0.01))
        for event, command in (lock.revoked, "LOCK.REVOKE"), (lock.lost, "LOCK.BREAK"):
            join = spawn(lambda: server.execute_command(command, self.key))
            self.assertTrue(event.wait())
            join()
        self.assertRaises(LockLost, lock.release)

    def test_a_wait_can_be_cancelled(self):
        self.rival()
        lock = locks.lock(self.key, wait=600)
        join = spawn(lambda: (until(self.queue), lock.cancel()))
        self.assertRaises(Cancelled, lock.acquire)
        join()
        until(lambda: not self.queue())

    def test_a_loss_cancels_an_asyncio_block(self):
        async def work():
            async with locks.async_lock(self.key):
                server.execute_command("LOCK.BREAK", self.key)
                await asyncio.sleep(30)
                self.fail("the block was not cancelled")

        self.assertRaises(LockLost, asyncio.run, work())

    def test_closed_clients_leave_no_file_open(self):
        def use():
            client = Paxlock(URL)
            with client.lock(self.key, wait=60):
                pass
            client.close()

        use()
        before = len(os.listdir("/dev/fd"))
        for _ in range(20):
            use()
        until(lambda: len(os.listdir("/dev/fd")) < before + 10)

    def test_a_child_neither_holds_nor_disturbs_the_locks_of_its_parent(self):
        def child():
            self.assertTrue(lock.lost.is_set())
            self.assertRaisesRegex(LockLost, "forked", lock.check)
            self.assertFalse(lock.cancel())
            lock.release()
            with locks.lock(f"{self.key}-child"):
                time.sleep(0.3)
            locks.close()

        def wait():
            with locks.lock(self.key, wait=60):
                turns.append(os.getpid())

        turns, lock = [], locks.lock(self.key).acquire()
        join = spawn(wait)
        until(self.queue)
        self.assertEqual(os.waitpid(in_child(child), 0)[1], 0)
        self.assertEqual(server.execute_command("LOCK.CHECK", self.key, lock.token), 1)
        self.assertEqual(len(self.queue()), 1)
        lock.release()
        join()
        self.assertEqual(turns, [os.getpid()])

    def test_a_child_keeps_neither_the_lock_nor_the_wait_of_its_dead_parent(self):
        def parent():
            locks.lock(f"{self.key}-held", ttl=2).acquire()
            spawn(locks.lock(self.key, wait=600).acquire)
            until(self.queue)
            server.set(f"{self.key}-child", in_child(lambda: time.sleep(60)))
            os.kill(os.getpid(), signal.SIGKILL)

        self.rival()
        os.waitpid(in_child(parent), 0)
        self.addCleanup(os.kill, int(server.get(f"{self.key}-child")), signal.SIGKILL)
        until(lambda: not server.exists(f"{self.key}-held") and not self.queue())


is_successful = unittest.main(argv=sys.argv[:1], exit=False).result.wasSuccessful()
if WHEN == "last":
    early.release()
print("done" if is_successful else "failed")
sys.exit(not is_successful)
