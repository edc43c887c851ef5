package io.github.semanode;

import static io.github.semanode.internal.proto.Call.RequestCase.TOUCH;

import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Isolated;

@Isolated("it blocks the common pool")
class CommonPoolTest extends VirtualTimeFixture {
    @Test
    void lockIsRenewedAndItsLossReportedWhileTheCommonPoolIsBlocked() {
        int workers = ForkJoinPool.getCommonPoolParallelism();
        Semaphore resume = new Semaphore(0);
        try {
            for (int i = 0; i < workers; i++) {
                ForkJoinPool.commonPool().execute(resume::acquireUninterruptibly);
            }
            Await.until("the pool is blocked", () -> resume.getQueueLength() == workers);
            Hold hold = hold(lock);
            AtomicBoolean notified = new AtomicBoolean();
            hold.onLost(loss -> notified.set(true));
            nextAt(TOUCH, INTERVAL).renew();
            assertHeldUntil(hold, INTERVAL + LEASE);
            Await.until("the listener is notified", notified::get);
        } finally {
            resume.release(workers);
        }
    }
}
