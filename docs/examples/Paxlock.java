import java.net.URI;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BooleanSupplier;
import java.util.regex.Pattern;
import redis.clients.jedis.*;
import redis.clients.jedis.exceptions.*;
import redis.clients.jedis.util.*;

/**
 * A thread-safe client for fair, renewed, exclusive Paxlock locks. Copy this file into your project.
 *
 * <p>Needs Java 17 and Jedis 8. MIT licence. docs/writing-a-client.md explains the rules.
 */
@SuppressWarnings("serial")
public final class Paxlock implements AutoCloseable {
  /** The lock did not become free in time. */
  public static final class NotAcquiredException extends RuntimeException {
    NotAcquiredException(String message) { super(message); }
  }

  /** Another process may hold the lock. */
  public static final class LockLostException extends RuntimeException {
    LockLostException(String message) { super(message); }
  }

  /** No node could serve the request in time. */
  public static final class UnavailableException extends RuntimeException {
    UnavailableException(String message, Throwable cause) { super(message, cause); }
  }

  private record Reply(Object value, long sent, boolean retried) {}

  private static final Pattern TEMPORARY =
      Pattern.compile("(TRYAGAIN|CLUSTERDOWN|UNKNOWN|MISCONF|STALE|ERR max number|QUOTA .* come back) ");
  private static final String RELEASED = "the lock was released";
  private static final String GONE = "the lock was broken or has expired";
  private static final long LONGEST_WAIT = 86_400_000; // A longer wait takes several requests.
  private static final long ORIGIN = System.nanoTime();
  private static final ExecutorService THREADS = Executors.newCachedThreadPool(task -> {
    var thread = new Thread(task, "paxlock");
    thread.setDaemon(true);
    return thread;
  });

  private final List<ConnectionPool> pools = new ArrayList<>();
  private final long ttl; // All times are in milliseconds.
  private final int timeout;
  private volatile int current;

  /** Creates a client whose locks have a lease of {@code ttl}. It connects on the first request. */
  public Paxlock(Duration ttl, String... urls) {
    this.ttl = ttl.toMillis();
    if (urls.length == 0 || this.ttl < 1000) {
      throw new IllegalArgumentException("pass a ttl of at least 1 second, and a redis:// URL");
    }
    var uris = Arrays.stream(urls).map(URI::create).toList();
    if (uris.stream().anyMatch(uri -> ("&" + uri.getQuery()).contains("&db="))) {
      throw new IllegalArgumentException("Jedis ignores ?db= in a URL; write redis://host:port/db");
    }
    // A failover to another database or tenant would find the lock free.
    var logins = uris.stream().map(uri -> JedisURIHelper.getUser(uri) + "/" + JedisURIHelper.getDBIndex(uri));
    if (logins.distinct().count() > 1) {
      throw new IllegalArgumentException("all URLs must have the same user and database");
    }
    timeout = (int) Math.min(2000, this.ttl / 5); // Leaves a renewal time to try three nodes.
    var pool = new ConnectionPoolConfig();
    pool.setMaxTotal(-1); // Waiting requests must not use up the connections that renewals need.
    for (URI uri : uris) {
      var config = DefaultJedisClientConfig.builder(uri).protocol(RedisProtocol.RESP2).timeoutMillis(timeout);
      pools.add(new ConnectionPool(JedisURIHelper.getHostAndPort(uri), config.build(), pool));
    }
  }

  /** Waits in the lock's queue for up to {@code wait}. Use the result in try-with-resources. */
  public Lock acquire(String key, Duration wait) throws InterruptedException {
    var lock = new Lock(Objects.requireNonNull(key, "key"));
    long end = now() + Math.min(Math.max(TimeUnit.MILLISECONDS.convert(wait), 0), Long.MAX_VALUE / 2);
    boolean granted;
    try {
      granted = lock.acquire(end);
    } catch (InterruptedException | RuntimeException error) {
      try {
        lock.sendRelease("WITHDRAW");
      } catch (JedisException other) {
        error.addSuppressed(other);
      }
      throw error;
    }
    if (!granted) throw new NotAcquiredException(key + " was not free within " + wait);
    THREADS.execute(lock::keepRenewing);
    THREADS.submit(() -> {
      while (lock.isHeld()) isDoneWithin(lock.ended, lock.deadline - now());
      return null;
    });
    return lock;
  }

  /** Closes the connections. Release all locks first. */
  @Override
  public void close() { pools.forEach(ConnectionPool::close); }

  /** A lock that is renewed until it is closed or lost. */
  public final class Lock implements AutoCloseable {
    private final String key;
    private final String owner = UUID.randomUUID().toString().replace("-", "");
    private final AtomicLong number = new AtomicLong();
    private final CompletableFuture<String> ended = new CompletableFuture<>(); // Holds the reason.
    private volatile long token, deadline;
    private boolean closed;

    private Lock(String key) { this.key = key; }

    /** Returns the fencing token. Send it with every write. */
    public long token() { return token; }

    /** Runs {@code action} on another thread if the lock is lost before it is closed. */
    public void onLost(Runnable action) {
      ended.thenAccept(reason -> { if (!reason.equals(RELEASED)) THREADS.execute(action); });
    }

    /** Throws unless the lock is held. Call it before a step that cannot be undone. */
    public void check() {
      if (!isHeld()) throw new LockLostException(key + ": " + ended.join());
    }

