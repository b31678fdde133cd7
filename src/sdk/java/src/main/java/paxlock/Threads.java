package paxlock;

import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/** Runs blocking calls in the background. */
final class Threads {
  static final ExecutorService THREADS =
      Executors.newCachedThreadPool(
          task -> {
            var thread = new Thread(task, "paxlock");
            thread.setDaemon(true);
            return thread;
          });

  private Threads() {}

  static boolean isDoneWithin(Future<?> future, long time) throws InterruptedException {
    try {
      future.get(time, TimeUnit.MILLISECONDS);
      return true;
    } catch (ExecutionException | TimeoutException error) {
      return future.isDone();
    }
  }
}
