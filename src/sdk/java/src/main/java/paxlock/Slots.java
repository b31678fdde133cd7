package paxlock;

import static paxlock.Threads.THREADS;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;

/** Limits the connections and threads of one use. A task that waits for its turn needs neither. */
final class Slots {
  /** How many connections waiters may use. The other limits are fractions of it. */
  static final int BUDGET = budget();

  private final Queue<Runnable> queue = new ArrayDeque<>();
  private int free;

  Slots(int size) {
    free = size;
  }

  /** Runs {@code task} on another thread, in a slot that is taken until {@code until} completes. */
  void run(CompletableFuture<?> until, Runnable task) {
    Runnable start =
        () -> {
          until.thenRun(this::release);
          if (!until.isDone()) task.run();
        };
    synchronized (this) {
      if (free == 0) {
        queue.add(start);
        return;
      }
      free--;
    }
    THREADS.execute(start);
  }

  /** Takes a slot until {@code until} completes, or returns false if none is free. */
  boolean tryTake(CompletableFuture<?> until) {
    synchronized (this) {
      if (free == 0) return false;
      free--;
    }
    until.thenRun(this::release);
    return true;
  }

  private void release() {
    Runnable next;
    synchronized (this) {
      next = queue.poll();
      if (next == null) free++;
    }
    if (next != null) THREADS.execute(next);
  }

  private static int budget() {
    try {
      String limits = Files.readString(Path.of("/proc/self/limits"));
      var files = Pattern.compile("Max open files +(\\d{1,9})").matcher(limits);
      return files.find() ? Math.max(8, Math.min(128, Integer.parseInt(files.group(1)) / 4)) : 128;
    } catch (IOException notLinux) {
      return 128;
    }
  }
}
