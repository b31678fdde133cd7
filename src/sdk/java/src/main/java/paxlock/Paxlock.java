package paxlock;

import static paxlock.Slots.BUDGET;
import static paxlock.Threads.now;

import java.net.URI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import javax.net.ssl.SSLParameters;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.RedisProtocol;
import redis.clients.jedis.exceptions.JedisException;
import redis.clients.jedis.util.JedisURIHelper;

/**
 * A thread-safe client for fair, renewed Paxlock locks, semaphores and leader elections.
 *
 * <p>Create one client per process, and take locks with {@link #acquire}, {@link #request}, {@link
 * #reentrantLock} or {@link #readWriteLock}. Retries and losses are logged to the {@link
 * System.Logger} named {@code paxlock}.
 */
@SuppressWarnings({"serial", "deprecation"}) // Jedis 6 lacks the replacements.
public final class Paxlock implements AutoCloseable {
  /** The lock did not become free in time. */
  public static final class NotAcquiredException extends RuntimeException {
    NotAcquiredException(String message) {
      super(message);
    }
  }

  /** Another process may hold the lock. */
  public static final class LockLostException extends RuntimeException {
    LockLostException(String message) {
      super(message);
    }
  }

  /** No node could serve the request in time. */
  public static final class UnavailableException extends RuntimeException {
    UnavailableException(String message, Throwable cause) {
      super(message, cause);
    }
  }

  /** The request would wait for its own owner or thread. Release its other locks, and retry. */
  public static final class DeadlockException extends RuntimeException {
    DeadlockException(String message, Throwable cause) {
      super(message, cause);
    }
  }

  /** {@link Paxlock#close} was called. */
  public static final class ClosedException extends JedisException {
    ClosedException() {
      super("the client is closed");
    }
  }

  private static final long CLOSE_TIME = 10_000;

  final List<Pool> pools = new ArrayList<>();
  final long ttl; // All times are in milliseconds.
  volatile int current;
  // Each use of a connection has its own slots, so that no use can delay another.
  final Slots renewals = new Slots(BUDGET / 2), releases = new Slots(BUDGET / 2);
  final Slots others = new Slots(BUDGET / 2), probes = new Slots(BUDGET / 8);
  final Slots blocking = new Slots(Integer.MAX_VALUE); // The lines limit the waiters.
  final Lines lines = new Lines();
  final Owners owners = new Owners();
  final Listener listener = new Listener(this);
  // From the request until the cluster no longer has the lock.
  final Set<Hold> holds = ConcurrentHashMap.newKeySet();
  final ThreadLocal<Map<String, DistributedLock.Holds>> threadHolds =
      ThreadLocal.withInitial(HashMap::new);
  private final Set<CompletableFuture<?>> requests = ConcurrentHashMap.newKeySet();
  private final AtomicLong closeLimit = new AtomicLong(); // 0 while the client is open.

  /**
   * Creates a client whose locks have a lease of {@code ttl}. It connects on the first request.
   *
   * @param ttl the lease, at least one second
   * @param urls the {@code redis://} or {@code rediss://} URL of an agent, or one for each node
   */
  public Paxlock(Duration ttl, String... urls) {
    this(ttl, options -> {}, urls);
  }

  /**
   * Lets {@code configure} change the Jedis options of each URL, except for the protocol and the
   * timeouts.
   *
   * @param ttl the lease, at least one second
   * @param configure called once for each URL
   * @param urls the {@code redis://} or {@code rediss://} URL of an agent, or one for each node
   */
  public Paxlock(
      Duration ttl, Consumer<DefaultJedisClientConfig.Builder> configure, String... urls) {
    this.ttl = ttl.toMillis();
    if (urls.length == 0 || this.ttl < 1000) {
      throw new IllegalArgumentException("pass a ttl of at least 1 second, and a redis:// URL");
    }
    var uris = Arrays.stream(urls).map(URI::create).toList();
    if (uris.stream().anyMatch(uri -> ("&" + uri.getQuery()).contains("&db="))) {
      throw new IllegalArgumentException("Jedis ignores ?db= in a URL; write redis://host:port/db");
    }
    for (URI uri : uris) {
      boolean isTls = JedisURIHelper.isRedisSSLScheme(uri);
      if (!JedisURIHelper.isValid(uri) || !(isTls || JedisURIHelper.isRedisScheme(uri))) {
        throw new IllegalArgumentException(
            "write each URL as redis://host:port or rediss://host:port");
      }
      var tls = new SSLParameters();
      tls.setEndpointIdentificationAlgorithm("HTTPS"); // By default, Jedis 6 accepts any host name.
      var options =
          DefaultJedisClientConfig.builder()
              .ssl(isTls)
              .sslParameters(tls)
              .user(JedisURIHelper.getUser(uri))
              .password(JedisURIHelper.getPassword(uri))
              .database(JedisURIHelper.getDBIndex(uri));
      configure.accept(options);
      options.protocol(RedisProtocol.RESP2).timeoutMillis(Pool.STEP_TIME);
      pools.add(new Pool(JedisURIHelper.getHostAndPort(uri), options.build()));
    }
    // A failover to another database or tenant would find the lock free.
    if (pools.stream()
            .map(pool -> pool.config.getUser() + "/" + pool.config.getDatabase())
            .distinct()
            .count()
        > 1) {
      throw new IllegalArgumentException("all URLs must have the same user and database");
    }
  }

  /**
   * Waits in the lock's queue for up to {@code wait}. Use the result in try-with-resources.
   *
   * @param key the lock's name
   * @param wait the longest wait, or zero to try once
   * @return the held lock, which is exclusive and not reentrant
   * @throws NotAcquiredException if the lock did not become free in time
   * @throws UnavailableException if no node could serve the request
   * @throws ClosedException if the client is closed
   * @throws InterruptedException if the thread is interrupted, which withdraws the request
   */
  public Lock acquire(String key, Duration wait) throws InterruptedException {
    return request(Objects.requireNonNull(key, "key")).acquire(wait);
  }

