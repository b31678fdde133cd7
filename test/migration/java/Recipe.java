import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.Lock;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.data.redis.connection.RedisConnectionFactory;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.integration.redis.util.RedisLockRegistry;

/** A Spring Boot application. The test inserts the manual's beans. */
@Configuration(proxyBeanMethods = false)
@EnableAutoConfiguration
public class Recipe {
  // RECIPE

  public static void main(String[] args) {
    var context = SpringApplication.run(Recipe.class, "--spring.data.redis.url=${REDIS_URL}");
    Lock lock = context.getBean(RedisLockRegistry.class).obtain("order:7");
    lock.lock();
    if (CompletableFuture.supplyAsync(lock::tryLock).join()) throw new AssertionError("two owners");
    lock.unlock();
    lock.lock();
    context.getBean(StringRedisTemplate.class).opsForValue().set("page", "text");
    Runtime.getRuntime().halt(0);
  }
}
