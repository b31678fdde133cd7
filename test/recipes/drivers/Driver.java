import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.Scanner;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import java.util.function.Function;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import org.springframework.dao.DataAccessException;
import org.springframework.scheduling.concurrent.ThreadPoolTaskScheduler;

/** Runs the Java recipe that its argument names. See test/languages/driver.ts for the protocol. */
public class Driver {
  private static final Duration LEASE = Duration.ofSeconds(10);

  interface Library {
    void hold(String key, Runnable granted, CountDownLatch release) throws InterruptedException;
  }

  static Library selfRenewing(Function<String, Lock> locks) {
    return (key, granted, release) -> {
      Lock lock = locks.apply(key);
      lock.lock();
      granted.run();
      release.await();
      lock.unlock();
    };
  }

  static Library shedLock(LockProvider provider) {
    return (key, granted, release) -> {
      var task = new LockConfiguration(Instant.now(), key, LEASE, Duration.ZERO);
      var lock = provider.lock(task).orElseThrow();
      granted.run();
      while (!release.await(3, TimeUnit.SECONDS)) {
        try {
          lock = lock.extend(LEASE, Duration.ZERO).orElseThrow();
        } catch (DataAccessException unanswered) {
          System.err.println(unanswered);
        }
      }
      lock.unlock();
    };
  }

  static Library open(String name) {
    if (name.equals("Redisson")) return selfRenewing(RedissonLocks.connect()::getLock);
    if (name.equals("ShedLock")) return shedLock(SpringLocks.shedLock(SpringLocks.connect()));
    var scheduler = new ThreadPoolTaskScheduler();
    scheduler.initialize();
    return selfRenewing(SpringLocks.registry(SpringLocks.connect(), scheduler)::obtain);
  }

  static void run(Library library, String job, String key, CountDownLatch release) {
    try {
      library.hold(key, () -> System.out.println(job + " granted"), release);
      System.out.println(job + " ended released");
    } catch (InterruptedException | RuntimeException error) {
      System.out.println(job + " ended " + error);
    }
  }

  public static void main(String[] args) {
    Library library = open(args[0]);
    var releases = new HashMap<String, CountDownLatch>();
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      String[] words = lines.nextLine().split(" ");
      var release = releases.computeIfAbsent(words[1], job -> new CountDownLatch(1));
      if (words[0].equals("release")) release.countDown();
      if (words[0].equals("acquire")) new Thread(() -> run(library, words[1], words[3], release)).start();
    }
    System.exit(0);
  }
}
