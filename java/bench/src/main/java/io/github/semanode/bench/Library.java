package io.github.semanode.bench;

import io.github.semanode.Sema;
import java.time.Duration;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** One client of a lock library. All have reentrant locks that they renew, and otherwise default settings. */
interface Library {
    Duration TTL = Duration.ofSeconds(30);

    Mutex mutex(String name);

    static Library sema(Sema sema) {
        return name -> Mutex.of(sema.lock(name).ttl(TTL).asLock());
    }

    static Library curator(String address) throws InterruptedException {
        CuratorFramework curator = CuratorFrameworkFactory.builder()
                .connectString(address)
                .ensembleTracker(false) // stay with the given node, which is the leader
                .sessionTimeoutMs((int) TTL.toMillis())
                .retryPolicy(new ExponentialBackoffRetry(1000, 3))
                .build();
        curator.start();
        curator.blockUntilConnected();
        return name -> Mutex.of(new InterProcessMutex(curator, "/" + name));
    }

    static Library redisson(String address) {
        Config config = new Config();
        config.setLockWatchdogTimeout(TTL.toMillis());
        config.useSingleServer().setAddress("redis://" + address);
        RedissonClient redisson = Redisson.create(config);
        return name -> Mutex.of(redisson.getLock(name));
    }
}
