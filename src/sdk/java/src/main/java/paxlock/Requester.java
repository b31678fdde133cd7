package paxlock;

import static paxlock.Failures.isBadCertificate;
import static paxlock.Failures.isNodeFailure;
import static paxlock.Failures.isRepeatable;
import static paxlock.Pool.arguments;
import static paxlock.Threads.THREADS;
import static paxlock.Threads.isDoneWithin;
import static paxlock.Threads.now;

import java.lang.System.Logger.Level;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Objects;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import paxlock.Paxlock.UnavailableException;
import redis.clients.jedis.CommandArguments;
import redis.clients.jedis.exceptions.JedisException;
import redis.clients.jedis.util.SafeEncoder;

/**
 * Retries the requests of one acquisition or observer until a node replies. With an ID, it numbers
 * every attempt. See docs/writing-a-client.md for the rules.
 */
final class Requester {
  /** {@code values} has one reply for each command. */
  record Reply(List<?> values, long sent, boolean retried) {}

  /** An attempt's replies or error, or a probe's report. */
  private record Event(Attempt attempt, Object value, RuntimeException error) {}

  private enum Report {
    QUEUED,
    REPEAT
  }

  static final long FOREVER = Long.MAX_VALUE / 2;
  // Added to the wait. Outlasts a failover or a slow name lookup.
  static final long REQUEST_TIME = 10_000;
  // The retries of one request in between are logged at the debug level.
  private static final long WARNING_INTERVAL = 10_000;
  // With many waiters, longer lists of the queue would be expensive.
  private static final int LISTED = 10;
  // A longer wait takes several requests.
  private static final long LONGEST_WAIT = 86_400_000;

  final AtomicLong number = new AtomicLong();
  // Ends the retries of all requests except releases.
  volatile boolean isStopped;
  private final Paxlock client;
  private final String key, owner, id;
  private volatile boolean hasReply;

  Requester(Paxlock client, String key) {
    this(client, key, null, null);
  }

  Requester(Paxlock client, String key, String owner, String id) {
    this.client = client;
    this.key = key;
    this.owner = owner;
    this.id = id;
  }

  static void log(Level level, String message) {
    System.getLogger("paxlock").log(level, message.replaceAll("\\p{Cntrl}", "?"));
  }

  Reply send(long limit, List<List<Object>> commands) throws InterruptedException {
    return send(limit, commands, 0, 0);
  }

