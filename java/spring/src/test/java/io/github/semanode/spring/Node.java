package io.github.semanode.spring;

import static org.awaitility.Awaitility.await;

import io.github.semanode.Sema;
import io.github.semanode.SemaTestNode;
import java.time.Duration;
import java.util.concurrent.Callable;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;

/** The node that the tests share. It stops when the JVM exits. */
final class Node {
    static final SemaTestNode SHARED = SemaTestNode.start();
    private static final Sema OBSERVER = SHARED.client();

    private Node() {}

    /** Returns a runner of contexts that have the starter and no database. */
    static ApplicationContextRunner runner() {
        return new ApplicationContextRunner()
                .withConfiguration(AutoConfigurations.of(SemaAutoConfiguration.class))
                .withPropertyValues("sema.endpoints=" + SHARED.endpoint());
    }

    static boolean isHeld(String name) throws InterruptedException {
        return !OBSERVER.get(name).holders().isEmpty();
    }

    /** Takes the current method's lock away, without notifying its holder. */
    static void releaseCurrentLock() {
        OBSERVER.releaseToken(Locks.current().name(), Locks.current().token());
    }

    static void awaitCondition(Callable<Boolean> condition) {
        await().pollInSameThread().atMost(Duration.ofSeconds(45)).until(condition);
    }
}
