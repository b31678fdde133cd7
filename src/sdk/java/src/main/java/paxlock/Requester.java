package paxlock;

import static paxlock.Threads.THREADS;

import java.lang.System.Logger.Level;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;

/** Sends the requests of one acquisition or observer. With an ID, it numbers every attempt. */
final class Requester {
  /** {@code values} has one reply for each command. */
  record Reply(List<?> values, long sent, boolean retried) {}

  // Added to the wait. Outlasts a failover or a slow name lookup.
  static final long REQUEST_TIME = 10_000;
  // A node that does not reply for this long counts as failed.
  static final long SILENCE_TIME = 2000;

  final Paxlock client;
  final String key, owner, id;
  final long patience;
  final AtomicLong number = new AtomicLong();
  volatile boolean hasReply;

  Requester(Paxlock client, String key) {
    this(client, key, null, null, client.ttl);
  }

  Requester(Paxlock client, String key, String owner, String id, long ttl) {
    this.client = client;
    this.key = key;
    this.owner = owner;
    this.id = id;
    patience = Math.min(SILENCE_TIME, ttl / 5); // Leaves a renewal time to try three nodes.
  }

  static String randomId() {
    return UUID.randomUUID().toString().replace("-", "");
  }

  static void log(Level level, String message) {
    System.getLogger("paxlock").log(level, message.replaceAll("\\p{Cntrl}", "?"));
  }

  /** A slow handler must not delay a renewal. */
  static void logLater(Level level, String message) {
    THREADS.execute(() -> log(level, message));
  }

  /** Waits for a reply. An interrupt ends the request. */
  static Reply await(CompletableFuture<Reply> reply) throws InterruptedException {
    try {
      Threads.await(reply, Threads.FOREVER);
      return Threads.join(reply);
    } finally {
      reply.complete(null);
    }
  }

  /**
   * Returns the first replies to any attempt before {@code limit}. Completing the result ends the
   * request. This method never blocks.
   */
  CompletableFuture<Reply> send(long limit, List<List<Object>> commands) {
    return new Request(this, commands, limit, 0, 0).start(false);
  }

  /**
   * Like {@link #send}, but may block briefly. The request queues until {@code waitUntil}. {@code
   * blocks} is how long another kind of command may delay its reply.
   */
  CompletableFuture<Reply> call(
      long limit, List<List<Object>> commands, long waitUntil, long blocks) {
    return new Request(this, commands, limit, waitUntil, blocks).start(true);
  }
}
