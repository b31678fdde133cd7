import com.google.gson.Gson;
import java.util.ArrayList;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;
import redis.clients.jedis.ConnectionPoolConfig;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.params.SetParams;

/**
 * Runs Jedis workers for `npm run bench -- fairness`; see workers.ts. Jedis has no lock of its own, so the workers
 * repeat SET NX until it succeeds.
 */
public class JedisWorkers {
  static final int RETRY_MS = 50;
  static final String UNLOCK =
      "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";
  static final AtomicInteger holders = new AtomicInteger();

  record Workload(int[] ports, String key, String mode, long durationMs, long holdMs, long leaseMs) {}

  record Result(List<Long> grantsMs, int gaveUp, long slowestUnlockMs) {}

  static long nowMs() {
    return System.nanoTime() / 1_000_000;
  }

  static Result work(RedisClient client, Workload load, long startMs) throws InterruptedException {
    var grantsMs = new ArrayList<Long>();
    long slowestUnlockMs = 0;
    while (nowMs() < startMs + load.durationMs) {
      var value = UUID.randomUUID().toString();
      while (client.set(load.key, value, new SetParams().nx().px(load.leaseMs)) == null) Thread.sleep(RETRY_MS);
      if (holders.incrementAndGet() > 1) throw new IllegalStateException("two workers hold the lock");
      grantsMs.add(nowMs() - startMs);
      Thread.sleep(load.holdMs);
      holders.decrementAndGet();
      long unlockMs = nowMs();
      client.eval(UNLOCK, 1, load.key, value);
      slowestUnlockMs = Math.max(slowestUnlockMs, nowMs() - unlockMs);
    }
    return new Result(grantsMs, 0, slowestUnlockMs);
  }

  static RedisClient connect(int port, Workload load) {
    var pool = new ConnectionPoolConfig();
    if (load.mode.equals("shared")) pool.setMaxTotal(1);
    var client = RedisClient.builder().hostAndPort("127.0.0.1", port).poolConfig(pool).build();
    client.eval(UNLOCK, 1, load.key, "");
    return client;
  }

  public static void main(String[] args) throws Exception {
    var load = new Gson().fromJson(args[0], Workload.class);
    var clients = new ArrayList<RedisClient>();
    for (int port : load.ports) {
      clients.add(clients.isEmpty() || load.mode.equals("separate") ? connect(port, load) : clients.get(0));
    }
    run(clients, new Gson().fromJson(args[1], Workload.class));
    System.out.println(new Gson().toJson(run(clients, load)));
  }

  static List<Result> run(List<RedisClient> clients, Workload load) throws Exception {
    long startMs = nowMs();
    var tasks = new ArrayList<Callable<Result>>();
    for (var client : clients) tasks.add(() -> work(client, load, startMs));
    var threads = Executors.newCachedThreadPool();
    var futures = threads.invokeAll(tasks);
    threads.shutdown();
    var results = new ArrayList<Result>();
    for (var future : futures) results.add(future.get());
    return results;
  }
}
