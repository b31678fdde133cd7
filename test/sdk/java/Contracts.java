import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.MINUTES;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.FutureTask;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;
import paxlock.Paxlock;
import paxlock.Paxlock.LockLostException;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.util.SafeEncoder;

/** Checks the contracts of java.util.concurrent.locks against the node at the given port. */
public final class Contracts {
  private interface Step {
    void run() throws Exception;
  }

  private record Other<T>(Thread thread, FutureTask<T> result) {
    T get() throws Exception {
      return result.get(1, MINUTES);
    }
  }

  private static final Duration LEASE = Duration.ofSeconds(6);
  private static int port;
  private static Paxlock locks;
  private static int counter;

  public static void main(String[] args) throws Exception {
    port = Integer.parseInt(args[0]);
    locks = new Paxlock(LEASE, "redis://127.0.0.1:" + port);
    List<Step> steps = List.of(
        Contracts::reentry, Contracts::exclusion, Contracts::interruption, Contracts::uninterruptedLock,
        Contracts::readers, Contracts::downgrade, Contracts::upgrade, Contracts::loss, Contracts::lossBeforeDowngrade,
        Contracts::lockAfterFailedDowngrade, Contracts::deadlock, Contracts::endedThread, Contracts::closeInBlock,
        Contracts::closeWithHandles);
    var running = new ArrayList<Other<?>>();
    for (Step step : steps) running.add(start(() -> { step.run(); return null; }));
    for (var each : running) each.get();
    System.out.println("done");
  }

  /** Holds belong to a thread, whichever object it uses. */
  private static void reentry() throws Exception {
    var lock = locks.reentrantLock("reentry");
    fails(IllegalMonitorStateException.class, lock::unlock);
    fails(UnsupportedOperationException.class, lock::newCondition);
    lock.lock();
    long token = lock.token();
    equal(locks.reentrantLock("reentry").tryLock(), true);
    equal(List.of(lock.getHoldCount(), lock.token()), List.of(2, token));
    start(() -> {
      fails(IllegalMonitorStateException.class, lock::unlock);
      fails(IllegalMonitorStateException.class, lock::token);
      equal(lock.tryLock(100, MILLISECONDS), false);
      equal(lock.tryLock(-1, MILLISECONDS), false);
      return null;
    }).get();
    lock.unlock();
    equal(isFree(lock), false);
    lock.unlock();
    equal(isFree(lock), true);
    fails(IllegalMonitorStateException.class, lock::unlock);
  }

  private static void exclusion() throws Exception {
    Lock lock = locks.reentrantLock("exclusion");
    var workers = new ArrayList<Other<?>>();
    for (int index = 0; index < 4; index++) {
      workers.add(start(() -> {
        for (int round = 0; round < 10; round++) {
          lock.lock();
          int seen = counter;
          Thread.sleep(1);
          counter = seen + 1;
          lock.unlock();
        }
        return null;
      }));
    }
    for (var worker : workers) worker.get();
    equal(counter, 40);
  }

  private static void interruption() throws Exception {
    var lock = locks.reentrantLock("interruption");
    // Neither lock, tryLock nor unlock notices or clears the status.
    Thread.currentThread().interrupt();
    equal(lock.tryLock(), true);
    lock.unlock();
    lock.lock();
    equal(Thread.interrupted(), true);
    for (Step step : List.<Step>of(lock::lockInterruptibly, () -> lock.tryLock(1, MINUTES))) {
      Thread.currentThread().interrupt();
      fails(InterruptedException.class, step);
      equal(List.of(Thread.interrupted(), lock.getHoldCount()), List.of(false, 1));
      var waiter = start(() -> {
        fails(InterruptedException.class, step);
        return List.of(Thread.interrupted(), lock.getHoldCount());
      });
      untilQueued("interruption", 1);
      waiter.thread.interrupt();
      equal(waiter.get(), List.of(false, 0));
      untilQueued("interruption", 0);
    }
    lock.unlock();
  }

  /** An interrupted lock() keeps its position. */
  private static void uninterruptedLock() throws Exception {
    var lock = locks.reentrantLock("uninterrupted");
    Callable<Long> turn = () -> {
      lock.lock();
      long token = lock.token();
      lock.unlock();
      return Thread.interrupted() ? -token : token;
    };
    lock.lock();
    var first = start(turn);
    untilQueued("uninterrupted", 1);
    var second = start(turn);
    untilQueued("uninterrupted", 2);
    first.thread.interrupt();
    Thread.sleep(300);
    lock.unlock();
    equal(first.get() < 0 && -first.get() < second.get(), true);
  }

