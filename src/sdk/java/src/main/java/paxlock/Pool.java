package paxlock;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static paxlock.Failures.isNodeFailure;
import static paxlock.Threads.THREADS;

import java.io.BufferedInputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import redis.clients.jedis.CommandArguments;
import redis.clients.jedis.Connection;
import redis.clients.jedis.DefaultJedisSocketFactory;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisClientConfig;
import redis.clients.jedis.Protocol;
import redis.clients.jedis.exceptions.JedisConnectionException;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.util.IOUtils;
import redis.clients.jedis.util.RedisInputStream;
import redis.clients.jedis.util.SafeEncoder;

/** The connections to one node. */
@SuppressWarnings("deprecation") // Jedis 6 lacks the replacements.
final class Pool {
  // A connection that is silent for this long is closed.
  static final int STEP_TIME = 20_000;
  // How long a caller waits for its own reply, and therefore ignores an interrupt.
  private static final int INLINE_TIME = 50;
  private static final String NAME = defaultName();

  final class Link implements AutoCloseable {
    private final Socket socket = new DefaultJedisSocketFactory(address, config).createSocket();
    private Connection connection;
    private BufferedInputStream bytes; // Jedis cannot wait for a reply without giving it up.
    private RedisInputStream replies;
    private boolean hasSession, isSent;

    private void logIn() {
      // With a fixed socket, Jedis cannot reconnect without selecting the user and the database.
      connection = new Connection(() -> socket, config);
      try {
        if (config.getClientName() == null)
          connection.executeCommand(arguments(List.of("CLIENT", "SETNAME", NAME)));
      } catch (JedisDataException ignored) { // The user may lack the permission.
      }
      try {
        bytes = new BufferedInputStream(socket.getInputStream());
      } catch (IOException error) {
        throw new JedisConnectionException(error);
      }
      replies = new RedisInputStream(bytes);
    }

    void send(List<List<Object>> commands) {
      for (var command : commands) connection.sendCommand(arguments(command));
      connection.getMany(0); // Flushes the commands.
    }

    Object receive() {
      return Protocol.read(replies);
    }

    /**
     * Begins a {@link Pool#call}, and returns true if that will not block: the reply has started to
     * arrive within {@link #INLINE_TIME}, or the connection has failed.
     */
    boolean sendAhead(List<List<Object>> commands) {
      isSent = true;
      try {
        send(commands);
        connection.setSoTimeout(INLINE_TIME); // Jedis 8.1 caches the timeout of its socket.
        bytes.mark(1);
        bytes.read();
        bytes.reset();
      } catch (SocketTimeoutException slow) {
        return false;
      } catch (IOException | JedisConnectionException error) {
        IOUtils.closeQuietly(socket);
      }
      return true;
    }

    private List<Object> exchange(List<List<Object>> commands, boolean waits) {
      if (connection == null) logIn();
      // A session keeps the queue position if this connection closes.
      if (waits && !hasSession) {
        exchange(List.of(List.of("LOCK.SESSION")), false);
        hasSession = true;
      }
      connection.setSoTimeout(waits ? 0 : STEP_TIME);
      if (!isSent) send(commands);
      isSent = false;
      var values = new ArrayList<Object>();
      JedisDataException failure = null;
      for (int index = 0; index < commands.size(); index++) {
        try {
          values.add(receive());
        } catch (JedisDataException error) {
          if (failure == null) failure = error;
        }
      }
      if (failure != null) throw failure;
      return values;
    }

    /** Uses another thread, because closing a TLS socket can wait for a silent peer. */
    @Override
    public void close() {
      THREADS.execute(() -> IOUtils.closeQuietly(socket));
    }
  }

  final HostAndPort address;
  final JedisClientConfig config;
  private final Deque<Link> idle = new ArrayDeque<>();
  private final Semaphore lingering = new Semaphore(Slots.BUDGET / 2);
  private volatile boolean closed;

  Pool(HostAndPort address, JedisClientConfig config) {
    this.address = address;
    this.config = config;
  }

  /**
   * Sends the commands as one pipeline, and returns their replies or throws the first error. Leaves
   * {@code reserve} idle connections for renewals and releases. Gives up at most {@link #STEP_TIME}
   * after {@code replaced} completes. {@code sent} is null, or has sent the commands ahead.
   */
  List<Object> call(
      List<List<Object>> commands,
      int reserve,
      boolean waits,
      CompletableFuture<?> replaced,
      Link sent) {
    // Open the reserve first, because there may be room for only one more connection.
    if (sent == null && idleCount() < reserve) call(List.of(), 0, false, replaced, null);
    Link reused = sent == null ? take(reserve, false) : sent;
    Link link = reused == null ? new Link() : reused;
    var keepOpen = new CompletableFuture<Boolean>();
    keepOpen.thenAccept(
        keep -> {
          if (!keep || !put(link)) link.close();
        });
    replaced.thenRun(() -> linger(keepOpen));
    try {
      List<Object> replies = link.exchange(commands, waits);
      keepOpen.complete(true);
      return replies;
    } catch (RuntimeException error) {
      boolean isUsable = error instanceof JedisDataException && !isNodeFailure(error);
      keepOpen.complete(reused != null && isUsable);
      // The idle connections are probably broken too. A new one also fails if there are too many.
      if (reused != null && isNodeFailure(error) && !replaced.isDone()) clear(0);
      throw error;
    }
  }

  /** Returns a connection that is not pooled, and whose login takes at most {@code timeout}. */
  Link open(long timeout) {
    var link = new Link();
    var timer = Threads.at(Threads.now() + timeout, link::close);
    try {
      link.logIn();
      link.connection.setSoTimeout(0);
      return link;
    } catch (RuntimeException error) {
      link.close();
      throw error;
    } finally {
      timer.cancel(false);
    }
  }

  /** Returns an idle connection, or null. */
  synchronized Link take(int reserve, boolean needsSession) {
    if (idle.size() <= reserve) return null;
    for (Link link : idle) if ((link.hasSession || !needsSession) && idle.remove(link)) return link;
    return null;
  }

  /** Closes the idle connections, except for the {@code keep} that were used last. */
  synchronized void clear(int keep) {
    while (idle.size() > keep) idle.removeLast().close();
  }

  /** Later calls still work, so that a running block can keep and release its lock. */
  void close() {
    closed = true;
    clear(0);
  }

  private static CommandArguments arguments(List<?> words) {
    return new CommandArguments(() -> SafeEncoder.encode((String) words.get(0)))
        .addObjects(words.subList(1, words.size()));
  }

  /** Gives a replaced attempt time to finish, unless too many are open. */
  private void linger(CompletableFuture<Boolean> keepOpen) {
    if (keepOpen.isDone() || !lingering.tryAcquire()) keepOpen.complete(false);
    else keepOpen.completeOnTimeout(false, STEP_TIME, MILLISECONDS).thenRun(lingering::release);
  }

  private synchronized int idleCount() {
    return idle.size();
  }

  private synchronized boolean put(Link link) {
    return !closed && idle.size() < Slots.BUDGET / 2 && idle.offerFirst(link);
  }

  private static String defaultName() {
    String host;
    try {
      host =
          Files.readString(Path.of("/proc/sys/kernel/hostname")).strip(); // Needs no name lookup.
    } catch (IOException notLinux) {
      try {
        host = InetAddress.getLocalHost().getHostName();
      } catch (IOException unresolved) {
        host = "unknown";
      }
    }
    return host.replaceAll("[^!-~]", "_") + ":" + ProcessHandle.current().pid();
  }
}
