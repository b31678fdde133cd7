import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.function.Function;

/**
 * Usage: `Main LIBRARY WHAT MODE FOLDER PORT…`, where WHAT is `walk` or the kind of lock to contend for. The
 * last output line has the number of successful steps or turns.
 */
public final class Main {
  private static final int WORKERS = 6;

  private Main() {}

  public static void main(String[] args) {
    int code = 1;
    try {
      int passed = run(args[0], args[1], new Servers(args[2], portsOf(args)), Path.of(args[3]));
      System.out.println(passed + (args[1].equals("walk") ? " steps" : " turns"));
      code = 0;
    } catch (Throwable error) {
      error.printStackTrace(System.out);
    }
    // The libraries' threads would keep the process alive.
    System.exit(code);
  }

  private static List<Integer> portsOf(String[] args) {
    return Arrays.stream(args).skip(4).map(Integer::valueOf).toList();
  }

  private static int run(String name, String what, Servers servers, Path folder) throws Exception {
    Function<Servers, LockUse.Service> library =
        switch (name) {
          case "Redisson" -> RedissonService::new;
          case "Spring Integration" -> SpringService::new;
          case "ShedLock" -> ShedLockService::new;
          case "Jedis" -> TokenService::jedis;
          case "Lettuce" -> TokenService::lettuce;
          default -> throw new IllegalArgumentException(name);
        };
    LockUse.Service here = library.apply(servers);
    LockUse.Service there = library.apply(servers);
    if (what.equals("walk")) return LockUse.walk(here, there, servers::cutConnections);

    List<LockUse.Owner> workers = new ArrayList<>();
    for (int worker = 0; worker < WORKERS; worker += 1) {
      LockUse.Service service = worker % 2 == 0 ? here : there;
      workers.add(service.kinds().get(what).owner("contended"));
    }
    return LockUse.contend(workers, folder);
  }
}
