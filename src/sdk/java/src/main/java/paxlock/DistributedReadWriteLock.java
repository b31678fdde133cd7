package paxlock;

import java.util.concurrent.locks.ReadWriteLock;

/**
 * A fair, reentrant read-write lock across processes. Create it with {@link Paxlock#readWriteLock}.
 *
 * <p>A writer may take the read lock, and then release the write lock. No other writer comes
 * between, and the fencing token stays the same. A thread that holds only the read lock would wait
 * for the write lock forever, so {@code lock} throws {@link IllegalMonitorStateException} and
 * {@code tryLock} returns false at once.
 *
 * <p>If a downgrade throws {@link Paxlock.LockLostException}, the thread can lock again without
 * unlocking the read lock.
 */
public final class DistributedReadWriteLock implements ReadWriteLock {
  private final DistributedLock readLock, writeLock;

  DistributedReadWriteLock(Paxlock client, String key, LockRequest request) {
    readLock = new DistributedLock(client, key, request, true);
    writeLock = new DistributedLock(client, key, request, false);
  }

  @Override
  public DistributedLock readLock() {
    return readLock;
  }

  @Override
  public DistributedLock writeLock() {
    return writeLock;
  }
}
