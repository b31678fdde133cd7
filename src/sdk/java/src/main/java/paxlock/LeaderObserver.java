package paxlock;

import static paxlock.Replies.field;
import static paxlock.Replies.text;
import static paxlock.Threads.now;

import java.util.List;
import java.util.Objects;
import java.util.Optional;

/** Follows the leader of an election, for one thread. Create it with {@link Paxlock#observe}. */
public final class LeaderObserver {
  // Only the end of a round reveals a frozen node or a dropped connection.
  private static final long ROUND = 4000;

  private final Requester requester;
  private final String key;
  private Object version;
  private Leader last;
  private boolean isFirst = true;

  LeaderObserver(Paxlock client, String key) {
    requester = new Requester(client, key);
    this.key = key;
  }

  /**
   * Returns the current leader at first. Each later call waits for a change, through any outage. It
   * can skip a short term.
   *
   * @return the leader, or nothing while there is none
   * @throws Paxlock.UnavailableException if no node could serve the first call
   * @throws Paxlock.ClosedException if the client is closed
   * @throws InterruptedException if the thread is interrupted
   */
  public Optional<Leader> next() throws InterruptedException {
    while (true) {
      long limit = isFirst ? now() + Requester.REQUEST_TIME : Threads.FOREVER;
      List<Object> command =
          List.of("LOCK.WATCH", key, Objects.requireNonNullElse(version, 0), "WAIT", ROUND);
      long blocks = version == null ? 0 : ROUND;
      var reply = Requester.await(requester.call(limit, List.of(command), 0, blocks));
      if (!(reply.values().get(0) instanceof List<?> state)) {
        version = null; // Read the state again, because a replaced cluster has lower versions.
        continue;
      }
      version = state.get(0);
      Leader leader = leaderOf(state.get(1));
      if (isFirst || !Objects.equals(leader, last)) {
        isFirst = false;
        last = leader;
        return Optional.ofNullable(leader);
      }
    }
  }

  private static Leader leaderOf(Object info) {
    if (!(field(info, "holders") instanceof List<?> holders) || holders.isEmpty()) return null;
    Object holder = holders.get(0);
    // Candidates in every language add this suffix to their name.
    String candidate = text(field(holder, "owner")).replaceFirst(":[0-9a-f]{32}\\z", "");
    long token = Long.parseLong(text(field(holder, "token")));
    return new Leader(candidate, token, text(field(holder, "data")));
  }
}
