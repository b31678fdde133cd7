import static java.util.concurrent.TimeUnit.SECONDS;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import org.redisson.api.RLock;
import org.redisson.api.RScript;
import org.redisson.api.RedissonClient;
import org.redisson.client.RedisException;
import org.redisson.client.codec.StringCodec;

/** The program that `../fencing.ts` describes, for Redisson: `Fencing KIND PORT`. */
public final class Fencing {
  private static final int WORKERS = 6;
  private static final int GRANTS = 1_100;
  private static final long DURATION_MS = 15_000;

  private final String kind;
  private final AtomicInteger grants = new AtomicInteger();

  private Fencing(String kind) {
    this.kind = kind;
  }

  public static void main(String[] args) {
    int code = 1;
    try {
      Servers servers = new Servers("one address", List.of(Integer.valueOf(args[1])));
      new Fencing(args[0]).run(List.of(new RedissonService(servers).client, new RedissonService(servers).client));
      code = 0;
    } catch (Throwable error) {
      error.printStackTrace();
    }
    // Redisson's threads would keep the process alive.
    System.exit(code);
  }

  private void run(List<RedissonClient> clients) throws Exception {
    lockOf(clients.get(0), "broken", false).lock(600, SECONDS);
    Future<Boolean> waiter =
        LockUse.inBackground(
            () -> {
              RLock lock = lockOf(clients.get(1), "broken", false);
              lock.lock(600, SECONDS);
              lock.unlock();
              return true;
            });
    Thread.sleep(1_000);
    System.out.println("holding broken " + ownerOf(clients.get(0)));
    waiter.get();
    System.out.println("granted");

    long endMs = System.currentTimeMillis() + DURATION_MS;
    List<Future<Boolean>> workers = new ArrayList<>();
    for (int worker = 0; worker < WORKERS; worker += 1) {
      RedissonClient client = clients.get(worker % 2);
      boolean reads = kind.equals("read-write lock") && worker >= WORKERS / 2;
      workers.add(LockUse.inBackground(() -> work(client, reads, endMs)));
    }
    for (Future<Boolean> worker : workers) worker.get();
  }

  private boolean work(RedissonClient client, boolean reads, long endMs) throws InterruptedException {
    RLock lock = lockOf(client, "contended", reads);
    while (grants.get() < GRANTS || System.currentTimeMillis() < endMs) {
      try {
        // A call that is resent after a failover can count twice, and re-entry would keep the token.
        while (lock.isHeldByCurrentThread()) lock.unlock();
        if (!lock.tryLock(2, 5, SECONDS)) continue;
        String token = tokenOf(client, "contended");
        if (token != null) {
          System.out.println((reads ? "shared token " : "token ") + token);
          grants.incrementAndGet();
        }
        lock.unlock();
      } catch (RedisException | IllegalMonitorStateException interrupted) {
        System.err.println(interrupted);
      }
      Thread.sleep(reads ? 10 : 2);
    }
    return true;
  }

  private RLock lockOf(RedissonClient client, String name, boolean reads) {
    return switch (kind) {
      case "lock" -> client.getLock(name);
      case "fair lock" -> client.getFairLock(name);
      case "read-write lock" ->
          reads ? client.getReadWriteLock(name).readLock() : client.getReadWriteLock(name).writeLock();
      default -> throw new IllegalArgumentException(kind);
    };
  }

  private static String ownerOf(RedissonClient redisson) {
    return redisson.getId() + ":" + Thread.currentThread().getId();
  }

  private static String tokenOf(RedissonClient redisson, String name) {
    return redisson
        .getScript(StringCodec.INSTANCE)
        .eval(
            name,
            RScript.Mode.READ_WRITE,
            "return redis.call('LOCK.TOKEN', KEYS[1], 'OWNER', ARGV[1])",
            RScript.ReturnType.VALUE,
            List.of(name),
            ownerOf(redisson));
  }
}
