import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Scanner;
import java.util.concurrent.Executors;
import net.javacrumbs.shedlock.core.ClockProvider;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.ReactiveRedisLockProvider;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import net.javacrumbs.shedlock.support.KeepAliveLockProvider;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.data.redis.connection.RedisStandaloneConfiguration;
import org.springframework.data.redis.connection.jedis.JedisClientConfiguration;
import org.springframework.data.redis.connection.jedis.JedisConnectionFactory;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.integration.redis.util.RedisLockRegistry;

/** Runs the command on each line of standard input, and prints its result to standard error. */
final class Driver {
    private final Map<String, LockProvider> providers = new HashMap<>();
    private final Map<String, SimpleLock> locks = new HashMap<>();
    private final RedisLockRegistry registry;
    private final StringRedisTemplate redis;
    private LockProvider provider;
    private Jobs jobs; // the example of docs/clients/redis.md

    public static void main(String[] args) {
        System.setOut(System.err); // keeps the example's output in order with the results
        var driver = new Driver(new RedisStandaloneConfiguration("127.0.0.1", Integer.getInteger("port")));
        for (var input = new Scanner(System.in); input.hasNextLine(); ) {
            try {
                System.err.println("result: " + driver.run(input.nextLine().split(" ")));
            } catch (RuntimeException e) {
                e.printStackTrace();
                System.err.println("result: " + e);
            }
        }
        System.exit(0);
    }

    private Driver(RedisStandaloneConfiguration gateway) {
        var lettuce = new LettuceConnectionFactory(gateway);
        lettuce.start();
        registry = new RedisLockRegistry(lettuce, "registry", Duration.ofHours(1));
        redis = new StringRedisTemplate(lettuce);
        var timeouts = JedisClientConfiguration.builder().readTimeout(Duration.ofMinutes(1));
        var jedis = new JedisConnectionFactory(gateway, timeouts.usePooling().build());
        jedis.afterPropertiesSet();
        var safe = new RedisLockProvider.Builder(lettuce).safeUpdate(true).build();
        providers.put("lettuce", new RedisLockProvider(lettuce));
        providers.put("lettuce-safe", safe);
        providers.put("jedis", new RedisLockProvider(jedis));
        providers.put("jedis-safe", new RedisLockProvider.Builder(jedis).safeUpdate(true).build());
        providers.put("reactive", new ReactiveRedisLockProvider(lettuce));
        providers.put("keep-alive", new KeepAliveLockProvider(safe, Executors.newSingleThreadScheduledExecutor()));
    }

    private boolean run(String[] args) {
        switch (args[0]) {
            case "use" -> provider = providers.get(args[1]);
            case "lock" -> { // NAME AT_MOST AT_LEAST
                var config = new LockConfiguration(ClockProvider.now(), args[1], duration(args[2]), duration(args[3]));
                return store(args[1], provider.lock(config));
            }
            case "extend" -> { // NAME AT_MOST
                return store(args[1], locks.remove(args[1]).extend(duration(args[2]), Duration.ZERO));
            }
            case "unlock" -> locks.remove(args[1]).unlock();
            case "registry-lock" -> {
                return registry.obtain(args[1]).tryLock();
            }
            case "registry-renew" -> registry.renewLock(args[1]);
            case "registry-unlock" -> registry.obtain(args[1]).unlock();
            case "has-token" -> { // KEY VALUE TOKEN
                return String.valueOf(Tokens.get(redis, args[1], args[2])).equals(args[3]);
            }
            case "start-example" -> jobs = new AnnotationConfigApplicationContext(Jobs.class).getBean(Jobs.class);
            case "run-example" -> jobs.report();
            default -> throw new IllegalArgumentException("unknown command " + args[0]);
        }
        return true;
    }

    private boolean store(String name, Optional<SimpleLock> lock) {
        lock.ifPresent(held -> locks.put(name, held));
        return lock.isPresent();
    }

    private static Duration duration(String text) {
        return Duration.parse("PT" + text);
    }
}
