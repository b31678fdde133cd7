import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.cert.CertificateException;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import java.util.regex.Pattern;
import javax.net.ssl.SSLParameters;
import redis.clients.jedis.*;
import redis.clients.jedis.exceptions.*;
import redis.clients.jedis.util.*;

/**
 * A thread-safe client for fair, renewed, exclusive Paxlock locks. Copy this file into your project.
 *
 * <p>Needs Java 17 and Jedis 6. MIT licence. docs/writing-a-client.md explains the rules.
 */
@SuppressWarnings({"serial", "deprecation"}) // Jedis 6 lacks the replacements.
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

  /** {@code replaced} completes when the attempt fails, the next one starts or the request ends. */
  private record Attempt(int node, long sent, long waitTime, CompletableFuture<Void> replaced) {}

  /** An attempt's reply or error, or a probe's report. */
  private record Event(Attempt attempt, Object value, RuntimeException error) {}

  private enum Report { QUEUED, REPEAT }

  private static final Pattern NODE_FAILURE =
      Pattern.compile("(TRYAGAIN|CLUSTERDOWN|UNKNOWN|MISCONF|LOADING|ERR max number) ");
  private static final Pattern REPEATABLE = Pattern.compile("(STALE|QUOTA .* come back) ");
  private static final Pattern CERTIFICATE_ALERT = Pattern.compile(".*fatal alert: \\w*(certificate|unknown_ca)");
  private static final String RELEASED = "the lock was released";
  private static final String GONE = "the lock was broken or has expired";
  private static final long ACQUIRE_TIME = 10_000; // Added to the wait. Outlasts a failover or a slow name lookup.
  private static final long RELEASE_TIME = 5000;
  private static final long WITHDRAW_TIME = 100; // After an error, a slower withdrawal continues in the background.
  private static final int STEP_TIME = 20_000; // A connection that is silent for this long is closed.
  private static final int LISTED = 10; // With many waiters, longer lists of the queue would be expensive.
  private static final long LONGEST_WAIT = 86_400_000; // A longer wait takes several requests.
  private static final long ORIGIN = System.nanoTime();
  private static final ExecutorService THREADS = Executors.newCachedThreadPool(task -> {
    var thread = new Thread(task, "paxlock");
    thread.setDaemon(true);
    return thread;
  });
  private static final String NAME = defaultName();

  private final List<Pool> pools = new ArrayList<>();
  private final long ttl; // All times are in milliseconds.
  private final long patience;
  private volatile int current;

  /** Creates a client whose locks have a lease of {@code ttl}. It connects on the first request. */
  public Paxlock(Duration ttl, String... urls) { this(ttl, options -> {}, urls); }

  /** Lets {@code configure} change the Jedis options of each URL, except for the protocol and the timeouts. */
  public Paxlock(Duration ttl, Consumer<DefaultJedisClientConfig.Builder> configure, String... urls) {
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
        throw new IllegalArgumentException("write each URL as redis://host:port or rediss://host:port");
      }
      var tls = new SSLParameters();
      tls.setEndpointIdentificationAlgorithm("HTTPS"); // By default, Jedis 6 accepts any host name.
      var options = DefaultJedisClientConfig.builder().ssl(isTls).sslParameters(tls)
          .user(JedisURIHelper.getUser(uri)).password(JedisURIHelper.getPassword(uri))
          .database(JedisURIHelper.getDBIndex(uri));
      configure.accept(options);
      options.protocol(RedisProtocol.RESP2).timeoutMillis(STEP_TIME);
      pools.add(new Pool(JedisURIHelper.getHostAndPort(uri), options.build()));
    }
    // A failover to another database or tenant would find the lock free.
    if (pools.stream().map(pool -> pool.config.getUser() + "/" + pool.config.getDatabase()).distinct().count() > 1) {
      throw new IllegalArgumentException("all URLs must have the same user and database");
    }
  }

  /** Waits in the lock's queue for up to {@code wait}. Use the result in try-with-resources. */
  public Lock acquire(String key, Duration wait) throws InterruptedException {
    var lock = new Lock(Objects.requireNonNull(key, "key"));
    long end = now() + Math.min(Math.max(TimeUnit.MILLISECONDS.convert(wait), 0), Long.MAX_VALUE / 2);
    try {
      if (!lock.acquire(end)) throw new NotAcquiredException(key + " was not free within " + wait);
    } catch (InterruptedException | RuntimeException error) {
      // Only a single attempt that was refused leaves no doubt.
      boolean isRefused = error instanceof NotAcquiredException;
      if (lock.number.get() > 1 || !isRefused) {
        isDoneWithin(THREADS.submit(() -> lock.sendRelease("WITHDRAW")), isRefused ? RELEASE_TIME : WITHDRAW_TIME);
      }
      throw error;
    }
    THREADS.execute(lock::keepRenewing);
    THREADS.submit(() -> {
      while (lock.isHeld()) isDoneWithin(lock.ended, lock.deadline - now());
      return null;
    });
    return lock;
  }

  /** Closes the connections. Release all locks first. */
  @Override
  public void close() { pools.forEach(Pool::close); }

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

    /** Works on an interrupted thread too. Returns null if no node replies; the lease then expires. */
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
     * Returns the first reply to any attempt before {@code limit}. An attempt that fails or is silent starts another
     * at the next node. A silent one may still succeed.
     */
    private Reply send(long limit, long waitUntil, String command, Object... rest) throws InterruptedException {
      // Redlock ports, which do not share their locks, reject IDs with this prefix.
      String id = (pools.size() > 1 ? "failover/" : "") + owner;
      var events = new LinkedBlockingQueue<Event>();
      var untrusted = new HashSet<Integer>();
      RuntimeException error = null;
      Attempt first = null;
      int node = current, unanswered = 0;
      for (int count = 1; now() < limit && (command.equals("LOCK.RELEASE") || !ended.isDone()); count++) {
        var args = arguments(command, key, owner).addObjects(rest).add("SEQ").add(id).add(number.incrementAndGet());
        var latest = start(node, args, Math.min(waitUntil - now(), LONGEST_WAIT), events);
        if (first == null) first = latest;
        long silence = (patience << (unanswered++ / pools.size())) + (latest.waitTime > 0 ? patience / 2 : 0);
        long due = now() + silence;
        boolean leaveNode = true;
        try {
          for (Event event; (event = events.poll(Math.min(due, limit) - now(), TimeUnit.MILLISECONDS)) != null; ) {
            if (event.value instanceof Report report) {
              if (event.attempt.replaced.isDone()) continue;
              leaveNode = report != Report.REPEAT;
              due = now() + (report == Report.REPEAT ? 0 : silence);
              continue;
            }
            unanswered--;
            if (event.error == null) {
              // A later attempt has taken over the queue position.
              if (event.value == null && event.attempt != latest && now() < waitUntil) continue;
              current = event.attempt.node;
              return new Reply(event.value, event.attempt.sent, event.attempt != first);
            }
            error = event.error;
            if (!isNodeFailure(error) && !matches(REPEATABLE, error)) throw error;
            if (token == 0 && isBadCertificate(error)) untrusted.add(event.attempt.node); // A holder keeps trying.
            if (untrusted.size() == pools.size()) limit = 0;
            if (event.attempt == latest) {
              latest.replaced.complete(null);
              leaveNode = isNodeFailure(error);
              due = now() + ThreadLocalRandom.current().nextLong(Math.min(20L * count, 250));
            }
          }
        } finally {
          latest.replaced.complete(null);
        }
        if (leaveNode) {
          pools.get(node).clear(); // The idle connections to this node are probably broken too.
          current = node = (node + 1) % pools.size();
        }
      }
      throw new UnavailableException(command + " " + key + ": " + Objects.toString(error, "no reply"), error);
    }

    private Attempt start(int node, CommandArguments args, long wait, Queue<Event> events) {
      var attempt = new Attempt(node, now(), wait, new CompletableFuture<>());
      THREADS.execute(() -> {
        try {
          events.add(new Event(attempt, pools.get(node).call(args, wait > 0 ? attempt : null), null));
        } catch (RuntimeException error) {
          events.add(new Event(attempt, null, error));
        }
      });
      if (wait > 0) THREADS.submit(() -> { probe(attempt, events); return null; });
      return attempt;
    }

    /** Confirms a wait until it is in doubt. A frozen node and a dropped connection cause no error. */
    private void probe(Attempt attempt, Queue<Event> events) throws InterruptedException {
      var pool = pools.get(attempt.node);
      for (int count = 1; !isDoneWithin(attempt.replaced, patience / 2); count++) {
        if (now() >= attempt.sent + attempt.waitTime) return;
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
        events.add(new Event(attempt, isUnknown && now() > attempt.sent + 60_000 ? Report.REPEAT : Report.QUEUED, null));
      }
    }
  }

  /** The connections to one node. Their number is unlimited, so that waiters cannot block renewals. */
  private static final class Pool {
    private record Link(Socket socket, Connection connection) {
      /** Uses another thread, because closing a TLS socket can wait for a silent peer. */
      void close() { THREADS.execute(() -> IOUtils.closeQuietly(socket)); }
    }

    private final HostAndPort address;
    private final JedisClientConfig config;
    private final BlockingDeque<Link> idle = new LinkedBlockingDeque<>(16);
    private volatile boolean closed;

    Pool(HostAndPort address, JedisClientConfig config) {
      this.address = address;
      this.config = config;
    }

    /** Sends one command. {@code waiting} is null unless the command waits in the queue. */
    Object call(CommandArguments args, Attempt waiting) {
      if (closed) throw new JedisException("the client is closed");
      Link link = Objects.requireNonNullElseGet(idle.pollFirst(), this::connect);
      var keepOpen = new CompletableFuture<Boolean>();
      keepOpen.thenAccept(keep -> { if (!keep || !idle.offerFirst(link)) link.close(); });
      try {
        link.connection.setSoTimeout(waiting == null ? STEP_TIME : 0);
        if (waiting != null) {
          waiting.replaced.thenRun(() -> keepOpen.completeOnTimeout(false, STEP_TIME, TimeUnit.MILLISECONDS));
          // A session keeps the queue position if this connection closes.
          link.connection.executeCommand(arguments("LOCK.SESSION"));
          args.add("WAIT").add(waiting.waitTime);
        }
        Object reply = link.connection.executeCommand(args);
        keepOpen.complete(true);
        return reply;
      } catch (RuntimeException error) {
        keepOpen.complete(matches(REPEATABLE, error));
        throw error;
      } finally {
        if (closed) clear();
      }
    }

    private Link connect() {
      // With a fixed socket, Jedis cannot reconnect without selecting the user and the database.
      Socket socket = new DefaultJedisSocketFactory(address, config).createSocket();
      var link = new Link(socket, new Connection(() -> socket, config));
      try {
        if (config.getClientName() == null) link.connection.executeCommand(arguments("CLIENT", "SETNAME", NAME));
      } catch (JedisDataException ignored) { // The user may lack the permission.
      } catch (RuntimeException error) {
        link.close();
        throw error;
      }
      return link;
    }

    void clear() {
      for (Link link; (link = idle.pollFirst()) != null; ) link.close();
    }

    void close() {
      closed = true;
      clear();
    }
  }

  private static CommandArguments arguments(String command, Object... rest) {
    return new CommandArguments(() -> SafeEncoder.encode(command)).addObjects(rest);
  }

  private static String defaultName() {
    String host;
    try {
      host = Files.readString(Path.of("/proc/sys/kernel/hostname")).strip(); // Needs no name lookup.
    } catch (IOException notLinux) {
      try {
        host = InetAddress.getLocalHost().getHostName();
      } catch (IOException unresolved) {
        host = "unknown";
      }
    }
    return host.replaceAll("[^!-~]", "_") + ":" + ProcessHandle.current().pid();
  }

  private static boolean isNodeFailure(RuntimeException error) {
    return error instanceof JedisConnectionException || matches(NODE_FAILURE, error);
  }

  private static boolean isBadCertificate(Throwable error) {
    if (error == null) return false;
    return error instanceof CertificateException || matches(CERTIFICATE_ALERT, error) || isBadCertificate(error.getCause());
  }

  private static boolean matches(Pattern pattern, Throwable error) {
    return pattern.matcher("" + error.getMessage()).lookingAt();
  }

  private static boolean isDoneWithin(Future<?> future, long time) throws InterruptedException {
    try {
      future.get(time, TimeUnit.MILLISECONDS);
      return true;
    } catch (ExecutionException | TimeoutException error) {
      return future.isDone();
    }
  }

  private static long now() { return (System.nanoTime() - ORIGIN) / 1_000_000; }
}
