import io.lettuce.core.RedisURI;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.SetArgs;
import io.lettuce.core.api.sync.RedisCommands;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.params.SetParams;

/** The lock that users write themselves over a plain client: a key with a token, deleted only by its owner. */
record TokenService(SetIfAbsent set, Script script) implements LockUse.Service {
  private static final String DELETE =
      "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0";
  private static final String EXTEND =
      "if redis.call('get', KEYS[1]) == ARGV[1] then"
          + " return redis.call('pexpire', KEYS[1], ARGV[2]) end return 0";

  private interface SetIfAbsent {
    String set(String key, String value, long leaseMs);
  }

  private interface Script {
    long eval(String script, String key, String... args);
  }

  static TokenService jedis(Servers servers) {
    var url = java.net.URI.create(servers.urls()[0]);
    RedisClient client =
        RedisClient.builder()
            .hostAndPort(url.getHost(), url.getPort())
            .clientConfig(
                DefaultJedisClientConfig.builder(url).timeoutMillis(Servers.TIMEOUT_MS).build())
            .build();
    return new TokenService(
        (key, value, leaseMs) -> client.set(key, value, new SetParams().nx().px(leaseMs)),
        (script, key, args) -> (Long) client.eval(script, List.of(key), List.of(args)));
  }

  static TokenService lettuce(Servers servers) {
    RedisURI address = RedisURI.create(servers.urls()[0]);
    RedisCommands<String, String> client =
        io.lettuce.core.RedisClient.create(address).connect().sync();
    return new TokenService(
        (key, value, leaseMs) -> client.set(key, value, SetArgs.Builder.nx().px(leaseMs)),
        (script, key, args) ->
            client.eval(script, ScriptOutputType.INTEGER, new String[] {key}, args));
  }

  @Override
  public Map<String, LockUse.Locks> kinds() {
    return Map.of("key with a token", TokenOwner::new);
  }

  private final class TokenOwner implements LockUse.Owner {
    private final String token = UUID.randomUUID().toString();
    private final String key;

    TokenOwner(String key) {
      this.key = key;
    }

    @Override
    public boolean acquire(long waitMs, long leaseMs) throws InterruptedException {
      if (leaseMs == LockUse.RENEWED) throw new UnsupportedOperationException("renewal");
      return LockUse.askUntil(waitMs, () -> set.set(key, token, leaseMs) != null);
    }

    @Override
    public boolean release() {
      return script.eval(DELETE, key, token) == 1;
    }

    @Override
    public boolean extend(long leaseMs) {
      return script.eval(EXTEND, key, token, String.valueOf(leaseMs)) == 1;
    }
  }
}
