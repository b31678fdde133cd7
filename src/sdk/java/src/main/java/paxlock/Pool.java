package paxlock;

import static paxlock.Failures.isRepeatable;
import static paxlock.Threads.THREADS;

import java.io.IOException;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.BlockingDeque;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingDeque;
import java.util.concurrent.TimeUnit;
import redis.clients.jedis.CommandArguments;
import redis.clients.jedis.Connection;
import redis.clients.jedis.DefaultJedisSocketFactory;
import redis.clients.jedis.HostAndPort;
import redis.clients.jedis.JedisClientConfig;
import redis.clients.jedis.exceptions.JedisDataException;
import redis.clients.jedis.exceptions.JedisException;
import redis.clients.jedis.util.IOUtils;
import redis.clients.jedis.util.SafeEncoder;

/**
 * The connections to one node. Their number is unlimited, so that waiters cannot block renewals.
 */
@SuppressWarnings("deprecation") // Jedis 6 lacks the replacements.
final class Pool {
  // A connection that is silent for this long is closed.
  static final int STEP_TIME = 20_000;
  private static final String NAME = defaultName();

  private record Link(Socket socket, Connection connection) {
    /** Uses another thread, because closing a TLS socket can wait for a silent peer. */
    void close() {
      THREADS.execute(() -> IOUtils.closeQuietly(socket));
    }
  }

  final HostAndPort address;
  final JedisClientConfig config;
  private final BlockingDeque<Link> idle = new LinkedBlockingDeque<>(16);
  private volatile boolean closed;

  Pool(HostAndPort address, JedisClientConfig config) {
    this.address = address;
    this.config = config;
  }

  /**
   * Sends the commands as one pipeline, and returns their replies or throws the first error. {@code
   * waiting} is null unless a single command waits in the queue.
   */
  List<Object> call(List<CommandArguments> commands, Attempt waiting) {
    if (closed) throw new JedisException("the client is closed");
    Link link = Objects.requireNonNullElseGet(idle.pollFirst(), this::connect);
    var keepOpen = new CompletableFuture<Boolean>();
    keepOpen.thenAccept(
        keep -> {
          if (!keep || !idle.offerFirst(link)) link.close();
        });
    try {
      link.connection.setSoTimeout(waiting == null ? STEP_TIME : 0);
      if (waiting != null) {
        waiting
            .replaced()
            .thenRun(() -> keepOpen.completeOnTimeout(false, STEP_TIME, TimeUnit.MILLISECONDS));
        // A session keeps the queue position if this connection closes.
        link.connection.executeCommand(arguments("LOCK.SESSION"));
        commands.get(0).add("WAIT").add(waiting.waitTime());
      }
      for (var command : commands) link.connection.sendCommand(command);
      List<Object> replies = link.connection.getMany(commands.size());
      for (Object reply : replies) if (reply instanceof JedisDataException error) throw error;
      keepOpen.complete(true);
      return replies;
    } catch (RuntimeException error) {
      keepOpen.complete(isRepeatable(error));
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
      if (config.getClientName() == null)
        link.connection.executeCommand(arguments("CLIENT", "SETNAME", NAME));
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

  static CommandArguments arguments(String command, Object... rest) {
    return new CommandArguments(() -> SafeEncoder.encode(command)).addObjects(rest);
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