  /**
   * Describes a shared lock, a semaphore, several locks or a candidacy in an election.
   *
   * @param keys the names of the locks, of which all or none are acquired
   * @return a request that has not been sent yet
   */
  public LockRequest request(String... keys) {
    if (keys.length == 0) throw new IllegalArgumentException("pass at least one key");
    return new LockRequest(
        this,
        terms -> {
          terms.keys = List.of(keys).stream().distinct().toList();
          terms.ttl = ttl;
        });
  }

  /**
   * Returns an exclusive lock that belongs to the thread that locks it.
   *
   * @param key the lock's name
   * @return the same lock as {@code readWriteLock(key).writeLock()}
   */
  public DistributedLock reentrantLock(String key) {
    return readWriteLock(key).writeLock();
  }

  /**
   * Returns a pair of reentrant locks that belong to the threads that lock them.
   *
   * @param key the lock's name
   * @return the shared and the exclusive mode of the lock
   */
  public DistributedReadWriteLock readWriteLock(String key) {
    return request(Objects.requireNonNull(key, "key")).readWriteLock();
  }

  /**
   * Follows the leader of an election. See {@link LockRequest#campaign(String)}.
   *
   * @param key the election's name
   * @return an observer, which needs no closing
   */
  public LeaderObserver observe(String key) {
    return new LeaderObserver(this, Objects.requireNonNull(key, "key"));
  }

  /**
   * Makes a lock's queue honour priorities. The cluster keeps this setting, so one call is enough.
   *
   * @param key the lock's name
   * @throws UnavailableException if no node could serve the request
   * @throws InterruptedException if the thread is interrupted
   */
  public void enablePriorities(String key) throws InterruptedException {
    setOption(key, "POLICY", "PRIORITY");
  }

  /**
   * Gives a semaphore a limit that overrides those of all clients.
   *
   * @param key the semaphore's name
   * @param limit the total number of permits, or 0 to remove the override
   * @throws UnavailableException if no node could serve the request
   * @throws InterruptedException if the thread is interrupted
   */
  public void setLimit(String key, int limit) throws InterruptedException {
    setOption(key, "LIMIT", limit);
  }

  /**
   * Ends all waits and observers with {@link ClosedException}, and reports every held lock as lost.
   * Then waits for up to 10 seconds until the locks that other threads acquired are released.
   *
   * <p>A {@link DistributedLock} is renewed until its thread unlocks it, even after this method has
   * returned. A {@link Lock} is no longer renewed, and ends when it is closed or expires.
   */
  @Override
  public void close() {
    closeLimit.compareAndSet(0, now() + CLOSE_TIME);
    for (var request : requests) request.completeExceptionally(new ClosedException());
    lines.wakeAll();
    listener.wake();
    var awaited = new ArrayList<Hold>();
    for (Hold hold : holds) if (hold.onClientClosed()) awaited.add(hold);
    for (Hold hold : awaited) Threads.awaitUninterruptibly(hold.finished, closeLimit.get());
    pools.forEach(Pool::close);
  }

  boolean isClosed() {
    return closeLimit.get() != 0;
  }

  /** Makes {@link #close} end a request. Returns false if it has ended. */
  boolean failOnClose(CompletableFuture<?> request) {
    requests.add(request);
    request.whenComplete((reply, error) -> requests.remove(request));
    if (isClosed()) request.completeExceptionally(new ClosedException());
    return !request.isDone();
  }

  private void setOption(String key, String name, Object value) throws InterruptedException {
    List<Object> command = List.of("LOCK.SETOPTIONS", key, name, value);
    Requester.await(
        new Requester(this, key).send(now() + Requester.REQUEST_TIME, List.of(command)));
  }

  /** A lock, permit or leadership that is renewed until it is closed or lost. */
  public final class Lock implements AutoCloseable {
    private final Hold hold;

    Lock(Hold hold) {
      this.hold = hold;
    }

    /**
     * Returns the fencing token of the first key. Send it with every write.
     *
     * @return a number that is higher than the tokens of all earlier holders
     */
    public long token() {
      return hold.token();
    }

    /**
     * Returns the fencing token of each key.
     *
     * @return an unmodifiable map, in the order of the request
     */
    public Map<String, Long> tokens() {
      return hold.tokens;
    }

    /**
     * Runs {@code action} on another thread if the lock is lost before it is closed.
     *
     * @param action should stop the work that needs the lock
     */
    public void onLost(Runnable action) {
      hold.onLost(action);
    }

    /**
     * Runs {@code action} on another thread if {@code LOCK.REVOKE} asks the holder to release the
     * lock. The lock stays held.
     *
     * @param action should make the work finish soon
     */
    public void onRevoked(Runnable action) {
      hold.onRevoked(action);
    }

    /**
     * Replaces the data that observers see, and keeps the token.
     *
     * @param data the new text, which may be empty
     * @throws LockLostException if the lock was lost; after other exceptions it is still held
     * @throws InterruptedException if the thread is interrupted
     */
    public void proclaim(String data) throws InterruptedException {
      hold.proclaim(Objects.requireNonNull(data, "data"));
    }

    /**
     * Throws unless the lock is held. Call it before a step that cannot be undone.
     *
     * @throws LockLostException if the lock was lost or released
     */
    public void check() {
      hold.check();
    }

    /** Releases the lock. Throws {@link LockLostException} if it was lost earlier. */
    @Override
    public void close() {
      hold.close();
    }
  }
}
