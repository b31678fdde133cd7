import java.net.URI;
import java.util.List;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.args.ClientType;
import redis.clients.jedis.exceptions.JedisConnectionException;
import redis.clients.jedis.params.ClientKillParams;

/**
 * Where a library finds its servers, all on this machine. The mode is `one address`, `Sentinel`, `cluster` or
 * `Redlock`.
 */
record Servers(String mode, List<Integer> ports) {
  static final String HOST = "127.0.0.1";

  /** Longer than the libraries' defaults, because a busy machine may reply slowly. */
  static final int TIMEOUT_MS = 30_000;

  /** The Sentinel ports report the leader for any master name. */
  static final String MASTER = "mymaster";

  String[] urls() {
    return ports.stream().map(Servers::urlOf).toArray(String[]::new);
  }

  /** Prefers the URL of `paxlock app create`, if the test has made one. */
  private static String urlOf(int port) {
    String login = System.getenv().getOrDefault("LOGIN", "");
    return System.getenv().getOrDefault("REDIS_URL", "redis://" + login + HOST + ":" + port);
  }

  /** Closes all client connections, as a proxy or firewall sometimes does. */
  Void cutConnections() {
    for (int port : mode.equals("Sentinel") ? List.of(masterPort()) : ports) {
      try (Jedis jedis = new Jedis(URI.create(urlOf(port)), TIMEOUT_MS)) {
        jedis.clientKill(new ClientKillParams().type(ClientType.PUBSUB));
        jedis.clientKill(new ClientKillParams().type(ClientType.NORMAL));
      } catch (JedisConnectionException down) {
        // A node that is down has no connections.
      }
    }
    return null;
  }

  private int masterPort() {
    try (Jedis sentinel = new Jedis(HOST, ports.get(0), TIMEOUT_MS)) {
      return Integer.parseInt(sentinel.sentinelGetMasterAddrByName(MASTER).get(1));
    }
  }
}