  /** A reader re-enters past a waiting writer, but a new reader queues. */
  private static void readers() throws Exception {
    ReadWriteLock lock = locks.readWriteLock("readers");
    lock.readLock().lock();
    equal(List.of(isFree(lock.readLock()), isFree(lock.writeLock())), List.of(true, false));
    var writer = start(() -> turn(lock.writeLock()));
    untilQueued("readers", 1);
    equal(isFree(lock.readLock()), false);
    lock.readLock().lock();
    fails(IllegalMonitorStateException.class, lock.writeLock()::unlock);
    lock.readLock().unlock();
    lock.readLock().unlock();
    writer.get();
  }

  private static void downgrade() throws Exception {
    var lock = locks.readWriteLock("downgrade");
    lock.writeLock().lock();
    long token = lock.writeLock().token();
    // A writer that has also read stays the writer.
    turn(lock.readLock());
    lock.readLock().lock();
    turn(lock.writeLock());
    equal(isFree(lock.readLock()), false);
    var reader = start(() -> turn(lock.readLock()));
    untilQueued("downgrade", 1);
    var writer = start(() -> turn(lock.writeLock()));
    untilQueued("downgrade", 2);

    lock.writeLock().unlock();
    reader.get();
    Thread.sleep(LEASE.toMillis());
    lock.readLock().check();
    equal(List.of(lock.readLock().token(), call("LOCK.CHECK", "downgrade", "" + token)), List.of(token, 1L));
    equal(writer.result.isDone(), false);
    lock.readLock().unlock();
    writer.get();
  }

  private static void upgrade() throws Exception {
    var lock = locks.readWriteLock("upgrade");
    lock.readLock().lock();
    fails(IllegalMonitorStateException.class, lock.writeLock()::lock);
    fails(IllegalMonitorStateException.class, lock.writeLock()::lockInterruptibly);
    equal(lock.writeLock().tryLock() || lock.writeLock().tryLock(10, MINUTES), false);
    lock.readLock().unlock();
    equal(isFree(lock.writeLock()), true);
  }

  /** Each unlock after a loss throws but counts, and leaves the next holder alone. */
  private static void loss() throws Exception {
    var lock = locks.reentrantLock("loss");
    var lost = new CountDownLatch(1);
    lock.lock();
    lock.lock();
    lock.onLost(lost::countDown);
    call("LOCK.BREAK", "loss");
    try (var next = locks.acquire("loss", Duration.ZERO)) {
      lost.await();
      for (Step step : List.<Step>of(lock::check, lock::lock, lock::tryLock, lock::unlock, lock::unlock))
        fails(LockLostException.class, step);
      fails(IllegalMonitorStateException.class, lock::unlock);
      equal(call("LOCK.CHECK", "loss", "" + next.token()), 1L);
    }
    turn(lock);
  }

  /** A downgrade must not turn into a new acquisition. */
  private static void lossBeforeDowngrade() throws Exception {
    var lock = locks.readWriteLock("broken");
    lock.writeLock().lock();
    lock.readLock().lock();
    call("LOCK.BREAK", "broken");
    fails(LockLostException.class, lock.writeLock()::unlock);
    equal(isFree(lock.writeLock()), true);
    fails(LockLostException.class, lock.readLock()::unlock);
  }

  /** The exception skips the unlock of the read lock, which must not bar a pooled thread for ever. */
  private static void lockAfterFailedDowngrade() throws Exception {
    var lock = locks.readWriteLock("abandoned");
    for (var next : List.of(lock.readLock(), lock.writeLock())) {
      lock.writeLock().lock();
      lock.readLock().lock();
      long lost = lock.readLock().token();
      call("LOCK.BREAK", "abandoned");
      fails(LockLostException.class, lock.writeLock()::unlock);
      fails(LockLostException.class, lock.readLock()::check);

      next.lock();
      equal(List.of(next.getHoldCount(), next.token() > lost), List.of(1, true));
      next.unlock();
      equal(isFree(lock.writeLock()), true);
    }
  }