  /**
   * Returns the first replies to any attempt before {@code limit}. An attempt that fails or is
   * silent starts another at the next node. A silent one may still succeed. The request queues
   * until {@code waitUntil}. {@code blocks} is how long another kind of command may delay its
   * reply.
   */
  Reply send(long limit, List<List<Object>> commands, long waitUntil, long blocks)
      throws InterruptedException {
    var pools = client.pools;
    Object command = commands.get(0).get(0);
    var events = new LinkedBlockingQueue<Event>();
    var untrusted = new HashSet<Integer>();
    RuntimeException error = null;
    Attempt first = null;
    int node = client.current, unanswered = 0;
    long nextWarning = 0;
    for (int count = 1; now() < limit && (!isStopped || command.equals("LOCK.RELEASE")); count++) {
      var latest = start(node, commands, Math.min(waitUntil - now(), LONGEST_WAIT), events);
      if (first == null) first = latest;
      long silence =
          blocks
              + (client.patience << (unanswered++ / pools.size()))
              + (latest.waitTime() > 0 ? client.patience / 2 : 0);
      long due = now() + silence;
      boolean leaveNode = true;
      Object cause = "no reply"; // Why the next attempt is needed. Null is no fault.
      try {
        for (Event event;
            (event = events.poll(Math.min(due, limit) - now(), TimeUnit.MILLISECONDS)) != null; ) {
          if (event.value instanceof Report report) {
            if (event.attempt.replaced().isDone()) continue;
            leaveNode = report != Report.REPEAT;
            cause = leaveNode ? "no reply" : null;
            due = now() + (leaveNode ? silence : 0);
            continue;
          }
          unanswered--;
          if (event.value instanceof List<?> values) {
            // A later attempt has taken over the queue position.
            if (values.get(0) == null && event.attempt != latest && now() < waitUntil) continue;
            client.current = event.attempt.node();
            hasReply = true;
            return new Reply(values, event.attempt.sent(), event.attempt != first);
          }
          error = event.error;
          if (!isNodeFailure(error) && !isRepeatable(error)) throw error;
          // A holder keeps trying.
          if (!hasReply && isBadCertificate(error)) untrusted.add(event.attempt.node());
          if (untrusted.size() == pools.size()) limit = 0;
          if (event.attempt == latest) {
            latest.replaced().complete(null);
            leaveNode = isNodeFailure(error);
            cause = error.getMessage();
            due = now() + ThreadLocalRandom.current().nextLong(Math.min(20L * count, 250));
          }
        }
      } finally {
        latest.replaced().complete(null);
      }
      if (cause != null && now() < limit) {
        var level = now() < nextWarning ? Level.DEBUG : Level.WARNING;
        if (level == Level.WARNING) nextWarning = now() + WARNING_INTERVAL;
        String message =
            "retrying %s %s, which failed at %s: %s"
                .formatted(command, key, pools.get(node).address, cause);
        THREADS.execute(() -> log(level, message)); // A slow handler must not delay a renewal.
      }
      if (leaveNode) {
        pools.get(node).clear(); // The idle connections to this node are probably broken too.
        client.current = node = (node + 1) % pools.size();
      }
    }
    throw new UnavailableException(
        command + " " + key + ": " + Objects.toString(error, "no reply"), error);
  }

  private Attempt start(int node, List<List<Object>> commands, long wait, Queue<Event> events) {
    long sequence = number.incrementAndGet();
    var pipeline = new ArrayList<CommandArguments>();
    for (var words : commands) {
      var args = arguments((String) words.get(0), words.subList(1, words.size()).toArray());
      // Redlock ports, which do not share their locks, reject IDs with this prefix.
      String prefix = client.pools.size() > 1 ? "failover/" : "";
      pipeline.add(id == null ? args : args.add("SEQ").add(prefix + id).add(sequence));
    }
    var attempt = new Attempt(node, now(), wait, new CompletableFuture<>());
    THREADS.execute(
        () -> {
          try {
            var replies = client.pools.get(node).call(pipeline, wait > 0 ? attempt : null);
            events.add(new Event(attempt, replies, null));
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

  /** Confirms a wait until it is in doubt. A frozen node and a dropped connection cause no error. */
  private void probe(Attempt attempt, Queue<Event> events) throws InterruptedException {
    for (int count = 1; !isDoneWithin(attempt.replaced(), client.patience / 2); count++) {
      if (now() >= attempt.sent() + attempt.waitTime()) return;
      boolean isUnknown = false;
      try {
        if (count % 5 == 0) {
          var waiters = (List<?>) ask(attempt, "LOCK.QUEUE", key, "COUNT", LISTED);
          isUnknown = !SafeEncoder.encodeObject(waiters).toString().contains(id);
          if (isUnknown && waiters.size() < LISTED) return;
        } else if (ask(attempt, "LOCK.TOKEN", key, "OWNER", owner) != null) return;
      } catch (JedisException error) {
        if (isNodeFailure(error)) return;
        isUnknown = true;
      }
      boolean isDue = isUnknown && now() > attempt.sent() + 60_000;
      events.add(new Event(attempt, isDue ? Report.REPEAT : Report.QUEUED, null));
    }
  }

  private Object ask(Attempt attempt, String command, Object... rest) {
    return client.pools.get(attempt.node()).call(List.of(arguments(command, rest)), null).get(0);
  }
}
