import com.sun.management.OperatingSystemMXBean;
import java.lang.management.ManagementFactory;
import java.net.URI;
import java.time.Duration;
import java.util.UUID;
import paxlock.Paxlock;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.params.SetParams;

/** The Java program of main.ts. */
public class Pairs {
  interface Pair {
    void run() throws Exception;
  }

  static long cpuTime(int pairs, Pair pair) throws Exception {
    var system = (OperatingSystemMXBean) ManagementFactory.getOperatingSystemMXBean();
    long before = system.getProcessCpuTime();
    for (int count = 0; count < pairs; count++) pair.run();
    return (system.getProcessCpuTime() - before) / 1000;
  }

  public static void main(String[] args) throws Exception {
    try (var redis = RedisClient.create(URI.create(args[0]));
        var locks = new Paxlock(Duration.ofSeconds(10), args[0])) {
      String sha = redis.scriptLoad(args[1]);
      Pair plain =
          () -> {
            String value = UUID.randomUUID().toString();
            redis.set("java", value, SetParams.setParams().nx().px(10_000));
            redis.evalsha(sha, 1, "java", value);
          };
      Pair own = () -> locks.acquire("java", Duration.ZERO).close();
      int pairs = Integer.parseInt(args[2]);
      for (int round = 0; round < Integer.parseInt(args[3]); round++)
        System.out.println(cpuTime(pairs, plain) + " " + cpuTime(pairs, own));
    }
  }
}
