package paxlock;

import static paxlock.Failures.isBadCertificate;
import static paxlock.Failures.isNodeFailure;
import static paxlock.Failures.isRepeatable;
import static paxlock.Pool.arguments;
import static paxlock.Threads.THREADS;
import static paxlock.Threads.isDoneWithin;

import java.net.URI;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Queue;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import javax.net.ssl.SSLParameters;
import redis.clients.jedis.CommandArguments;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.RedisProtocol;
import redis.clients.jedis.exceptions.JedisException;
import redis.clients.jedis.util.JedisURIHelper;
import redis.clients.jedis.util.SafeEncoder;

/**
 * A thread-safe client for fair, renewed, exclusive Paxlock locks.
 *
 * <p>Create one client per process, and take locks with {@link #acquire}.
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

  private record Reply(Object value, long sent, boolean retried) {}

  /** An attempt's reply or error, or a probe's report. */
  private record Event(Attempt attempt, Object value, RuntimeException error) {}

  private enum Report {
    QUEUED,
    REPEAT
  }

  private static final String RELEASED = "the lock was released";
  private static final String GONE = "the lock was broken or has expired";
  // Added to the wait. Outlasts a failover or a slow name lookup.
  private static final long ACQUIRE_TIME = 10_000;
  private static final long RELEASE_TIME = 5000;
  // After an error, a slower withdrawal continues in the background.
  private static final long WITHDRAW_TIME = 100;
  // With many waiters, longer lists of the queue would be expensive.
  private static final int LISTED = 10;
  // A longer wait takes several requests.
  private static final long LONGEST_WAIT = 86_400_000;
  private static final long ORIGIN = System.nanoTime();

  private final List<Pool> pools = new ArrayList<>();
  private final long ttl; // All times are in milliseconds.
  private final long patience;
  private volatile int current;

  /**
   * Creates a client whose locks have a lease of {@code ttl}. It connects on the first request.
   *
   * @param ttl the lease, at least one second
   * @param urls a {@code redis://} or {@code rediss://} URL for each node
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
   * @param urls a {@code redis://} or {@code rediss://} URL for each node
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
   * @return the held lock
   * @throws NotAcquiredException if the lock did not become free in time
   * @throws UnavailableException if no node could serve the request
   * @throws InterruptedException if the thread is interrupted, which withdraws the request
   */
  public Lock acquire(String key, Duration wait) throws InterruptedException {
    var lock = new Lock(Objects.requireNonNull(key, "key"));
    long end =
        now() + Math.min(Math.max(TimeUnit.MILLISECONDS.convert(wait), 0), Long.MAX_VALUE / 2);
    try {
      if (!lock.acquire(end)) throw new NotAcquiredException(key + " was not free within " + wait);
    } catch (InterruptedException | RuntimeException error) {
      // Only a single attempt that was refused leaves no doubt.
      boolean isRefused = error instanceof NotAcquiredException;
      if (lock.number.get() > 1 || !isRefused) {
        isDoneWithin(
            THREADS.submit(() -> lock.sendRelease("WITHDRAW")),
            isRefused ? RELEASE_TIME : WITHDRAW_TIME);
      }
      throw error;
    }
    THREADS.execute(lock::keepRenewing);
    THREADS.submit(
        () -> {
          while (lock.isHeld()) isDoneWithin(lock.ended, lock.deadline - now());
          return null;
        });
    return lock;
  }

  /** Closes the connections. Release all locks first. */
  @Override
  public void close() {
    pools.forEach(Pool::close);
  }

  /** A lock that is renewed until it is closed or lost. */
  public final class Lock implements AutoCloseable {
    private final String key;
    private final String owner = UUID.randomUUID().toString().replace("-", "");
    private final AtomicLong number = new AtomicLong();
    private final CompletableFuture<String> ended = new CompletableFuture<>(); // Holds the reason.
    private volatile long token, deadline;
    private boolean closed;

    private Lock(String key) {
      this.key = key;
    }

    /**
     * Returns the fencing token. Send it with every write.
     *
     * @return a number that is higher than the tokens of all earlier holders
     */
    public long token() {
      return token;
    }

    /**
     * Runs {@code action} on another thread if the lock is lost before it is closed.
     *
     * @param action should stop the work that needs the lock
     */
    public void onLost(Runnable action) {
      ended.thenAccept(
          reason -> {
            if (!reason.equals(RELEASED)) THREADS.execute(action);
          });
    }

    /**
     * Throws unless the lock is held. Call it before a step that cannot be undone.
     *
     * @throws LockLostException if the lock was lost or released
     */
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
      boolean isGone = reply != null && reply.value.equals(0L);
      // A late attempt may have acquired the lock again, with another token.
      if (isGone) sendRelease("WITHDRAW");
      if (!wasHeld) check();
      if (isGone && !reply.retried) {
        throw new LockLostException(key + ": " + GONE);
      }
    }

    private boolean isHeld() {
      if (now() >= deadline) ended.complete("the lease could not be renewed in time");
      return !ended.isDone();
    }

    private boolean acquire(long end) throws InterruptedException {
      long limit = end + ACQUIRE_TIME;
      do {
        // The grant may have happened at any time during the wait.
        boolean granted = accept(send(limit, end, "LOCK.ACQUIRE", ttl));
        if (granted && deadline - now() > ttl * 2 / 3) return true;
        while (granted && renew(limit)) {
          if (deadline > now()) return true; // A reply can outlast its lease.
        }
      } while (now() < end);
      return false;
    }

    private boolean renew(long limit) throws InterruptedException {
      return accept(send(limit, 0, "LOCK.RENEW", ttl, "TOKEN", token));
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
          if (!renew(deadline)) ended.complete(GONE);
        }
      } catch (InterruptedException | RuntimeException error) {
        ended.complete("the renewal failed: " + error);
      }
    }

    /**
     * Works on an interrupted thread too. Returns null if no node replies; the lease then expires.
     */
    private Reply sendRelease(Object... rest) {
      boolean interrupted = Thread.interrupted();
      try {
        return send(now() + RELEASE_TIME, 0, "LOCK.RELEASE", rest);
      } catch (InterruptedException | UnavailableException error) {
        interrupted |= error instanceof InterruptedException;
        return null;
      } finally {
        if (interrupted) Thread.currentThread().interrupt();
      }
    }

    /**
     * Returns the first reply to any attempt before {@code limit}. An attempt that fails or is
     * silent starts another at the next node. A silent one may still succeed.
     */
    private Reply send(long limit, long waitUntil, String command, Object... rest)
        throws InterruptedException {
      // Redlock ports, which do not share their locks, reject IDs with this prefix.
      String id = (pools.size() > 1 ? "failover/" : "") + owner;
      var events = new LinkedBlockingQueue<Event>();
      var untrusted = new HashSet<Integer>();
      RuntimeException error = null;
      Attempt first = null;
      int node = current, unanswered = 0;
      for (int count = 1;
          now() < limit && (command.equals("LOCK.RELEASE") || !ended.isDone());
          count++) {
        var args =
            arguments(command, key, owner)
                .addObjects(rest)
                .add("SEQ")
                .add(id)
                .add(number.incrementAndGet());
        var latest = start(node, args, Math.min(waitUntil - now(), LONGEST_WAIT), events);
        if (first == null) first = latest;
        long silence =
            (patience << (unanswered++ / pools.size()))
                + (latest.waitTime() > 0 ? patience / 2 : 0);
        long due = now() + silence;
        boolean leaveNode = true;
        try {
          for (Event event;
              (event = events.poll(Math.min(due, limit) - now(), TimeUnit.MILLISECONDS))
                  != null; ) {
            if (event.value instanceof Report report) {
              if (event.attempt.replaced().isDone()) continue;
              leaveNode = report != Report.REPEAT;
              due = now() + (report == Report.REPEAT ? 0 : silence);
              continue;
            }
            unanswered--;
            if (event.error == null) {
              // A later attempt has taken over the queue position.
              if (event.value == null && event.attempt != latest && now() < waitUntil) continue;
              current = event.attempt.node();
              return new Reply(event.value, event.attempt.sent(), event.attempt != first);
            }
            error = event.error;
            if (!isNodeFailure(error) && !isRepeatable(error)) throw error;
            if (token == 0 && isBadCertificate(error))
              untrusted.add(event.attempt.node()); // A holder keeps trying.
            if (untrusted.size() == pools.size()) limit = 0;
            if (event.attempt == latest) {
              latest.replaced().complete(null);
              leaveNode = isNodeFailure(error);
              due = now() + ThreadLocalRandom.current().nextLong(Math.min(20L * count, 250));
            }
          }
        } finally {
          latest.replaced().complete(null);
        }
        if (leaveNode) {
          pools.get(node).clear(); // The idle connections to this node are probably broken too.
          current = node = (node + 1) % pools.size();
        }
      }
      throw new UnavailableException(
          command + " " + key + ": " + Objects.toString(error, "no reply"), error);
    }

    private Attempt start(int node, CommandArguments args, long wait, Queue<Event> events) {
      var attempt = new Attempt(node, now(), wait, new CompletableFuture<>());
      THREADS.execute(
          () -> {
            try {
              events.add(
                  new Event(attempt, pools.get(node).call(args, wait > 0 ? attempt : null), null));
            } catch (RuntimeException error) {
              events.add(new Event(attempt, null, error));
            }
          });
      if (wait > 0)
        THREADS.submit(
            () -> {
              probe(attempt, events);
              return null;
            });
      return attempt;
    }

    /**
     * Confirms a wait until it is in doubt. A frozen node and a dropped connection cause no error.
     */
    private void probe(Attempt attempt, Queue<Event> events) throws InterruptedException {
      var pool = pools.get(attempt.node());
      for (int count = 1; !isDoneWithin(attempt.replaced(), patience / 2); count++) {
        if (now() >= attempt.sent() + attempt.waitTime()) return;
        boolean isUnknown = false;
        try {
          if (count % 5 == 0) {
            var waiters = (List<?>) pool.call(arguments("LOCK.QUEUE", key, "COUNT", LISTED), null);
            isUnknown = !SafeEncoder.encodeObject(waiters).toString().contains(owner);
            if (isUnknown && waiters.size() < LISTED) return;
          } else if (pool.call(arguments("LOCK.TOKEN", key, "OWNER", owner), null) != null) return;
        } catch (JedisException error) {
          if (isNodeFailure(error)) return;
          isUnknown = true;
        }
        events.add(
            new Event(
                attempt,
                isUnknown && now() > attempt.sent() + 60_000 ? Report.REPEAT : Report.QUEUED,
                null));
      }
    }
  }

  private static long now() {
    return (System.nanoTime() - ORIGIN) / 1_000_000;
  }
}
