import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.TimeUnit;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;

/** Uses Redisson and ShedLock with their default settings. The argument is a port. */
public final class Jobs {
  public static void main(String[] args) throws InterruptedException {
    int port = Integer.parseInt(args[0]);
    useRedisson(port);
    useShedLock(port);
    System.exit(0);
  }

  private static void useRedisson(int port) throws InterruptedException {
    Config config = new Config();
    config.useSingleServer().setAddress("redis://127.0.0.1:" + port);
    RedissonClient client = Redisson.create(config);
    for (int id = 0; id < 10; id++) {
      work(client.getLock("order:" + id));
      work(client.getFairLock("seat:" + id));
      work(client.getReadWriteLock("catalog:" + id).readLock());
      work(client.getReadWriteLock("price:" + id).writeLock());
    }
    RLock report = client.getLock("report:1");
    report.lock(1, TimeUnit.SECONDS);
    while (report.isLocked()) Thread.sleep(100);
    try {
      report.unlock();
      throw new AssertionError("the lease has not expired");
    } catch (IllegalMonitorStateException expected) {
      // The work has outlasted the lease.
    }
  }

  private static void work(RLock lock) throws InterruptedException {
    lock.lock();
    Thread.sleep(5);
    lock.unlock();
  }

  /** A long run deletes the key, and a short run leaves it to expire at its minimum duration. */
  private static void useShedLock(int port) throws InterruptedException {
    LettuceConnectionFactory connections = new LettuceConnectionFactory("127.0.0.1", port);
    connections.afterPropertiesSet();
    connections.start();
    RedisLockProvider provider = new RedisLockProvider(connections);
    for (int run = 0; run < 10; run++) {
      Duration atLeast = Duration.ofSeconds(run < 8 ? 0 : 2);
      LockConfiguration task =
          new LockConfiguration(Instant.now(), "task" + run, Duration.ofSeconds(30), atLeast);
      SimpleLock lock = provider.lock(task).orElseThrow();
      lock.unlock();
    }
  }
}
