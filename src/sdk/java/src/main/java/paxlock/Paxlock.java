package paxlock;

import static paxlock.Threads.now;

import java.net.URI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Consumer;
import javax.net.ssl.SSLParameters;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.RedisProtocol;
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

  final List<Pool> pools = new ArrayList<>();
  final long ttl; // All times are in milliseconds.
  final long patience;
  volatile int current;
  final ThreadLocal<Map<String, DistributedLock.Holds>> holds =
      ThreadLocal.withInitial(HashMap::new);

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
    patience = Math.min(2000, this.ttl / 5); // Leaves a renewal time to try three nodes.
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
    return new LockRequest(this, List.of(keys).stream().distinct().toList(), List.of(), 0, "");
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
    return new DistributedReadWriteLock(this, Objects.requireNonNull(key, "key"));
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
    new Requester(this, key)
        .send(
            now() + Requester.REQUEST_TIME,
            List.of(List.of("LOCK.SETOPTIONS", key, "POLICY", "PRIORITY")));
  }

  /** Closes the connections, and makes observers throw. Release all locks first. */
  @Override
  public void close() {
    pools.forEach(Pool::close);
  }

  /** A lock, permit or leadership that is renewed until it is closed or lost. */
  public final class Lock implements AutoCloseable {
    private final Acquisition acquisition;

    Lock(Acquisition acquisition) {
      this.acquisition = acquisition;
    }

    /**
     * Returns the fencing token of the first key. Send it with every write.
     *
     * @return a number that is higher than the tokens of all earlier holders
     */
    public long token() {
      return acquisition.token();
    }

    /**
     * Returns the fencing token of each key.
     *
     * @return an unmodifiable map, in the order of the request
     */
    public Map<String, Long> tokens() {
      return acquisition.tokens;
    }

    /**
     * Runs {@code action} on another thread if the lock is lost before it is closed.
     *
     * @param action should stop the work that needs the lock
     */
    public void onLost(Runnable action) {
      acquisition.onLost(action);
    }

    /**
     * Throws unless the lock is held. Call it before a step that cannot be undone.
     *
     * @throws LockLostException if the lock was lost or released
     */
    public void check() {
      acquisition.check();
    }

    /** Releases the lock. Throws {@link LockLostException} if it was lost earlier. */
    @Override
    public void close() {
      acquisition.release();
    }
  }
}
