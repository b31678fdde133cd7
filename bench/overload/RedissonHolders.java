import static java.util.concurrent.TimeUnit.MILLISECONDS;

import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Phaser;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.client.RedisException;
import org.redisson.config.Config;

/** Holds Redisson locks with default settings for `npm run bench -- overload`; see holders.ts. */
public final class RedissonHolders {
  private static final long RETRY_MS = 100;
  private static final CountDownLatch STOP = new CountDownLatch(1);

  public static void main(String[] args) {
    Config config = new Config();
    config.useSingleServer().setAddress("redis://127.0.0.1:" + args[0]);
    RedissonClient client = Redisson.create(config);
    ExecutorService threads = Executors.newCachedThreadPool();
    Phaser ended = new Phaser(args.length);
    for (int index = 1; index < args.length; index++) {
      RLock lock = client.getLock("Redisson:" + index);
      long holdMs = Long.parseLong(args[index]);
      threads.submit(
          () -> {
            while (!STOP.await(RETRY_MS, MILLISECONDS)) takeTurn(lock, holdMs);
            return ended.arrive();
          });
    }
    Runnable release =
        () -> {
          STOP.countDown();
          ended.arriveAndAwaitAdvance();
        };
    Runtime.getRuntime().addShutdownHook(new Thread(release));
  }

  private static void takeTurn(RLock lock, long holdMs) throws InterruptedException {
    boolean isGranted = false;
    try {
      lock.lock();
      isGranted = true;
      System.out.println("granted");
      STOP.await(holdMs, MILLISECONDS);
      if (lock.isHeldByCurrentThread()) lock.unlock();
      else System.out.println("lost");
    } catch (IllegalMonitorStateException notHeld) {
      System.out.println("lost");
    } catch (RedisException error) {
      System.out.println(isGranted ? "refused" : "shed");
    }
  }
}
