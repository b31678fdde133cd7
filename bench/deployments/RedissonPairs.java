import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** Locks and unlocks with Redisson's default settings. The arguments are a port and a key for each pair. */
public final class RedissonPairs {
  public static void main(String[] args) {
    Config config = new Config();
    config.useSingleServer().setAddress("redis://127.0.0.1:" + args[0]);
    RedissonClient client = Redisson.create(config);
    try {
      for (int index = 1; index < args.length; index++) {
        RLock lock = client.getLock(args[index]);
        lock.lock();
        lock.unlock();
      }
    } finally {
      client.shutdown();
    }
  }
}