  /** One thread of a cycle fails, and keeps its other lock. */
  private static void deadlock() throws Exception {
    for (boolean isTimed : List.of(false, true)) {
      var both = new CountDownLatch(2);
      var threads = new ArrayList<Other<Boolean>>();
      for (var keys : List.of(List.of("left", "right"), List.of("right", "left"))) {
        var first = locks.reentrantLock(keys.get(0));
        var second = locks.reentrantLock(keys.get(1));
        threads.add(start(() -> {
          first.lock();
          try {
            both.countDown();
            both.await();
            if (!isTimed) second.lock();
            else if (!second.tryLock(10, MINUTES)) return false;
            second.unlock();
            return true;
          } catch (Paxlock.DeadlockException error) {
            equal(isTimed, false);
            return false;
          } finally {
            first.unlock();
          }
        }));
      }
      equal(threads.get(0).get(), !threads.get(1).get());
    }
  }

  /** A Lock ends with its thread, but a handle may have been passed on. */
  private static void endedThread() throws Exception {
    var handle = start(() -> locks.acquire("passed", Duration.ZERO)).get();
    equal(start(() -> locks.reentrantLock("orphan").tryLock()).get(), true);
    locks.acquire("orphan", Duration.ofSeconds(40)).close();
    Thread.sleep(LEASE.toMillis());
    handle.close();
  }

  /** A Lock outlasts the client's close, until its thread unlocks it. */
  private static void closeInBlock() throws Exception {
    var client = new Paxlock(LEASE, "redis://127.0.0.1:" + port);
    var lock = client.reentrantLock("block");
    lock.lock();
    client.close();
    fails(LockLostException.class, lock::check);
    fails(Paxlock.ClosedException.class, client.reentrantLock("other")::lock);
    Thread.sleep(LEASE.toMillis());
    equal(call("LOCK.CHECK", "block", "" + lock.token()), 1L);
    fails(LockLostException.class, lock::unlock);
    equal(call("EXISTS", "block"), 0L);
  }

  /** Close releases no handle, because any thread may work under it. */
  private static void closeWithHandles() throws Exception {
    var client = new Paxlock(Duration.ofMinutes(5), "redis://127.0.0.1:" + port);
    var passed = start(() -> client.acquire("theirs", Duration.ZERO)).get();
    var closer = start(() -> {
      var own = client.acquire("own", Duration.ZERO);
      client.close();
      equal(call("LOCK.CHECK", "own", "" + own.token()), 1L);
      fails(LockLostException.class, own::close);
      return null;
    });
    var lost = new CountDownLatch(1);
    passed.onLost(lost::countDown);
    lost.await();
    Thread.sleep(200);
    equal(call("LOCK.CHECK", "theirs", "" + passed.token()), 1L);
    fails(LockLostException.class, passed::close);
    closer.get();
    equal(call("EXISTS", "theirs"), 0L);
    equal(call("EXISTS", "own"), 0L);
  }

  private static Object turn(Lock lock) {
    lock.lock();
    lock.unlock();
    return null;
  }

  /** Asks on another thread. */
  private static boolean isFree(Lock lock) throws Exception {
    return start(() -> {
      if (!lock.tryLock()) return false;
      lock.unlock();
      return true;
    }).get();
  }

  private static <T> Other<T> start(Callable<T> task) {
    var result = new FutureTask<>(task);
    var thread = new Thread(result);
    thread.setDaemon(true);
    thread.start();
    return new Other<>(thread, result);
  }

  private static Object call(String command, String... args) {
    try (var jedis = new Jedis("127.0.0.1", port, 60_000)) {
      return jedis.sendCommand(() -> SafeEncoder.encode(command), args);
    }
  }

  private static void untilQueued(String key, int count) throws InterruptedException {
    while (((List<?>) call("LOCK.QUEUE", key)).size() != count) Thread.sleep(25);
  }

  private static void equal(Object actual, Object expected) {
    if (!Objects.equals(actual, expected)) throw new AssertionError(actual + " instead of " + expected);
  }

  private static void fails(Class<? extends Exception> expected, Step step) {
    try {
      step.run();
    } catch (Exception error) {
      if (expected.isInstance(error)) return;
      throw new AssertionError("expected " + expected, error);
    }
    throw new AssertionError("expected " + expected);
  }
}
