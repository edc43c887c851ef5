import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import net.javacrumbs.shedlock.spring.annotation.EnableSchedulerLock;
import net.javacrumbs.shedlock.spring.annotation.SchedulerLock;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.scheduling.annotation.EnableScheduling;
import org.springframework.scheduling.annotation.Scheduled;

/** Runs a job on one instance each hour, with ShedLock and the Redis gateway. See docs/clients/redis.md. */
@Configuration
@EnableScheduling
@EnableSchedulerLock(defaultLockAtMostFor = "30m")
class Jobs implements AutoCloseable {
    // This is not a bean, so that caches and sessions keep their own connection to Redis.
    private final LettuceConnectionFactory gateway = new LettuceConnectionFactory("127.0.0.1", 6390);

    @Bean
    LockProvider lockProvider() {
        gateway.start();
        return new RedisLockProvider.Builder(gateway).safeUpdate(true).build();
    }

    @Scheduled(cron = "0 0 * * * *")
    @SchedulerLock(name = "report", lockAtLeastFor = "5m")
    public void report() {
        System.out.println("writing the report");
    }

    @Override
    public void close() {
        gateway.destroy();
    }
}
