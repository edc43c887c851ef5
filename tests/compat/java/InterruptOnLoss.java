import io.github.semanode.LockLostException;
import io.github.semanode.Sema;
import io.github.semanode.SemaLock;
import java.time.Duration;

/**
 * Usage: InterruptOnLoss ENDPOINT SEMANODE
 *
 * <p>A program that is interrupted when it loses its lock. Change it only for an intended break in tests/compat/breaks.txt.
 */
record InterruptOnLoss(Sema alice, String endpoint, String semanode) {
    public static void main(String[] args) throws Exception {
        String endpoint = args[0];
        try (Sema alice = Sema.builder().endpoints(endpoint).owner("alice").build()) {
            new InterruptOnLoss(alice, endpoint, args[1]).interruptOnLoss();
        }
    }

    private void interruptOnLoss() throws Exception {
        SemaLock view = alice.lock("view").ttl(Duration.ofSeconds(10)).asLock().interruptOnLoss();
        view.lock();
        new ProcessBuilder(semanode, "release", "view", "--force", "--endpoints", endpoint)
                .inheritIO()
                .start();
        try {
            Thread.sleep(60_000);
            throw new AssertionError("the loss did not interrupt the holder");
        } catch (InterruptedException expected) {
            unlockLost(view);
        }
    }

    private static void unlockLost(SemaLock view) {
        try {
            view.unlock();
        } catch (LockLostException expected) {
            return;
        }
        throw new AssertionError("unlock did not report the loss");
    }
}
