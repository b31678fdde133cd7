package paxlock;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;

/**
 * Describes the lock to acquire, which is exclusive by default. A request is immutable, so threads
 * can share and reuse it. Create it with {@link Paxlock#request}.
 */
public final class LockRequest {
  private final Paxlock client;
  private final List<String> keys;
  private final List<Object> mode;
  private final int priority;
  private final String data;

  LockRequest(Paxlock client, List<String> keys, List<Object> mode, int priority, String data) {
    this.client = client;
    this.keys = keys;
    this.mode = mode;
    this.priority = priority;
    this.data = data;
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
   * @param limit the total number of permits, which all clients must agree on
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
    return new LockRequest(client, keys, mode, priority, data);
  }

  /**
   * Attaches text that observers and operators see.
   *
   * @param data for example, the leader's address
   * @return a new request
   */
  public LockRequest data(String data) {
    return new LockRequest(client, keys, mode, priority, Objects.requireNonNull(data, "data"));
  }

  /**
   * Sends the request, and waits and fails like {@link Paxlock#acquire}.
   *
   * @param wait the longest wait, or zero to try once
   * @return the held lock
   * @throws InterruptedException if the thread is interrupted, which withdraws the request
   */
  public Paxlock.Lock acquire(Duration wait) throws InterruptedException {
    return client.new Lock(send("", wait));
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
    if (keys.size() > 1 || !mode.isEmpty()) {
      throw new IllegalStateException("an election needs one key, and an exclusive lock");
    }
    return client.new Lock(send(Objects.requireNonNull(candidate, "candidate") + ":", wait));
  }

  Acquisition send(String ownerPrefix, Duration wait) throws InterruptedException {
    var options = new ArrayList<>(mode);
    if (priority != 0) options.addAll(List.of("PRIORITY", priority));
    if (!data.isEmpty()) options.addAll(List.of("DATA", data));
    return new Acquisition(client, keys, ownerPrefix).acquire(options, wait);
  }

  private LockRequest withMode(Object... words) {
    if (!mode.isEmpty()) throw new IllegalStateException("call shared or permits only once");
    return new LockRequest(client, keys, List.of(words), priority, data);
  }
}