    /** Releases the lock. Throws {@link LockLostException} if it was lost earlier. */
    @Override
    public synchronized void close() {
      if (closed) return;
      closed = true;
      boolean wasHeld = isHeld() && ended.complete(RELEASED);
      Reply reply = sendRelease("TOKEN", token);
      if (!wasHeld) check();
      if (reply != null && reply.value.equals(0L) && !reply.retried) {
        throw new LockLostException(key + ": " + GONE);
      }
    }

    private boolean isHeld() {
      if (now() >= deadline) ended.complete("the lease could not be renewed in time");
      return !ended.isDone();
    }

    private boolean acquire(long end) throws InterruptedException {
      var retry = retryPast(end);
      do {
        // The grant may have happened at any time during the wait.
        boolean granted = accept(send(retry, end, "LOCK.ACQUIRE", ttl));
        if (granted && (deadline - now() > ttl * 2 / 3 || renew(retry))) return true;
      } while (now() < end);
      return false;
    }

    private boolean renew(BooleanSupplier retry) throws InterruptedException {
      return accept(send(retry, 0, "LOCK.RENEW", ttl, "TOKEN", token));
    }

    private boolean accept(Reply reply) {
      if (!(reply.value instanceof List<?> grant)) return false;
      token = Long.parseLong(SafeEncoder.encode((byte[]) grant.get(0)));
      deadline = reply.sent + (Long) grant.get(1) * 99 / 100 - 2; // Allows for drift and rounding.
      return true;
    }

    private void keepRenewing() {
      try {
        while (!isDoneWithin(ended, deadline - now() - ttl * 2 / 3) && isHeld()) {
          if (!renew(this::isHeld)) ended.complete(GONE);
        }
      } catch (InterruptedException | RuntimeException error) {
        ended.complete("the renewal failed: " + error);
      }
    }

    /** Works on an interrupted thread too. Returns null if no node replies; the lease then expires. */
    private Reply sendRelease(Object... rest) {
      boolean interrupted = Thread.interrupted();
      try {
        return send(retryPast(now()), 0, "LOCK.RELEASE", rest);
      } catch (InterruptedException | UnavailableException error) {
        interrupted |= error instanceof InterruptedException;
        return null;
      } finally {
        if (interrupted) Thread.currentThread().interrupt();
      }
    }

    /** Tries the nodes in turn until one replies or {@code retry} returns false. */
    private Reply send(BooleanSupplier retry, long waitUntil, String command, Object... rest)
        throws InterruptedException {
      // Redlock ports, which do not share their locks, reject IDs with this prefix.
      String id = (pools.size() > 1 ? "failover/" : "") + owner;
      for (int attempt = 1, node = current; ; attempt++) {
        var args = arguments(command).add(owner).addObjects(rest).add("SEQ").add(id).add(number.incrementAndGet());
        var pool = pools.get(node);
        long sent = now(), wait = Math.min(waitUntil - sent, LONGEST_WAIT);
        try {
          return new Reply(wait > 0 ? callWaiting(pool, args, wait) : call(pool, args, 0), sent, attempt > 1);
        } catch (JedisException error) {
          if (!isTemporary(error)) throw error;
          pool.clear(); // The idle connections to this node are probably broken too.
          current = node = (node + 1) % pools.size();
          Thread.sleep(ThreadLocalRandom.current().nextLong(Math.min(20L * attempt, 250)));
          if (!retry.getAsBoolean()) throw new UnavailableException(command + " " + key + ": " + error, error);
        }
      }
    }

    /** Probes the node during the wait, because a frozen node keeps its connections open. */
    private Object callWaiting(ConnectionPool pool, CommandArguments args, long wait) throws InterruptedException {
      var reply = THREADS.submit(() -> call(pool, args.add("WAIT").add(wait), wait));
      while (!isDoneWithin(reply, timeout / 2)) {
        try {
          call(pool, arguments("LOCK.TOKEN"), 0);
        } catch (JedisException error) {
          if (isTemporary(error)) throw error;
        }
      }
      try {
        return reply.get();
      } catch (ExecutionException error) {
        throw error.getCause() instanceof JedisException cause ? cause : new JedisException(error);
      }
    }

    private CommandArguments arguments(String command) {
      return new CommandArguments(() -> SafeEncoder.encode(command)).add(key);
    }
  }

  private Object call(ConnectionPool pool, CommandArguments args, long wait) {
    try (Connection connection = pool.getResource()) {
      // A session keeps the queue position if this connection closes.
      if (wait > 0) connection.executeCommand(() -> SafeEncoder.encode("LOCK.SESSION"));
      connection.setSoTimeout((int) wait + timeout);
      try {
        return connection.executeCommand(args);
      } finally {
        if (!connection.isBroken()) connection.setSoTimeout(timeout); // For the pool's own checks.
      }
    }
  }

  private static boolean isTemporary(JedisException error) {
    return error instanceof JedisConnectionException || TEMPORARY.matcher("" + error.getMessage()).lookingAt();
  }

  private static boolean isDoneWithin(Future<?> future, long time) throws InterruptedException {
    try {
      future.get(time, TimeUnit.MILLISECONDS);
      return true;
    } catch (ExecutionException | TimeoutException error) {
      return future.isDone();
    }
  }

  /** Allows retries until {@code end}, and then for long enough to outlast a failover. */
  private static BooleanSupplier retryPast(long end) { return () -> now() < end + 5000; }

  private static long now() { return (System.nanoTime() - ORIGIN) / 1_000_000; }
}
