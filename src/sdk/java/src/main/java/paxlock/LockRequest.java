package paxlock;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.TimeUnit;
import java.util.function.Consumer;

/**
 * Describes the lock to acquire, which is exclusive by default. A request is immutable, so threads
 * can share and reuse it. Create it with {@link Paxlock#request}.
 */
public final class LockRequest {
  /** Never changes once a request has it. Times are in milliseconds. */
  static final class Terms {
    List<String> keys;
    List<Object> mode = List.of();
    int priority;
    String data = "", owner;
    long ttl, maxHold = Threads.FOREVER;
  }

  private final Paxlock client;
  private final Terms terms = new Terms();

  LockRequest(Paxlock client, Consumer<Terms> fill) {
    this.client = client;
    fill.accept(terms);
  }

  /**
   * Allows other shared holders.
   *
   * @return a new request
   */
  public LockRequest shared() {
    return withMode("SHARED");
  }

  /**
   * Makes the lock a semaphore.
   *
   * @param permits how many permits to take
   * @param limit the total number of permits; see also {@link Paxlock#setLimit}
   * @return a new request
   */
  public LockRequest permits(int permits, int limit) {
    return withMode("PERMITS", permits, "OF", limit);
  }

  /**
   * Sets a priority, which counts only after {@link Paxlock#enablePriorities}.
   *
   * @param priority from 0, the default, to 9
   * @return a new request
   */
  public LockRequest priority(int priority) {
    return with(copy -> copy.priority = priority);
  }

  /**
   * Attaches text that observers and operators see.
   *
   * @param data for example, the leader's address
   * @return a new request
   */
  public LockRequest data(String data) {
    return with(copy -> copy.data = Objects.requireNonNull(data, "data"));
  }

  /**
   * Replaces the client's lease.
   *
   * @param ttl at least one second
   * @return a new request
   */
  public LockRequest ttl(Duration ttl) {
    if (millis(ttl) < 1000) throw new IllegalArgumentException("pass a ttl of at least 1 second");
    return with(copy -> copy.ttl = millis(ttl));
  }

  /**
   * Stops the renewal after {@code time}. The lock then counts as lost, and stays taken until it is
   * closed or expires.
   *
   * @param time counted from the grant
   * @return a new request
   */
  public LockRequest maxHold(Duration time) {
    if (millis(time) <= 0) throw new IllegalArgumentException("pass a maxHold of at least 1 ms");
    return with(copy -> copy.maxHold = millis(time));
  }

  /**
   * Names the task that takes several locks, so that a deadlock throws {@link
   * Paxlock.DeadlockException}.
   *
   * @param name a name that no concurrent task of this client uses
   * @return a new request
   */
  public LockRequest owner(String name) {
    return with(copy -> copy.owner = Objects.requireNonNull(name, "name"));
  }

  /**
   * Sends the request, and waits and fails like {@link Paxlock#acquire}.
   *
   * @param wait the longest wait, or zero to try once
   * @return the held lock
   * @throws InterruptedException if the thread is interrupted, which withdraws the request
   */
  public Paxlock.Lock acquire(Duration wait) throws InterruptedException {
    return client.new Lock(send("", wait, false, true));
  }

  /**
   * Waits until this process has won the election that the key names.
   *
   * @param candidate the name that {@linkplain Paxlock#observe observers} see
   * @return the leadership; close it to resign
   * @throws InterruptedException if the thread is interrupted, which ends the campaign
   */
  public Paxlock.Lock campaign(String candidate) throws InterruptedException {
    return campaign(candidate, ChronoUnit.FOREVER.getDuration());
  }

  /**
   * Like {@link #campaign(String)}, but waits and fails like {@link Paxlock#acquire}.
   *
   * @param candidate the name that observers see
   * @param wait the longest wait, or zero to try once
   * @return the leadership; close it to resign
   * @throws InterruptedException if the thread is interrupted, which ends the campaign
   */
  public Paxlock.Lock campaign(String candidate, Duration wait) throws InterruptedException {
    requirePlain("an election");
    String prefix = Objects.requireNonNull(candidate, "candidate") + ":";
    return client.new Lock(send(prefix, wait, false, true));
  }

  /**
   * Like {@link Paxlock#reentrantLock}, with this request's lease, maximum hold, priority and data.
   *
   * @return the same lock as {@code readWriteLock().writeLock()}
   */
  public DistributedLock reentrantLock() {
    return readWriteLock().writeLock();
  }

  /**
   * Like {@link Paxlock#readWriteLock}, with this request's lease, maximum hold, priority and data.
   *
   * @return the shared and the exclusive mode of the lock
   */
  public DistributedReadWriteLock readWriteLock() {
    requirePlain("a reentrant lock");
    return new DistributedReadWriteLock(client, terms.keys.get(0), this);
  }

  Hold send(String ownerPrefix, Duration wait, boolean isBlock, boolean isInterruptible)
      throws InterruptedException {
    long waitTime = millis(wait);
    if (client.isClosed()) throw new Paxlock.ClosedException();
    var hold = new Hold(client, terms, ownerPrefix, isBlock);
    return new Acquisition(hold, terms, waitTime, isInterruptible).run();
  }

  private static long millis(Duration time) {
    return Math.min(TimeUnit.MILLISECONDS.convert(time), Threads.FOREVER);
  }

  private void requirePlain(String use) {
    if (terms.keys.size() > 1 || !terms.mode.isEmpty() || terms.owner != null) {
      throw new IllegalStateException(use + " needs one key, and no owner, permits or shared()");
    }
  }

  private LockRequest withMode(Object... words) {
    if (!terms.mode.isEmpty()) throw new IllegalStateException("call shared or permits only once");
    return with(copy -> copy.mode = List.of(words));
  }

  private LockRequest with(Consumer<Terms> change) {
    return new LockRequest(
        client,
        copy -> {
          copy.keys = terms.keys;
          copy.mode = terms.mode;
          copy.priority = terms.priority;
          copy.data = terms.data;
          copy.owner = terms.owner;
          copy.ttl = terms.ttl;
          copy.maxHold = terms.maxHold;
          change.accept(copy);
        });
  }
}
