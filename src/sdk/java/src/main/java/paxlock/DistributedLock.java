package paxlock;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.Lock;

/**
 * A fair, reentrant lock across processes, which belongs to the thread that locks it. All objects
 * of one client for one key share their hold counts. Create it with {@link Paxlock#reentrantLock}
 * or {@link Paxlock#readWriteLock}.
 *
 * <p>The lock can be lost while it is held. Re-entering it then throws {@link
 * Paxlock.LockLostException}. So does each {@link #unlock}, which still counts, so the thread can
 * lock again after the last one. {@code tryLock} never overtakes a waiter, and throws {@link
 * Paxlock.UnavailableException} if no node replies. Conditions are not supported.
 *
 * <p>If threads wait for each other, one {@code lock} throws {@link Paxlock.DeadlockException}, or
 * one {@code tryLock} returns false early. The locks of a thread that ends are released.
 */
public final class DistributedLock implements Lock {
  /** One thread's holds of one key. They share one hold at the server. */
  static final class Holds {
    private Hold hold;
    private int reads, writes;
    private boolean isAbandoned; // The next lock replaces these holds.
  }

  private static final Duration FOREVER = ChronoUnit.FOREVER.getDuration();
  // Makes an unlock happen-before the next lock in this process, which the network does not.
  private static final AtomicLong HANDOVERS = new AtomicLong();
  private static final AtomicLong THREAD_COUNT = new AtomicLong();
  private static final ThreadLocal<String> OWNER =
      ThreadLocal.withInitial(() -> "java-thread-" + THREAD_COUNT.incrementAndGet());

  private final Paxlock client;
  private final String key;
  private final boolean isShared;
  private final LockRequest request;

  DistributedLock(Paxlock client, String key, LockRequest request, boolean isShared) {
    this.client = client;
    this.key = key;
    this.isShared = isShared;
    this.request = isShared ? request.shared() : request;
  }

  @Override
  public void lock() {
    rejectUpgrade();
    if (!reenter()) enter(uninterruptibly(FOREVER));
  }

  @Override
  public void lockInterruptibly() throws InterruptedException {
    if (Thread.interrupted()) throw new InterruptedException();
    rejectUpgrade();
    if (!reenter()) enter(send(FOREVER, true));
  }

  @Override
  public boolean tryLock() {
    if (isUpgrade()) return false;
    return reenter() || enter(uninterruptibly(Duration.ZERO));
  }

  @Override
  public boolean tryLock(long time, TimeUnit unit) throws InterruptedException {
    if (Thread.interrupted()) throw new InterruptedException();
    if (isUpgrade()) return false;
    return reenter() || enter(attempt(Duration.ofNanos(unit.toNanos(time)), true));
  }

  @Override
  public void unlock() {
    Holds holds = requireHolds();
    count(holds, -1);
    HANDOVERS.incrementAndGet();
    if (holds.reads == 0 && holds.writes == 0) {
      client.threadHolds.get().remove(key);
      holds.hold.close();
      return;
    }
    boolean isDowngrade = !isShared && holds.writes == 0;
    if (isDowngrade) holds.hold.downgrade();
    try {
      holds.hold.check();
    } catch (Paxlock.LockLostException error) {
      // In the usual idiom for a downgrade, this exception skips the unlock of the read lock.
      if (isDowngrade) {
        holds.isAbandoned = true;
        holds.hold.end(Hold.GONE); // After the client's close, it would still be renewed.
      }
      throw error;
    }
  }

  @Override
  public Condition newCondition() {
    throw new UnsupportedOperationException("a distributed lock has no conditions");
  }

  /**
   * Counts the current thread's holds, even after a loss.
   *
   * @return how often the thread must call {@link #unlock}
   */
  public int getHoldCount() {
    Holds holds = holds();
    return holds == null ? 0 : isShared ? holds.reads : holds.writes;
  }

  /**
   * Returns the current thread's fencing token. Send it with every write.
   *
   * @return the same token for all nested holds
   * @throws IllegalMonitorStateException if the thread has not locked this lock
   */
  public long token() {
    return requireHolds().hold.token();
  }

  /**
   * Throws unless the current thread holds the lock. Call it before a step that cannot be undone.
   *
   * @throws Paxlock.LockLostException if the lock was lost
   * @throws IllegalMonitorStateException if the thread has not locked this lock
   */
  public void check() {
    requireHolds().hold.check();
  }

  /**
   * Runs {@code action} on another thread if the current thread loses the lock before its last
   * {@link #unlock}.
   *
   * @param action should stop the work that needs the lock
   * @throws IllegalMonitorStateException if the thread has not locked this lock
   */
  public void onLost(Runnable action) {
    requireHolds().hold.onLost(action);
  }

  /**
   * Runs {@code action} on another thread if {@code LOCK.REVOKE} asks the current thread to release
   * the lock. The lock stays held.
   *
   * @param action should make the work finish soon
   * @throws IllegalMonitorStateException if the thread has not locked this lock
   */
  public void onRevoked(Runnable action) {
    requireHolds().hold.onRevoked(action);
  }

  private Holds holds() {
    return client.threadHolds.get().get(key);
  }

  private Holds requireHolds() {
    if (getHoldCount() > 0) return holds();
    throw new IllegalMonitorStateException("this thread has not locked " + key);
  }

  private boolean isUpgrade() {
    return !isShared && holds() != null && holds().writes == 0 && !holds().isAbandoned;
  }

  private void rejectUpgrade() {
    if (isUpgrade()) {
      throw new IllegalMonitorStateException("unlock the read lock of " + key + " before writing");
    }
  }

  private boolean reenter() {
    Holds holds = holds();
    if (holds == null || holds.isAbandoned) return false;
    holds.hold.check();
    count(holds, 1);
    return true;
  }

  private Hold send(Duration wait, boolean isInterruptible) throws InterruptedException {
    return request.owner(OWNER.get()).send("", wait, true, isInterruptible);
  }

  /** Returns null if the lock did not become free in time, or never would. */
  private Hold attempt(Duration wait, boolean isInterruptible) throws InterruptedException {
    try {
      return send(wait, isInterruptible);
    } catch (Paxlock.NotAcquiredException | Paxlock.DeadlockException error) {
      return null;
    }
  }

  private Hold uninterruptibly(Duration wait) {
    try {
      return wait.isZero() ? attempt(wait, false) : send(wait, false);
    } catch (InterruptedException impossible) {
      throw new AssertionError(impossible);
    }
  }

  private boolean enter(Hold hold) {
    if (hold == null) return false;
    HANDOVERS.get();
    var holds = new Holds();
    holds.hold = hold;
    count(holds, 1);
    client.threadHolds.get().put(key, holds);
    return true;
  }

  private void count(Holds holds, int change) {
    if (isShared) holds.reads = Math.addExact(holds.reads, change);
    else holds.writes = Math.addExact(holds.writes, change);
  }
}
