import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** A service that only locks, with each kind of Redisson's locks. */
public class Traffic {
  public static void main(String[] args) throws Exception {
    Config config = new Config();
    config.useSingleServer().setAddress(System.getenv("REDIS_URL")).setTimeout(30_000);
    config.setLockWatchdogTimeout(60_000);
    RedissonClient redisson = Redisson.create(config);
    use(redisson.getLock("warm-up"), redisson.getLock("warm-up"));
    System.out.println("ready");
    while (!Files.exists(Path.of("go"))) Thread.sleep(50);

    for (int number = 0; number < 2; number++) {
      RLock order = redisson.getLock("order:" + number);
      use(order, order);
      RLock seat = redisson.getFairLock("seat:" + number);
      use(seat, seat);
      var price = redisson.getReadWriteLock("price:" + number);
      use(price.readLock(), price.writeLock());
      use(price.writeLock(), price.readLock());
    }
    redisson.shutdown();
  }

  /** Takes the rival once. Then takes the lock twice, while another thread fails to take the rival. */
  static void use(RLock lock, RLock rival) {
    if (rival.tryLock()) rival.unlock();
    lock.lock(60, TimeUnit.SECONDS);
    lock.lock(60, TimeUnit.SECONDS);
    if (CompletableFuture.supplyAsync(rival::tryLock).join()) throw new AssertionError("two owners");
    lock.unlock();
    if (lock.isHeldByCurrentThread()) lock.unlock();
  }
}
