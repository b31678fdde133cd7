package paxlock;

import static paxlock.Slots.BUDGET;

import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;

/**
 * Limits the connections of waiters. Any waiter may use half of the budget, and the first of a line
 * the rest. The others wait here in arrival order, and a free connection goes to the line that has
 * the fewest.
 */
final class Lines {
  /**
   * Unless it may wait in the cluster, a waiter must try without a wait at {@code interval}. That
   * is forever, unless it leads a line that has no connection.
   */
  record Turn(boolean isAdmitted, long interval, CompletableFuture<Void> changed) {}

  static final class Waiter {
    private Line line;
    private CompletableFuture<Void> changed = new CompletableFuture<>();
  }

  private static final class Line {
    final Object name;
    final Set<Waiter> waiters = new LinkedHashSet<>(); // Those that are not admitted.
    int admitted;

    Line(Object name) {
      this.name = name;
    }

    Waiter first() {
      return waiters.iterator().next();
    }
  }

  private final Map<Object, Line> byName = new HashMap<>();
  // The lines with waiters that are not admitted. The one served last is at the end.
  private final Set<Line> blocked = new LinkedHashSet<>();
  private int admitted;

  /** Returns a new waiter, which must leave. */
  synchronized Waiter join(Object name) {
    var waiter = new Waiter();
    waiter.line = byName.computeIfAbsent(name, Line::new);
    waiter.line.waiters.add(waiter);
    blocked.add(waiter.line);
    admit();
    return waiter;
  }

  synchronized void leave(Waiter waiter) {
    if (!waiter.line.waiters.remove(waiter)) {
      waiter.line.admitted--;
      admitted--;
    }
    update(waiter.line);
    admit();
  }

  synchronized Turn turn(Waiter waiter) {
    Line line = waiter.line;
    boolean polls = line.admitted == 0 && line.first() == waiter;
    long interval = polls ? Math.max(100, 2 * blocked.size()) : Threads.FOREVER;
    waiter.changed = new CompletableFuture<>();
    return new Turn(!line.waiters.contains(waiter), interval, waiter.changed);
  }

  synchronized void wakeAll() {
    for (Line line : blocked) line.waiters.forEach(waiter -> waiter.changed.complete(null));
  }

  private void admit() {
    while (admitted < BUDGET && !blocked.isEmpty()) {
      Line next = null;
      for (Line line : blocked) {
        if (next == null || line.admitted < next.admitted) next = line;
        if (next.admitted == 0) break;
      }
      if (next.admitted > 0 && admitted >= BUDGET / 2) return;
      Waiter waiter = next.first();
      next.waiters.remove(waiter);
      next.admitted++;
      admitted++;
      blocked.remove(next);
      if (!next.waiters.isEmpty()) blocked.add(next);
      waiter.changed.complete(null);
    }
  }

  private void update(Line line) {
    if (line.waiters.isEmpty()) blocked.remove(line);
    if (line.admitted > 0) return;
    if (line.waiters.isEmpty()) byName.remove(line.name);
    else line.first().changed.complete(null);
  }
}
